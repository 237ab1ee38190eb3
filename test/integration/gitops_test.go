package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/cli-utils/pkg/kstatus/status"

	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// waitForKstatus waits until kstatus computes the wanted status from the latest generation.
func waitForKstatus(t *testing.T, k kind, namespace, name string, want status.Status) *unstructured.Unstructured {
	t.Helper()
	var object *unstructured.Unstructured
	harness.Within(2*time.Minute).Until(t, func() string {
		object = get(t, k, namespace, name)
		result, err := status.Compute(object)
		require.NoError(t, err)
		generation, _, _ := unstructured.NestedInt64(object.Object, "status", "observedGeneration")
		if result.Status != want || generation != object.GetGeneration() {
			return fmt.Sprintf("%s is %s (%s) with observedGeneration %d of %d, want %s",
				k.kind, result.Status, result.Message, generation, object.GetGeneration(), want)
		}
		return ""
	})
	return object
}

func hasReady(object *unstructured.Unstructured) bool {
	conditions, _, _ := unstructured.NestedSlice(object.Object, "status", "conditions")
	for _, condition := range conditions {
		if condition.(fields)["type"] == "Ready" {
			return true
		}
	}
	return false
}

// Flux uses kstatus.
//
// Req: A-08
func TestKstatusOfEveryKind(t *testing.T) {
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		// Most of these objects refer to objects that do not exist.
		want := status.InProgressStatus
		switch k.kind {
		case "TalosCluster", "TalosMachine": // paused, not approved
			want = status.CurrentStatus
		}
		create(t, k, k.object(namespace, k.name(1)))
		object := waitForKstatus(t, k, namespace, k.name(1), want)
		assert.Equal(t, k.kind != "TalosMachine", hasReady(object), "condition Ready")
		if k.kind == "TalosMachine" {
			return // this test does not change its role
		}
		k.mustPatch(t, namespace)
		waitForKstatus(t, k, namespace, k.name(1), want)
	})
}

func (k kind) mustPatch(t *testing.T, namespace string) {
	t.Helper()
	env.MustKubectl(t, "", "patch", k.full(), k.name(1), "-n", namespace, "--type=merge", "-p", k.patch(k.second))
}

// Req: A-08
func TestUnitWithRuntimeIsReady(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	k := kindOf("Unit")
	create(t, k, k.object(namespace, "mixing", fields{"nodeSelector": fields{}}))
	waitForKstatus(t, k, namespace, "mixing", status.CurrentStatus)
	env.MustKubectl(t, "", "wait", "--for=condition=Ready", k.full()+"/mixing", "-n", namespace, "--timeout=60s")
}

// Req: A-08
func TestFailedMachineIsNotCurrent(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	cluster := kindOf("TalosCluster")
	machine := kindOf("TalosMachine")
	create(t, cluster, cluster.object(namespace, "cluster", fields{"paused": false}))
	create(t, machine, machine.object(namespace, machine.name(71), fields{"approved": true, "install": fields{"disk": "/dev/sda"}}))
	object := waitForKstatus(t, machine, namespace, machine.name(71), status.InProgressStatus)
	phase, _, _ := unstructured.NestedString(object.Object, "status", "phase")
	assert.Equal(t, "Failed", phase)
	assert.True(t, hasReady(object), "the phase is %s, and Ready is there", phase)
}

// Req: A-08
//
//test:extended
func TestReapplyingExamplesChangesNothing(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	files, err := filepath.Glob("../../artifacts/examples/[1-9]*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		manifest := strings.ReplaceAll(string(text), "namespace: site-a", "namespace: "+namespace)
		env.MustKubectl(t, manifest, "apply", "-f", "-", "--warnings-as-errors")
		for line := range strings.Lines(env.MustKubectl(t, manifest, "apply", "-f", "-")) {
			assert.True(t, strings.HasSuffix(line, " unchanged\n"), "%s: %s", filepath.Base(file), line)
		}
	}
}
