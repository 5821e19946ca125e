package server

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/logflood"
	"github.com/drossel-dev/drossel/node/secret"
)

// Options holds the flags of drossel serve. Call AddFlags and parse the command line, then call
// either Run or Examine, once.
type Options struct {
	flags *pflag.FlagSet

	node       node.Config
	secretFile string
	policies   policyFlags
	dataDir    string
	redis      []string
	redisCA    string
	grpc, http string
	logLevel   string
	logJSON    bool

	drainTimeout  time.Duration
	apis          []string
	headers       []string
	envoyHeaders  []string
	envoyOld      envoyOldFlags
	auth          forwardAuthFlags
	redisListener redisListenerFlags
	llm           llmFlags
	peerTLS       peerTLSFlags
	access        accessFlags
	metering      meteringFlags
	connections   int64
}

// AddFlags registers the server's flags with cmd and sets o to their defaults.
func (o *Options) AddFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	o.flags = flags
	flags.StringVar(&o.node.Name, "name", "",
		"stable `ID` of the node, different for each (default: that of --data-dir, else \"HOSTNAME:GOSSIP-PORT\", on "+
			"loopback \"IP:GOSSIP-PORT\")")
	flags.StringVar(&o.node.Label, "label", "drossel", "`NAME` of the cluster; others are refused")
	flags.StringVar(&o.node.Zone, "zone", "",
		"`NAME` of the node's availability zone; replicas of its keys are kept in another zone")
	flags.StringVar(&o.node.Gossip, "gossip", "127.0.0.1:7946", "`IP:PORT` for membership, TCP and UDP")
	flags.StringVar(&o.node.GossipAdvertise, "gossip-advertise", "",
		"`IP:PORT` at which others reach --gossip (default: its ip, or the source address towards the first seed)")
	flags.StringVar(&o.node.Peer, "peer", "",
		"`IP:PORT` for checks from other nodes (default: that of --gossip plus 1)")
	flags.StringVar(&o.node.PeerAdvertise, "peer-advertise", "", "`HOST:PORT` at which others reach --peer")
	flags.StringSliceVar(&o.node.Join, "join", nil,
		"`SEEDS`: gossip addresses of other nodes, or dns:///name:port for all of a name; may contain this node")
	flags.StringVar(&o.grpc, "grpc", "127.0.0.1:7070", "`HOST:PORT` of the gRPC API; empty for none")
	flags.StringVar(&o.http, "http", "127.0.0.1:7080",
		"`HOST:PORT` of the JSON API, health and metrics; empty for none, that of --grpc to share it")
	flags.StringSliceVar(&o.apis, "doors", apiNames,
		"`NAMES` of the doors for checks that are open: grpc and auth and so on; what is not named is closed")
	flags.StringSliceVar(&o.headers, "headers", []string{"draft-11", "x-ratelimit"},
		"`STYLES` of rate limit header fields that gateways are given: draft-12, draft-11, draft-07, draft-06, "+
			"x-ratelimit, github, envoy-draft-03, openai or none")
	flags.StringSliceVar(&o.envoyHeaders, "envoy-headers", []string{"none"},
		"`STYLES` of fields that Envoy is told to add to responses, as in --headers; it can add its own "+
			"(enable_x_ratelimit_headers)")
	o.envoyOld.addTo(cmd)
	o.auth.addTo(flags)
	o.redisListener.addTo(flags)
	o.llm.addTo(flags)
	o.peerTLS.addTo(cmd)
	o.access.addTo(flags)
	flags.Int64Var(&o.connections, "max-connections", 0,
		"`NUMBER` of connections of all callers together, of which one address, or one token, gets half at most "+
			"(default: 65536, or three quarters of the files that the process may open)")
	o.policies.addTo(flags)
	o.metering.addTo(flags)
	flags.StringVar(&o.dataDir, "data-dir", "",
		"`DIR` for what has to outlive the node: its name, policies that were applied, limits of single keys, and "+
			"what was taken of limits with windows of an hour or more. Without it a node takes these from the others. "+
			"Give it to all nodes, one each")
	flags.DurationVar(&o.node.KeepAudit, "audit-keep", 90*24*time.Hour,
		"how long the record of who changed what through this node is kept, for drossel audit; without --data-dir it "+
			"ends with the node")
	flags.DurationVar(&o.node.KeepDenials, "denials-keep", time.Hour,
		"how long drossel why can explain a denial; 0: denials have no ID, and nothing is remembered of them")
	flags.StringSliceVar(&o.redis, "redis", nil,
		"`URLS` of the Redis that decides strict limits: redis://USER:PASSWORD@HOST:PORT, rediss:// for TLS, "+
			"?addr=HOST:PORT for more nodes of a cluster, ?master_set=NAME for sentinels; several are independent "+
			"servers, the same on all nodes")
	flags.StringVar(&o.redisCA, "redis-ca", "",
		"`FILE` with the authorities, in PEM, that certificates of --redis over TLS are by (default: those of the "+
			"machine)")
	flags.StringVar(&o.secretFile, "secret-file", "",
		"`FILE` with the cluster's secret, at least 16 bytes; a trailing newline does not count. It is read again "+
			"when drossel secret has changed it")
	flags.BoolVar(&o.node.Insecure, "insecure", false, "listen off loopback without a secret")
	flags.IntVar(&o.node.Ring.Partitions, "partitions", 1021,
		"`NUMBER` of partitions, the same on all nodes for the cluster's whole life")
	flags.Int64Var(&o.node.TableBytes, "table-bytes", 1<<30,
		"memory bound for buckets, in `BYTES`; the default is lowered to fit the memory limit of a container or service")
	flags.IntVar(&o.node.Expect, "expect", 0,
		"`NUMBER` of new nodes that found a cluster as soon as they have met; without it they do once all seeds "+
			"have answered or after --join-timeout, and a node whose seeds are only itself at once")
	flags.BoolVar(&o.node.Unfinalized, "unfinalized", false,
		"keep a newly founded cluster compatible with the previous release until drossel upgrade finalize, so that "+
			"it can be rolled back")
	flags.DurationVar(&o.node.JoinTimeout, "join-timeout", 10*time.Second,
		"how long a node looks for its cluster before it serves as a guest, by failure rules, and goes on looking")
	flags.DurationVar(&o.node.FailureTimeout, "failure-timeout", 400*time.Millisecond,
		"how long a member may be silent before the others take over its keys; at least 400ms")
	flags.DurationVar(&o.node.Forget, "forget", time.Minute,
		"how long a member may be silent before the others drop it from their list")
	flags.DurationVar(&o.node.Heal, "heal", 5*time.Minute,
		"how long members without a majority wait for the others before they go on without them; -1s: for ever")
	flags.DurationVar(&o.drainTimeout, "drain-timeout", 10*time.Second,
		"how long handing over and finishing what is under way may take after SIGTERM")
	flags.DurationVar(&o.node.Deadline, "deadline", 250*time.Millisecond,
		"how long a check waits for another node; given alone it bounds checks by strict limits too")
	flags.DurationVar(&o.node.StrictDeadline, "strict-deadline", 0,
		"how long a check by a strict limit waits for Redis, and then for its failure rule (default: --deadline if "+
			"that is given, else 250ms)")
	flags.StringVar(&o.logLevel, "log-level", "info", "debug, info, warn or error")
	flags.BoolVar(&o.logJSON, "log-json", false, "log as JSON")
	cli.Complete(cmd, "log-level", "debug", "info", "warn", "error")
}

