//go:build robustness

package soak

import (
	"fmt"
	"slices"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// unit operates one Unit.
type unit struct {
	t      *testing.T
	client typed.UnitInterface
	name   string
}

func newUnit(t *testing.T, namespace, name string) unit {
	return unit{t: t, client: env.Admin(t).PhysicalV1alpha1().Units(namespace), name: name}
}

// command repeats a command while the server refuses it, and waits for a state. It clears a stop that a fault has delayed.
func (u unit) command(name v1alpha1.UnitCommandName, want v1alpha1.UnitState) {
	u.t.Helper()
	harness.Within(stepLimit).Every(time.Second).Until(u.t, func() string {
		response, err := harness.Command(u.t.Context(), u.client, u.name, v1alpha1.UnitCommandSpec{Command: name})
		if apierrors.HasStatusCause(err, v1alpha1.ReasonStopFailed) {
			// If CLEAR fails, the next attempt repeats it.
			_, _ = harness.Command(u.t.Context(), u.client, u.name, v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandClear})
		}
		if err != nil {
			return fmt.Sprintf("%s: %v", name, err)
		}
		record := response.Status.Record
		return testkit.Unless(record.Outcome == v1alpha1.CommandDone, "%+v", record)
	})
	u.waitFor(want)
}

func (u unit) waitFor(states ...v1alpha1.UnitState) {
	u.t.Helper()
	kubekit.WatchUntil(u.t, stepLimit, u.name, u.client.Watch, func(observed *v1alpha1.Unit) string {
		return testkit.Unless(slices.Contains(states, observed.Status.State), "is %s, want %v", observed.Status.State, states)
	})
}

// watchTags opens a watch and reads its first event. Like a client that hangs, it then reads nothing until the test ends.
func (u unit) watchTags() {
	u.t.Helper()
	harness.Within(stepLimit).NoError(u.t, func() error {
		tags, err := u.client.WatchTags(u.t.Context(), u.name, metav1.ListOptions{})
		if err != nil {
			return err
		}
		u.t.Cleanup(tags.Stop)
		testkit.Receive(u.t, stepLimit, tags.ResultChan(), "the first tags")
		return nil
	})
}
