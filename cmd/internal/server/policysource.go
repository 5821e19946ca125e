package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"
	"github.com/spf13/pflag"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/source/consul"
	"github.com/drossel-dev/drossel/cmd/internal/source/etcd"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/logflood"
	"github.com/drossel-dev/drossel/node/review"
	"github.com/drossel-dev/drossel/node/source"
	"github.com/drossel-dev/drossel/node/source/file"
)

// policyFlags selects the source of the node's own policies: a file, etcd, Consul or none.
type policyFlags struct {
	file string

	etcdKey                     string
	etcdEndpoints               []string
	etcdUser, etcdPasswordFile  string
	consulKey, consulAddress    string
	consulTokenFile, datacenter string

	kind   node.SourceKind
	source source.Source // nil if there is none
	// fileErr is why the file could not be used at startup. That is fatal only if no last good
	// policies are found.
	fileErr error
	watcher *policyWatcher

	refusesDurable bool // the node has no data directory, and the operator has not accepted that
	hasUsageDir    bool
	hasWebhook     bool
}

// refusal returns an error if the node could not keep the state of set.
func (f *policyFlags) refusal(set *policy.Set) error {
	if !f.refusesDurable {
		return nil
	}
	return api.NeedsDataDir(set, f.hasUsageDir)
}

func (f *policyFlags) addTo(flags *pflag.FlagSet) {
	flags.StringVar(&f.file, "policy", "",
		"policy `FILE` (YAML), reloaded when it changes; drossel policy apply overrules it until its next edit")
	flags.StringVar(&f.etcdKey, "policy-etcd", "", "etcd `KEY` to watch for policies")
	flags.StringSliceVar(&f.etcdEndpoints, "etcd", []string{"127.0.0.1:2379"},
		"etcd `ENDPOINTS`, each HOST:PORT or https://HOST:PORT")
	flags.StringVar(&f.etcdUser, "etcd-user", "", "`NAME` of an etcd user who may read the key")
	flags.StringVar(&f.etcdPasswordFile, "etcd-password-file", "", "`FILE` with the password of --etcd-user")
	flags.StringVar(&f.consulKey, "policy-consul", "", "Consul `KEY` to watch for policies")
	flags.StringVar(&f.consulAddress, "consul", "http://127.0.0.1:8500", "`URL` of a Consul agent or server")
	flags.StringVar(&f.consulTokenFile, "consul-token-file", "",
		"`FILE` with a Consul ACL token that may read the key")
	flags.StringVar(&f.datacenter, "consul-datacenter", "",
		"`NAME` of the Consul datacenter (default: the agent's)")
}

// prepare validates the flags and creates the source. A file is read immediately, and the node
// starts with its policies, or else f.fileErr is set.
func (f *policyFlags) prepare(cfg *node.Config) (err error) {
	given := 0
	for _, text := range []string{f.file, f.etcdKey, f.consulKey} {
		if text != "" {
			given++
		}
	}
	switch {
	case given > 1:
		return errors.New("--policy, --policy-etcd and --policy-consul: want one of them")
	case f.file != "":
		if cfg.Policies, f.fileErr = cli.ReadPolicies(f.file); f.fileErr == nil {
			cfg.PolicySource = node.Source{Kind: node.SourceFile, Name: f.file, Revision: fileRevision(f.file)}
		}
		if err := f.refusal(cfg.Policies); err != nil {
			return err
		}
		f.kind = node.SourceFile
		f.source, err = file.New(file.Config{Path: f.file})
	case f.etcdKey != "":
		c := etcd.Config{Endpoints: f.etcdEndpoints, Key: f.etcdKey, Username: f.etcdUser}
		if c.Password, err = readCredential(f.etcdPasswordFile); err != nil {
			return fmt.Errorf("--etcd-password-file: %w", err)
		}
		f.kind = node.SourceShared
		f.source, err = etcd.New(c)
	case f.consulKey != "":
		c := consul.Config{Address: f.consulAddress, Key: f.consulKey, Datacenter: f.datacenter}
		if c.Token, err = readCredential(f.consulTokenFile); err != nil {
			return fmt.Errorf("--consul-token-file: %w", err)
		}
		f.kind = node.SourceShared
		f.source, err = consul.New(c)
	}
	return err
}

