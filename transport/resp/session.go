package resp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/transport/door"
)

// maxPending bounds the keys of one command, the commands and keys of a transaction, and how many commands of a pipeline wait together.
const maxPending = cell.MaxOps / 2

// session is the state of one connection. Commands are collected while more of them have arrived, and then answered together.
type session struct {
	server  *Server
	conn    net.Conn
	writeBy time.Time
	out     writer
	ended   bool

	base    context.Context
	caller  door.Caller
	token   []string
	ctx     context.Context // as Authenticate has returned it for this pipeline
	refusal error           // why it has not

	isNodeRedis, isBefore6 bool         // by CLIENT SETINFO
	tracker                *slotTracker // nil unless the client may need a redirection

	db       uint8
	words    [16][]byte
	args     args // of the current command
	pending  batch
	queued   *batch // between MULTI and EXEC
	spoiled  bool   // a command of the transaction was refused
	finished int    // counts commands and whole transactions
}

// batch is commands that wait for their replies.
type batch struct {
	steps []step
	calls []cell.Call
}

// step is the reply to one command, which has made so many calls. One of the functions is set.
type step struct {
	calls int
	one   reply
	all   func(*writer, []cell.Call)
}

// reply writes the reply to a call that has succeeded.
type reply func(w *writer, o *cell.Op, out *cell.Outcome)

func newSession(server *Server, c net.Conn) *session {
	s := &session{server: server, conn: c, base: server.closing}
	if server.cfg.ConnContext != nil {
		s.base = server.cfg.ConnContext(s.base, c)
	}
	s.caller = door.Caller{Method: door.Redis, Address: c.RemoteAddr().String(), Header: func(name string) []string {
		if strings.EqualFold(name, "X-Drossel-Token") {
			return s.token
		}
		return nil
	}}
	return s
}

// feed answers all whole commands of b, and returns the rest.
func (s *session) feed(b []byte) []byte {
	s.ctx, s.refusal = nil, nil // the token may have been revoked
	for len(b) > 0 && !s.ended {
		words, rest, err := readCommand(b, s.words[:0])
		if err != nil {
			s.fail(errors.New("Protocol error: " + strings.TrimPrefix(err.Error(), "Protocol error: ")))
			s.ended = true
		}
		if len(rest) == len(b) {
			break
		}
		if b = rest; len(words) > 0 {
			s.dispatch(words, len(rest) == 0 && len(s.pending.steps) == 0)
		}
		if s.queued == nil {
			s.finished++
		}
		if s.pending.size() >= maxPending {
			s.flush()
		}
	}
	s.flush()
	s.args = args{}
	return b
}

func (b *batch) size() int { return max(len(b.steps), len(b.calls)) }

// authenticate returns nil if the client may ask.
func (s *session) authenticate() error {
	if s.ctx == nil && s.refusal == nil {
		if s.ctx = s.base; s.server.cfg.Authenticate != nil {
			s.ctx, s.refusal = s.server.cfg.Authenticate(s.base, &s.caller)
		}
	}
	return s.refusal
}

// say replies to a command that needs no counts.
func (s *session) say(write func(*writer)) {
	s.pending.steps = append(s.pending.steps, step{all: func(w *writer, _ []cell.Call) { write(w) }})
}

func (s *session) fail(err error) {
	s.spoiled = true
	s.say(func(w *writer) { w.error(err) })
}

var errTooMany = fmt.Errorf("a command or a transaction may have %d keys", maxPending)

// ask has an operation applied to keys, unless something is wrong with the arguments.
func (s *session) ask(op cell.Op, st step, keys ...[]byte) {
	b := &s.pending
	if s.queued != nil {
		b = s.queued
	}
	if st.calls = len(keys); st.calls > maxPending || s.queued != nil && b.size()+st.calls > maxPending {
		s.args.fail(errTooMany)
	}
	if s.args.checkKeys(keys); s.args.err != nil {
		return
	}
	for _, key := range keys {
		b.calls = append(b.calls, callOf(s.db, string(key), op))
	}
	if b.steps = append(b.steps, st); s.queued != nil {
		s.say(func(w *writer) { w.status("QUEUED") })
	}
}

// callOf returns the call for a key. The second key of a script is the second cell of its first.
func callOf(db uint8, key string, op cell.Op) cell.Call {
	if tag, is := strings.CutSuffix(key, "}:blocked"); is && op.Verb < cell.Count { // of NestJS
		key, op.Flags = tag+"}:hits", op.Flags|cell.Second
	} else if tag, is := strings.CutSuffix(key, "}/-1"); is && op.Verb < cell.Count { // of limits
		key, op.Flags = tag+"}", op.Flags|cell.Second
	}
	return cell.Call{DB: db, Key: key, Op: op}
}

// flush answers all commands that wait.
func (s *session) flush() {
	b := &s.pending
	if len(b.calls) > 0 {
		s.server.cfg.Cells.ApplyCells(s.ctx, b.calls)
	}
	calls := b.calls
	for _, st := range b.steps {
		st.write(&s.out, calls[:st.calls])
		calls = calls[st.calls:]
	}
	clear(b.steps)
	clear(b.calls)
	b.steps, b.calls = b.steps[:0], b.calls[:0]
	s.send()
}

func (st *step) write(w *writer, calls []cell.Call) {
	for i := range calls {
		if calls[i].Err != nil {
			w.error(calls[i].Err)
			return
		}
	}
	if st.one != nil {
		st.one(w, &calls[0].Op, &calls[0].Outcome)
	} else {
		st.all(w, calls)
	}
}

func (s *session) multi(*args) {
	s.queued, s.spoiled = new(batch), false
	s.say((*writer).ok)
}

func (s *session) exec(a *args) {
	queued := s.queued
	switch s.queued = nil; {
	case queued == nil:
		a.failf("there was no MULTI")
	case s.spoiled:
		s.fail(coded("EXECABORT the transaction was discarded, because one of its commands was refused"))
	default:
		s.say(func(w *writer) { w.array(len(queued.steps)) })
		s.pending.steps, s.pending.calls = append(s.pending.steps, queued.steps...), append(s.pending.calls, queued.calls...)
	}
}

func (s *session) discard(a *args) {
	if s.queued == nil {
		a.failf("there was no MULTI")
		return
	}
	s.queued = nil
	s.say((*writer).ok)
}
