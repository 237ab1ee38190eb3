package taloscluster

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const (
	// podDelay is the time for which a previous API server stays ready after a change.
	podDelay = 20 * time.Second

	goodFlag = "cluster: {apiServer: {extraArgs: {event-ttl: 2h}}}"
	// badFlag makes the API server crash.
	badFlag       = "cluster: {apiServer: {extraArgs: {event-tll: 2h}}}"
	schedulerFlag = "cluster: {scheduler: {extraArgs: {kube-api-qps: '77'}}}"
	// badPolicy is taken by Talos, which then keeps the previous pod.
	badPolicy = "cluster: {apiServer: {auditPolicy: {apiVersion: audit.k8s.io/v1, kind: Policy, rulez: []}}}"
)

func harmless(value string) string { return "machine: {sysctls: {vm.swappiness: '" + value + "'}}" }

// patch replaces the patches of the cluster.
func (s *site) patch(texts ...string) {
	s.editCluster(func(spec *v1alpha1.TalosClusterSpec) {
		spec.ConfigPatches = nil
		for _, text := range texts {
			spec.ConfigPatches = append(spec.ConfigPatches, v1alpha1.ConfigPatch{Inline: text})
		}
	})
}

// podAnnotations returns the annotations of the API server for a configuration.
func podAnnotations(config []byte) map[string]string {
	var version string
	for _, flag := range []string{"event-ttl", "event-tll", "kube-api-qps"} {
		version += fmt.Sprint(bytes.Count(config, []byte(flag)))
	}
	return map[string]string{constants.AnnotationStaticPodConfigVersion: version, corev1.MirrorPodAnnotationKey: version}
}

func podVersion(config []byte) string { return machine.PodVersion(podAnnotations(config)) }

// podVersions returns the static pods of a configuration. Only the API server follows changes.
func podVersions(config []byte) map[string]string {
	constant := podVersion(nil)
	return map[string]string{"kube-apiserver": podVersion(config), "kube-controller-manager": constant, "kube-scheduler": constant}
}

func mirrorPod(program string, n int, config []byte) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: metav1.NamespaceSystem, Name: program + "-" + nodeName(n),
			Labels: map[string]string{"tier": "control-plane"}, Annotations: podAnnotations(config),
		},
		Status: corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
	}
}

func (s *site) deleteMirrorPod(program string, n int) {
	_ = s.kube.Tracker().Delete(corev1.SchemeGroupVersion.WithResource("pods"), metav1.NamespaceSystem, program+"-"+nodeName(n))
}

func crashes(config []byte) bool { return bytes.Contains(config, []byte("event-tll")) }

// install gives a machine its configuration. From then on its API server follows each change with a delay, as in Talos.
func (s *site) install(n int) {
	in := render.Input{Cluster: s.cluster(), Machine: s.machine(n), Bundle: s.bundle}
	config, err := s.render(in)
	require.NoError(s.t, err)
	bundleHash, err := bundle.HashOf(s.bundle)
	require.NoError(s.t, err)
	s.node(n).SetConfiguration(config)
	s.editStatus(n, func(status *v1alpha1.TalosMachineStatus) {
		status.ConfigHash = render.HashOf(config)
		status.SourceHash = render.SourceHash(in)
		status.Configuration.BundleHash = bundleHash
	})
	if n <= s.controlPlanes {
		s.runAPIServer(n, config)
		for _, program := range []string{"kube-controller-manager", "kube-scheduler"} {
			s.deleteMirrorPod(program, n)
			require.NoError(s.t, s.kube.Tracker().Add(mirrorPod(program, n, nil)))
		}
	}
	s.followChanges(n, config)
}

