package podspec

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// runtimeLoad returns the load of devices whose tags come from an array.
func runtimeLoad(protocol v1alpha1.Protocol, devices int, tags int32, period time.Duration, queue string) Load {
	config := plantconfig.Config{Unit: &v1alpha1.UnitSpec{}}
	if queue != "" {
		config.Unit.Publish = &v1alpha1.UnitPublish{QueueSize: queue}
	}
	specs := map[string]*v1alpha1.IOModuleSpec{}
	for i := range devices {
		name := fmt.Sprint("device", i)
		specs[name] = &v1alpha1.IOModuleSpec{Protocol: protocol, Channels: []v1alpha1.Channel{{Name: "values", Count: &tags}}}
		config.Sources = append(config.Sources, plantconfig.Source{
			ControlModule: name, IOModule: name, Channels: []string{"*"}, Period: &scalar.Duration{Duration: period},
		})
	}
	return RuntimeLoad(config, specs, 100*kib)
}

// Req: F-13
func TestRefreshesCountAsLoad(t *testing.T) {
	tag := plantconfig.Tag{IOModule: "io", Access: v1alpha1.AccessWrite, RefreshPeriod: &scalar.Duration{Duration: 2 * time.Second}}
	specs := map[string]*v1alpha1.IOModuleSpec{"io": {Protocol: v1alpha1.ProtocolModbus}}
	load := RuntimeLoad(plantconfig.Config{Tags: []plantconfig.Tag{tag, tag, tag}}, specs, 0)
	assert.InDelta(t, 3, load.ReadsPerSecond, 0.01)
}

// Req: P-10, P-15
func TestExamplesGetTheirSizes(t *testing.T) {
	const modbus = v1alpha1.ProtocolModbus
	probed := func(devices int, period time.Duration) Load {
		spec := &v1alpha1.IOModuleSpec{Probe: &v1alpha1.ProbeSettings{Period: &scalar.Duration{Duration: period}}}
		return ProbeLoad(slices.Repeat([]*v1alpha1.IOModuleSpec{spec}, devices), 200*devices)
	}
	for name, tc := range map[string]struct {
		load Load
		want string
	}{
		"nothing":                {Load{}, "xs"},
		"1,000 tags":             {runtimeLoad(modbus, 10, 100, time.Second, ""), "xs"},
		"1,000 tags with MQTT":   {runtimeLoad(modbus, 10, 100, time.Second, "32Mi"), "s"},
		"1,000 fast tags":        {runtimeLoad(modbus, 10, 100, 100*time.Millisecond, ""), "m"},
		"10,000 tags":            {runtimeLoad(modbus, 10, 1000, time.Second, ""), "s"},
		"10,000 tags of OPC UA":  {runtimeLoad(v1alpha1.ProtocolOPCUA, 10, 1000, time.Second, ""), "m"},
		"30,000 tags":            {runtimeLoad(modbus, 30, 1000, time.Second, ""), "m"},
		"50,000 tags":            {runtimeLoad(modbus, 50, 1000, time.Second, ""), "l"},
		"100,000 tags":           {runtimeLoad(modbus, 100, 1000, time.Second, ""), "xl"},
		"100,000 slow tags":      {runtimeLoad(modbus, 100, 1000, time.Hour, ""), "xl"},
		"100,000 tags with MQTT": {runtimeLoad(modbus, 100, 1000, time.Second, "256Mi"), "xxl"},
		"more than any size":     {runtimeLoad(modbus, 10, 1000, 10*time.Millisecond, ""), "xxl"},
		"impossible period":      {runtimeLoad(modbus, 1, 10, 0, ""), "xs"},
		"probe of 30 devices":    {probed(30, time.Second), "xs"},
		"probe of 30 fast ones":  {probed(30, 250*time.Millisecond), "s"},
		"full probe":             {probed(1000, time.Second), "l"},
	} {
		assert.Equal(t, tc.want, tc.load.Size().String(), name)
	}
}

