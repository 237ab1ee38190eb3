package nodeusage

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	physicalinformers "github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// Req: L-11, A-12
func TestOutageBlocksTheUnitsThatNeedTheMachine(t *testing.T) {
	for title, c := range map[string]struct {
		outage  *talos.Outage
		changes []change
		blocks  bool
	}{
		"no outage":                  {nil, nil, false},
		"another node":               {&talos.Outage{NodeName: "third"}, nil, false},
		"the node of the runtime":    {&talos.Outage{NodeName: "new"}, nil, true},
		"the node of the probe":      {&talos.Outage{NodeName: "old"}, nil, true},
		"the node of the Controller": {&talos.Outage{NodeName: "old"}, []change{pinned}, true},
		"the node of a meter":        {&talos.Outage{NodeName: "old"}, []change{pinned, monitored}, false},
		"the only API server":        {&talos.Outage{HoldUnavailable: true}, nil, true},
	} {
		t.Run(title, func(t *testing.T) {
			s := newSite()
			s.unit.Status.State = v1alpha1.UnitIdle
			for _, apply := range c.changes {
				apply(s)
			}
			cluster := &talos.TalosCluster{ObjectMeta: named("host")}
			cluster.Namespace = "machines"
			cluster.Status.Lock = &talos.ClusterLock{Outage: c.outage}
			store := fake.NewSimpleClientset(cluster)
			informer := physicalinformers.NewSharedInformerFactory(store, 0).Talos().V1alpha1().TalosClusters()
			outages := Outages{Plant: s.plant(t), Client: store.TalosV1alpha1(), Clusters: caches.Of(informer)}

			blockers, err := outages.LiveBlockers(t.Context(), work.Key(s.unit))
			require.NoError(t, err)
			assert.Equal(t, c.blocks, len(blockers) > 0, "the cache does not have the outage yet")
			fill(t, &outages.Clusters, cluster)
			assert.Equal(t, blockers, outages.Blockers(work.Key(s.unit)))
		})
	}
}

// Req: L-11
func TestLastCheckWaitsForEachEarlierStart(t *testing.T) {
	accepted := func(command v1alpha1.UnitCommandName, age time.Duration) v1alpha1.UnitStatus {
		record := &v1alpha1.UnitCommandRecord{Command: command, Outcome: v1alpha1.CommandAccepted, RequestedAt: new(ago(age))}
		return v1alpha1.UnitStatus{State: v1alpha1.UnitIdle, LastCommand: record}
	}
	for title, c := range map[string]struct {
		stored  v1alpha1.UnitStatus
		settled bool
	}{
		"at rest":                          {v1alpha1.UnitStatus{State: v1alpha1.UnitIdle}, true},
		"a START is not executed yet":      {accepted(v1alpha1.CommandStart, time.Second), false},
		"a late START is being stored":     {accepted(v1alpha1.CommandStart, 19*time.Second), false},
		"a START has expired":              {accepted(v1alpha1.CommandStart, time.Minute), true},
		"a STOP is not executed yet":       {accepted(v1alpha1.CommandStop, time.Second), true},
		"the cache has not seen the START": {v1alpha1.UnitStatus{State: v1alpha1.UnitStarting}, false},
	} {
		t.Run(title, func(t *testing.T) {
			s := newSite()
			s.unit.Status.State = v1alpha1.UnitIdle
			p := s.plant(t)
			p.Client = fake.NewSimpleClientset(&v1alpha1.Unit{ObjectMeta: named("mixer"), Status: c.stored}).PhysicalV1alpha1()
			settled, err := p.Settled(t.Context())
			require.NoError(t, err)
			assert.Equal(t, c.settled, settled)
		})
	}
}
