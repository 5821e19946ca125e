package api

import (
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
)

const (
	// waitsPerLine is how many calls wait on one connection. A node takes 1,000 calls on each, and checks and settlements must find room.
	waitsPerLine = 500
	// idleLine is after how long a connection ends that was made for waiting calls.
	idleLine = time.Minute
)

// lines are the connections to one node. The first is for all calls. Others are made when many calls wait.
type lines struct {
	dial func() (*grpc.ClientConn, error)

	mu  sync.Mutex
	all []*line // nil when they are closed
}

type line struct {
	conn    *grpc.ClientConn
	waiting int
}

// use makes a call that may wait, on a connection that has room for it.
func (l *lines) use(call func(*grpc.ClientConn) error) error {
	one, err := l.take()
	if err != nil {
		return err
	}
	err = call(one.conn)
	l.mu.Lock()
	defer l.mu.Unlock()
	one.waiting--
	return err
}

func (l *lines) take() (*line, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		return nil, errClosed
	}
	i := slices.IndexFunc(l.all, func(one *line) bool { return one.waiting < waitsPerLine })
	if i < 0 {
		conn, err := l.dial()
		if err != nil {
			return nil, err
		}
		i, l.all = len(l.all), append(l.all, &line{conn: conn})
	}
	l.all[i].waiting++
	return l.all[i], nil
}

func (l *lines) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, one := range l.all {
		one.conn.Close()
	}
	l.all = nil
}
