package devicescan

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

func modbusModule(namespace, name, endpoint string) *v1alpha1.IOModule {
	return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Spec: v1alpha1.IOModuleSpec{
		Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: endpoint},
	}}
}

// Req: F-08
func TestEndpointsInUse(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, tc := range []struct {
		name, endpoint string
		// outOfService is the time until the device is in service again.
		outOfService time.Duration
		want         string
	}{
		{"declared address and port", "tcp://192.0.2.7:502", 0, "192.0.2.7:502"},
		{"default port", "tcp://192.0.2.7", 0, "192.0.2.7:502"},
		{"port of another protocol", "tcp://192.0.2.7:4840", 0, "192.0.2.7:4840"},
		{"other notation of the address", "tcp://[::ffff:192.0.2.7]:502", 0, "192.0.2.7:502"},
		{"address outside the ranges", "tcp://192.0.3.7:502", 0, ""},
		{"port that is not tried", "tcp://192.0.2.7:1502", 0, ""},
		{"host name", "tcp://gateway.example:502", 0, ""},
		{"invalid endpoint", "192.0.2.7", 0, ""},
		{"out of service", "tcp://192.0.2.7:502", time.Hour, ""},
		{"soon in service again", "tcp://192.0.2.7:502", releaseTime, "192.0.2.7:502"},
		{"in service again", "tcp://192.0.2.7:502", -time.Second, "192.0.2.7:502"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			module := modbusModule("other", "pump", tc.endpoint)
			if tc.outOfService != 0 {
				until := metav1.NewTime(now.Add(tc.outOfService))
				module.Status.TimedOverrides = []v1alpha1.TimedOverride{{Type: v1alpha1.OverrideOutOfService, Until: until}}
			}
			spec := scan("a").Spec
			spec.Protocols = append(spec.Protocols, v1alpha1.ScanProtocol{Protocol: v1alpha1.ProtocolOPCUA, Port: new(int32(4840))})
			// Units behind a gateway have the same endpoint.
			have, err := inUse(&spec, []*v1alpha1.IOModule{module, module}, now)
			require.NoError(t, err)
			assert.Equal(t, tc.want, strings.Join(have, " "))
		})
	}
}

// config returns the config file of the pod.
func (p *plant) config() string {
	p.t.Helper()
	configMap, err := p.host.CoreV1().ConfigMaps(ns).Get(context.Background(), PodName, metav1.GetOptions{})
	require.NoError(p.t, err)
	return configMap.Data["config.json"]
}

func (p *plant) add(module *v1alpha1.IOModule) {
	p.t.Helper()
	_, err := p.ours.PhysicalV1alpha1().IOModules(module.Namespace).Create(context.Background(), module, metav1.CreateOptions{})
	require.NoError(p.t, err)
}

// Req: F-08
func TestScanSkipsDevicesInUse(t *testing.T) {
	p := newPlant(t, scan("a"), modbusModule("secret", "pump", "tcp://192.0.2.7:502"))
	p.step()
	assert.Contains(t, p.config(), `"inUse":["192.0.2.7:502"]`)

	// The pod may already scan, but its result is not known yet.
	p.add(modbusModule("secret", "valve", "tcp://192.0.2.8:502"))
	p.setPod(runs)
	p.step()
	p.expect("a", v1alpha1.ScanPending, "The IOModules at its addresses changed")
	assert.Nil(t, p.pod(), "a pod still asks a device that is in use now")
	p.step()
	assert.Contains(t, p.config(), `"inUse":["192.0.2.7:502","192.0.2.8:502"]`)

	p.setPod(runs)
	p.result = probeapi.Scan{Tried: 254, Done: true}
	p.step()
	done := p.expect("a", v1alpha1.ScanComplete, "Endpoints in use by IOModules: 2.")
	for _, foreign := range []string{"secret", "pump", "valve"} {
		assert.NotContains(t, done.Status.Message, foreign)
	}
}

// Req: F-08
func TestNewModuleEndsRunningScan(t *testing.T) {
	p := newPlant(t, scan("a"))
	p.step()
	p.setPod(runs)
	p.result = probeapi.Scan{
		Tried: 3, Devices: []v1alpha1.FoundDevice{{Protocol: v1alpha1.ProtocolModbus, Endpoint: "tcp://192.0.2.7:502"}},
	}
	p.add(modbusModule("other", "elsewhere", "tcp://198.51.100.7:502"))
	p.step()
	p.expect("a", v1alpha1.ScanRunning, "")
	p.add(modbusModule("other", "pump", "tcp://192.0.2.7:502"))
	p.step()
	ended := p.expect("a", v1alpha1.ScanFailed, "the IOModules at its addresses changed. Create another DeviceScan")
	assert.Len(t, ended.Status.Devices, 1, "want what was found before")
	p.step()
	assert.Nil(t, p.pod(), "the pod still scans")
}
