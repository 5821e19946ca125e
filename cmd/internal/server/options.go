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

// DefaultClusterName is the default of --cluster-name.
const DefaultClusterName = "drossel"

// Options holds the flags of drossel serve. Call AddFlags and parse the command line, then call
// either Run or Examine, once.
type Options struct {
	flags *pflag.FlagSet

	node          node.Config
	secretFile    string
	policies      policyFlags
	dataDir       string
	hasDefaultDir bool
	acceptsLoss   bool // --data-dir is none
	redis         []string
	redisCA       string
	grpc, http    string
	logLevel      string
	logJSON       bool
	denialLog     string

	drainTimeout  time.Duration
	apis          []string
	headers       []string
	envoyHeaders  []string
	envoyOld      envoyOldFlags
	auth          forwardAuthFlags
	jwt           jwtFlags
	redisListener redisListenerFlags
	llm           llmFlags
	peerTLS       peerTLSFlags
	access        accessFlags
	metering      meteringFlags
	webhook       webhookFlags
	connections   int64
}

// AddFlags registers the server's flags with cmd and sets o to their defaults.
func (o *Options) AddFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	o.flags = flags
	flags.StringVar(&o.node.Name, "name", "",
		"unique, stable `ID` of this node (default: the name stored in --data-dir, else HOSTNAME:GOSSIP-PORT, or "+
			"IP:GOSSIP-PORT on loopback)")
	flags.StringVar(&o.node.Label, "cluster-name", DefaultClusterName,
		"`NAME` of the cluster; nodes with another name are rejected")
	flags.StringVar(&o.node.Zone, "zone", "",
		"`NAME` of this node's availability zone; its keys are replicated to another zone")
	flags.StringVar(&o.node.Gossip, "gossip", "127.0.0.1:7946", "`IP:PORT` to listen on for gossip, TCP and UDP")
	flags.StringVar(&o.node.GossipAdvertise, "gossip-advertise", "",
		"`IP:PORT` at which other nodes reach --gossip (default: its IP, or the source address of the route to "+
			"the first seed)")
	flags.StringVar(&o.node.Peer, "peer", "",
		"`IP:PORT` to listen on for requests from other nodes (default: the port after --gossip)")
	flags.StringVar(&o.node.PeerAdvertise, "peer-advertise", "", "`HOST:PORT` at which other nodes reach --peer")
	flags.StringSliceVar(&o.node.Join, "join", nil,
		"gossip addresses of `SEEDS` to join, or dns:///NAME:PORT for all addresses of a name; may include this "+
			"node")
	flags.StringVar(&o.grpc, "grpc", "127.0.0.1:7070", "`HOST:PORT` of the gRPC API; empty disables it")
	flags.StringVar(&o.http, "http", "127.0.0.1:7080",
		"`HOST:PORT` of the HTTP API, dashboard, health checks and metrics; may equal --grpc; empty disables it")
	flags.StringSliceVar(&o.apis, "apis", apiNames, "`NAMES` of the APIs for checks to enable")
	flags.StringSliceVar(&o.headers, "headers", []string{"draft-11", "x-ratelimit"},
		"`STYLES` of rate limit headers to return to gateways: draft-12, draft-11, draft-07, draft-06, "+
			"x-ratelimit, github, envoy-draft-03, openai or none")
	flags.StringSliceVar(&o.envoyHeaders, "envoy-headers", []string{"none"},
		"`STYLES` of headers for Envoy to add to responses, as in --headers; Envoy can also add its own "+
			"(enable_x_ratelimit_headers)")
	o.envoyOld.addTo(cmd)
	o.auth.addTo(flags)
	o.jwt.addTo(flags)
	o.redisListener.addTo(flags)
	o.llm.addTo(flags)
	o.peerTLS.addTo(cmd)
	o.access.addTo(flags)
	flags.Int64Var(&o.connections, "max-connections", 0,
		"maximum `NUMBER` of client connections; one address or access token may use half of them (default: "+
			"65536, or three quarters of the open file limit)")
	o.policies.addTo(flags)
	o.metering.addTo(flags)
	o.webhook.addTo(flags)
	flags.StringVar(&o.dataDir, "data-dir", "",
		"`DIR` that persists the node's settings, API keys, usage events, and the counters of limits with windows of "+
			"an hour or more, or none to accept their loss. Give every node its own (default: NAME.drossel or "+
			"GOSSIP-PORT.drossel; with --join, the node refuses what needs one)")
	flags.DurationVar(&o.node.KeepAudit, "audit-retention", 90*24*time.Hour,
		"how long to keep the audit log")
	flags.DurationVar(&o.node.KeepDenials, "denial-retention", time.Hour,
		"how long drossel why can explain a denial; 0 disables denial IDs")
	flags.StringVar(&o.denialLog, "denial-log", "",
		"`FILE`, or stdout, that gets one JSON line for each denied key and minute")
	flags.StringSliceVar(&o.redis, "redis", nil,
		"`URLS` of the Redis that decides strict limits: redis://USER:PASSWORD@HOST:PORT, or rediss:// for TLS. "+
			"Add ?addr=HOST:PORT for more nodes of a Redis Cluster, or ?master_set=NAME for Sentinel. Several URLs "+
			"are independent servers, and must be the same on all nodes")
	flags.StringVar(&o.redisCA, "redis-ca", "",
		"CA bundle `FILE` (PEM) used to verify --redis (default: the system's CAs)")
	flags.StringVar(&o.secretFile, "secret-file", "",
		"`FILE` with the cluster secret, at least 16 bytes without a trailing newline; reloaded when drossel "+
			"secret changes it (default: the value of DROSSEL_SECRET)")
	flags.BoolVar(&o.node.Insecure, "insecure", false,
		"allow listening on non-loopback addresses without a cluster secret")
	flags.IntVar(&o.node.Ring.Partitions, "partitions", 1021,
		"`NUMBER` of partitions; must be the same on all nodes, and can never change")
	o.node.TableBytes = 1 << 30
	flags.Var((*cli.Size)(&o.node.TableBytes), "table-bytes",
		"maximum `SIZE` of the bucket table, such as 512MiB; the default is lowered to fit the memory limit of a "+
			"container or service")
	flags.IntVar(&o.node.Expect, "expect", 0,
		"bootstrap a new cluster as soon as this `NUMBER` of nodes have met; 1 is unsafe while other nodes run"+
			" (default: once all seeds have replied or --join-timeout has passed, and at once if the only seed is"+
			" this node)")
	flags.BoolVar(&o.node.Unfinalized, "unfinalized", false,
		"keep a new cluster compatible with the previous release until drossel upgrade finalize, so that it can "+
			"be rolled back")
	flags.DurationVar(&o.node.JoinTimeout, "join-timeout", 10*time.Second,
		"how long to look for the cluster before serving fallback decisions as a non-voting member; the node "+
			"keeps looking")
	flags.DurationVar(&o.node.FailureTimeout, "failure-timeout", 0,
		"how long a member may be unreachable before others take over its keys; at least 400ms (default: 400ms, "+
			"but about 3s while the cluster is quiet)")
	flags.DurationVar(&o.node.Forget, "remove-after", 0,
		"how long a member may be unreachable before it is removed from the cluster (default: 1m; without "+
			"a data directory, 1s with a dns:/// seed or once a replacement joins)")
	flags.DurationVar(&o.node.Heal, "recover-after", 5*time.Minute,
		"how long members without quorum wait before they continue without the missing members; -1s waits forever")
	flags.BoolVar(&o.node.DisableRollCall, "disable-roll-call", false,
		"wait for --recover-after even if the dns:/// seed no longer lists the missing members; set it if DNS "+
			"may omit running nodes")
	flags.DurationVar(&o.drainTimeout, "drain-timeout", 10*time.Second,
		"how long handing over keys may stall after SIGTERM, and how long requests may then take to finish")
	flags.DurationVar(&o.node.Deadline, "deadline", 250*time.Millisecond,
		"how long a check waits for another node before the fallback decides; if unset, it adapts to load, except for HTTP callers")
	flags.DurationVar(&o.node.StrictDeadline, "strict-deadline", 0,
		"how long a check of a strict limit waits for Redis, and then for its fallback (default: --deadline if "+
			"set, else 250ms)")
	flags.StringVar(&o.logLevel, "log-level", "info", "log `LEVEL`: debug, info, warn or error")
	flags.BoolVar(&o.logJSON, "log-json", false, "write logs as JSON")
	cli.Complete(cmd, "log-level", "debug", "info", "warn", "error")
	organizeFlags(cmd)
}

