package networkprobe

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/ioprobe"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// Req: P-06
func TestSharedProbesWatchNetworkModulesWithoutController(t *testing.T) {
	for _, tc := range []struct {
		name       string
		protocol   v1alpha1.Protocol
		controller string
		want       bool
	}{
		{"modbus without controllerRef", v1alpha1.ProtocolModbus, "", true},
		{"opcua without controllerRef", v1alpha1.ProtocolOPCUA, "", true},
		{"ethernetip without controllerRef", v1alpha1.ProtocolEtherNetIP, "", true},
		{"modbus with controllerRef", v1alpha1.ProtocolModbus, "edge", false},
		{"simulation with controllerRef", v1alpha1.ProtocolSimulation, "sim", false},
		{"simulation without controllerRef (refused by admission)", v1alpha1.ProtocolSimulation, "", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			module := &v1alpha1.IOModule{Spec: v1alpha1.IOModuleSpec{Protocol: tc.protocol}}
			if tc.controller != "" {
				module.Spec.ControllerRef = &v1alpha1.ControllerReference{Name: tc.controller}
			}
			assert.Equal(t, tc.want, Monitors(module))
		})
	}
}

// Req: P-09
func TestNamesOfProbes(t *testing.T) {
	zoneA := map[string]string{"zone": "a", "net": "ot"}
	zoneB := map[string]string{"zone": "b"}
	a := baseName(zoneA)
	b := baseName(zoneB)
	assert.Equal(t, "network-io-probe", baseName(nil))
	assert.Equal(t, "network-io-probe", baseName(map[string]string{}))
	assert.NotEqual(t, b, a)
	assert.True(t, strings.HasPrefix(a, "network-io-probe-"), a)
	assert.Equal(t, a, baseName(map[string]string{"net": "ot", "zone": "a"}))
	for _, base := range []string{BaseName, a, b} {
		for _, n := range []int{1, 2, 10, 999999} {
			gotBase, gotN, ok := parseName(shardName(base, n))
			require.True(t, ok, "%s", shardName(base, n))
			assert.Equal(t, base, gotBase, "%s", shardName(base, n))
			assert.Equal(t, n, gotN, "%s", shardName(base, n))
		}
	}
	for _, foreign := range []string{
		"network-io-probe-1", "network-io-probe-x", "network-io-probes", "my-network-io-probe", "network-io-probe-02", "",
	} {
		_, _, ok := parseName(foreign)
		assert.False(t, ok, "%q: have a valid name of a probe, want an invalid one", foreign)
	}
}

// Req: P-08, P-09
func TestConfigIsDeterministicAndReadable(t *testing.T) {
	pressure := modbus("pressure", nil)
	flow := modbus("flow", nil)
	var lines [][]byte
	for _, module := range groups([]*v1alpha1.IOModule{pressure, flow}, nil)[0].modules {
		line, err := encodeEntry(module)
		require.NoError(t, err)
		lines = append(lines, line)
	}
	config, err := encodeConfig(lines, nil)
	require.NoError(t, err)
	read, err := ioprobe.ParseConfig(config)
	require.NoError(t, err)
	assert.Equal(t, podspec.ConfigHash(config), read.Hash)
	require.Len(t, read.Modules, 2)
	require.Equal(t, "flow", read.Modules[0].Name)
	require.Equal(t, "pressure", read.Modules[1].Name)
	m := read.Modules[1]
	assert.Nil(t, m.Err)
	assert.Equal(t, string(pressure.UID), m.UID)
	assert.Equal(t, pressure.Generation, m.Generation)
	assert.Equal(t, pressure.Spec.Modbus.Endpoint, m.Spec.Modbus.Endpoint)
	listed := ListedModules(&corev1.ConfigMap{Data: map[string]string{podspec.ConfigKey: string(config)}})
	assert.Equal(t, "flow,pressure", strings.Join(listed, ","))
	assert.Nil(t, ListedModules(&corev1.ConfigMap{Data: map[string]string{podspec.ConfigKey: "{"}}), "invalid ConfigMap")
	config, err = encodeConfig(nil, nil)
	require.NoError(t, err)
	_, err = ioprobe.ParseConfig(config)
	assert.NoError(t, err)
}

func modbus(name string, selector map[string]string) *v1alpha1.IOModule {
	module := &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-north", Name: name, Generation: 1},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolModbus,
			Modbus:   &v1alpha1.ModbusConnection{Endpoint: "tcp://192.0.2.1:502"},
		},
	}
	module.UID = types.UID("uid-of-" + name)
	if selector != nil {
		module.Spec.ProbePlacement = &v1alpha1.ProbePlacement{NodeSelector: selector}
	}
	return module
}
