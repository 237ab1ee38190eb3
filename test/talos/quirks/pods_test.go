package quirks

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

const (
	configVersion  = constants.AnnotationStaticPodConfigVersion
	fileVersion    = constants.AnnotationStaticPodConfigFileVersion
	secretsVersion = constants.AnnotationStaticPodSecretsVersion
)

var staticPods = []string{k8s.APIServerID, k8s.ControllerManagerID, k8s.SchedulerID}

// pause gives Talos time to do what a check does not expect. The simulator reacts before it responds.
func (m *machine) pause() {
	if !settings.Simulated() {
		time.Sleep(10 * time.Second)
	}
}

// annotations returns those of the pod that Talos wants. Its API does not show those of the pod that runs.
func (m *machine) annotations(t *testing.T, name string) map[string]string {
	t.Helper()
	return convert[corev1.Pod](t, mustGet[*k8s.StaticPod](t, m, name).TypedSpec().Pod).Annotations
}

func (m *machine) podID(t *testing.T, name string) string {
	t.Helper()
	return "kube-system/" + name + "-" + mustGet[*k8s.Nodename](t, m, k8s.NodenameID).TypedSpec().Nodename
}

// waitForContainer waits until the container of a static pod meets a condition.
func (m *machine) waitForContainer(t *testing.T, name string, condition func(corev1.ContainerStatus) bool) corev1.ContainerStatus {
	t.Helper()
	var containers []corev1.ContainerStatus
	getWhen(t, m, m.podID(t, name), func(status *k8s.StaticPodStatus) bool {
		containers = convert[corev1.PodStatus](t, status.TypedSpec().PodStatus).ContainerStatuses
		return len(containers) == 1 && condition(containers[0])
	})
	return containers[0]
}

func isReady(container corev1.ContainerStatus) bool { return container.Ready }

func changedKeys(before, after map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(after)), func(key string) bool { return before[key] == after[key] })
}

func (m *machine) changesRestartPodsLate(t *testing.T) {
	// A slow client can miss the previous pod once.
	sawPreviousPod := false
	afterScheduler := map[string][]string{k8s.SchedulerID: {configVersion}}
	if !m.documents {
		afterScheduler[k8s.APIServerID] = []string{fileVersion}
	}

	for _, change := range []struct {
		patches []string
		// annotations has those that change, for each pod that restarts.
		annotations map[string][]string
	}{
		{
			[]string{
				"machine: {certSANs: [talos.example]}",
				m.inFormat("machine: {nodeLabels: {line: a}}", "KubeNodeConfig", "labels: {line: a}"),
				m.flag(controllerManager, "terminated-pod-gc-threshold", "900"),
			},
			map[string][]string{k8s.ControllerManagerID: {configVersion}},
		},
		{[]string{m.flag(scheduler, "v", "1")}, afterScheduler},
		{
			[]string{m.inFormat("cluster: {apiServer: {certSANs: [api.example]}}", apiServer.kind, "certExtraSANs: [api.example]")},
			map[string][]string{
				k8s.APIServerID: {secretsVersion}, k8s.ControllerManagerID: {secretsVersion}, k8s.SchedulerID: {secretsVersion},
			},
		},
	} {
		annotations := map[string]map[string]string{}
		containers := map[string]string{}
		for _, name := range staticPods {
			annotations[name] = m.annotations(t, name)
			containers[name] = m.waitForContainer(t, name, isReady).ContainerID
		}

		m.change(t, change.patches...)
		for name := range change.annotations {
			m.wait.For(t, "new annotations of "+name, func() bool { return !maps.Equal(annotations[name], m.annotations(t, name)) })
			sawPreviousPod = sawPreviousPod || m.waitForContainer(t, name, isReady).ContainerID == containers[name]
		}
		for name := range change.annotations {
			m.waitForContainer(t, name, func(c corev1.ContainerStatus) bool { return c.Ready && c.ContainerID != containers[name] })
		}

		m.waitForReady(t)
		for _, name := range staticPods {
			changed := changedKeys(annotations[name], m.annotations(t, name))
			assert.ElementsMatch(t, change.annotations[name], changed, "%s after %s", name, change.patches)
		}
		m.expectVersionsOfResources(t)
	}

	assert.True(t, sawPreviousPod, "Talos never showed a previous pod as ready")
	assert.True(t, m.runsWith(t, "--terminated-pod-gc-threshold=900"))
}

