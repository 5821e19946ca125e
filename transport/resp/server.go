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

// Config says what a Server answers from. Cells is required.
type Config struct {
	// Cells keeps the counts. A *node.Node does.
	Cells door.Cells
	// ScriptCells keeps the hashes of known scripts that clients have sent with other white space.
	// Set it if Cells restricts which keys a client may use. Default: Cells.
	ScriptCells door.Cells
	// Authenticate is asked for each pipeline, with the method door.Redis and the password of AUTH as the header X-Drossel-Token. Default:
	// everybody may ask.
	Authenticate door.Authenticate
	// Doors returns the HOST:PORT of the doors of all members, for cluster clients. Default, and if it returns none: the address at which the
	// client has reached this one.
	Doors func(context.Context) []string
	// Self returns the address by which Doors lists this server, which differs from its local one behind NAT.
	// Default, and if it returns "": the address at which the client has reached it.
	Self func() string
	// ConnContext returns the context of a new connection. Default: ctx.
	ConnContext func(ctx context.Context, c net.Conn) context.Context
	// Logger gets one warning for each script or command that is refused. Default: none.
	Logger *slog.Logger
}

// Server answers Redis clients. Its methods are safe for concurrent use.
type Server struct {
	cfg         Config
	doors       knownDoors
	refusals    refusals
	discoveries discoveries
	variants    variants

	// When draining ends, connections take no more commands. When closing ends, they are cut.
	draining, closing context.Context
	drain, close      context.CancelFunc
	mu                sync.Mutex // orders additions to serving before the end of draining
	serving           sync.WaitGroup
}

// NewServer returns a server. It starts nothing.
func NewServer(cfg Config) *Server {
	s := &Server{cfg: cfg}
	s.closing, s.close = context.WithCancel(context.Background())
	s.draining, s.drain = context.WithCancel(s.closing)
	return s
}

// acceptPause is how long the server waits after a connection could not be accepted, as when the process has too many files.
const acceptPause = 50 * time.Millisecond

// Serve answers the connections of a listener, which may speak TLS. It returns net.ErrClosed when the listener or the server is closed.
func (s *Server) Serve(l net.Listener) error {
	defer l.Close()
	defer context.AfterFunc(s.draining, func() { l.Close() })()
	for s.draining.Err() == nil {
		switch c, err := l.Accept(); {
		case err == nil:
			s.begin(c)
		case errors.Is(err, net.ErrClosed):
			return err
		default:
			time.Sleep(acceptPause)
		}
	}
	return net.ErrClosed
}

func (s *Server) begin(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining.Err() != nil {
		c.Close()
		return
	}
	s.serving.Go(func() { s.serve(c) })
}

// Shutdown answers the commands that were read, and closes all listeners and connections. When ctx ends it closes them at once.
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
