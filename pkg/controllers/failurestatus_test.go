package controllers_test

import (
	"cmp"
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/failurestatus"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// Req: I-09
func TestPanicFailsOnlyItsObject(t *testing.T) {
	for _, place := range []string{"handler", "reconcile"} {
		for _, remedy := range []string{"retry", "delete"} {
			t.Run(place+" "+remedy, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testPanic(t, place, remedy) })
			})
		}
	}
}

func testPanic(t *testing.T, place, remedy string) {
	check := func(err error) {
		assert.NoError(t, err)
	}
	bad := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: "site", Name: "bad"}}
	good := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: "site", Name: "good"}}
	// A previous server wrote this condition.
	good.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReconcileFailed, Status: metav1.ConditionTrue}}
	client := fake.NewSimpleClientset(bad, good)
	units := client.PhysicalV1alpha1().Units("site")
	factory := informers.NewSharedInformerFactory(client, 0)
	tracker := failure.NewTracker(failure.NewMetrics(prometheus.NewRegistry()))
	ctx := tracker.NewContext(t.Context(), "test")
	status := failurestatus.New(failurestatus.Options{Client: client, Informers: factory, Tracker: tracker, Clock: clock.RealClock{}})

	var repaired atomic.Bool
	var panics, reconciled atomic.Int32
	bug := func(at, name string) {
		if at == place && name == "bad" && !repaired.Load() {
			panics.Add(1)
			panic("bug")
		}
	}
	queue := work.NewQueue("test", time.Second, time.Minute, clock.RealClock{})
	source := work.OnChange(factory.Physical().V1alpha1().Units().Informer(), func(before, after *v1alpha1.Unit) {
		// Like most handlers, this one ignores a change of the status.
		if before == nil || after == nil {
			bug("handler", cmp.Or(after, before).Name)
			queue.Add(work.Key(cmp.Or(after, before)))
		}
	})
	workers := work.Workers{Object: failure.Unit.Named, Count: 1, Timeout: time.Second}
	workers.Reconcile = func(_ context.Context, key types.NamespacedName) (work.Again, error) {
		bug("reconcile", key.Name)
		reconciled.Add(1)
		return work.Again{}, nil
	}
	factory.Start(ctx.Done())
	go func() { check(status.Run(t.Context())) }()
	go func() { check(work.Run(ctx, queue, []work.Source{source}, workers)) }()

	wantFailed := func(want ...string) {
		t.Helper()
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		list, err := units.List(ctx, metav1.ListOptions{})
		check(err)
		var have []string
		for _, unit := range list.Items {
			if meta.IsStatusConditionTrue(unit.Status.Conditions, v1alpha1.ConditionReconcileFailed) {
				have = append(have, unit.Name)
			}
		}
		assert.Equal(t, want, have)
		assert.Equal(t, len(want) == 0, tracker.Empty())
	}
	wantFailed("bad")
	n := panics.Load()
	assert.GreaterOrEqual(t, n, int32(5))
	assert.LessOrEqual(t, n, int32(15))
	assert.EqualValues(t, 1, reconciled.Load())
	if remedy == "delete" {
		check(units.Delete(ctx, "bad", metav1.DeleteOptions{}))
		wantFailed()
		return
	}
	repaired.Store(true)
	wantFailed()
	assert.EqualValues(t, 2, reconciled.Load(), "the repaired Unit was not reconciled")
}
