package shed

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

const canShedConnections = true

// setBacklog sets how many connections may wait to be accepted. If that fails, they only wait longer.
func setBacklog(l net.Listener, n int) {
	withSocket(l, func(fd uintptr) { _ = unix.Listen(int(fd), n) })
}

// hasHungUp reports whether the peer has closed c, even if its request is still unread.
func hasHungUp(c net.Conn) (closed bool) {
	withSocket(c, func(fd uintptr) {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		closed = err == nil && n > 0
	})
	return closed
}

// withSocket calls f with the descriptor of socket, if it has an open one.
func withSocket(socket any, f func(fd uintptr)) {
	if c, ok := socket.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(f)
		}
	}
}
