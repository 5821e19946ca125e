// Package resp is a door that speaks the Redis protocol, so that services which limit rates through Redis can use Drossel by changing an address.
//
// It knows the scripts of limiter libraries by their SHA1, turns each call into an operation of package cell, and answers as the script would.
// The manual is cmd/drossel/docs/reference/redis-listener.md, and DESIGN.md has the reasons.
// A command meets the files in this order:
//
//	server.go, conn.go                    connections, and their bounds
//	session.go, commands.go, args.go      pipelines and transactions; which commands there are
//	greeting.go, cluster.go               what clients ask when they connect
//	plain.go                              GET, INCR, DEL and the like
//	eval.go, scripts.go                   which scripts are known
//	counters.go, buckets.go, windows.go   what they do
//	writer.go                             replies
//
// The package does not run Lua, and keeps no counts itself.
package resp
