package testnet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

func TestNetworkBehavesLikeTCP(t *testing.T) {
	address, release, err := Reserve()
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	var memory Network
	for name, network := range map[string]struct {
		listen func(string, string) (net.Listener, error)
		dial   func(context.Context, string, string) (net.Conn, error)
	}{"TCP": {net.Listen, (&net.Dialer{}).DialContext}, "memory": {memory.Listen, memory.Dial}} {
		expect := func(have, want error) {
			t.Helper()
			if !errors.Is(have, want) {
				t.Fatalf("%s: have %v, want %v", name, have, want)
			}
		}
		_, err := network.dial(t.Context(), "tcp", address)
		expect(err, syscall.ECONNREFUSED)
		listener, err := network.listen("tcp", address)
		expect(err, nil)
		_, err = network.listen("tcp", address)
		expect(err, syscall.EADDRINUSE)
		for want, interrupt := range map[error]func(client, server net.Conn){
			io.EOF:                 func(_, server net.Conn) { _ = server.Close() },
			syscall.ECONNRESET:     func(_, server net.Conn) { Reset(server) },
			net.ErrClosed:          func(client, _ net.Conn) { _ = client.Close() },
			os.ErrDeadlineExceeded: func(client, _ net.Conn) { _ = client.SetDeadline(time.Now().Add(time.Millisecond)) },
		} {
			client, err := network.dial(t.Context(), "tcp", address)
			expect(err, nil)
			_, err = client.Write([]byte("early"))
			expect(err, nil)
			server, err := listener.Accept()
			expect(err, nil)
			_, err = io.ReadFull(server, make([]byte, len("early")))
			expect(err, nil)
			interrupt(client, server)
			_, err = client.Read(make([]byte, 1))
			expect(err, want)
			_ = client.Close()
			_ = server.Close()
		}
		expect(listener.Close(), nil)
		_, err = listener.Accept()
		expect(err, net.ErrClosed)
	}
	if have := memory.Open(); have != 0 {
		t.Errorf("have %d open ends, want 0", have)
	}
}
