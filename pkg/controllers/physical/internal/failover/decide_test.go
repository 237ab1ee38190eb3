package failover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

func unitIn(state isa88.State, active types.UID) *v1alpha1.Unit {
	return &v1alpha1.Unit{
		ObjectMeta: metav1.ObjectMeta{Name: "mixer", UID: "uid-of-mixer", ResourceVersion: "1"},
		Status:     v1alpha1.UnitStatus{State: v1alpha1.UnitState(state), RuntimePodUID: active},
	}
}

// pair is a Running Unit with the active runtime a, and the newer runtime b, which could replace it.
type pair struct {
	facts
	a, b *runtimelink.Contact
}

func newPair() *pair {
	p := &pair{facts: facts{unit: unitIn(isa88.Running, "a"), uptime: time.Hour, memory: memory{watched: true, mayStartEarly: true}}}
	for _, name := range []string{"a", "b"} {
		p.pods = append(p.pods, Pod{UID: types.UID(name), Bound: true})
		p.contacts = append(p.contacts, runtimelink.Contact{
			Pod: name, UID: types.UID(name), InContact: true,
			Reported: runtimeapi.ReportedState{
				Runtime: runtimeapi.RuntimeInfo{UID: string(p.unit.UID)}, IsActiveRuntime: name == "a",
				Desired: &runtimeapi.DesiredState{State: isa88.Running, ActiveRuntime: "a"},
			},
		})
	}
	p.a = &p.contacts[0]
	p.b = &p.contacts[1]
	return p
}

type changes []func(*pair)

func (all changes) apply() *pair {
	p := newPair()
	for _, change := range all {
		change(p)
	}
	return p
}

func noResponseFor(d time.Duration) func(*pair) {
	return func(p *pair) {
		p.a.InContact = false
		p.a.UnresponsiveFor = d
	}
}

func alone(p *pair) {
	p.contacts = p.contacts[:1]
	p.pods = p.pods[:1]
}

func withSequences(p *pair) {
	p.unit.Spec.Sequences = &v1alpha1.Sequences{Hold: []v1alpha1.Step{{Wait: &scalar.Duration{Duration: time.Second}}}}
}

func leased(p *pair)      { p.a.LeaseLeft = time.Second }
func steppedDown(p *pair) { p.a.Reported.SteppedDown = true }
func newLeader(p *pair)   { p.uptime = time.Second }
func namedB(p *pair)      { p.unit.Status.RuntimePodUID = "b" }
func planned(p *pair)     { p.switchedTo = "b" }
func accepted(p *pair)    { p.b.Reported.Desired.ActiveRuntime = "b" }
func gone(p *pair)        { p.a.Gone = true }
func holding(p *pair)     { p.unit.Status.State = v1alpha1.UnitHolding }
func unready(p *pair)     { p.b.Reported.UndecidedInterlocks = []string{"overfill"} }

// Req: S-11, S-21, E-02
func TestActiveRuntimeAndPhase(t *testing.T) {
	const (
		steady     = runtimeapi.PhaseSteady
		fencing    = runtimeapi.PhaseFencing
		switchover = runtimeapi.PhaseSwitchover
		failover   = runtimeapi.PhaseFailover
	)
	unresponsive := noResponseFor(time.Minute)
	lagsBehind := func(p *pair) { p.a.Reported.Desired.State = isa88.Starting }
	decidesLocally := func(p *pair) { p.a.Reported.LocalDecision = &runtimeapi.LocalDecision{} }
	knowsHolding := func(p *pair) { p.a.Reported.Desired.State, p.b.Reported.Desired.State = isa88.Holding, isa88.Holding }
	hasResult := func(p *pair) {
		p.unit.Status.Sequence = &v1alpha1.SequenceStatus{Name: v1alpha1.SequenceHold, Phase: v1alpha1.SequenceDone}
	}
	unwatched := func(p *pair) { p.watched = false }
	for name, tc := range map[string]struct {
		changes changes
		active  types.UID
		phase   runtimeapi.Phase
	}{
		"only runtime":                    {changes{alone, leased}, "a", steady},
		"only runtime is silent":          {changes{alone, unresponsive}, "a", steady},
		"only runtime has stepped down":   {changes{alone, steppedDown}, "", steady},
		"silent":                          {changes{unresponsive}, "b", failover},
		"silent with a lease":             {changes{unresponsive, leased}, "a", fencing},
		"silent, the lease is renewed":    {changes{unresponsive, func(p *pair) { p.a.Renewing = true }}, "a", fencing},
		"silent for a stalled leader":     {changes{noResponseFor(time.Second)}, "a", steady},
		"silent for a new leader":         {changes{unresponsive, newLeader}, "a", steady},
		"stepped down":                    {changes{steppedDown, leased}, "b", failover},
		"stepped down, but renewed":       {changes{steppedDown, func(p *pair) { p.a.Renewing = true }}, "a", fencing},
		"deleted by force with a lease":   {changes{gone, leased}, "a", fencing},
		"unknown to a new leader":         {changes{gone, newLeader}, "a", fencing},
		"standby of a deleted Unit":       {changes{unresponsive, func(p *pair) { p.b.Reported.Runtime.UID = "other" }}, "a", steady},
		"standby is ready":                {changes{leased, withSequences}, "b", switchover},
		"standby is not ready":            {changes{unready}, "a", steady},
		"standby is being deleted":        {changes{func(p *pair) { p.b.Terminating = true }}, "a", steady},
		"standby has no desired state":    {changes{withSequences, func(p *pair) { p.b.Reported.Desired = nil }}, "a", steady},
		"active one has a previous state": {changes{withSequences, lagsBehind}, "a", steady},
		"active one holds by itself":      {changes{withSequences, decidesLocally}, "a", steady},
		"sequence is due":                 {changes{withSequences, holding, knowsHolding}, "a", steady},
		"sequence has ended":              {changes{withSequences, holding, knowsHolding, hasResult}, "b", switchover},
		"switchover is not accepted":      {changes{namedB, planned, steppedDown, holding}, "b", switchover},
		"switchover with a lease":         {changes{namedB, planned, accepted, leased}, "b", switchover},
		"switchover has ended":            {changes{namedB, planned, accepted, leased, steppedDown}, "b", steady},
		"new leader in a switchover":      {changes{namedB, accepted, newLeader}, "b", fencing},
		"failover is not accepted":        {changes{namedB, gone}, "b", failover},
		"previous one may still run":      {changes{namedB, accepted, unresponsive}, "b", failover},
		"previous one is gone":            {changes{namedB, accepted, unresponsive, gone}, "b", steady},
		"previous one never returns":      {changes{namedB, accepted, steppedDown, func(p *pair) { p.b.InContact = false }}, "b", steady},
		"a runtime has watched":           {changes{unwatched, alone}, "a", steady},
		"the runtime has found a gap":     {changes{unwatched, alone, decidesLocally}, "a", runtimeapi.PhaseUnwatched},
		"no runtime has watched": {
			changes{unwatched, func(p *pair) { p.a.Reported.IsActiveRuntime = false }}, "b", runtimeapi.PhaseUnwatched,
		},
	} {
		p := tc.changes.apply()
		plan := decide(p.facts)
		assert.Equal(t, tc.active, plan.Active.UID, name)
		assert.Equal(t, tc.phase, plan.Phase(stateOf(p.unit)), name)
	}
}