// Req: P-10, P-15
func TestEverySizeIsDocumentedAndKeepsTheHash(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/devices.md")
	require.NoError(t, err)
	for size := range Size(len(classes)) {
		assert.Contains(t, string(page), fmt.Sprintf("| `%s` | %dm | %dMi |", size, size.MilliCPU(), size.Memory()/mib))
		assert.GreaterOrEqual(t, size.MilliCPU(), int64(25))
		if size > Smallest {
			assert.Greater(t, size.MilliCPU(), (size - 1).MilliCPU())
			assert.Greater(t, size.Memory(), (size - 1).Memory())
		}
		for _, p := range []Pod{shared(), ofUnit()} {
			smallest := Build(p)
			p.Size = size
			pod := Build(p)
			assert.Equal(t, size, SizeOf(pod))
			assert.Equal(t, smallest.Annotations[SpecHashAnnotation], pod.Annotations[SpecHashAnnotation])
			resources := pod.Spec.Containers[0].Resources
			assert.Equal(t, size.MilliCPU(), resources.Requests.Cpu().MilliValue())
			assert.Equal(t, min(size.Memory(), resources.Limits.Memory().Value()), resources.Requests.Memory().Value())
		}
	}
}

func TestSizeCoversRandomLoads(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	upTo := func(bits int) int { return random.IntN(1 << random.IntN(bits)) }
	for range 5000 {
		load := Load{
			Devices: upTo(10), Tags: upTo(17), ReadsPerSecond: float64(upTo(11)), ValueTime: time.Duration(upTo(28)),
			ConfigBytes: upTo(22), QueueBytes: int64(upTo(28)),
		}
		covers := func(size Size) bool {
			return load.MilliCPU() <= float64(size.MilliCPU()) && load.Memory() <= float64(size.Memory())
		}
		size := load.Size()
		require.True(t, covers(size), "%+v", load)
		if size > Smallest {
			require.False(t, covers(size-1), "%+v", load)
		}
	}
}

// Req: I-05
func TestTemplateOverridesAndLimitsTheSize(t *testing.T) {
	for resources, want := range map[string]struct{ size, heap string }{
		"{}":                                   {"size xl (500m CPU, 512Mi memory)", "939524096"},
		"{requests: {cpu: 10m}}":               {"size xl (10m CPU, 512Mi memory)", "939524096"},
		"{limits: {cpu: 100m, memory: 128Mi}}": {"size xl (100m CPU, 128Mi memory)", "117440512"},
	} {
		p := ofUnit()
		p.Size = Smallest + 4
		p.Template = parsed(t,
			"{apiVersion: v1, kind: PodTemplate, template: {spec: {containers: [{name: unit-runtime, resources: "+resources+"}]}}}")
		pod := Build(p)
		assert.Equal(t, want.size, DescribeSize(pod))
		assert.Contains(t, pod.Spec.Containers[0].Env, corev1.EnvVar{Name: "GOMEMLIMIT", Value: want.heap})
	}
}

func TestOnlySmallRequestsGetOneCore(t *testing.T) {
	hasOneCore := func(pod *corev1.Pod) bool {
		return slices.Contains(pod.Spec.Containers[0].Env, corev1.EnvVar{Name: "GOMAXPROCS", Value: "1"})
	}
	p := ofUnit()
	pod := Build(p)
	for name, want := range map[string]bool{"xs": true, "s": true, "m": false, "xxl": false} {
		SetSize(pod, p.Template, sizeNamed(name))
		assert.Equal(t, want, hasOneCore(pod), name)
	}
	p.Template = parsed(t,
		"{apiVersion: v1, kind: PodTemplate, template: {spec: {containers: [{name: unit-runtime, resources: {requests: {cpu: 1}}}]}}}")
	assert.False(t, hasOneCore(Build(p)), "with the administrator's request")
}
