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

// maxPending limits the keys of one command, the commands and keys of a transaction, and the number
// of pipelined commands that are batched together.
const maxPending = cell.MaxOps / 2

// A session is the state of one connection. It collects all commands that have already arrived, and
// executes them as one batch.
type session struct {
	server        *Server
	conn          net.Conn
	writeDeadline time.Time // current write deadline
	out           writer
	ended         bool

	base    context.Context
	caller  door.Caller
	token   []string
	ctx     context.Context // returned by Authenticate for the current pipeline
	authErr error           // set if Authenticate failed for the current pipeline

	isNodeRedis, isBefore6 bool         // from CLIENT SETINFO
	tracker                *slotTracker // nil unless the client may need a redirection

	db        uint8
	argv      [16][]byte
	args      args // of the current command
	pending   batch
	tx        *batch // non-nil between MULTI and EXEC
	txAborted bool   // a command in the transaction was rejected
	finished  int    // completed commands, counting a transaction as one
}

// A batch holds commands that are waiting to be executed and answered.
type batch struct {
	steps []step
	calls []cell.Call
}

// A step writes the reply to one command. calls is the number of the batch's calls that belong to
// the command. Exactly one of the functions is set.
type step struct {
	calls int
	one   replyFunc
	all   func(*writer, []cell.Call)
}

// A replyFunc writes the reply to a successful call.
type replyFunc func(w *writer, o *cell.Op, out *cell.Outcome)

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

// feed executes and answers all complete commands in b, and returns the unconsumed bytes.
func (s *session) feed(b []byte) []byte {
	s.ctx, s.authErr = nil, nil // the token may have been revoked
	for len(b) > 0 && !s.ended {
		argv, rest, err := readCommand(b, s.argv[:0])
		if err != nil {
			s.fail(errors.New("Protocol error: " + strings.TrimPrefix(err.Error(), "Protocol error: ")))
			s.ended = true
		}
		if len(rest) == len(b) {
			break
		}
		b = rest
		if len(argv) > 0 {
			s.dispatch(argv, len(rest) == 0 && len(s.pending.steps) == 0)
		}
		if s.tx == nil {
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

// authenticate runs the Authenticate hook at most once per pipeline, and returns its error.
func (s *session) authenticate() error {
	if s.ctx == nil && s.authErr == nil {
		s.ctx = s.base
		if s.server.cfg.Authenticate != nil {
			s.ctx, s.authErr = s.server.cfg.Authenticate(s.base, &s.caller)
		}
	}
	return s.authErr
}

// queueReply queues the reply to a command that touches no counters.
func (s *session) queueReply(write func(*writer)) {
	s.pending.steps = append(s.pending.steps, step{all: func(w *writer, _ []cell.Call) { write(w) }})
}

// fail queues an error reply, and aborts the current transaction if there is one.
func (s *session) fail(err error) {
	s.txAborted = true
	s.queueReply(func(w *writer) { w.error(err) })
}

var errTooMany = fmt.Errorf("a command or a transaction may have at most %d keys", maxPending)

// queueOp queues op for each of keys, with st as the reply, unless the arguments are invalid.
func (s *session) queueOp(op cell.Op, st step, keys ...[]byte) {
	b := &s.pending
	if s.tx != nil {
		b = s.tx
	}
	if st.calls = len(keys); st.calls > maxPending || s.tx != nil && b.size()+st.calls > maxPending {
		s.args.fail(errTooMany)
	}
	s.args.checkKeys(keys)
	if s.args.err != nil {
		return
	}
	for _, key := range keys {
		b.calls = append(b.calls, callOf(s.db, string(key), op))
	}
	b.steps = append(b.steps, st)
	if s.tx != nil {
		s.queueReply(func(w *writer) { w.status("QUEUED") })
	}
}

// callOf returns the call that applies op to key. For scripts with two keys, the second key is
// stored as the second cell of the first, so plain commands on it are redirected there.
func callOf(db uint8, key string, op cell.Op) cell.Call {
	if tag, ok := strings.CutSuffix(key, "}:blocked"); ok && op.Verb < cell.Count { // NestJS
		key, op.Flags = tag+"}:hits", op.Flags|cell.Second
	} else if tag, ok := strings.CutSuffix(key, "}/-1"); ok && op.Verb < cell.Count { // Python's limits
		key, op.Flags = tag+"}", op.Flags|cell.Second
	}
	return cell.Call{DB: db, Key: key, Op: op}
}

// flush executes the pending commands, and sends their replies.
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
	s.tx, s.txAborted = new(batch), false
	s.queueReply((*writer).ok)
}

func (s *session) exec(a *args) {
	tx := s.tx
	switch s.tx = nil; {
	case tx == nil:
		a.failf("there was no MULTI")
	case s.txAborted:
		s.fail(codedError("EXECABORT the transaction was discarded, because one of its commands was refused"))
	default:
		s.queueReply(func(w *writer) { w.array(len(tx.steps)) })
		s.pending.steps = append(s.pending.steps, tx.steps...)
		s.pending.calls = append(s.pending.calls, tx.calls...)
	}
}

func (s *session) discard(a *args) {
	if s.tx == nil {
		a.failf("there was no MULTI")
		return
	}
	s.tx = nil
	s.queueReply((*writer).ok)
}
