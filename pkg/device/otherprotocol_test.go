package device

import (
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An editor of IOModules can connect a probe to any server. The errors must not contain what that server sends.
//
// Req: I-07
func TestOtherProtocolsLeakNothing(t *testing.T) {
	const secret = "token=hunter2"
	for _, sent := range []string{
		"HTTP/1.1 200 OK\r\nContent-Length: 13\r\n\r\n" + secret,
		secret + strings.Repeat("\x00", 64),
	} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { listener.Close() })
		go func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				go func() {
					defer conn.Close()
					_, _ = io.ReadAtLeast(conn, make([]byte, 1024), 1)
					_, _ = io.WriteString(conn, sent)
				}()
			}
		}()
		address := listener.Addr().String()
		drivers := allDrivers((&net.Dialer{}).DialContext)
		for protocol, spec := range map[string]string{
			"modbus":     `{"protocol":"modbus","modbus":{"endpoint":"tcp://` + address + `"}}`,
			"opcua":      `{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://` + address + `"}}`,
			"ethernetip": `{"protocol":"ethernetip","ethernetip":{"endpoint":"tcp://` + address + `"}}`,
		} {
			t.Run(protocol, func(t *testing.T) {
				d, err := drivers.Open(specOf(t, spec))
				require.NoError(t, err)
				defer d.Close()
				result, err := d.Check(t.Context())
				require.Error(t, err, "have %+v, want an error", result)
				for _, text := range []string{err.Error(), result.Message} {
					assert.NotContains(t, text, "hunter2", "the error contains what the server sent")
					assert.NotContains(t, text, "HTTP/1", "the error contains what the server sent")
				}
				t.Log(err)
			})
		}
	}
}
