package gossip

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"

	"github.com/drossel-dev/drossel/ring"
)

// Size limits of a node's gossiped record and label. The record must fit in memberlist's 512 bytes
// of metadata.
const (
	MaxIDBytes          = 120
	maxPeerBytes        = 259 // the longest DNS name, a colon and a port
	maxFingerprintBytes = 112
	maxLabelBytes       = 200
	maxKeyHashBytes     = 54 // what remains of memberlist's label after the cluster label
)

const keyBytes = 32

// Config configures a Gossip. Self, Bind and Label are required.
type Config struct {
	// Self is this node: its ID (1 to MaxIDBytes), its Boot, and in Peer the host:port at which
	// other nodes connect to it (up to maxPeerBytes). An unspecified IP address in Peer is replaced
	// by the advertised one. State is ignored: a node starts as ring.Joining.
	Self ring.Member
	// Bind is the ip:port to listen on, for both TCP and UDP. Port 0 picks a free port. ":port" or
	// an unspecified IP address listens on all interfaces.
	Bind string
	// Advertise is the ip:port or IP address at which other nodes reach this one. It defaults to
	// the address of Bind or, if that is unspecified, the source address for the first seed. The
	// port defaults to the bound port.
	Advertise string
	// Seeds are the nodes to contact first, as "host:port" or "dns:///name:port". Both forms stand
	// for all addresses of the name, which is resolved at every Join. A seed may be down, may not
	// exist yet, and may be this node.
	Seeds []string
	// Dir, if set, is a directory in which the addresses of members are stored, for when no seed answers.
	Dir string
	// Label is the --cluster-name, in 1 to maxLabelBytes. Nodes with a different label are refused.
	Label string
	// Key encrypts and authenticates gossip with AES-256-GCM. It has 32 bytes and is the same on
	// every node. If it is nil, gossip is sent in the clear.
	Key []byte
	// Keys, if not empty, replaces Key during a key rotation: the first key encrypts, and all keys
	// decrypt. SetKeys changes them.
	Keys [][]byte
	// KeyHash is a short public hash of the secret, up to maxKeyHashBytes and without '#'. It is
	// sent in the clear with the label, so that a refusal can tell whether the label or the secret
	// differs.
	KeyHash string
	// Fingerprint is ring.Params.String, up to maxFingerprintBytes. Nodes with a different
	// fingerprint are refused.
	Fingerprint string
	// Enter decides whether to admit an incoming connection. If it does, release is called when the
	// connection closes. If Enter is nil, all connections are admitted.
	Enter func(addr net.Addr) (release func(), ok bool)
	// Logger receives the log of gossip. It may be nil.
	Logger *slog.Logger
}

// keys returns the encryption keys, or none if gossip is sent in the clear.
func (c Config) keys() [][]byte {
	if len(c.Keys) == 0 && c.Key != nil {
		return [][]byte{c.Key}
	}
	return c.Keys
}

// wireLabel returns the label of every packet and stream: the cluster label and the hash of the
// secret.
func (c Config) wireLabel() string { return c.Label + "#" + c.KeyHash }

// splitLabel is the inverse of wireLabel. It accepts any input.
func splitLabel(wire string) (label, keyHash string) {
	if i := strings.LastIndexByte(wire, '#'); i >= 0 {
		return wire[:i], wire[i+1:]
	}
	return wire, ""
}

// endpoints are the parsed addresses of a Config.
type endpoints struct {
	bind      netip.AddrPort // an unspecified address means all interfaces
	advertise netip.AddrPort // a zero address or port is filled in at the start
	seeds     []seed
}

// CheckBind returns an error if text is not valid for Config.Bind.
func CheckBind(text string) error {
	_, err := parseBind(text)
	return err
}

// CheckAdvertise returns an error if text is not valid for Config.Advertise.
func CheckAdvertise(text string) error {
	_, err := parseAdvertise(text)
	return err
}

// CheckSeed returns an error if text is not valid in Config.Seeds. It does not resolve names.
func CheckSeed(text string) error {
	_, err := parseSeed(text)
	return err
}

// parse validates everything that needs no socket, and returns the parsed addresses. The error
// wraps ErrConfig.
func (c Config) parse() (endpoints, error) {
	var addrs endpoints
	var errs []error
	errorf := func(field, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s "+format, append([]any{field}, args...)...))
	}
	checkLength := func(field, text string, minLen, maxLen int) {
		if len(text) < minLen || len(text) > maxLen {
			errorf(field, "has %d bytes, want %d to %d", len(text), minLen, maxLen)
		}
	}
	checkLength("Self.ID", c.Self.ID, 1, MaxIDBytes)
	checkLength("Self.Peer", c.Self.Peer, 1, maxPeerBytes)
	if host, port, err := net.SplitHostPort(c.Self.Peer); err != nil || host == "" || port == "" {
		errorf("Self.Peer", "is %q, want host:port as other nodes reach it", c.Self.Peer)
	}
	checkLength("Label", c.Label, 1, maxLabelBytes)
	checkLength("KeyHash", c.KeyHash, 0, maxKeyHashBytes)
	if strings.Contains(c.KeyHash, "#") {
		errorf("KeyHash", "is %q, want it without '#'", c.KeyHash)
	}
	checkLength("Fingerprint", c.Fingerprint, 0, maxFingerprintBytes)
	for _, key := range c.keys() {
		if len(key) != keyBytes {
			errorf("Key", "has %d bytes, want %d, or nil to send in the clear", len(key), keyBytes)
		}
	}
	var err error
	if addrs.bind, err = parseBind(c.Bind); err != nil {
		errorf("Bind", "%w", err)
	}
	if addrs.advertise, err = parseAdvertise(c.Advertise); err != nil {
		errorf("Advertise", "%w", err)
	}
	for _, text := range c.Seeds {
		s, err := parseSeed(text)
		if err != nil {
			errorf("Seeds", "%w", err)
		}
		addrs.seeds = append(addrs.seeds, s)
	}
	if errs != nil {
		return endpoints{}, fmt.Errorf("%w: %w", ErrConfig, errors.Join(errs...))
	}
	return addrs, nil
}
