//go:build extended

package chain

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// runtimeLimit is the time until a new Unit's runtime is in contact. It includes the start of a pod.
const runtimeLimit = 45 * time.Second

func (s site) units() typed.UnitInterface { return s.client.PhysicalV1alpha1().Units(s.name) }

func (s site) addUnit(t *testing.T, name string) {
	t.Helper()
	_, err := s.units().Create(t.Context(), &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
	require.NoError(t, err)
}

// registerTag returns a tag for a holding register of an IOModule.
func registerTag(name, module string, offset int) v1alpha1.Tag {
	return v1alpha1.Tag{
		Name:        name,
		IOModuleRef: v1alpha1.IOModuleReference{Name: module},
		Address:     fmt.Sprint("holding:", offset),
		DataType:    v1alpha1.DataTypeUint16,
	}
}

// addTags creates a ControlModule of a Unit with these tags.
func (s site) addTags(t *testing.T, name, unit string, tags ...v1alpha1.Tag) {
	t.Helper()
	module := &v1alpha1.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: name}}
	module.Spec.UnitRef.Name = unit
	module.Spec.Tags = tags
	_, err := s.client.PhysicalV1alpha1().ControlModules(s.name).Create(t.Context(), module, metav1.CreateOptions{})
	require.NoError(t, err)
}

// conditionProblem returns how a condition differs from a status, or "" if it does not.
func conditionProblem(conditions []metav1.Condition, kind string, status metav1.ConditionStatus) string {
	c := meta.FindStatusCondition(conditions, kind)
	if c == nil {
		return "has no condition " + kind
	}
	if c.Status != status {
		return fmt.Sprintf("has %s=%s (%s: %s)", kind, c.Status, c.Reason, c.Message)
	}
	return ""
}

// waitForContact waits until a Unit's runtime is in contact and uses the current configuration.
func (s site) waitForContact(t *testing.T, unit string) *v1alpha1.Unit {
	t.Helper()
	return kubekit.WatchUntil(t, runtimeLimit, unit, s.units().Watch, func(u *v1alpha1.Unit) string {
		return conditionProblem(u.Status.Conditions, "RuntimeReady", metav1.ConditionTrue)
	})
}

// waitForNewRuntime waits until a Unit has another runtime than a pod, and returns the new pod.
func (s site) waitForNewRuntime(t *testing.T, unit string, previous *corev1.Pod) *corev1.Pod {
	t.Helper()
	now := kubekit.WatchUntil(t, runtimeLimit, unit, s.units().Watch, func(u *v1alpha1.Unit) string {
		if u.Status.RuntimePodUID == previous.UID {
			return "still has runtime " + previous.Name
		}
		return conditionProblem(u.Status.Conditions, "RuntimeReady", metav1.ConditionTrue)
	})
	return podOf(t, s.name, now.Status.RuntimePodName)
}

// runtimeClient returns a client for a Unit's runtime with the namespace's certificate.
func (s site) runtimeClient(t *testing.T, unit string) *runtimeclient.Client {
	t.Helper()
	secret, err := env.Host().CoreV1().Secrets(s.name).Get(t.Context(), podspec.TLSSecret, metav1.GetOptions{})
	require.NoError(t, err)
	credentials, err := wire.StaticCredentials(secret.Data["ca.crt"], secret.Data["tls.crt"], secret.Data["tls.key"])
	require.NoError(t, err)
	pod := podOf(t, s.name, s.waitForContact(t, unit).Status.RuntimePodName)
	address := net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(runtimeapi.Port))
	return runtimeclient.New(address, s.name, credentials, (&net.Dialer{Timeout: 2 * time.Second}).DialContext, clock.RealClock{})
}

