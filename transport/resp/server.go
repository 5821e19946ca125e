package resp

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/transport/door"
)

// Config configures a Server. Cells is required.
type Config struct {
	// Cells stores the counters. A *node.Node implements it.
	Cells door.Cells
	// ScriptCells stores the hashes of known scripts that clients have sent with different white
	// space. Set it if Cells restricts which keys a client may use. Default: Cells.
	ScriptCells door.Cells
	// Authenticate is called for each pipeline, with the method door.Redis and the AUTH password as
	// the header X-Drossel-Token. Default: no authentication.
	Authenticate door.Authenticate
	// Doors returns the HOST:PORT of every member's Redis listener, for cluster clients. If it is
	// nil or returns nothing, the connection's local address is used.
	Doors func(context.Context) []string
	// Self returns this server's address as Doors lists it, which differs from the local address
	// behind NAT. If it is nil or returns "", the connection's local address is used.
	Self func() string
	// ConnContext returns the context of a new connection. Default: ctx.
	ConnContext func(ctx context.Context, c net.Conn) context.Context
	// Logger receives one warning for each distinct script or command that is refused. Default: no
	// logging.
	Logger *slog.Logger
}

// A Server serves Redis clients. Its methods are safe for concurrent use.
type Server struct {
	cfg         Config
	listeners   listenerCache
	refusals    refusals
	discoveries discoveries
	variants    variants

	// Once draining is done, connections read no more commands. Once closing is done, they are
	// closed.
	draining, closing context.Context
	drain, close      context.CancelFunc
	mu                sync.Mutex // ensures that no connection is added to serving once draining is done
	serving           sync.WaitGroup
}

// NewServer returns a Server. It starts no goroutines.
func NewServer(cfg Config) *Server {
	s := &Server{cfg: cfg}
	s.closing, s.close = context.WithCancel(context.Background())
	s.draining, s.drain = context.WithCancel(s.closing)
	return s
}

// acceptRetryDelay is the delay after a failed Accept, for example when the process is out of file
// descriptors.
const acceptRetryDelay = 50 * time.Millisecond

// Serve accepts and serves connections from l, which may be a TLS listener. It returns
// net.ErrClosed when l or the server is closed.
func (s *Server) Serve(l net.Listener) error {
	defer l.Close()
	defer context.AfterFunc(s.draining, func() { l.Close() })()
	for s.draining.Err() == nil {
		switch c, err := l.Accept(); {
		case err == nil:
			s.startConn(c)
		case errors.Is(err, net.ErrClosed):
			return err
		default:
			time.Sleep(acceptRetryDelay)
		}
	}
	return net.ErrClosed
}

func (s *Server) startConn(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining.Err() != nil {
		c.Close()
		return
	}
	s.serving.Go(func() { s.serve(c) })
}

// Shutdown answers the commands that have been read, and then closes all listeners and connections.
// When ctx is done, it closes them immediately.
func (s *Server) Shutdown(ctx context.Context) {
	defer context.AfterFunc(ctx, s.close)()
	s.mu.Lock()
	s.drain()
	s.mu.Unlock()
	s.serving.Wait()
}

// Close closes all listeners and connections, and waits for their goroutines.
func (s *Server) Close() {
	s.close()
	s.Shutdown(s.closing)
}