// prepare validates the flags, reads the files that they name and completes the node's
// configuration. It opens no port, and reports all errors together.
func (o *Options) prepare() (err error) {
	o.node.Logger, err = o.logger()
	o.node.RequireCluster = true // callers have their own fallbacks, and should prefer nodes that have joined
	o.chooseDataDir()
	o.policies.hasWebhook = o.webhook.url != ""
	o.policies.hasUsageDir = o.metering.meter.Dir != ""
	policyErr := o.policies.prepare(&o.node)
	var secretErr error
	if o.secretFile != "" {
		o.node.Secret, secretErr = readSecret(o.secretFile)
		o.node.SecretFile = o.secretFile
	} else {
		o.node.Secret, secretErr = secretFromEnvironment(o.dataDir, o.node.Label)
	}
	if secretErr == nil {
		secretErr = errors.Join(o.peerTLS.apply(&o.node), o.node.Validate())
	}
	hostsErr := o.access.hosts.Prepare("--allowed-hosts", append([]string{
		o.http, o.grpc, o.access.admin, o.node.Name, o.node.Gossip, o.node.GossipAdvertise, o.node.Peer,
		o.node.PeerAdvertise,
	}, o.node.Join...)...)
	return errors.Join(err, policyErr, secretErr, hostsErr, o.validateListeners(), o.validateDenialLog(),
		o.access.prepare(o.node.Logger), o.llm.prepare(o.auth.networks, o.node.Logger), o.prepareJWT())
}

// logger returns a logger that writes to stderr and suppresses repeated messages.
func (o *Options) logger() (*slog.Logger, error) {
	opt := new(slog.HandlerOptions)
	var level slog.Level
	if err := level.UnmarshalText([]byte(o.logLevel)); err != nil {
		return nil, fmt.Errorf("--log-level is %q, want debug, info, warn or error", o.logLevel)
	}
	opt.Level = level
	stderr := newLogWriter(os.Stderr, o.logJSON)
	if o.logJSON {
		return slog.New(logflood.New(slog.NewJSONHandler(stderr, opt))), nil
	}
	return slog.New(logflood.New(slog.NewTextHandler(stderr, opt))), nil
}

// readSecret returns the cluster secret in the named file.
func readSecret(name string) ([]byte, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, cli.Unknown(fmt.Errorf("read the secret: %w", err))
	}
	text = secret.Trim(text)
	if len(text) == 0 {
		return nil, fmt.Errorf("the secret file %s is empty: create a secret with head -c 32 /dev/urandom > %s", name, name)
	}
	return text, nil
}
