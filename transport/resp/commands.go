package resp

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/transport/door"
)

// A command is a supported Redis command. Its run function must either queue exactly one reply or
// record an error in the arguments.
type command struct {
	// arity is the number of arguments including the name. As in Redis, -n means at least n.
	arity int
	kind  commandKind
	run   func(*session, *args)
}

// commandKind describes when a command is allowed, and where its keys are.
type commandKind uint8

// The order matters: kinds from endsMulti on are allowed after MULTI.
const (
	beforeAuth commandKind = iota // allowed without authentication
	keyless                       // has no keys
	endsMulti                     // EXEC and DISCARD
	scriptKeys                    // has a script, the number of keys, and the keys
	oneKey                        // the first argument is a key
	allKeys                       // all arguments are keys
)

var commands map[string]command

func init() { // avoids an initialization cycle: COMMAND lists the commands
	commands = map[string]command{
		"AUTH":  {-2, beforeAuth, (*session).auth},
		"HELLO": {-1, beforeAuth, (*session).hello},
		"QUIT":  {-1, beforeAuth, (*session).quit},

		"CLIENT":   {-2, keyless, (*session).client},
		"CLUSTER":  {-2, keyless, (*session).cluster},
		"COMMAND":  {-1, keyless, (*session).command},
		"ECHO":     {2, keyless, (*session).ping},
		"INFO":     {-1, keyless, (*session).info},
		"PING":     {-1, keyless, (*session).ping},
		"READONLY": {1, keyless, func(s *session, _ *args) { s.queueReply((*writer).ok) }},
		"SCRIPT":   {-3, keyless, (*session).script},
		"SELECT":   {2, keyless, (*session).selectDB},

		"MULTI":   {1, keyless, (*session).multi},
		"EXEC":    {1, endsMulti, (*session).exec},
		"DISCARD": {1, endsMulti, (*session).discard},

		"EVAL":        {-3, scriptKeys, (*session).eval},
		"EVALSHA":     {-3, scriptKeys, (*session).evalSHA},
		"CL.THROTTLE": {-5, oneKey, onKey(throttle)},

		"GET":     {2, oneKey, onKey(get)},
		"SET":     {-3, oneKey, onKey(set)},
		"SETEX":   {4, oneKey, onKey(setWithTTL(time.Second))},
		"PSETEX":  {4, oneKey, onKey(setWithTTL(time.Millisecond))},
		"INCR":    {2, oneKey, onKey(add(1))},
		"INCRBY":  {3, oneKey, onKey(add(1))},
		"DECR":    {2, oneKey, onKey(add(-1))},
		"DECRBY":  {3, oneKey, onKey(add(-1))},
		"EXPIRE":  {-3, oneKey, onKey(expire(time.Second))},
		"PEXPIRE": {-3, oneKey, onKey(expire(time.Millisecond))},
		"TTL":     {2, oneKey, onKey(ttl(seconds))},
		"PTTL":    {2, oneKey, onKey(ttl(milliseconds))},
		"DEL":     {-2, allKeys, (*session).del},
		"UNLINK":  {-2, allKeys, (*session).del},
		"MGET":    {-2, allKeys, (*session).mget},
		"EXISTS":  {-2, allKeys, (*session).exists},
	}
}

// Commands returns the sorted, upper-case names of the supported commands.
func Commands() []string { return slices.Sorted(maps.Keys(commands)) }

// dispatch runs a command. alone reports that the command is not part of a pipeline.
func (s *session) dispatch(argv [][]byte, alone bool) {
	name := toUpper(argv[0])
	c, known := commands[string(name)]
	s.args = args{rest: argv[1:]}
	switch a := &s.args; {
	case string(name) == "POST" || string(name) == "HOST:":
		// Prevent cross-protocol attacks: a web page can make a browser send commands in an HTTP body.
		s.fail(errors.New("this listener speaks the Redis protocol, not HTTP"))
		s.ended = true
	case !known:
		if !slices.Contains(OperatorCommands(), string(name)) {
			s.recordRefusal("command", printable(name), "it is unknown")
		}
		s.fail(fmt.Errorf("unknown command '%s': this is Drossel, which stores only rate limit counters, "+
			"and supports %s", printable(name), strings.Join(Commands(), " ")))
	case len(argv) != c.arity && (c.arity > 0 || len(argv) < -c.arity):
		a.failf("wrong number of arguments")
	case c.kind != beforeAuth && s.authenticate() != nil:
		s.fail(s.authErrorReply())
	case s.tx != nil && c.kind < endsMulti:
		a.failf("a transaction may contain only commands with keys")
	case s.tracker != nil && s.redirect(c, argv, alone):
	default:
		c.run(s, a)
	}
	if s.args.err != nil {
		if c.kind >= scriptKeys { // clients try optional keyless commands when they connect
			s.recordRefusal("command", string(name), "its arguments are not supported")
		}
		s.fail(fmt.Errorf("%s: %w", name, s.args.err))
	}
}

// authErrorReply returns the error for a client that is not authenticated or not authorized.
func (s *session) authErrorReply() error {
	if s.token == nil && errors.Is(s.authErr, door.ErrUnauthenticated) {
		return codedError("NOAUTH Authentication required: use an access token as the password (drossel token new), " +
			"and a client certificate if the node has --tls-client-ca")
	}
	return s.authErr
}

// command implements COMMAND in the format of Redis 6. Cluster clients use it to find the keys of a
// command.
func (s *session) command(a *args) {
	if a.more() {
		a.unknownKeyword(a.keyword(), "none")
		return
	}
	s.queueReply(func(w *writer) {
		w.array(len(commands))
		for _, name := range Commands() {
			c := commands[name]
			flag := "fast"
			first := int64(0)
			last := int64(0)
			switch c.kind {
			case scriptKeys:
				flag = "movablekeys"
			case oneKey:
				flag = "write"
				first = 1
				last = 1
			case allKeys:
				flag = "write"
				first = 1
				last = -1
			}
			w.array(7).text(strings.ToLower(name)).int(int64(c.arity)).array(1).status(flag)
			w.int(first).int(last).int(first).array(0)
		}
	})
}