// followChanges checks each change of a machine, and lets its API server follow changes and rollbacks.
func (s *site) followChanges(n int, installed []byte) {
	// These variables need the lock of the site.
	var tried, beforeTrial []byte
	current := installed
	follow := func(config []byte) (stopsAPIServer bool) {
		var previous []byte
		s.locked(func() { previous, current = current, config })
		switch {
		case n > s.controlPlanes:
		case bytes.Contains(config, []byte("rulez")):
			s.node(n).SetPrograms(machine.Programs{PodVersions: podVersions(installed), Unrendered: []string{"kube-apiserver"}})
		case podVersion(previous) != podVersion(config):
			s.restartAPIServer(n, config)
			return !crashes(previous)
		case bytes.Contains(previous, []byte("rulez")):
			s.runAPIServer(n, config)
		}
		return false
	}
	s.node(n).OnRollback(func() { follow(s.running(n)) })
	s.node(n).After(machine.OpApply, func(_ context.Context, sent machinetest.Call) error {
		defer s.effect()
		if sent.Mode == machine.ModeStaged {
			return nil
		}
		var endsTrial bool
		s.locked(func() {
			if sent.Mode == machine.ModeTry {
				tried, beforeTrial = sent.Config, current
				return
			}
			endsTrial = bytes.Equal(sent.Config, tried) || bytes.Equal(sent.Config, beforeTrial)
			endsTrial = endsTrial && bytes.Equal(current, tried)
		})
		if sent.Mode == machine.ModeTry {
			assert.NotNil(s.t, s.machine(n).Status.Trial, "the trial is not stored")
		}
		if stopsAPIServer := follow(sent.Config); !endsTrial {
			s.checkChange(n, stopsAPIServer)
		}
		return nil
	})
}

// checkChange checks that a machine may get a configuration now.
func (s *site) checkChange(n int, stopsAPIServer bool) {
	outage := s.expectLock(n)
	op := s.operation(n)
	assert.Equal(s.t, v1alpha1.StepApplying, op.Step)
	if stopsAPIServer && s.controlPlanes == 1 {
		assert.True(s.t, outage.HoldUnavailable, "Units can start without the API server")
		assert.True(s.t, len(s.Active()) == 0 || op.Consent != nil, "Units lose HOLD without consent")
	}
	s.locked(func() {
		s.changed = append(s.changed, n)
		assert.Empty(s.t, s.down, "machine %d gets a change while others are down", n)
		for other := range s.restarting {
			assert.Equal(s.t, n, other, "machine %d gets a change while the API server of machine %d is down", n, other)
		}
	})
}

func (s *site) restartAPIServer(n int, config []byte) {
	s.locked(func() { s.restarting[n] = true })
	s.node(n).SetPrograms(machine.Programs{PodVersions: podVersions(config)})
	s.timers.Go(func() {
		time.Sleep(podDelay)
		if running, _ := s.node(n).Configuration(); podVersion(running) == podVersion(config) {
			s.runAPIServer(n, config)
		}
	})
}

// runAPIServer starts the API server of a configuration.
func (s *site) runAPIServer(n int, config []byte) {
	programs := machine.Programs{PodVersions: podVersions(config)}
	pod := mirrorPod("kube-apiserver", n, config)
	if crashes(config) {
		programs.Failures = []machine.Failure{{Program: "kube-apiserver", Cause: "exit code 1"}}
		pod.Status.Conditions = nil
	} else {
		s.locked(func() { delete(s.restarting, n) })
	}
	s.node(n).SetPrograms(programs)
	s.setTalos(n, func(status *machine.Status) { status.Ready = !crashes(config) })
	s.deleteMirrorPod("kube-apiserver", n)
	require.NoError(s.t, s.kube.Tracker().Add(pod))
}

// changes returns the machines that took a configuration without a reboot, in their order.
func (s *site) changes() (numbers []int) {
	s.locked(func() { numbers = slices.Clone(s.changed) })
	return numbers
}

// untilUpToDate waits until all machines run the configuration of the current spec.
func (s *site) untilUpToDate() {
	s.t.Helper()
	s.until("up to date", func() bool {
		for n := 1; n <= s.machines; n++ {
			m := s.machine(n)
			desired, err := s.render(render.Input{Cluster: s.cluster(), Machine: m, Bundle: s.bundle})
			require.NoError(s.t, err)
			busy := m.Status.Operation != nil || m.Status.Trial != nil
			if m.Status.ConfigHash != render.HashOf(desired) || busy {
				return false
			}
		}
		return true
	})
	for n := 1; n <= s.machines; n++ {
		assert.Contains(s.t, s.condition(n, v1alpha1.ConditionUpToDate), "True UpToDate", "machine %d", n)
	}
}