// waitForTags waits until a Unit's runtime has good values for exactly these tags. Each is MODULE/TAG=VALUE.
func (s site) waitForTags(t *testing.T, unit string, want ...string) {
	t.Helper()
	harness.Within(runtimeLimit).Until(t, func() string {
		list, err := s.runtimeClient(t, unit).Tags(t.Context(), runtimeapi.TagQuery{})
		if err != nil {
			return err.Error()
		}
		var got []string
		for _, tag := range list.Tags {
			value := "nothing: " + tag.Message
			if tag.Value != nil && tag.Status == 0 {
				value = *tag.Value
			}
			got = append(got, fmt.Sprintf("%s/%s=%s", tag.ControlModule, tag.Name, value))
		}
		if !slices.Equal(got, want) {
			return fmt.Sprintf("reads %q, want %q", got, want)
		}
		return ""
	})
}

// Req: P-14, P-15, P-10, P-18 (the server has the shipped permissions and no others)
func TestRuntimeFollowsItsUnit(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "mixer", d, 1)
	s.addUnit(t, "mixing")
	speed := registerTag("speed", "mixer", 1)
	speed.Access = v1alpha1.AccessReadWrite
	speed.SafeValue = new("0")
	s.addTags(t, "drive", "mixing", registerTag("temperature", "mixer", 0), speed)

	unit := s.waitForContact(t, "mixing")
	name := podspec.RuntimeName("mixing")
	assert.Equal(t, name, unit.Status.RuntimePodName)
	pod := s.waitForProbe(t, name)
	s.waitForTags(t, "mixing", "drive/speed=1480", "drive/temperature=215")
	// The probe must be connected too.
	s.waitForOnline(t, firstLimit, "mixer")
	controlModules := s.client.PhysicalV1alpha1().ControlModules(s.name)
	kubekit.WatchUntil(t, runtimeLimit, "drive", controlModules.Watch, func(c *v1alpha1.ControlModule) string {
		return conditionProblem(c.Status.Conditions, "ReferencesResolved", metav1.ConditionTrue)
	})

	// A new tag needs neither a new pod nor new connections.
	connections := d.Accepted()
	s.addTags(t, "extra", "mixing", registerTag("again", "mixer", 0))
	s.waitForTags(t, "mixing", "drive/speed=1480", "drive/temperature=215", "extra/again=215")
	now := podOf(t, s.name, name)
	assert.Equal(t, pod.UID, now.UID, "for a new tag there is another pod, or it was restarted")
	assert.Zero(t, now.Status.ContainerStatuses[0].RestartCount, "for a new tag there is another pod, or it was restarted")
	assert.Equal(t, connections, d.Accepted())
	require.NoError(t, controlModules.Delete(t.Context(), "extra", metav1.DeleteOptions{}))
	s.waitForTags(t, "mixing", "drive/speed=1480", "drive/temperature=215")

	require.NoError(t, syscall.Kill(pidOf(t, pod), syscall.SIGKILL))
	kubekit.WatchUntil(t, runtimeLimit, name, env.Host().CoreV1().Pods(s.name).Watch, func(now *corev1.Pod) string {
		if now.Status.ContainerStatuses[0].RestartCount == 0 || !now.Status.ContainerStatuses[0].Ready {
			return "was not started again"
		}
		return ""
	})
	s.waitForTags(t, "mixing", "drive/speed=1480", "drive/temperature=215")

	require.NoError(t, env.Host().CoreV1().Pods(s.name).Delete(t.Context(), name, metav1.DeleteOptions{}))
	pod = s.waitForNewRuntime(t, "mixing", pod)
	s.waitForTags(t, "mixing", "drive/speed=1480", "drive/temperature=215")

	for {
		unit, err := s.units().Get(t.Context(), "mixing", metav1.GetOptions{})
		require.NoError(t, err)
		unit.Spec.NodeSelector = map[string]string{"zone": "b"}
		if _, err = s.units().Update(t.Context(), unit, metav1.UpdateOptions{}); err == nil {
			break
		}
		require.True(t, isConflict(err), err)
	}
	pod = s.waitForNewRuntime(t, "mixing", pod)
	assert.Equal(t, "node-b", pod.Spec.NodeName)
	s.waitForTags(t, "mixing", "drive/speed=1480", "drive/temperature=215")

	require.NoError(t, s.units().Delete(t.Context(), "mixing", metav1.DeleteOptions{}))
	harness.Within(runtimeLimit).Until(t, func() string {
		_, podErr := env.Host().CoreV1().Pods(s.name).Get(t.Context(), pod.Name, metav1.GetOptions{})
		_, configErr := env.Host().CoreV1().ConfigMaps(s.name).Get(t.Context(), name, metav1.GetOptions{})
		if !apierrors.IsNotFound(podErr) || !apierrors.IsNotFound(configErr) {
			return fmt.Sprintf("there is a pod (%v) or a ConfigMap (%v)", podErr, configErr)
		}
		return ""
	})
	kubekit.WatchUntil(t, runtimeLimit, "drive", controlModules.Watch, func(c *v1alpha1.ControlModule) string {
		return conditionProblem(c.Status.Conditions, "ReferencesResolved", metav1.ConditionFalse)
	})
}

