package gossip

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// logQueueSize is how many lines may be queued before further ones are dropped.
const logQueueSize = 256

// An asyncLog writes log lines from its own goroutine. Memberlist logs while holding its lock, so a
// blocking log would make a healthy node look dead.
type asyncLog struct {
	logger    *slog.Logger
	wireLabel string // of this node
	lines     chan logLine
	dropped   atomic.Int64
	quit      chan struct{}
	stopOnce  sync.Once
	stopped   chan struct{}
}

type logLine struct {
	level slog.Level
	text  string
	attrs []slog.Attr
}

// newAsyncLog returns a running asyncLog. Call close to stop it.
func newAsyncLog(logger *slog.Logger, wireLabel string) *asyncLog {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	a := &asyncLog{
		logger: logger, wireLabel: wireLabel,
		lines: make(chan logLine, logQueueSize), quit: make(chan struct{}), stopped: make(chan struct{}),
	}
	go a.run()
	return a
}

func (a *asyncLog) run() {
	defer close(a.stopped)
	for {
		select {
		case l := <-a.lines:
			a.emit(l)
		case <-a.quit:
			for {
				select {
				case l := <-a.lines:
					a.emit(l)
				default:
					return
				}
			}
		}
	}
}

func (a *asyncLog) emit(l logLine) {
	if n := a.dropped.Swap(0); n > 0 {
		a.logger.Warn("the log is too slow: gossip lines were dropped; "+
			"raise the log level, or check what reads the log", "lines", n)
	}
	a.logger.LogAttrs(context.Background(), l.level, l.text, l.attrs...)
}

// add queues a line without blocking.
func (a *asyncLog) add(level slog.Level, text string, attrs ...slog.Attr) {
	if !a.logger.Enabled(context.Background(), level) {
		return
	}
	select {
	case a.lines <- logLine{level, text, attrs}:
	default:
		a.dropped.Add(1)
	}
}

// close writes the queued lines and waits for the goroutine to exit.
func (a *asyncLog) close() {
	a.stopOnce.Do(func() { close(a.quit) })
	<-a.stopped
}

// Write queues one of memberlist's log lines, which have the form "[WARN] memberlist: text".
func (a *asyncLog) Write(p []byte) (int, error) {
	level, text := parseLine(string(p))
	if label, from, ok := foreignLabel(text); ok {
		theirs, theirHash := splitLabel(label)
		ours, ourHash := splitLabel(a.wireLabel)
		if label == "" { // not a node, but a TCP health check or a port scan
			level = slog.LevelDebug
		}
		a.add(level, "refused a node of another cluster; "+
			"if it should be a member, give all nodes the same label and secret",
			slog.String("from", from), slog.String("its_label", theirs), slog.String("its_secret", theirHash),
			slog.String("our_label", ours), slog.String("our_secret", ourHash))
	} else if level >= slog.LevelWarn {
		a.add(level, text, slog.String("advice",
			"if this persists, check that all nodes, and only nodes, reach the gossip ports over TCP and UDP, "+
				"and that none is short of CPU"))
	} else {
		a.add(level, text)
	}
	return len(p), nil
}

var levels = map[string]slog.Level{
	"DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo, "WARN": slog.LevelWarn,
	"ERR": slog.LevelError, "ERROR": slog.LevelError,
}

// demoted lowers the level of memberlist's lines with these prefixes. A node that is down,
// restarting or slow causes dozens of them, and the logged membership changes carry the same
// information.
var demoted = []struct {
	prefix string
	level  slog.Level
}{
	{"Failed to send UDP ping", slog.LevelDebug},
	{"Failed to send UDP compound ping", slog.LevelDebug},
	{"Failed to send indirect", slog.LevelDebug},
	{"Failed to send gossip", slog.LevelDebug},
	{"Failed to forward ack", slog.LevelDebug},
	{"Failed to send ack", slog.LevelDebug},
	{"Failed to send nack", slog.LevelDebug},
	{"Failed fallback TCP ping", slog.LevelDebug},
	{"Got ping for unexpected node", slog.LevelDebug},
	{"discarding packet with", slog.LevelDebug}, // the same refusal is logged once for the stream
	{"discarding stream with", slog.LevelWarn},
	{"Push/Pull with", slog.LevelWarn},
	{"Failed push/pull merge", slog.LevelWarn},
	{"failed to receive and remove the stream label header", slog.LevelDebug}, // not a message, as from mayBeNode
	{"failed to receive", slog.LevelWarn},
	{"Failed to read remote state", slog.LevelWarn},
}

func parseLine(raw string) (slog.Level, string) {
	level, text := slog.LevelWarn, strings.TrimSpace(raw)
	if tag, rest, ok := strings.Cut(text, "] "); ok && strings.HasPrefix(tag, "[") {
		if known, ok := levels[tag[1:]]; ok {
			level, text = known, rest
		}
	}
	text = strings.TrimPrefix(text, "memberlist: ")
	for _, q := range demoted {
		if strings.HasPrefix(text, q.prefix) {
			return q.level, text
		}
	}
	return level, text
}

// foreignLabel parses the line in which memberlist refuses a label.
func foreignLabel(text string) (label, from string, ok bool) {
	_, quoted, ok := strings.Cut(text, "with unacceptable label ")
	if !ok {
		return "", "", false
	}
	prefix, err := strconv.QuotedPrefix(quoted)
	if err != nil {
		return "", "", false
	}
	label, err = strconv.Unquote(prefix)
	_, from, _ = strings.Cut(quoted[len(prefix):], "from=")
	return label, from, err == nil
}