func (m *machine) expectVersionsOfResources(t *testing.T) {
	t.Helper()
	annotations := m.annotations(t, k8s.APIServerID)
	assert.Equal(t, m.apiServerVersion(t, m.rendered(k8s.APIServerConfigID)), annotations[configVersion])
	assert.Equal(t, mustGet[*k8s.ConfigStatus](t, m, k8s.ConfigStatusStaticPodID).TypedSpec().Version, annotations[fileVersion])
	assert.Equal(t, mustGet[*k8s.SecretsStatus](t, m, k8s.StaticPodSecretsStaticPodID).TypedSpec().Version, annotations[secretsVersion])

	last := mustGet[*k8s.SchedulerConfig](t, m, m.rendered(k8s.SchedulerConfigID)).Metadata().Version().String()
	assert.Equal(t, last, m.annotations(t, k8s.SchedulerID)[configVersion])
	if m.documents {
		// Authentication takes the place of the scheduler.
		last = "1"
	}
	assert.Equal(t, "111"+last, annotations[fileVersion], "admission, audit policy and authorization have not changed")
}

// rendered returns the id of the resource from which Talos renders a pod. Talos 1.14 derives it from the resource with the settings.
func (m *machine) rendered(id string) string {
	if m.documents {
		return k8s.FinalPrefix + id
	}
	return id
}

func (m *machine) apiServerVersion(t *testing.T, id string) string {
	return mustGet[*k8s.APIServerConfig](t, m, id).Metadata().Version().String()
}

// reservedFlagChangesNoPod leaves the removal of the flag to the next check. That saves a restart of the API server.
func (m *machine) reservedFlagChangesNoPod(t *testing.T) {
	before := m.annotations(t, k8s.APIServerID)
	version := m.apiServerVersion(t, k8s.APIServerConfigID)
	m.apply(t, m.patched(t, m.flag(apiServer, "etcd-servers", "https://127.0.0.1:1")))
	m.wait.For(t, "a new version", func() bool { return m.apiServerVersion(t, k8s.APIServerConfigID) != version })

	m.pause()
	assert.Equal(t, before, m.annotations(t, k8s.APIServerID))
	if m.documents {
		assert.Equal(t, before[configVersion], m.apiServerVersion(t, k8s.FinalAPIServerConfigID))
	}
	m.waitForReady(t)
}

// unknownFlagCrashesAPIServer must end within 5 minutes after the last change of the secrets. Then the kubelet asks an API server again
// whether Talos may read pods, and without a response their status stays as it is.
func (m *machine) unknownFlagCrashesAPIServer(t *testing.T) {
	m.apply(t, m.patched(t, m.flag(apiServer, unknownFlag, "1")))
	container := m.waitForContainer(t, k8s.APIServerID, func(c corev1.ContainerStatus) bool {
		return c.State.Waiting != nil && c.State.Waiting.Reason == "CrashLoopBackOff"
	})
	require.NotNil(t, container.LastTerminationState.Terminated)
	assert.EqualValues(t, 1, container.LastTerminationState.Terminated.ExitCode)
	assert.Empty(t, container.LastTerminationState.Terminated.Message, "only the log has the cause")

	pod := m.podID(t, k8s.APIServerID)
	m.waitForUnmet(t, "staticPods", pod+" not ready")
	m.waitForLog(t, constants.K8sContainerdNamespace, common.ContainerDriver_CRI, pod+":"+k8s.APIServerID, "unknown flag: --"+unknownFlag)

	m.apply(t, m.config)
	m.waitForContainer(t, k8s.APIServerID, func(c corev1.ContainerStatus) bool { return c.Ready && c.RestartCount == 0 })
	m.waitForReady(t)
}

func (m *machine) newHostNameIsNewNode(t *testing.T) {
	const name = "renamed"
	previous := m.waitForContainer(t, k8s.SchedulerID, isReady).ContainerID

	m.change(t, "apiVersion: v1alpha1\nkind: HostnameConfig\nauto: 'off'\nhostname: "+name+"\n")
	getWhen(t, m, k8s.NodenameID, func(node *k8s.Nodename) bool { return node.TypedSpec().Nodename == name })
	getWhen(t, m, name, func(node *k8s.NodeStatus) bool { return node.TypedSpec().NodeReady })
	m.waitForReady(t)
	// Talos 1.15 restarts etcd with the new name. The scheduler may then lose its lease, and exit.
	if !m.managesEtcd {
		assert.Equal(t, previous, m.waitForContainer(t, k8s.SchedulerID, isReady).ContainerID, "static pods keep their containers")
	}
}
