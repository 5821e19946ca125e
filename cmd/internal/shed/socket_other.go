//go:build !linux

package shed

import "net"

const canShedConnections = false

func setBacklog(net.Listener, int) {}

func hasHungUp(net.Conn) bool { return false }
