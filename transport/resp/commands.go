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

// command is one that the door knows. Its function either replies once, or notes in the arguments what is wrong.
type command struct {
	// arity is the number of words with the name, or if it is negative, the least number.
	arity int
	kind  kind
	run   func(*session, *args)
}

type kind uint8

// Commands from endsMulti on may follow MULTI.
const (
	beforeAuth kind = iota
	keyless
	endsMulti
	scriptKeys
	oneKey
	allKeys
)

var commands map[string]command

func init() { // COMMAND lists the commands, so they can't be the initial value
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
		"READONLY": {1, keyless, func(s *session, _ *args) { s.say((*writer).ok) }},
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
		"SETEX":   {4, oneKey, onKey(setFor(time.Second))},
		"PSETEX":  {4, oneKey, onKey(setFor(time.Millisecond))},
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

// Commands returns the names of the commands that the door knows, in capitals and sorted.
func Commands() []string { return slices.Sorted(maps.Keys(commands)) }

// dispatch runs a command. alone tells that no other has arrived with it.
func (s *session) dispatch(words [][]byte, alone bool) {
	name := capitalize(words[0])
	c, known := commands[string(name)]
	s.args = args{rest: words[1:]}
	switch a := &s.args; {
	case string(name) == "POST" || string(name) == "HOST:": // a web page can have a browser send commands as the body of a request
		s.fail(errors.New("this door speaks the Redis protocol, and not HTTP"))
		s.ended = true
	case !known:
		if !slices.Contains(OperatorCommands(), string(name)) {
			s.noteRefusal("command", printable(name), "it is unknown")
		}
		s.fail(fmt.Errorf("unknown command '%s': this is Drossel, which keeps only the counts of rate limiters, and knows %s",
			printable(name), strings.Join(Commands(), " ")))
	case len(words) != c.arity && (c.arity > 0 || len(words) < -c.arity):
		a.failf("wrong number of arguments")
	case c.kind != beforeAuth && s.authenticate() != nil:
		s.fail(s.refusalText())
	case s.queued != nil && c.kind < endsMulti:
		a.failf("a transaction can have only commands with keys")
	case s.tracker != nil && s.redirect(c, words, alone):
	default:
		c.run(s, a)
	}
	if s.args.err != nil {
		if c.kind >= scriptKeys { // clients try optional keyless commands when they connect
			s.noteRefusal("command", string(name), "its arguments are not supported")
		}
		s.fail(fmt.Errorf("%s: %w", name, s.args.err))
	}
}

func (s *session) refusalText() error {
	if s.token == nil && errors.Is(s.refusal, door.ErrUnauthenticated) {
		return coded("NOAUTH Authentication required: give the client a token as its password (drossel token new), and a certificate if the node has --tls-client-ca")
	}
	return s.refusal
}

// command lists the commands, as Redis 6 does. Cluster clients learn from it where keys are.
func (s *session) command(a *args) {
	if a.more() {
		a.unknownWord(a.word(), "none")
		return
	}
	s.say(func(w *writer) {
		w.array(len(commands))
		for _, name := range Commands() {
			c := commands[name]
			flag, first, last := "fast", int64(0), int64(0)
			switch c.kind {
			case scriptKeys:
				flag = "movablekeys"
			case oneKey:
				flag, first, last = "write", 1, 1
			case allKeys:
				flag, first, last = "write", 1, -1
			}
			w.array(7).text(strings.ToLower(name)).int(int64(c.arity)).array(1).status(flag)
			w.int(first).int(last).int(first).array(0)
		}
	})
}
