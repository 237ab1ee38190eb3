//go:build extended

package units

import (
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/deploy"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: A-14
func TestChartRunsEqualStations(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	north, northNetwork := startExamplePlant(t)
	south, southNetwork := startExamplePlant(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var topics sync.Map
	mqtttest.Serve(t, listener, mqtttest.Options{Receive: func(message *packets.Publish) { topics.Store(message.Topic, true) }})

	values := docs.Open(t, "../../../docs/howto/build-a-station.md").Block("^broker:")
	s.applyStations(t, strings.NewReplacer(
		"192.0.2.5:1883", listener.Addr().String(), "192.0.2.", northNetwork, "198.51.100.", southNetwork, ":502", ":5020",
	).Replace(values))
	for _, unit := range []string{"north-pump-1", "north-pump-2", "south-pump-1", "south-pump-2"} {
		s.ready(t, unit)
		s.run(t, unit, v1alpha1.CommandStart)
		s.waitForState(t, settleLimit, unit, v1alpha1.UnitRunning)
		harness.Within(contactLimit).For(t, unit+" publishes its values", func() bool {
			_, published := topics.Load(fmt.Sprintf("fieldplane/%s/%s/values/%[2]s", s.name, unit))
			return published
		})
	}
	flows := func(station *plant.Plant, first, second float64) {
		t.Helper()
		harness.Within(2*settleLimit).Until(t, func() string {
			pumps := station.Equipment().Station.Pumps
			return testkit.Unless(pumps[0].Flow == first && pumps[1].Flow == second, "the pumps are %+v", pumps)
		})
	}
	flows(north, 40, 40)
	flows(south, 40, 40)

	// No safe value reaches a drive that is cut off. Its watchdog stops it.
	require.NoError(t, north.Fault("pump-1", "closed"))
	require.NoError(t, south.Do(t.Context(), "well", "drain"))
	s.waitForAlarm(t, "south-pump-1.south-pump-1.level.low", v1alpha1.AlarmUnacknowledged)
	flows(south, 0, 0)
	for _, unit := range []string{"south-pump-1", "south-pump-2"} {
		example{site: s, t: t, unit: unit}.waitForInterlock("dry-run")
	}
	flows(north, 0, 40)
	assert.Equal(t, v1alpha1.UnitRunning, s.unit(t, "north-pump-2").Status.State)
}

// applyStations applies what the chart makes of the values.
func (s site) applyStations(t *testing.T, text string) {
	t.Helper()
	var values map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(text), &values))
	objects, _, err := deploy.RenderChart("../../../artifacts/chart/stations", s.name, values)
	require.NoError(t, err)
	list, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": objects})
	require.NoError(t, err)
	env.MustKubectl(t, string(list), "apply", "-n", s.name, "-f", "-")
}
