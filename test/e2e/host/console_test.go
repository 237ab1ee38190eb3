//go:build extended

package host

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	talosv1alpha1 "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/deploy"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

const console = "fieldplane-console"

// stubBinaries returns a directory for the binaries of pods. Its console only waits.
func stubBinaries(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, console), []byte("#!/bin/sh\nPATH=/usr/bin:/bin exec sleep 3600\n"), 0o700))
	return dir
}

// applyConsole applies the console's objects of the chart, like helm upgrade. It returns the certificate.
func applyConsole(t *testing.T, env *harness.Env, url string) (certificate string) {
	t.Helper()
	objects, _, err := deploy.RenderChartFor(env.Cluster.AdminConfig(), repo+"/artifacts/chart/fieldplane", installation.Namespace,
		map[string]any{
			"console":         map[string]any{"url": url, "ingress": map[string]any{"enabled": true}},
			"networkPolicies": map[string]any{"enabled": true},
		})
	require.NoError(t, err)
	var documents []string
	for _, object := range objects {
		if !strings.HasPrefix(object.(metav1.Object).GetName(), console) {
			continue
		}
		switch object := object.(type) {
		case *corev1.Secret:
			certificate = string(object.Data[corev1.TLSCertKey])
		case *appsv1.Deployment:
			// The stand-in responds to no probe, and its pod does not depend on the URL.
			container := &object.Spec.Template.Spec.Containers[0]
			container.LivenessProbe = nil
			container.ReadinessProbe = nil
			container.Args = nil
		}
		document, err := yaml.Marshal(object)
		require.NoError(t, err)
		documents = append(documents, string(document))
	}
	env.MustKubectl(t, strings.Join(documents, "---\n"), "apply", "--validate=false", "-f", "-")
	return certificate
}

func upgradeConsole(t *testing.T, env *harness.Env) {
	for _, name := range []string{"node-a", "node-b"} {
		require.NoError(t, env.Cluster.AddNode(startContext(t), name, nil))
	}
	first := applyConsole(t, env, "https://console.example.com")
	require.NotEmpty(t, first)
	assert.Equal(t, first, applyConsole(t, env, "https://console.example.com:8443"))
	assert.NotEqual(t, first, applyConsole(t, env, "https://other.example.com"))
}

func drainConsole(t *testing.T, env *harness.Env) {
	pods := readyConsoles(t, env)
	require.NotEqual(t, pods[0].Spec.NodeName, pods[1].Spec.NodeName)
	evict := func(pod corev1.Pod) error {
		eviction := &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name}}
		return env.Cluster.Client().CoreV1().Pods(pod.Namespace).EvictV1(t.Context(), eviction)
	}
	env.MustKubectl(t, "", "cordon", "node-a", "node-b")
	harness.Within(2*time.Minute).NoError(t, func() error { return evict(pods[0]) })
	err := evict(pods[1])
	require.True(t, apierrors.IsTooManyRequests(err), "the eviction of the last replica: %v", err)

	// The server drains its own Node with a taint. No other Node takes pods.
	last := pods[1].Spec.NodeName
	env.MustKubectl(t, "", "taint", "node", last, talosv1alpha1.MaintenanceLabel+":NoSchedule")
	env.MustKubectl(t, "", "uncordon", last)
	harness.Within(2*time.Minute).NoError(t, func() error { return evict(pods[1]) })
	for _, pod := range readyConsoles(t, env) {
		assert.Equal(t, last, pod.Spec.NodeName)
	}
}

// readyConsoles waits until two pods of the console are ready, and returns them.
func readyConsoles(t *testing.T, env *harness.Env) (pods []corev1.Pod) {
	t.Helper()
	harness.Within(2*time.Minute).NoError(t, func() error {
		list, err := env.Cluster.Client().CoreV1().Pods(installation.Namespace).List(t.Context(),
			metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=" + console})
		if err != nil {
			return err
		}
		pods = slices.DeleteFunc(list.Items, func(pod corev1.Pod) bool {
			return pod.DeletionTimestamp != nil || !slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
				return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
			})
		})
		if len(pods) != 2 {
			return fmt.Errorf("%d pods of the console are ready, want 2", len(pods))
		}
		return nil
	})
	return pods
}
