//go:build extended

package chain

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

var hashedName = regexp.MustCompile(`^network-io-probe-[0-9a-f]+$`)

// Req: P-08, P-09
func TestEachNodeSelectorHasItsOwnProbe(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1, 2, 3, 4)
	tank := newDevice(t, 1)
	s.addModule(t, "in-a", d, 1, inZone("a"))
	s.addModule(t, "in-b", tank, 1, inZone("b"))
	s.addModule(t, "anywhere", d, 3)
	s.addModule(t, "empty", d, 4, func(spec *v1alpha1.IOModuleSpec) {
		spec.ProbePlacement = &v1alpha1.ProbePlacement{NodeSelector: map[string]string{}}
	})

	probes := map[string]string{}
	for _, name := range []string{"in-a", "in-b", "anywhere", "empty"} {
		probes[name] = s.waitForOnline(t, firstLimit, name).Status.ProbePodName
	}
	assert.Equal(t, probeName, probes["anywhere"])
	assert.Equal(t, probeName, probes["empty"])
	require.NotEqual(t, probes["in-b"], probes["in-a"])
	require.Regexp(t, hashedName, probes["in-a"])
	require.Regexp(t, hashedName, probes["in-b"])
	for module, node := range map[string]string{"in-a": "node-a", "in-b": "node-b"} {
		pod := podOf(t, s.name, probes[module])
		assert.Equal(t, node, pod.Spec.NodeName, "%s is measured on %s, not on %s", module, pod.Spec.NodeName, node)
	}
	assert.Len(t, s.probePods(t), 3)

	// The IOModule moves with its selector. The old probe has no IOModules left and is removed.
	s.change(t, "in-b", inZone("a"))
	kubekit.WatchUntil(t, firstLimit, "in-b", s.modules.Watch, func(m *v1alpha1.IOModule) string {
		if m.Status.State != v1alpha1.ModuleOnline || m.Status.ProbePodName != probes["in-a"] ||
			m.Status.ObservedGeneration != m.Generation {
			return fmt.Sprintf("is %s, measured by %s", stateOf(m), m.Status.ProbePodName)
		}
		return ""
	})
	untilGone(t, onlineLimit, "the probe without modules", func() error {
		_, err := env.Host().CoreV1().Pods(s.name).Get(t.Context(), probes["in-b"], metav1.GetOptions{})
		return err
	})
	untilGone(t, onlineLimit, "its ConfigMap", func() error {
		_, err := env.Host().CoreV1().ConfigMaps(s.name).Get(t.Context(), probes["in-b"], metav1.GetOptions{})
		return err
	})
	// The old probe has disconnected from the device.
	harness.Within(onlineLimit).Until(t, func() string {
		if tank.Open() != 1 {
			return fmt.Sprintf("%d connections to the device are open", tank.Open())
		}
		return ""
	})

	// Without a selector, the existing shared probe measures the IOModule.
	plain := podOf(t, s.name, probeName)
	s.change(t, "in-b", func(spec *v1alpha1.IOModuleSpec) { spec.ProbePlacement = nil })
	kubekit.WatchUntil(t, firstLimit, "in-b", s.modules.Watch, func(m *v1alpha1.IOModule) string {
		if m.Status.State != v1alpha1.ModuleOnline || m.Status.ProbePodName != probeName {
			return fmt.Sprintf("is %s, measured by %s", stateOf(m), m.Status.ProbePodName)
		}
		return ""
	})
	assert.Equal(t, plain.UID, podOf(t, s.name, probeName).UID, "the unpinned probe was recreated for one more module")
}

// Req: P-09
func TestUnmatchedNodeSelectorIsReported(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	zone := "zone-of-" + s.name
	s.addModule(t, "mixer", d, 1, inZone(zone))
	unscheduled := s.waitForState(t, firstLimit, "mixer", v1alpha1.ModuleUnknown, "ProbeUnschedulable")
	assert.True(t, containsAll(unscheduled.Status.Message, "zone="+zone),
		"the message does not name the selector: %q", unscheduled.Status.Message)
	name := "node-of-" + s.name
	require.NoError(t, env.Cluster.AddNode(t.Context(), name, map[string]string{"zone": zone}))
	s.waitForOnline(t, firstLimit, "mixer")
}

func (s site) probePods(t *testing.T) []string {
	t.Helper()
	pods, err := env.Host().CoreV1().Pods(s.name).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	var names []string
	for _, pod := range pods.Items {
		names = append(names, pod.Name)
	}
	return names
}
