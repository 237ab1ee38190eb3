package driver

import (
	"context"
	"net"
)

// Dial opens a TCP connection that discards unsent data when it is closed (RST). Otherwise the kernel could deliver an abandoned write
// after a later one on a new connection, such as a user's value after the safe value.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		if err := tcp.SetLinger(0); err != nil {
			_ = conn.Close()
			return nil, err
		}
	}
	return conn, nil
}
