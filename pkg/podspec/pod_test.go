package podspec

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func shared() Pod {
	return Pod{Namespace: "site-north", Name: "network-io-probe", Kind: Network, Image: "registry/io-probe:v1", ConfigHash: "aa"}
}

func pinned() Pod {
	p := shared()
	p.NodeSelector = map[string]string{"zone": "a"}
	return p
}

func ofController() Pod {
	p := shared()
	p.Kind = Controller
	p.NodeName = "edge-1"
	p.Owner = &metav1.OwnerReference{Kind: "Controller", Name: "edge-1", UID: "u"}
	return p
}

// Req: P-10, P-08, P-09, P-04
func TestProbeKindsDifferOnlyInNodeAndOwner(t *testing.T) {
	for _, tc := range []struct {
		name     string
		probe    Pod
		selector map[string]string
		node     string
		owners   int
	}{
		{name: "shared probe", probe: shared()},
		{name: "shared probe with a selector", probe: pinned(), selector: map[string]string{"zone": "a"}},
		{name: "probe of a Controller", probe: ofController(), node: "edge-1", owners: 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			pod := Build(tc.probe)
			require.Len(t, pod.Spec.NodeSelector, len(tc.selector))
			assert.Equal(t, tc.selector["zone"], pod.Spec.NodeSelector["zone"])
			node := ""
			if a := pod.Spec.Affinity; a != nil {
				node = a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms[0].MatchFields[0].Values[0]
			}
			assert.Equal(t, tc.node, node)
			assert.Empty(t, pod.Spec.NodeName, "want the scheduler to choose the node")
			// A probe for one node tolerates all taints of the node. Other probes tolerate only a missing heartbeat.
			toleratesAll := len(pod.Spec.Tolerations) == 1 &&
				pod.Spec.Tolerations[0] == corev1.Toleration{Operator: corev1.TolerationOpExists}
			toleratesUnreachable := len(pod.Spec.Tolerations) == 2
			for _, toleration := range pod.Spec.Tolerations {
				toleratesUnreachable = toleratesUnreachable && toleration.Effect == corev1.TaintEffectNoExecute &&
					toleration.TolerationSeconds == nil &&
					(toleration.Key == corev1.TaintNodeNotReady || toleration.Key == corev1.TaintNodeUnreachable)
			}
			if tc.node != "" {
				assert.True(t, toleratesAll, pod.Spec.Tolerations)
			}
			if tc.node == "" {
				assert.True(t, toleratesUnreachable)
			}
			assert.Len(t, pod.OwnerReferences, tc.owners)
			rest := pod.Spec.DeepCopy()
			rest.NodeSelector = nil
			rest.Affinity = nil
			rest.Tolerations = Build(shared()).Spec.Tolerations
			assert.Equal(t, specHash(Build(shared()).Spec), specHash(*rest))
			assert.True(t, IsOurs(pod, tc.probe.Kind), "IsOurs: have false, want true")
		})
	}
}

// Req: F-08
func TestScanEndsAndHasNoCredentials(t *testing.T) {
	p := pinned()
	p.Kind = Scan
	pod := Build(p)
	assert.Equal(t, corev1.RestartPolicyNever, pod.Spec.RestartPolicy)
	assert.NotNil(t, pod.Spec.ActiveDeadlineSeconds)
	assert.Equal(t, "scan", pod.Spec.Containers[0].Args[0])
	for _, volume := range pod.Spec.Volumes {
		assert.Nil(t, volume.Projected, volume.Name)
		if volume.Secret != nil && volume.Secret.SecretName != TLSSecret {
			t.Errorf("have Secret %s", volume.Secret.SecretName)
		}
	}
	assert.Len(t, pod.Spec.Volumes, len(pod.Spec.Containers[0].VolumeMounts), pod.Labels)
	assert.True(t, IsOurs(pod, Scan))
	assert.False(t, IsProbe(pod))
}

// Req: P-10, P-11
func TestContainerHasArgumentsOfIOProbe(t *testing.T) {
	pod := Build(shared())
	c := pod.Spec.Containers[0]
	want := []string{
		"--config=/etc/fieldplane/io-probe/config.json",
		"--tls-dir=/etc/fieldplane/tls",
		"--credentials-dir=/etc/fieldplane/credentials",
		"--listen=$(POD_IP):9443",
		"--health-listen=$(POD_IP):9080",
		"--namespace=$(POD_NAMESPACE)",
	}
	assert.Equal(t, want, c.Args)
	assert.Equal(t, []string{"io-probe"}, c.Command)
	assert.Equal(t, "registry/io-probe:v1", c.Image)
	for path, probe := range map[string]*corev1.Probe{"/livez": c.LivenessProbe, "/readyz": c.ReadinessProbe} {
		assert.Equal(t, path, probe.HTTPGet.Path)
		assert.Equal(t, HealthPort, probe.HTTPGet.Port.IntValue(), path)
	}
	sources := map[string]string{}
	for _, v := range pod.Spec.Volumes {
		switch {
		case v.ConfigMap != nil:
			sources[v.Name] = "ConfigMap " + v.ConfigMap.Name
		case v.Projected != nil:
			sources[v.Name] = "Secrets"
			for _, source := range v.Projected.Sources {
				assert.True(t, *source.Secret.Optional, source.Secret.Name)
				sources[v.Name] += " " + source.Secret.Name
			}
		case v.Secret != nil:
			sources[v.Name] = "Secret " + v.Secret.SecretName
		}
	}
	for _, m := range c.VolumeMounts {
		want := map[string]string{
			"/etc/fieldplane/io-probe":    "ConfigMap network-io-probe",
			"/etc/fieldplane/tls":         "Secret fieldplane-tls",
			"/etc/fieldplane/credentials": "Secrets fieldplane-device-credentials fieldplane-client-certificate",
		}[m.MountPath]
		assert.Equal(t, want, sources[m.Name], m.MountPath)
		assert.True(t, m.ReadOnly, m.MountPath)
	}
	assert.Len(t, c.VolumeMounts, 3)
	assert.False(t, *pod.Spec.AutomountServiceAccountToken, "have a service account token in the probe, want none")
}

// Req: P-11
func TestSpecHashIgnoresTheConfig(t *testing.T) {
	before := Build(shared()).Annotations
	config := shared()
	image := shared()
	config.ConfigHash = "bb"
	image.Image = "registry/io-probe:v2"
	after := Build(config).Annotations
	assert.Equal(t, before[SpecHashAnnotation], after[SpecHashAnnotation], "new configuration")
	assert.NotEqual(t, before[ConfigHashAnnotation], after[ConfigHashAnnotation], "new configuration")
	assert.NotEqual(t, before[SpecHashAnnotation], Build(image).Annotations[SpecHashAnnotation], "new image")
}

// Req: P-08
func TestIsOursNeedsBothLabels(t *testing.T) {
	for _, tc := range []struct {
		name   string
		labels map[string]string
		want   bool
	}{
		{"both labels", map[string]string{ManagedByLabel: ManagedBy, KindLabel: string(Network)}, true},
		{"no labels", nil, false},
		{"another manager", map[string]string{ManagedByLabel: "Helm", KindLabel: string(Network)}, false},
		{"only the manager", map[string]string{ManagedByLabel: ManagedBy}, false},
		{"another kind of probe", map[string]string{ManagedByLabel: ManagedBy, KindLabel: string(Controller)}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			assert.Equal(t, tc.want, IsOurs(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: tc.labels}}, Network))
		})
	}
}
