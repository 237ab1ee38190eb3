//go:build extended

package units

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/browser"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// addLogix creates the IOModule "plc" for a controller with arrays.
func (s site) addLogix(t *testing.T) {
	t.Helper()
	plc := ethernetiptest.New(fmt.Sprintf("127.0.91.%d:44818", lastDevice.Add(1))).Route(1, 0)
	plc.Add("Rejects", ethernetiptest.DINT, 5000).Add("Grid", ethernetiptest.INT, 2, 3).Add("Recipes", ethernetiptest.STRING, 2)
	plc.Add("Flags", ethernetiptest.DWORD, 1).Add("Level", ethernetiptest.REAL)
	require.NoError(t, plc.Start())
	t.Cleanup(func() { _ = plc.Close() })
	s.addDeviceModule(t, "plc", v1alpha1.IOModuleSpec{
		Protocol: v1alpha1.ProtocolEtherNetIP, Ethernetip: &v1alpha1.EtherNetIPConnection{Endpoint: plc.Endpoint(), Path: "1,0"},
	})
}

func (s site) addDeviceModule(t *testing.T, name string, spec v1alpha1.IOModuleSpec) {
	t.Helper()
	module := &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec}
	_, err := s.modules().Create(t.Context(), module, metav1.CreateOptions{})
	require.NoError(t, err)
}

// waitForGoodTags waits until a Unit has this number of tags, and all are Good.
func (s site) waitForGoodTags(t *testing.T, unit string, count int) {
	t.Helper()
	harness.Within(settleLimit).Until(t, func() string {
		read, err := s.units().ListTags(t.Context(), unit, v1alpha1.TagListOptions{})
		if err != nil {
			return err.Error()
		}
		bad := slices.ContainsFunc(read.Items, func(tag v1alpha1.TagValue) bool { return tag.Quality != v1alpha1.QualityGood })
		return testkit.Unless(len(read.Items) == count && !bad, "the %d tags are %+v", len(read.Items), read.Items)
	})
}

// The ControlModule of the Unit has the name of the device, and an output.
//
// Req: F-07, U-03
func TestConsoleManifestAppliesAndReplacesNothing(t *testing.T) {
	s := newSite(t)
	s.addLogix(t)
	s.addModule(t, "pump", newDevice(t, 1), 1, func(spec *v1alpha1.IOModuleSpec) {
		spec.Channels[0].EngineeringUnit = "W"
		spec.Channels = append(spec.Channels, v1alpha1.Channel{
			Name: "temperature-limit", Address: "holding:1", DataType: v1alpha1.DataTypeUint16, Access: v1alpha1.AccessWrite,
		})
		for i := range 250 {
			spec.Channels = append(spec.Channels,
				v1alpha1.Channel{Name: fmt.Sprint("spare-", i), Address: temperature, DataType: v1alpha1.DataTypeUint16})
		}
	})
	s.addUnit(t, "pump", v1alpha1.UnitSpec{}, outputTag("speed", "pump", speed, "5"))
	s.ready(t, "pump")
	parts := s.client.PhysicalV1alpha1().ControlModules(s.name)
	before, err := parts.Get(t.Context(), "pump", metav1.GetOptions{})
	require.NoError(t, err)

	manifests := t.TempDir()
	t.Setenv("MANIFESTS", manifests)
	kubectl := func(input string, args ...string) func() error {
		return func() error {
			_, err := env.Kubectl(t, input, append([]string{"-n", s.name}, args...)...)
			return err
		}
	}
	browser.Run(t, "channels.mjs", browser.StartConsole(t, env.Plugin(t.Context(), s.name, "console")), map[string]func() error{
		"correct": kubectl("", "patch", "iomodule", "pump", "--type=json",
			"-p", `[{"op":"replace","path":"/spec/channels/0/engineeringUnit","value":"kW"}]`),
		"create the Unit": kubectl(
			"{apiVersion: physical.fieldplane.dev/v1alpha1, kind: Unit, metadata: {name: oven}, spec: {area: Hall}}", "apply", "-f", "-"),
		"apply": kubectl("", "apply", "-f", manifests),
	})
	s.waitForGoodTags(t, "pump", 3)
	s.waitForGoodTags(t, "oven", 11)
	assert.Equal(t, "Hall", s.unit(t, "oven").Spec.Area)
	after, err := parts.Get(t.Context(), "pump", metav1.GetOptions{})
	require.NoError(t, err)
	assert.Equal(t, before.Spec, after.Spec)
}

// Req: F-07
func TestPrintedElementsOfArraysAreRead(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.addLogix(t)
	server, err := opcuatest.New(opcuatest.Options{
		Address: fmt.Sprintf("127.0.91.%d:4840", lastDevice.Add(1)), Name: "Press",
		Variables: []opcuatest.Variable{{Path: "Forces", Value: []float32{1, 2}}, {Path: "Tools", Value: []string{"a", "b"}}},
	})
	require.NoError(t, err)
	require.NoError(t, server.Start())
	t.Cleanup(server.Stop)
	s.addDeviceModule(t, "press", v1alpha1.IOModuleSpec{
		Protocol: v1alpha1.ProtocolOPCUA,
		OPCUA:    &v1alpha1.OPCUAConnection{Endpoint: server.Endpoint(), SecurityPolicy: v1alpha1.OPCUASecurityPolicyNone},
	})
	s.addModule(t, "pump", newDevice(t, 1), 1, func(spec *v1alpha1.IOModuleSpec) {
		spec.Channels = []v1alpha1.Channel{
			{Name: "words", Address: "holding:0", DataType: v1alpha1.DataTypeUint16, Count: new(int32(2))},
			{Name: "label", Address: "holding:2", DataType: v1alpha1.DataTypeString, Count: new(int32(2))},
		}
	})
	for _, args := range []string{
		"plc", "plc --channel Rejects[4998-4999]", "press --channel Forces[0-1] --channel Tools[1]", "pump",
	} {
		args := append([]string{"device", "channels", "-o", "controlmodule", "--unit", "oven"}, strings.Fields(args)...)
		var manifest []byte
		harness.Within(settleLimit).Until(t, func() string {
			var problem strings.Builder
			command := env.Plugin(t.Context(), s.name, args...)
			command.Stderr = &problem
			manifest, err = command.Output()
			return testkit.Unless(err == nil, "%s", &problem)
		})
		validate := env.Plugin(t.Context(), s.name, "validate", "-f", "-")
		others := env.MustKubectl(t, "", "-n", s.name, "get", "iomodules,units", "-o", "yaml")
		validate.Stdin = strings.NewReader(others + "\n---\n" + string(manifest))
		output, err := validate.CombinedOutput()
		require.NoError(t, err, "%s", output)
		env.MustKubectl(t, string(manifest), "apply", "-f", "-")
	}
	// The controller has a grid of 6, 2 strings, 32 bools and a level. Its long array has only the selected elements.
	s.waitForGoodTags(t, "oven", 41+2+3+3)
}
