package harness

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Events returns the Events about an object as "Type Reason: message". Repeated Events are repeated.
func (e *Env) Events(t testing.TB, namespace, kind, name string) []string {
	t.Helper()
	list, err := e.Host().CoreV1().Events(namespace).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	var lines []string
	for _, event := range list.Items {
		if event.InvolvedObject.Kind != kind || event.InvolvedObject.Name != name {
			continue
		}
		for range max(1, event.Count) {
			lines = append(lines, fmt.Sprintf("%s %s: %s", event.Type, event.Reason, event.Message))
		}
	}
	return lines
}

// WaitForEvents waits until an object has Events with a type and a reason, and returns them.
func (e *Env) WaitForEvents(t testing.TB, limit time.Duration, namespace, kind, name, eventType, reason string) (lines []string) {
	t.Helper()
	Within(limit).Until(t, func() string {
		all := e.Events(t, namespace, kind, name)
		lines = WithReason(all, eventType, reason)
		return testkit.Unless(len(lines) > 0, "no Event %s on %s %s: %q", reason, kind, name, all)
	})
	return lines
}

// WithReason selects the lines of Events that have a type and a reason.
func WithReason(lines []string, eventType, reason string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.HasPrefix(line, eventType+" "+reason+":") })
}