// prepare validates the flags, reads the files that they name and completes the node's
// configuration. It opens no port, and reports all errors together.
func (o *Options) prepare() (err error) {
	o.node.Logger, err = o.logger()
	policyErr := o.policies.prepare(&o.node)
	var secretErr error
	if o.secretFile != "" {
		o.node.Secret, secretErr = readSecret(o.secretFile)
		o.node.SecretFile = o.secretFile
	}
	if secretErr == nil {
		secretErr = errors.Join(o.peerTLS.apply(&o.node), o.node.Validate())
	}
	hostsErr := o.access.hosts.Prepare("--allowed-hosts", append([]string{
		o.http, o.grpc, o.access.admin, o.node.Name, o.node.Gossip, o.node.GossipAdvertise, o.node.Peer,
		o.node.PeerAdvertise,
	}, o.node.Join...)...)
	return errors.Join(err, policyErr, secretErr, hostsErr, o.validateListeners(), o.access.prepare(o.node.Logger),
		o.llm.prepare(o.auth.networks, o.node.Logger))
}

// logger returns a logger that writes to stderr and suppresses repeated messages.
func (o *Options) logger() (*slog.Logger, error) {
	opt := new(slog.HandlerOptions)
	var level slog.Level
	if err := level.UnmarshalText([]byte(o.logLevel)); err != nil {
		return nil, fmt.Errorf("--log-level is %q, want debug, info, warn or error", o.logLevel)
	}
	opt.Level = level
	if o.logJSON {
		return slog.New(logflood.New(slog.NewJSONHandler(os.Stderr, opt))), nil
	}
	return slog.New(logflood.New(slog.NewTextHandler(os.Stderr, opt))), nil
}

// readSecret returns the cluster secret in the named file.
func readSecret(name string) ([]byte, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, cli.Unknown(fmt.Errorf("read the secret: %w", err))
	}
	text = secret.Trim(text)
	if len(text) == 0 {
		return nil, fmt.Errorf("the secret file %s is empty: head -c 32 /dev/urandom > %s makes one", name, name)
	}
	return text, nil
}
