// Package tunnel connects two nodes through a third, the relay, which copies frames without decoding them.
// So whatever works on a direct connection works through a tunnel.
//
// Each of a tunnel's two streams takes the bulk stream of a new connection on each hop. The first frame there
// is a [cluster.OpenTunnel] call. After its reply, the stream carries the tunnel's frames.
//
// The package does not decide when a tunnel is needed: package routing does.
package tunnel
