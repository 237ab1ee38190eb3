package qemu

import (
	"encoding/binary"
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	// test/talos/containers creates the bridge, with this address.
	bridge  = "machines"
	gateway = "10.5.0.1"

	tap = "qemu"
)

// connect adds the machine's port to the bridge, and serves DHCP and the time until the test ends. DHCP gives no host name.
func connect(t *testing.T, log *os.File) {
	require.NotEmpty(t, os.Getenv("ISOLATED_PID"), "the machine needs a network of its own. Run make test-disks")
	run(t, "ip", "tuntap", "add", tap, "mode", "tap")
	t.Cleanup(func() { run(t, "ip", "link", "delete", tap) })
	run(t, "ip", "link", "set", tap, "master", bridge, "up")

	dhcp := exec.Command("dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file", "--leasefile-ro", "--log-facility=-",
		"--port=0", "--interface="+bridge, "--dhcp-range="+gateway+",static", "--dhcp-host="+MAC+","+Address,
		"--dhcp-authoritative", "--dhcp-option=option:ntp-server,"+gateway)
	dhcp.Stderr = log
	require.NoError(t, dhcp.Start())
	t.Cleanup(func() { stop(dhcp) })

	socket, err := net.ListenPacket("udp", gateway+":123")
	require.NoError(t, err)
	var serving sync.WaitGroup
	serving.Go(func() { serveTime(socket) })
	t.Cleanup(func() {
		socket.Close()
		serving.Wait()
	})
}

// serveTime answers SNTP requests (RFC 4330) with the time of this computer, until the socket is closed.
func serveTime(socket net.PacketConn) {
	const (
		version4Server = 4<<3 | 4
		stratum        = 1
		// unixEpoch is the year 1970 in seconds since 1900.
		unixEpoch = 2208988800
	)
	request := make([]byte, 48)
	for {
		_, client, err := socket.ReadFrom(request)
		if err != nil {
			return
		}
		now := time.Now()
		timestamp := uint64(now.Unix()+unixEpoch)<<32 | uint64(now.Nanosecond())<<32/uint64(time.Second)
		reply := make([]byte, 48)
		reply[0] = version4Server
		reply[1] = stratum
		// The reply has the request's transmit time as its origin. Its reference, receive and transmit times are now.
		copy(reply[24:32], request[40:])
		for _, offset := range []int{16, 32, 40} {
			binary.BigEndian.PutUint64(reply[offset:], timestamp)
		}
		_, _ = socket.WriteTo(reply, client)
	}
}
