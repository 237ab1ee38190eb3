//go:build extended

package units

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: P-10, P-15. The runtime grows while its Unit is Idle. The probe grows while the Unit runs, and does not hold it.
func TestPodsGrowWithTheirConfig(t *testing.T) {
	t.Parallel()
	const grown = "size s (50m CPU, 128Mi memory)"
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "valve", d, 1)
	probe := s.pod(t, s.waitForModule(t, onlineLimit, "valve", v1alpha1.ModuleOnline).Status.ProbePodName)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("valve", "valve", valve, "7"))
	s.ready(t, "mixing")
	first := s.unit(t, "mixing").Status.RuntimePodUID

	module := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: "fast"}}
	module.Spec.UnitRef.Name = "mixing"
	for i := range 10 {
		// Each period is another read.
		tag := readOnlyTag(fmt.Sprint("temperature-", i), "valve", temperature)
		tag.Period.Duration = time.Duration(100+i) * time.Millisecond
		module.Spec.Tags = append(module.Spec.Tags, tag)
	}
	_, err := s.client.PhysicalV1alpha1().ControlModules(s.name).Create(t.Context(), module, metav1.CreateOptions{})
	require.NoError(t, err)
	moved := harness.GetUntil(t, contactLimit, "mixing", s.units().Get, func(unit *v1alpha1.Unit) string {
		return testkit.Unless(unit.Status.RuntimePodUID != first, "has its first runtime")
	})
	assert.Equal(t, grown, podspec.DescribeSize(s.pod(t, moved.Status.RuntimePodName)))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)

	absent := func(spec *v1alpha1.IOModuleSpec) {
		fastProbe(spec)
		spec.Modbus.Endpoint = "tcp://127.0.0.1:1"
	}
	for i := range 16 {
		s.addModule(t, fmt.Sprint("absent-", i), d, int32(i+2), absent)
	}
	// A probe that has to wait for the end of the first runtime tries again after 10 s.
	env.WaitForProbeSizes(t, contactLimit+10*time.Second, s.name)
	next := s.pod(t, probe.Name)
	assert.Equal(t, grown, podspec.DescribeSize(next))
	assert.Equal(t, probe.Spec.NodeName, next.Spec.NodeName)
	s.ready(t, "mixing")
	assert.Equal(t, v1alpha1.UnitRunning, s.unit(t, "mixing").Status.State)
	assert.Empty(t, d.written(1))
}
