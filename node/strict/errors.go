package strict

import (
	"context"
	"errors"
	"net"
	"strings"

	"github.com/redis/rueidis"

	"github.com/drossel-dev/drossel/bucket/redis"
)

// ErrUnavailable is wrapped by the error of a call that was skipped because the server is known to
// be down.
var ErrUnavailable = errors.New("redis is unavailable")

// Kind classifies the errors of Client.Ask for metrics.
type Kind uint8

// The kinds of errors. After Timeout, Connection, Script, Replicas and Other, the outcome of the
// operation is usually unknown. After the others, it was not applied.
const (
	Timeout    Kind = iota // no reply in time
	Connection             // the connection failed or could not be established
	Script                 // the script failed, or its reply is malformed
	Down                   // the call was skipped: see ErrUnavailable
	ReadOnly               // the server is a replica, as during a failover
	Loading                // the server is loading its data, or is a replica that has lost its master
	Memory                 // the server is out of memory
	Login                  // wrong user name, password or permissions
	Replicas               // the master applied the operation, but too few replicas acknowledged it in time
	Cluster                // the cluster is down, or a slot is migrating
	Clock                  // the server's clock disagrees with this node's
	Late                   // a Take arrived after the Debit that replaced it
	Other                  // any other Redis error
	Disk                   // the server refuses writes because it cannot write to disk (MISCONF)
	NoReplicas             // the server has too few replicas to accept writes (NOREPLICAS, min-replicas-to-write)
	Busy                   // a script or a module blocks the server (BUSY)
	Clients                // the server has reached maxclients
	numKinds
)

// String returns the label value used in metrics.
func (k Kind) String() string {
	return [...]string{
		"timeout", "connection", "script", "down", "readonly", "loading", "memory", "login", "replicas", "cluster",
		"clock", "late", "other", "disk", "noreplicas", "busy", "clients",
	}[k]
}

// isNotApplied reports whether err guarantees that the operation was not applied.
func isNotApplied(err error) bool {
	switch KindOf(err) {
	case Timeout, Script, Replicas, Other:
		return false
	case Login: // a script may have written before one of its commands is denied
		redisErr, ok := errors.AsType[*rueidis.RedisError](err)
		return !ok || !isScriptACLError(redisErr.Error())
	case Connection:
		op, ok := errors.AsType[*net.OpError](err)
		return ok && op.Op == "dial"
	}
	return true
}

// KindOf classifies an error of Client.Ask.
func KindOf(err error) Kind {
	switch {
	case errors.Is(err, ErrUnavailable):
		return Down
	case errors.Is(err, redis.ErrOtherTime):
		return Clock
	case errors.Is(err, errReplicas):
		return Replicas
	case errors.Is(err, errPartialUpdate):
		return Other
	case errors.Is(err, redis.ErrDone):
		return Late
	case errors.Is(err, redis.ErrReply):
		return Script
	case errors.Is(err, context.DeadlineExceeded):
		return Timeout
	}
	redisErr, ok := errors.AsType[*rueidis.RedisError](err)
	if !ok {
		return Connection
	}
	return kindOfText(redisErr.Error())
}

// refusals lists the prefixes of errors with which Redis rejects a command before anything is
// written. That also holds for scripts: Redis rejects the first write of a script, and never a
// later one.
var refusals = []struct {
	prefix string
	kind   Kind
}{
	{"READONLY", ReadOnly}, {"LOADING", Loading}, {"MASTERDOWN", Loading}, {"OOM", Memory}, {"MISCONF", Disk},
	{"NOREPLICAS", NoReplicas}, {"BUSY ", Busy},
	{"NOAUTH", Login}, {"WRONGPASS", Login}, {"NOPERM", Login}, {"DENIED", Login},
	{"MOVED", Cluster}, {"ASK", Cluster}, {"TRYAGAIN", Cluster}, {"CLUSTERDOWN", Cluster}, {"CROSSSLOT", Cluster},
}

// phrases identifies refusals without such a prefix. The first rejects a connection, the others a
// script.
var phrases = []struct {
	has  string
	kind Kind
}{
	{"max number of clients", Clients}, {"on a stale replica", Loading}, {"while the cluster is down", Cluster},
	{"a slot not served", Cluster}, {"a non local key in a cluster", Cluster},
}

// kindOfText classifies a Redis error message.
func kindOfText(text string) Kind {
	for _, r := range refusals {
		// Redis 6 embeds the error of a command in the error of its script.
		if strings.HasPrefix(text, r.prefix) || strings.Contains(text, ": -"+r.prefix) {
			return r.kind
		}
	}
	for _, r := range phrases {
		if strings.Contains(text, r.has) {
			return r.kind
		}
	}
	switch {
	case isScriptACLError(text):
		return Login
	case strings.Contains(text, "script"):
		return Script
	}
	return Other
}

// isScriptACLError reports whether the user may run scripts, but not one of the script's commands.
func isScriptACLError(text string) bool {
	return strings.Contains(text, "ACL failure in script") || strings.Contains(text, "The user executing the script")
}
