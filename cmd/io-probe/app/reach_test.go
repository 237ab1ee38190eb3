package app

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: L-03
func TestReachNeedsEveryDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		admitted := time.Now().Add(2 * time.Second)
		dial := func(ctx context.Context, _, address string) (net.Conn, error) {
			switch {
			case address == "silent:502":
				<-ctx.Done()
				return nil, errors.New("no answer from " + address)
			case time.Now().Before(admitted):
				return nil, errors.New("the network does not admit the pod yet")
			}
			conn, _ := net.Pipe()
			return conn, nil
		}
		require.NoError(t, reachAll(t.Context(), dial, []string{"pump:502", "valve:502"}))
		assert.EqualError(t, reachAll(t.Context(), dial, []string{"pump:502", "silent:502"}), "no answer from silent:502")
	})
}

// Req: L-03
func TestReachSendsNothing(t *testing.T) {
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	cmd := NewCommand()
	cmd.SetArgs([]string{"reach", listener.Addr().String()})
	require.NoError(t, cmd.ExecuteContext(t.Context()))
	conn, err := listener.Accept()
	require.NoError(t, err)
	defer conn.Close()
	// The connection ends with a reset.
	sent, _ := io.ReadAll(conn)
	assert.Empty(t, sent)
}
