//go:build unix

package line

import (
	"errors"
	"net"
	"syscall"
)

// EndedByPeer reports whether the peer has already closed or reset the connection. It reads no data. After a write on such a connection,
// the driver would not know whether it was executed.
func EndedByPeer(conn net.Conn) bool {
	c, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return false
	}
	ended := false
	err = raw.Control(func(fd uintptr) {
		n, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		closed := err == nil && n == 0
		idle := errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.EINTR)
		failed := err != nil && !idle
		ended = closed || failed
	})
	return err != nil || ended
}
