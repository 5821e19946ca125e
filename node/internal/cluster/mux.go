package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"sync"

	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// A Mux dispatches calls from other nodes to the handlers that Call.Handle registers. The zero value
// has none.
type Mux struct {
	handlers map[protocol.Method]handler
	// ServeTunnel takes over a stream after its OpenTunnel call. Set it before the node starts.
	ServeTunnel func(from protocol.Hello, request []byte, s protocol.Stream) error
}

type handler struct {
	slow  bool
	serve func(from protocol.Hello, body []byte) ([]byte, error)
}

func (m *Mux) register(method protocol.Method, h handler) {
	if _, taken := m.handlers[method]; taken {
		panic(fmt.Sprintf("cluster: call %d has two handlers", method))
	}
	if m.handlers == nil {
		m.handlers = make(map[protocol.Method]handler)
	}
	m.handlers[method] = h
}

// Answer runs the handler of one call.
func (m *Mux) Answer(from protocol.Hello, method protocol.Method, body []byte) ([]byte, error) {
	h, ok := m.handlers[method]
	if !ok {
		return nil, fmt.Errorf("this node %s %d; it may be of an older version", unknownCallText, method)
	}
	return h.serve(from, body)
}

// AnswerBundled answers a call that has come in a bundle, and passes the frames of the reply to send.
// A slow call is refused, because it would delay checks.
func (m *Mux) AnswerBundled(from protocol.Hello, frame []byte, send func(frame []byte) error) error {
	c, err := protocol.DecodeCall(frame)
	if err != nil {
		return err
	}
	if m.handlers[c.Method].slow {
		return fmt.Errorf("%w: call %d in a bundle", protocol.ErrFrame, c.Method)
	}
	body, err := m.Answer(from, c.Method, c.Body)
	return sendReply(send, c.Number, body, err)
}

// maxSlowCalls bounds the concurrent slow calls of one peer, and so the memory that they hold.
const maxSlowCalls = 64

var errBusy = errors.New("too many calls are waiting for the disk or for other nodes")

// ServeCalls answers the calls of a peer until its stream ends.
func (m *Mux) ServeCalls(from protocol.Hello, s protocol.Stream) error {
	out := replyWriter{stream: s}
	answer := func(c protocol.Call) error {
		body, err := m.Answer(from, c.Method, c.Body)
		return out.send(c.Number, body, err)
	}
	var slow sync.WaitGroup
	defer slow.Wait()
	slots := make(chan struct{}, maxSlowCalls)
	for {
		frame, err := s.Recv()
		if err != nil {
			return err
		}
		c, err := protocol.DecodeCall(frame)
		if err != nil {
			return err
		}
		switch {
		case c.Method == OpenTunnel && m.ServeTunnel != nil:
			slow.Wait() // their replies must not enter the tunnel
			return m.ServeTunnel(from, c.Body, s)
		case !m.handlers[c.Method].slow:
			err = answer(c)
		case len(slots) == cap(slots):
			err = out.send(c.Number, nil, errBusy)
		default:
			slots <- struct{}{}
			c.Body = bytes.Clone(c.Body) // the next Recv reuses the frame
			slow.Go(func() {
				_ = answer(c) // it fails only if the stream has ended, which Recv reports too
				<-slots
			})
		}
		if err != nil {
			return err
		}
	}
}

type replyWriter struct {
	mu     sync.Mutex
	stream protocol.Stream
}

func (w *replyWriter) send(number uint64, body []byte, failure error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return sendReply(w.stream.Send, number, body, failure)
}

// sendReply sends body, or the text of failure, in as many frames as it takes.
func sendReply(send func(frame []byte) error, number uint64, body []byte, failure error) error {
	if failure != nil {
		body = []byte(failure.Error())
	}
	for r := (protocol.Reply{Number: number, Failed: failure != nil}); ; {
		r.Body = body[:min(len(body), protocol.MaxReplyBody)]
		body = body[len(r.Body):]
		r.More = len(body) > 0
		if err := send(protocol.AppendReply(nil, r)); err != nil || !r.More {
			return err
		}
	}
}
