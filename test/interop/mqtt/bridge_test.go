//go:build extended

package mqtt

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// The test follows the advice for bridges in docs/reference/mqtt.md.
//
// Req: R-02
func TestBridgeQueuesJSONAndReportsItsLink(t *testing.T) {
	t.Parallel()
	centre := newSite(t, v1alpha1.MQTTVersion5, v1alpha1.PublishJSON)
	edge := newSite(t, v1alpha1.MQTTVersion5, v1alpha1.PublishJSON, "persistence true", "max_queued_messages 100000",
		"connection centre", "address "+strings.TrimPrefix(centre.settings.Broker, "mqtts://"), "topic fieldplane/# out 1",
		"bridge_cafile "+filepath.Join(centre.dir, "ca.pem"), "remote_username plant", "remote_password "+password,
		"remote_clientid edge", "restart_timeout 1")
	waitForBridge := func(state string) {
		patiently.For(t, "the bridge's state "+state, func() bool {
			output, _ := centre.client("mosquitto_sub", "-t", "$SYS/broker/connection/edge/state", "-C", "1", "-W", "5").Output()
			return strings.TrimSpace(string(output)) == state
		})
	}
	var arrived []string
	centre.mu.Lock()
	centre.each = func(v value) { arrived = append(arrived, v.Tag+"="+v.Value) }
	centre.mu.Unlock()
	var level atomic.Int32
	waitForBridge("1")
	edge.startRuntime(func(channels []driver.Channel) []driver.Sample {
		return slices.Repeat([]driver.Sample{{Value: level.Load()}}, len(channels))
	}, tag("tank", "level", `,"dataType":"int32"`))
	centre.waitFor("tank/level", "0")

	centre.link.Refuse()
	centre.link.Reset()
	waitForBridge("0")
	for number := range int32(3) {
		level.Store(1 + number)
		edge.waitFor("tank/level", fmt.Sprint(1+number))
	}
	assert.Equal(t, "true", centre.get("online").Value, "only the bridge's state shows the outage")

	require.NoError(t, centre.link.Accept())
	waitForBridge("1")
	centre.waitFor("tank/level", "3")
	centre.mu.Lock()
	defer centre.mu.Unlock()
	assert.Subset(t, arrived, []string{"tank/level=1", "tank/level=2"})
}
