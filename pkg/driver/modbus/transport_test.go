package modbus

import (
	"context"
	"net"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: F-12, P-13
func TestCheckAfterPartOfReplyReconnects(t *testing.T) {
	const replySize = 11
	for _, noise := range []string{"", "ping"} {
		for size := 1; size < replySize; size++ {
			synctest.Test(t, func(t *testing.T) {
				var conn *stallingConn
				dial := func(ctx context.Context, protocol, address string) (net.Conn, error) {
					socket, err := network.Dial(ctx, protocol, address)
					conn = &stallingConn{Conn: socket, noise: []byte(noise)}
					return conn, err
				}
				d := open(t, New(dial, driver.NewConnectLimit(1)), Config{Endpoint: plc(t, 1).Endpoint(), UnitID: 1})
				mustCheck(t, d)
				conn.stallAfter = size
				_, err := d.Check(t.Context())
				assert.Equal(t, driver.ReasonTimeout, driver.ReasonOf(err), "%d bytes after %q", size, noise)
				_, err = d.Check(t.Context())
				assert.NoError(t, err, "%d bytes after %q", size, noise)
			})
		}
	}
}

// stallingConn returns noise before each reply. With stallAfter, it returns only so many bytes of the next reply, and then none.
type stallingConn struct {
	net.Conn
	noise      []byte
	stallAfter int
	stalled    bool
}

func (c *stallingConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	switch {
	case err != nil || c.stalled:
		return 0, err
	case c.stallAfter > 0:
		n = c.stallAfter
		c.stalled = true
	}
	return copy(data, slices.Concat(c.noise, data[:n])), nil
}
