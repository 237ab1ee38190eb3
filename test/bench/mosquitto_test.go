package bench

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// mosquittoConfig sends each acknowledgement at once, and drops no message if the subscriber is late.
const mosquittoConfig = `user root
listener %s %s
allow_anonymous true
set_tcp_nodelay true
max_queued_messages 0
`

// startMosquitto runs a broker until the benchmark ends, and returns its address.
func startMosquitto(b *testing.B) string {
	b.Helper()
	path, err := exec.LookPath("mosquitto")
	if err != nil {
		// On Debian, only root has this directory on the PATH.
		path, err = exec.LookPath("/usr/sbin/mosquitto")
	}
	require.NoError(b, err, "this benchmark needs a broker: install the package mosquitto")
	address := reservedAddress(b)
	host, port, err := net.SplitHostPort(address)
	require.NoError(b, err)
	config := filepath.Join(b.TempDir(), "mosquitto.conf")
	require.NoError(b, os.WriteFile(config, fmt.Appendf(nil, mosquittoConfig, port, host), 0o600))
	process, err := child.Start(child.Spec{Name: "mosquitto", Path: path, Args: []string{"-c", config}, Output: os.Stderr})
	require.NoError(b, err)
	b.Cleanup(process.Kill)
	return address
}

// subscribe passes the messages of a topic filter to receive until the benchmark ends.
func subscribe(b *testing.B, broker, filter string, receive func(*packets.Publish)) {
	b.Helper()
	var conn net.Conn
	harness.Within(10*time.Second).NoError(b, func() (err error) {
		conn, err = net.DialTimeout("tcp", broker, time.Second)
		return err
	})
	client := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn)})
	client.AddOnPublishReceived(func(message paho.PublishReceived) (bool, error) {
		receive(message.Packet.Packet())
		return true, nil
	})
	_, err := client.Connect(b.Context(), &paho.Connect{ClientID: b.Name(), CleanStart: true, KeepAlive: 60})
	require.NoError(b, err)
	b.Cleanup(func() { client.Disconnect(&paho.Disconnect{}) })
	_, err = client.Subscribe(b.Context(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: filter, QoS: 1}}})
	require.NoError(b, err)
}