// Req: P-14, P-15 (one connection, one probe, two Units)
func TestTwoUnitsReadSingleConnectionDeviceThroughProbe(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	d.MaxClients(1)
	s.addModule(t, "mixer", d, 1, func(spec *v1alpha1.IOModuleSpec) { spec.Modbus.MaxConnections = ptr.To[int32](1) })
	s.waitForOnline(t, firstLimit, "mixer")
	states := s.recordStates(t, "mixer")
	for _, unit := range []string{"mixing", "cleaning"} {
		s.addUnit(t, unit)
		s.addTags(t, "of-"+unit, unit, registerTag("temperature", "mixer", 0))
	}
	for _, unit := range []string{"mixing", "cleaning"} {
		s.waitForContact(t, unit)
		s.waitForTags(t, unit, "of-"+unit+"/temperature=215")
		reported, err := s.runtimeClient(t, unit).ReportedState(t.Context())
		require.NoError(t, err)
		require.Len(t, reported.Modules, 1, unit)
		assert.Equal(t, "probe", reported.Modules[0].Via, unit)
	}
	assert.Equal(t, 1, d.Open())
	// The probe moves, and both runtimes follow it.
	before := podOf(t, s.name, probeName).UID
	require.NoError(t, env.Host().CoreV1().Pods(s.name).Delete(t.Context(), probeName, metav1.DeleteOptions{}))
	kubekit.WatchUntil(t, firstLimit, probeName, env.Host().CoreV1().Pods(s.name).Watch, func(now *corev1.Pod) string {
		if now.UID == before || now.Status.Phase != corev1.PodRunning {
			return "is not recreated"
		}
		return ""
	})
	s.waitForOnline(t, firstLimit, "mixer")
	for _, unit := range []string{"mixing", "cleaning"} {
		s.waitForTags(t, unit, "of-"+unit+"/temperature=215")
	}
	assert.Equal(t, 1, d.Open())
	states.expectNoFault(t)
}