// newNode creates a node with the policies of the file. If it cannot use them, the node looks for
// last good policies, and newNode fails only if there are none on disk and no peers to ask.
func (f *policyFlags) newNode(cfg node.Config) (*node.Node, error) {
	// Daemons do nothing but checks, of which an owner does a third, so they need more owners than a service.
	cfg.MaxOwners = 63
	cfg.GuardPolicies = true
	n, err := node.New(cfg)
	if err != nil && cfg.Policies != nil { // for example, strict limits without Redis
		f.fileErr = err
		cfg.Policies = nil
		cfg.PolicySource = node.Source{}
		n, err = node.New(cfg)
	}
	if err != nil || f.fileErr == nil {
		return n, err
	}
	n.PoliciesFailed(f.fileErr)
	if err := f.missing(n); err != nil && len(cfg.Join) == 0 {
		n.Close()
		return nil, err
	}
	return n, nil
}

// missing returns an error if the file was refused, and the node has no other policies.
func (f *policyFlags) missing(n *node.Node) error {
	if f.fileErr == nil || n.PolicyStatus().Digest != "" {
		return nil
	}
	return f.fileErr
}

// fileRevision returns a file's modification time as its revision, or 0 if that is unavailable.
func fileRevision(name string) uint64 {
	f, err := os.Stat(name)
	if err != nil {
		return 0
	}
	return uint64(max(f.ModTime().UnixMilli(), 0))
}

// readCredential reads a one-line password or token from the named file. It returns "" if name is
// empty.
func readCredential(name string) (string, error) {
	if name == "" {
		return "", nil
	}
	text, err := os.ReadFile(name)
	if err != nil {
		return "", cli.Unknown(err)
	}
	return strings.TrimRight(string(text), "\r\n"), nil
}

// initialPoliciesTimeout is how long a node waits for policies from etcd or Consul before it starts
// with the last good ones, or without any.
const initialPoliciesTimeout = 10 * time.Second

// watch applies changes of the source to n until ctx is done, and returns a function that waits for
// the watch to end. For etcd and Consul, it first waits for the initial policies. Each signal on
// reload makes it read the source again.
func (f *policyFlags) watch(ctx context.Context, reload <-chan os.Signal, n *node.Node, log *slog.Logger) (wait func()) {
	w := &policyWatcher{node: n, kind: f.kind, refusal: f.refusal, log: log, first: make(chan struct{}), isStarting: true}
	w.delays = backoff.ExponentialBackOff{InitialInterval: minRetryDelay, Multiplier: 2, MaxInterval: maxRetryDelay}
	w.retry = time.NewTimer(maxRetryDelay)
	w.hasWebhook = f.hasWebhook
	f.watcher = w
	var wg sync.WaitGroup
	wg.Go(func() { w.retryLoop(ctx) })
	wg.Go(func() {
		for w.follow(ctx, f.source, reload) {
			log.InfoContext(logflood.Always(), "SIGHUP: reloading the policies; certificates, secrets and tokens "+
				"follow their files within a second, and other settings need a restart")
		}
	})
	if f.kind == node.SourceShared {
		timeout := time.NewTimer(initialPoliciesTimeout)
		defer timeout.Stop()
		select {
		case <-w.first:
		case <-ctx.Done():
		case <-timeout.C:
			log.Error("no policies were found in time: the node starts with the last good ones, if any, and keeps " +
				"trying; check that the policy source is reachable and has policies")
		}
	}
	return wg.Wait
}

// A policyWatcher applies what a source reports to a node.
type policyWatcher struct {
	node    *node.Node
	kind    node.SourceKind
	refusal func(*policy.Set) error
	log     *slog.Logger
	once    sync.Once
	first   chan struct{} // closed once the node has policies, from the source or the last good ones

	hasWebhook bool

	mu         sync.Mutex
	accepted   *policy.Set // the last text that the node has taken from the source, or nil
	latest     *source.Found
	invalid    error // why that text was rejected, or nil
	isStarting bool  // the guard of edits cannot decide yet, so its refusals are not logged
	delays     backoff.ExponentialBackOff
	retry      *time.Timer
	seenFile   string        // see seenName; "" until the daemon has started
	noted      chan struct{} // closed once the latest write of it has ended
}

// An edit that the guard has refused is tried again, because a node may not have answered, or the state may be gone.
const (
	minRetryDelay = time.Second
	maxRetryDelay = time.Minute
)

