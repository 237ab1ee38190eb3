//go:build extended

// Package units tests the safety chain end to end, with real processes and the real API: a device fails, its probe reports it, the IOModule
// becomes Fault, the server holds the Unit, and the runtime writes safe values to the devices. It also covers a server, probe or leader
// that is unavailable.
//
// Each test has its own namespace and devices. Most tests run in parallel. Tests that stop the server run first, one at a time.
package units

import (
	"errors"
	"flag"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// env is the cluster that all tests of this package share.
var env *harness.Env

// maxParallel is the number of parallel tests. They mostly wait, but more would overload two cores.
const maxParallel = "6"

func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", maxParallel); err != nil {
		panic(err)
	}
	os.Exit(harness.Run(m, harness.Options{
		// The previous release may refuse a store that this one has created.
		Release:    os.Getenv("FIELDPLANE_PREVIOUS"),
		ServerArgs: []string{"--v=1"},
		// Notice a stopped kubelet sooner.
		ComponentArgs: map[string][]string{"kube-controller-manager": {"--node-monitor-grace-period=20s"}},
	}, func(started *harness.Env) { env = started }))
}

// condition returns a condition as "Status Reason", or "" if it is not set.
func condition(conditions []metav1.Condition, kind string) string {
	found := meta.FindStatusCondition(conditions, kind)
	if found == nil {
		return ""
	}
	return string(found.Status) + " " + found.Reason
}

// waitForEvents waits for Events with a type and a reason about a Unit, and returns them.
func waitForEvents(t *testing.T, namespace, unit, kind, reason string) []string {
	t.Helper()
	return env.WaitForEvents(t, settleLimit, namespace, "Unit", unit, kind, reason)
}

func isConflict(err error) bool { return apierrors.IsConflict(err) }

// expectConflict fails the test unless err is a conflict (409) that contains all words.
func expectConflict(t *testing.T, what string, err error, words ...string) {
	t.Helper()
	if !apierrors.IsConflict(err) {
		t.Errorf("%s: %v, want a conflict", what, errors.Join(err))
		return
	}
	for _, word := range words {
		assert.ErrorContains(t, err, word, what)
	}
}