// Req: S-03, S-11, S-17, S-21
func TestStandbyStartsAndPodsEnd(t *testing.T) {
	nodeLost := func(p *pair) { p.pods[0].NodeLost = true }
	mustMove := func(p *pair) { p.pods[0].MustMove = true }
	standbyDownFor := func(d time.Duration) func(*pair) {
		return func(p *pair) { p.b.InContact, p.b.UnresponsiveFor = false, d }
	}
	for name, tc := range map[string]struct {
		changes changes
		next    types.UID
		cause   Cause
		end     []types.UID
	}{
		"node lost, runtime responds": {changes{alone, nodeLost}, "a", "", nil},
		"node lost":                   {changes{alone, nodeLost, noResponseFor(hostpods.NodeLostAfter)}, "", CauseNodeLost, nil},
		"short silence":               {changes{alone, noResponseFor(ResponseTimeout - 1)}, "a", "", nil},
		"long silence":                {changes{alone, noResponseFor(ResponseTimeout)}, "", CauseUnresponsive, nil},
		"silence in a hold":           {changes{alone, holding, noResponseFor(responseGrace + 1)}, "", CauseOverdue, nil},
		"the same for a new leader":   {changes{alone, holding, noResponseFor(responseGrace + 1), newLeader}, "a", "", nil},
		"stepped down":                {changes{alone, steppedDown}, "", CauseUnusable, []types.UID{"a"}},
		"move":                        {changes{mustMove, unready}, "b", CauseMove, nil},
		"needless standby":            {changes{unready}, "a", "", []types.UID{"b"}},
		"chosen, but not stored":      {changes{}, "b", "", nil},
		"stored":                      {changes{namedB}, "b", "", []types.UID{"a"}},
		"slow standby":                {changes{noResponseFor(time.Hour), standbyDownFor(ResponseTimeout)}, "b", CauseUnresponsive, nil},
		"silent standby": {
			changes{noResponseFor(time.Hour), standbyDownFor(standbyTimeout)}, "", CauseUnresponsive, []types.UID{"b"},
		},
	} {
		plan := decide(tc.changes.apply().facts).pods
		assert.Equal(t, tc.next, plan.Next, name)
		assert.Equal(t, tc.cause, plan.Cause, name)
		assert.Equal(t, tc.end, plan.End, name)
	}
}

// Req: S-21
func TestOwnerNeverEndsAndChoosesOnePod(t *testing.T) {
	ownerOf := func(p *pair) *Owner {
		return NewOwner(func(types.NamespacedName) []runtimelink.Contact { return p.contacts }, func() time.Duration { return p.uptime })
	}
	p := changes{noResponseFor(time.Minute), unready}.apply()
	owner := ownerOf(p)
	assert.EqualValues(t, "b", owner.Choose(p.unit).Active.UID)
	*p.a = *newPair().a
	assert.Empty(t, owner.PlanPods(p.unit, p.pods, true).End, "the runtime returns while the choice is being stored")

	owner = ownerOf(p)
	assert.Equal(t, []types.UID{"b"}, owner.PlanPods(p.unit, p.pods, true).End)
	noResponseFor(time.Minute)(p)
	assert.EqualValues(t, "a", owner.Choose(p.unit).Active.UID, "the caches do not show the deletion yet")
}
