package units

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/fieldpod"
	"github.com/fieldplane/fieldplane/test/harness"
)

// Req: P-10, P-15. The first runtime has the size for all tags of a manifest. A probe that has grown gets its size with its next pod.
func TestNewPodsGetTheSizeOfTheirConfig(t *testing.T) {
	t.Parallel()
	const grown = "size s (50m CPU, 128Mi memory)"
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "valve", d, 1)
	probe := s.pod(t, s.waitForModule(t, onlineLimit, "valve", v1alpha1.ModuleOnline).Status.ProbePodName)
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
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("valve", "valve", valve, "7"))
	s.ready(t, "mixing")
	assert.Equal(t, grown, fieldpod.DescribeSize(s.pod(t, s.unit(t, "mixing").Status.RuntimePodName)))

	absent := func(spec *v1alpha1.IOModuleSpec) {
		fastProbe(spec)
		spec.Modbus.Endpoint = "tcp://127.0.0.1:1"
	}
	for i := range 16 {
		s.addModule(t, fmt.Sprint("absent-", i), d, int32(i+2), absent)
	}
	s.waitForModule(t, contactLimit, "absent-15", v1alpha1.ModuleFault)
	assert.Equal(t, probe.UID, s.pod(t, probe.Name).UID)
	pods := env.Host().CoreV1().Pods(s.name)
	require.NoError(t, pods.Delete(t.Context(), probe.Name, metav1.DeleteOptions{}))
	harness.Within(contactLimit).Until(t, func() string {
		next, err := pods.Get(t.Context(), probe.Name, metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		if have := fieldpod.DescribeSize(next); have != grown {
			return "the probe has " + have
		}
		return ""
	})
	assert.Empty(t, d.written(1))
}
