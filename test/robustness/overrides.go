package robustness

import (
	"context"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

const (
	// unlockTime is enough for all attempts of an edit.
	unlockTime = 10 * time.Second
	// watchTime lets the watches deliver the versions that the next update needs.
	watchTime = 50 * time.Millisecond
)

func (r *run) override(ctx context.Context, o history.Override) error {
	body := &v1alpha1.OverrideRequest{Spec: v1alpha1.OverrideRequestSpec{Type: o.Type, Subject: o.Subject, End: o.For == 0}}
	if o.For > 0 {
		body.Spec.Duration = &metav1.Duration{Duration: o.For}
		body.Spec.Reason = "test"
	}
	began := time.Now()
	var err error
	if o.Module == "" {
		_, err = r.unitClient(o.Unit).Override(ctx, o.Unit, body, metav1.CreateOptions{})
	} else {
		modules := r.clients[history.Administrator].PhysicalV1alpha1().IOModules(r.namespaces[o.Unit])
		_, err = modules.Override(ctx, o.Module, body, metav1.CreateOptions{})
	}
	record(r, &r.history.Overrides, history.Request[history.Override]{Span: since(began), Event: o, Err: err})
	return err
}

// unlock unlocks all Units if the user is the administrator.
func (r *run) unlock(ctx context.Context, user history.User) {
	if user != history.Administrator {
		return
	}
	for _, unit := range slices.Sorted(maps.Keys(r.namespaces)) {
		_ = r.override(ctx, history.Override{Type: v1alpha1.OverrideUnlock, Unit: unit, For: unlockTime})
	}
	sleep(ctx, watchTime)
}

// bypassInterlocks begins the bypasses with which the plant is commissioned.
func (r *run) bypassInterlocks(ctx context.Context) {
	for _, unit := range r.plant.Units {
		for _, i := range unit.Interlocks {
			if i.BypassedFor > 0 {
				_ = r.override(ctx, history.Override{Type: v1alpha1.OverrideBypass, Unit: unit.Name, Subject: i.Name, For: i.BypassedFor})
			}
		}
	}
}