// After its start, the server does not know the state of the runtimes yet. It must not raise an alarm for this.
//
// Req: A-06, P-16b
func TestServerRestartRaisesNoRuntimeAlarm(t *testing.T) {
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "mixer", d, 1)
	s.waitForOnline(t, firstLimit, "mixer")
	s.addUnit(t, "mixing")
	s.addTags(t, "drive", "mixing", registerTag("temperature", "mixer", 0))
	s.waitForContact(t, "mixing")
	start := &v1alpha1.UnitCommand{Spec: v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStart}}
	_, err := s.units().Command(t.Context(), "mixing", start, metav1.CreateOptions{})
	require.NoError(t, err)
	running := kubekit.WatchUntil(t, onlineLimit, "mixing", s.units().Watch, func(u *v1alpha1.Unit) string {
		if u.Status.State != v1alpha1.UnitRunning {
			return "is " + string(u.Status.State)
		}
		return conditionProblem(u.Status.Conditions, "RuntimeReady", metav1.ConditionTrue)
	})
	pod := podOf(t, s.name, podspec.RuntimeName("mixing"))

	env.Installation.Kill()
	require.NoError(t, env.Installation.StartServer(t.Context()))
	require.NoError(t, env.Installation.WaitAvailable(t.Context()))

	// This change after the restart shows that the new server has checked the runtime.
	d.fault(t, "closed")
	held := kubekit.WatchUntil(t, onlineLimit, "mixing", s.units().Watch, func(u *v1alpha1.Unit) string {
		if u.Status.State != v1alpha1.UnitHeld {
			return "is " + string(u.Status.State)
		}
		return conditionProblem(u.Status.Conditions, "RuntimeReady", metav1.ConditionTrue)
	})
	before := meta.FindStatusCondition(running.Status.Conditions, "RuntimeReady")
	after := meta.FindStatusCondition(held.Status.Conditions, "RuntimeReady")
	assert.True(t, before.LastTransitionTime.Equal(&after.LastTransitionTime),
		"the runtime was ready since %s, and is since %s", before.LastTransitionTime, after.LastTransitionTime)
	events := harness.WithReason(env.Events(t, s.name, "Unit", "mixing"), corev1.EventTypeWarning, "RuntimeUnreachable")
	assert.Empty(t, events, "it was alarmed")
	assert.Equal(t, pod.UID, podOf(t, s.name, pod.Name).UID, "the runtime was recreated")
}

// Req: P-11, P-15
func TestRuntimeOfLostNodeMovesWithinOneMinute(t *testing.T) {
	testkit.Nightly(t, "TestOutputsAreHeldWhateverIsLost")
	pool := map[string]string{"pool": "runtimes"}
	require.NoError(t, env.Cluster.AddNode(t.Context(), "runtimes-1", pool))
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "mixer", d, 1)
	unit := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixing"}, Spec: v1alpha1.UnitSpec{NodeSelector: pool}}
	_, err := s.units().Create(t.Context(), unit, metav1.CreateOptions{})
	require.NoError(t, err)
	s.addTags(t, "drive", "mixing", registerTag("temperature", "mixer", 0))
	s.waitForContact(t, "mixing")
	name := podspec.RuntimeName("mixing")
	before := podOf(t, s.name, name)
	require.Equal(t, "runtimes-1", before.Spec.NodeName)
	env.MustKubectl(t, "", "taint", "node", "runtimes-1", "test.fieldplane.dev/full=:NoSchedule")
	require.NoError(t, env.Cluster.AddNode(t.Context(), "runtimes-2", pool))
	t.Parallel()

	lost := time.Now()
	require.NoError(t, env.Cluster.LoseNode("runtimes-1"))
	freeze(t, before)
	unit = kubekit.WatchUntil(t, time.Minute, "mixing", s.units().Watch, func(now *v1alpha1.Unit) string {
		if now.Status.RuntimePodUID == before.UID {
			return "has no other runtime"
		}
		return conditionProblem(now.Status.Conditions, "RuntimeReady", metav1.ConditionTrue)
	})
	assert.LessOrEqual(t, time.Since(lost), time.Minute)
	assert.Equal(t, "runtimes-2", podOf(t, s.name, unit.Status.RuntimePodName).Spec.NodeName)
	// The standby runtime may start before the cluster notices that the node is lost.
	harness.Within(time.Minute).Until(t, func() string {
		events := env.Events(t, s.name, "Unit", "mixing")
		if len(harness.WithReason(events, corev1.EventTypeWarning, "RuntimeReplaced")) == 0 {
			return fmt.Sprintf("no Event reports the loss: %q", events)
		}
		return ""
	})
}
