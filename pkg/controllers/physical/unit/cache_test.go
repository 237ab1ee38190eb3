package unit

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Req: P-16c
func TestNewestPrefersNewerObject(t *testing.T) {
	n := newNewest[*v1alpha1.IOModule]()
	at := func(version string) *v1alpha1.IOModule {
		return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "flow", ResourceVersion: version}}
	}
	step := func(what string, cached, want string) {
		t.Helper()
		assert.Equal(t, want, n.latest(at(cached)).ResourceVersion, what)
	}
	step("no earlier read", "9", "9")
	n.remember(at("10"))
	step("old cache", "9", "10")
	n.remember(at("8"))
	step("older read arrives later", "9", "10")
	step("current cache", "10", "10")
	assert.Empty(t, n.objects)
	n.remember(at("10"))
	step("cache newer than the last read", "11", "11")
	n.remember(at("10"))
	n.forget(nn("flow"))
	step("deleted object", "9", "9")
	n.remember(at("new"))
	step("version without a number", "9", "9")
}

func TestDeletedObjectsLeaveNoData(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Running, "flow")
		c := p.lead().units
		// No single state of a Unit has all of this data.
		key := nn("reactor")
		c.cache.newestUnits.remember(p.want("reactor", isa88.Running))
		c.cache.newestModules.remember(c.Modules.Get(ns, "flow"))
		c.cache.invalid.get(p.get("reactor"), func() []v1alpha1.UnitBlocker { return nil })
		c.skipped.add(key, nil)
		c.timers.unknownAges.since[key] = map[types.UID]time.Time{}
		c.timers.blockerAges.age(key, observedState{})
		c.timers.runtimesLost.age(key, observedState{})
		c.timers.failures.set(key, time.Now())

		require.NoError(t, p.fake.Tracker().Delete(unitResource, ns, "reactor"))
		synctest.Wait()
		p.deleteModule("flow")
		synctest.Wait()
		for name, data := range map[string]any{
			"Units":                c.cache.newestUnits.objects,
			"IOModules":            c.cache.newestModules.objects,
			"configuration errors": c.cache.invalid.results,
			"desired states":       c.cache.desired.last,
			"skipped tags":         c.skipped.units,
			"state ages":           c.timers.unitAges.seen,
			"unknown devices":      c.timers.unknownAges.since,
			"blocker ages":         c.timers.blockerAges.seen,
			"lost runtimes":        c.timers.runtimesLost.seen,
			"failures":             c.timers.failures.since,
		} {
			assert.Empty(t, data, name)
		}
	})
}
