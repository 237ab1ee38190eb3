package harness

import (
	"context"
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
)

// Within returns a Wait for checks that ask the cluster. Its pause grows, so that waiting tests do not keep the cluster busy.
func Within(limit time.Duration) testkit.Wait {
	return testkit.Wait{Limit: limit, Pause: 50 * time.Millisecond, MaxPause: 500 * time.Millisecond}
}

// GetFunc is the Get method of a client.
type GetFunc[T kubekit.Object] func(context.Context, string, metav1.GetOptions) (T, error)

// GetUntil reads an object until check returns "", and returns that version.
func GetUntil[T kubekit.Object](t testing.TB, limit time.Duration, name string, get GetFunc[T], check func(T) string) (object T) {
	t.Helper()
	Within(limit).Until(t, func() string {
		var err error
		if object, err = get(t.Context(), name, metav1.GetOptions{}); err != nil {
			return name + ": " + err.Error()
		}
		if problem := check(object); problem != "" {
			return fmt.Sprintf("%s %s\n%s", name, problem, kubekit.YAML(object))
		}
		return ""
	})
	return object
}

// RecordObject records one object until the test ends. It returns after the first version.
func RecordObject[T kubekit.Object](t testing.TB, name string, start kubekit.WatchFunc) *kubekit.Recording[T] {
	t.Helper()
	recording := kubekit.Record[T](t, kubekit.Named(name, start))
	recording.First(t, 90*time.Second, name, func(T) bool { return true })
	return recording
}
