package integration

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// stepLimit ends a step of a test that hangs. Tests in virtual time check the time limits of the requirements.
const stepLimit = time.Minute

// user types the commands of a journey, as the administrator of a new namespace.
type user struct {
	t         *testing.T
	namespace string
}

func newUser(t *testing.T) user { return user{t, env.Namespace(t)} }

func (u user) apply(manifests string) {
	u.t.Helper()
	env.MustKubectl(u.t, manifests, "apply", "-n", u.namespace, "-f", "-")
}

func (u user) kubectl(args ...string) string {
	u.t.Helper()
	return env.MustKubectl(u.t, "", append(args, "-n", u.namespace)...)
}

// plugin runs a command that must succeed, and returns its output.
func (u user) plugin(args ...string) string {
	u.t.Helper()
	output, err := env.Plugin(u.t.Context(), u.namespace, args...).CombinedOutput()
	require.NoError(u.t, err, "%q: %s", args, output)
	return string(output)
}

// pluginSoon repeats a command until it succeeds.
func (u user) pluginSoon(args ...string) {
	u.t.Helper()
	harness.Within(stepLimit).Until(u.t, func() string {
		output, err := env.Plugin(u.t.Context(), u.namespace, args...).CombinedOutput()
		return testkit.Unless(err == nil, "%q: %s", args, output)
	})
}

// pluginShows repeats a command that must succeed until its output matches a pattern.
func (u user) pluginShows(pattern string, args ...string) {
	u.t.Helper()
	expected := regexp.MustCompile(pattern)
	harness.Within(stepLimit).Until(u.t, func() string {
		output := u.plugin(args...)
		return testkit.Unless(expected.MatchString(output), "%q does not show %q: %s", args, pattern, output)
	})
}

// pluginFails runs a command that must be refused, and returns its output.
func (u user) pluginFails(args ...string) string {
	u.t.Helper()
	output, err := env.Plugin(u.t.Context(), u.namespace, args...).CombinedOutput()
	require.Error(u.t, err, "%q: %s", args, output)
	return string(output)
}

func startPlant(t *testing.T, spec plant.Spec) *plant.Plant {
	t.Helper()
	p, err := plant.Start(spec, nil)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return p
}

// areTrue reports whether the conditions of all these types are True.
func areTrue(conditions []metav1.Condition, types ...string) bool {
	return !slices.ContainsFunc(types, func(kind string) bool { return !meta.IsStatusConditionTrue(conditions, kind) })
}