// retryLoop delivers a text that the guard of edits has refused again, until ctx is done.
func (w *policyWatcher) retryLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.retry.C:
		}
		w.mu.Lock()
		if errors.Is(w.invalid, policy.ErrLoss) {
			w.deliver()
		}
		w.mu.Unlock()
	}
}

// started ends the node's start, and delivers the latest text again if the node has held it back. The
// guard of edits, which refuses a text that would detach stored state, needs a ready node.
func (w *policyWatcher) started() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isStarting = false
	if w.latest != nil && strings.Contains(w.node.PolicyStatus().Error, policy.ErrLoss.Error()) {
		w.invalid = nil
		w.deliver()
	}
}

// follow watches src, which may be nil, until ctx is done or a signal arrives, and reports whether
// it was a signal. A new watch reads the source at once.
func (w *policyWatcher) follow(ctx context.Context, src source.Source, reload <-chan os.Signal) bool {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if src != nil {
		watching.Go(func() {
			if err := src.Watch(ctx, w.found, w.failed); err != nil {
				w.node.PoliciesFailed(err)
				w.log.Error("stopped watching the policy source; fix it and restart this node", "error", err)
			}
		})
	}
	select {
	case <-ctx.Done():
		return false
	case <-reload:
		return true
	}
}

// announce closes w.first if the node has policies.
func (w *policyWatcher) announce() {
	if w.node.PolicyStatus().Digest != "" {
		w.once.Do(func() { close(w.first) })
	}
}

// found is called by the source with each text that it reads.
func (w *policyWatcher) found(f source.Found) {
	defer w.announce()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.latest, w.invalid = &f, nil
	w.delays.Reset()
	w.deliver()
	w.noteText()
}

// noteTextsIn keeps a hash of the latest text in the named file from now on.
func (w *policyWatcher) noteTextsIn(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seenFile = name
	w.noteText()
}

// noteText writes the hash of the latest text to seenFile. Writes run in order, and in the
// background, because a disk that hangs must not delay the next edit. The caller holds mu.
func (w *policyWatcher) noteText() {
	if w.seenFile == "" || w.latest == nil {
		return
	}
	name, hash, previous, done := w.seenFile, hashOfText(w.latest.Text), w.noted, make(chan struct{})
	w.noted = done
	go func() {
		defer close(done)
		if previous != nil {
			<-previous
		}
		_ = os.WriteFile(name, hash, 0o600) // without it, the next start takes the file for a new one
	}()
}

// deliver gives the latest text to the node. The caller holds mu.
func (w *policyWatcher) deliver() {
	f, previous := w.latest, w.invalid
	set, err := policy.Parse(f.Name, f.Text)
	if err == nil {
		err = w.refusal(set)
	}
	if err == nil && !w.hasWebhook && w.accepted != nil { // the first text may be older than this node
		err = api.NeedsWebhook(w.accepted, set)
	}
	if err == nil {
		err = w.node.SetPolicies(set, node.Source{Kind: w.kind, Name: f.Name, Revision: f.Revision})
	}
	w.invalid = err
	if errors.Is(err, policy.ErrLoss) && !w.isStarting {
		w.retry.Reset(w.delays.NextBackOff())
	}
	switch {
	case err == nil:
		w.accepted = set
		w.log.InfoContext(logflood.Always(),
			"policies found", "source", f.Name, "revision", f.Revision, "policies", set.Len())
		for _, warning := range review.File(f.Name, set).Warnings {
			w.log.Warn("policy warning; the policies apply as written", "at", warning.String())
		}
	// This error has been reported already.
	case previous != nil && previous.Error() == err.Error(): // a retry
	case !errors.Is(err, policy.ErrLoss):
		w.node.PoliciesFailed(err)
		w.log.Error("the policies are invalid, so the previous ones stay in force; check them with drossel policy "+
			"validate", "source", f.Name, "error", err)
	default:
		w.node.PoliciesFailed(err)
		if !w.isStarting {
			w.log.Error("an edit of the policies is refused, so the previous ones stay in force; add the line that "+
				"the error names", "source", f.Name, "error", err)
		}
	}
}

// failed is called by the source when it cannot be read, and with nil once it can again.
func (w *policyWatcher) failed(err error) {
	defer w.announce()
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil { // the source has recovered, with the same text as before
		w.node.PoliciesFailed(w.invalid)
		return
	}
	w.node.PoliciesFailed(err)
	w.log.Warn("cannot read the policies, so the current ones stay in force; check that their source is reachable",
		"error", err)
}
