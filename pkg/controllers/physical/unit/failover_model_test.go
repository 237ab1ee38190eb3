package unit

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// This model has two runtimes of one Unit: the first one and the one that takes over.
// Each can lose the server, hold the Unit by itself, come back, or end.
// The model uses the real runtimeOf, decide, desiredStateOf and methods of runtimeapi.DesiredState, and tries the steps in every order
// (breadth first).
//
// It proves for every reachable state:
//
//  1. At most one runtime may write users' values.
//  2. If no more events come, then after some time every Unit that runs has a runtime that answers, and no output has a hold value that a
//     runtime wrote by itself.

// How long the server has not heard from a runtime.
const (
	heardNow = iota
	silentForSeconds
	silentForWritesEnd
	silentForLong
)

func silences() []time.Duration { return []time.Duration{0, 5 * time.Second, writesEnd, time.Hour} }

// saying is the reported state of a runtime.
type saying struct {
	desired                          runtimeapi.DesiredState
	hasDesired                       bool
	steppedDown, latched, overwrites bool
}

type modelRuntime struct {
	runs, cut bool
	// gone: it has ended, and may have written hold values before.
	gone bool
	// is is the current reported state, said the last one that the server received. known: the server received one.
	is, said saying
	known    bool
	silence  uint8
	// old: the desired state is older than runtimeapi.Lease.
	old bool
}

type doubled struct {
	state   isa88.State
	active  types.UID
	episode bool
	restart bool
	passed  bool
	// desired is the desired state of the server.
	desired  runtimeapi.DesiredState
	runtimes [2]modelRuntime
	// commanded: a user has written to the output since the last hold. overwritten: after that, a runtime wrote the hold value by itself.
	commanded, overwritten bool
	left                   uint8
}

type failoverModel struct {
	policy  v1alpha1.RuntimeLostPolicy
	decide  func(facts) decision
	desired func(*v1alpha1.Unit, runtime) runtimeapi.DesiredState
	permits func(desired *runtimeapi.DesiredState, pod string, age time.Duration) bool
	// onArrival: the age of a desired state counts from its arrival.
	onArrival bool
	// planned: the first runtime has to move. None is lost.
	planned bool

	violation string
	reached   int
	// served has the known results of reconcile.
	served map[doubled]doubled
}

func podUID(i int) types.UID { return [...]types.UID{"pod-0", "pod-1"}[i] }

func (m *failoverModel) fail(w doubled, format string, args ...any) {
	if m.violation == "" {
		m.violation = fmt.Sprintf(format, args...) + fmt.Sprintf("\nin %+v", w)
	}
}

func (r *modelRuntime) inContact() bool { return r.runs && r.known && r.silence == heardNow }

func (w *doubled) contacts() []runtimelink.Contact {
	var all []runtimelink.Contact
	for i := range w.runtimes {
		r := &w.runtimes[i]
		if !r.runs && !r.gone {
			continue
		}
		c := runtimelink.Contact{
			Pod:       string(podUID(i)),
			UID:       podUID(i),
			Created:   begin().Add(time.Duration(i) * time.Minute),
			InContact: r.inContact(),
			Silent:    silences()[r.silence],
			Gone:      r.gone,
		}
		if r.known {
			c.Reported.Runtime.UID = "uid-of-reactor"
			c.Reported.SteppedDown = r.said.steppedDown
			if r.said.hasDesired {
				desired := r.said.desired
				c.Reported.Desired = &desired
				c.Reported.Applied = true
			}
			if r.said.latched {
				c.Reported.Latch = &runtimeapi.Latch{ID: string(podUID(i)), At: begin()}
			}
			if r.said.overwrites {
				c.Reported.Overwritten = []runtimeapi.TagKey{{ControlModule: "drive", Name: "speed"}}
			}
		}
		all = append(all, c)
	}
	return all
}

// serve calls reconcile with the part of a state that the server knows, or uses a known result.
func (m *failoverModel) serve(w doubled) doubled {
	visible := w
	visible.desired = runtimeapi.DesiredState{}
	visible.overwritten = false
	visible.left = 0
	for i := range visible.runtimes {
		r := &visible.runtimes[i]
		r.is = saying{}
		r.cut = false
		r.old = false
	}
	next, known := m.served[visible]
	if !known {
		next = m.reconcile(visible)
		m.served[visible] = next
	}
	next.runtimes = w.runtimes
	next.overwritten = w.overwritten
	next.left = w.left
	return next
}

// reconcile lets the server decide, store the status and set the desired state.
func (m *failoverModel) reconcile(w doubled) doubled {
	unit := unitIn(w.state)
	unit.Spec.OnRuntimeLost = m.policy
	unit.Status.RuntimePodUID = w.active
	if w.commanded {
		unit.Status.Writes = []v1alpha1.TagWriteRecord{
			{Tag: "drive/speed", Value: "7", RequestedAt: &metav1.MicroTime{Time: begin()}, Outcome: v1alpha1.WriteDone},
		}
	}
	if !w.episode {
		unit.Status.Hold = nil
	}
	if w.restart {
		unit.Status.LastCommand = command(v1alpha1.CommandRestart)
		unit.Status.LastCommand.Override = w.passed
	} else if w.passed {
		unit.Status.Overridden = []v1alpha1.OverriddenObject{{Kind: v1alpha1.OverriddenPod, Name: string(podUID(0)), UID: podUID(0)}}
	}
	f := facts{unit: unit, live: true, now: *at(0), inState: time.Hour, newEpisode: func() string { return "next" }}
	f.runtime = runtimeOf(w.contacts(), unit, false)
	if !f.runtime.inContact {
		f.runtime.lostFor = time.Hour
		for i := range w.runtimes {
			if w.runtimes[i].runs && !w.runtimes[i].said.steppedDown {
				f.runtime.lostFor = min(f.runtime.lostFor, silences()[w.runtimes[i].silence])
			}
		}
	}
	d := m.decide(f)
	w.state = isa88.State(d.status.State)
	w.active = d.status.RuntimePodUID
	w.episode = d.status.Hold != nil
	if c := d.status.LastCommand; w.restart && c.Outcome != v1alpha1.CommandAccepted {
		w.restart = false
	}
	if !w.restart {
		w.passed = len(d.status.Overridden) > 0
	}
	unit.Status = d.status
	w.desired = m.desired(unit, f.runtime)
	return w
}

// deliver gives the desired state to a runtime. Its age counts from the last reported state that the server received.
func (m *failoverModel) deliver(w doubled, i int) doubled {
	r := &w.runtimes[i]
	if r.is.hasDesired && w.desired.StepsDown(string(podUID(i)), &r.is.desired) {
		r.is.steppedDown = true
	}
	r.is.desired = w.desired
	r.is.hasDesired = true
	r.old = r.silence >= silentForWritesEnd && !m.onArrival
	if r.is.latched && w.desired.LatchAcknowledged == string(podUID(i)) && !isa88.Holdable(w.desired.State) {
		r.is.latched = false
	}
	if w.desired.Doubtful && w.desired.Commanded != "" && w.desired.ActiveRuntime == string(podUID(i)) {
		// It finds outputs with values that no user wrote.
		r.is.overwrites = r.is.overwrites || w.overwritten
	}
	if isa88.Holds(w.desired.State) && !r.is.steppedDown {
		// Every output has its hold value, as desired.
		r.is.overwrites = false
		w.overwritten = false
		w.commanded = false
	}
	return w
}

// hear gives the reported state of a runtime to the server.
func (w doubled) hear(i int) doubled {
	r := &w.runtimes[i]
	r.said = r.is
	r.known = true
	r.silence = heardNow
	return w
}

// pass lets time pass for a runtime that is cut off.
func (w doubled) pass(i int) doubled {
	r := &w.runtimes[i]
	if !r.old {
		r.old = true
		r.silence = max(r.silence, silentForSeconds)
	} else if r.silence < silentForLong {
		r.silence++
	}
	return w
}

func (m *failoverModel) steps(w doubled, add func(doubled)) {
	add(m.serve(w))
	for i := range w.runtimes {
		switch r := w.runtimes[i]; {
		case !r.runs:
		case r.cut:
			add(w.pass(i))
		default:
			add(m.deliver(w, i))
			add(w.hear(i))
			if m.writes(r, i) && w.active == podUID(i) && w.state == isa88.Running {
				n := w
				n.commanded = true
				n.overwritten = false
				add(n)
			}
		}
	}
	if m.planned && !w.runtimes[1].runs {
		w.runtimes[1].runs = true
		add(w)
	}
	if w.left == 0 {
		return
	}
	w.left--
	if w.state == isa88.Held && !w.restart {
		n := w
		n.restart = true
		add(n)
		n.passed = true
		add(n)
	}
	for i := range w.runtimes {
		r := w.runtimes[i]
		if !r.runs {
			// If a runtime is silent, a standby runtime starts.
			if first := w.runtimes[0]; i == 1 && (!first.runs || first.silence >= silentForWritesEnd) {
				n := w
				n.runtimes[i] = modelRuntime{runs: true}
				add(n)
			}
			continue
		}
		n := w
		n.runtimes[i].cut = !r.cut
		add(n)
		n = w
		if n.runtimes[i] = (modelRuntime{}); r.silence > heardNow || r.said.latched {
			n.runtimes[i] = modelRuntime{gone: true, said: r.said, known: r.known, silence: silentForLong}
		}
		add(n)
		named := r.is.hasDesired && r.is.desired.ActiveRuntime == string(podUID(i))
		if r.old && named && isa88.Holdable(r.is.desired.State) && !r.is.steppedDown && !r.is.latched {
			// It loses a device and writes the hold values by itself. Outputs that already have them do not change.
			n = w
			n.runtimes[i].is.latched = true
			n.overwritten = w.commanded
			if other := &n.runtimes[1-i]; w.commanded && other.runs && other.is.desired.Doubled && !other.is.steppedDown {
				other.is.overwrites = true
			}
			if !r.cut {
				n = n.hear(i)
			}
			add(n)
		}
	}
}

// writes reports whether a runtime may write users' values.
func (m *failoverModel) writes(r modelRuntime, i int) bool {
	age := time.Duration(0)
	if r.old {
		age = runtimeapi.Lease + time.Second
	}
	return r.runs && r.is.hasDesired && !r.is.steppedDown && !r.is.latched && m.permits(&r.is.desired, string(podUID(i)), age)
}

// check checks both rules for one state.
func (m *failoverModel) check(w doubled) {
	writing := 0
	for i, r := range w.runtimes {
		if m.writes(r, i) {
			writing++
		}
	}
	if writing > 1 {
		m.fail(w, "two runtimes may write")
	}
	end := w
	for before := (doubled{}); end != before; {
		before = end
		end = m.serve(end)
		for i, r := range end.runtimes {
			if r.runs && r.cut {
				end = end.pass(i)
			} else if r.runs {
				end = m.deliver(end, i).hear(i)
			}
		}
	}
	if m.planned && (w.state != isa88.Running || (w.runtimes[1].runs && !m.writes(end.runtimes[1], 1))) {
		m.fail(w, "the Unit is %s, and in the end its active runtime is %s", w.state, end.active)
	}
	if !isa88.Holdable(end.state) {
		return
	}
	if !end.runtimes[0].inContact() && !end.runtimes[1].inContact() {
		m.fail(w, "in the end the Unit is %s without a runtime", end.state)
	}
	if end.overwritten {
		m.fail(w, "in the end the Unit is %s, and its output is overwritten", end.state)
	}
}

func (m *failoverModel) explore(left uint8) {
	m.served = map[doubled]doubled{}
	begins := doubled{state: isa88.Running, active: podUID(0), commanded: true, left: left}
	begins.runtimes[0].runs = true
	begins = m.deliver(m.serve(begins.hear(0)), 0).hear(0)
	// seen has the most events left with which a state was reached. That covers all lower numbers.
	seen := map[doubled]uint8{}
	var line []*doubled
	push := func(w doubled) {
		key := w
		key.left = 0
		most, known := seen[key]
		if !known {
			m.check(w)
		}
		if !known || w.left > most {
			seen[key] = w.left
			line = append(line, new(w))
		}
	}
	push(begins)
	for i := 0; i < len(line) && m.violation == ""; i++ {
		m.steps(*line[i], push)
	}
	m.reached = len(seen)
}

func newFailoverModel(policy v1alpha1.RuntimeLostPolicy) *failoverModel {
	return &failoverModel{policy: policy, decide: decide, desired: desiredStateOf, permits: (*runtimeapi.DesiredState).LetsUsersWrite}
}

// Req: S-03, S-11
func TestModelHasOneActiveRuntime(t *testing.T) {
	for _, policy := range []v1alpha1.RuntimeLostPolicy{v1alpha1.RuntimeLostReplace, v1alpha1.RuntimeLostHold} {
		m := newFailoverModel(policy)
		began := time.Now()
		m.explore(testkit.Cases[uint8](3, 4))
		assert.Empty(t, m.violation, "%s: %d", policy, m.reached)
		t.Logf("%s: %d states in %s", policy, m.reached, time.Since(began).Round(time.Millisecond))
	}
}

// Req: S-11 (planned moves)
func TestRuntimeMovesWithoutHold(t *testing.T) {
	m := newFailoverModel(v1alpha1.RuntimeLostHold)
	m.planned = true
	m.explore(0)
	assert.Empty(t, m.violation)
	assert.GreaterOrEqual(t, m.reached, 10)
}

// Req: S-11
func TestPickActiveRuntime(t *testing.T) {
	runtime := func(pod int, inContact bool, reaches ...string) runtimelink.Contact {
		c := runtimelink.Contact{UID: podUID(pod), Created: begin().Add(time.Duration(pod) * time.Minute), InContact: inContact}
		for _, device := range reaches {
			c.Reported.Modules = append(c.Reported.Modules, runtimeapi.ModuleConnection{UID: device, Known: true, Connected: true})
		}
		return c
	}
	steppedDown := runtime(0, true, "pump")
	steppedDown.Reported.SteppedDown = true
	for _, tc := range []struct {
		name          string
		contacts      []runtimelink.Contact
		inGracePeriod bool
		want          int
	}{
		{"only runtime, silent", []runtimelink.Contact{runtime(0, false)}, false, 0},
		{"standby without a connection to every device",
			[]runtimelink.Contact{runtime(0, true, "pump", "valve"), runtime(1, true, "pump")}, false, 0},
		{"standby with a connection to every device", []runtimelink.Contact{runtime(0, true, "pump"), runtime(1, true, "pump", "valve")},
			false, 1},
		{"active runtime silent", []runtimelink.Contact{runtime(0, false, "pump"), runtime(1, true)}, false, 1},
		{"both silent", []runtimelink.Contact{runtime(0, false), runtime(1, false)}, false, 0},
		{"new controllers, active runtime silent", []runtimelink.Contact{runtime(0, false), runtime(1, true)}, true, 0},
		{"new controllers, both respond", []runtimelink.Contact{runtime(0, true), runtime(1, true)}, true, 1},
		{"active runtime stopped writing", []runtimelink.Contact{steppedDown, runtime(1, true)}, false, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			unit := unitIn(isa88.Running)
			unit.Status.RuntimePodUID = podUID(0)
			active := pickActiveRuntime(tc.contacts, unit, tc.inGracePeriod)
			require.NotNil(t, active)
			assert.Equal(t, podUID(tc.want), active.UID)
		})
	}
}

// Req: S-11, E-02
func TestPlannedMoveWaitsForLateReportedStates(t *testing.T) {
	for _, tc := range []struct {
		name       string
		change     func(active, standby *runtimelink.Contact)
		want       int
		switchover bool
	}{
		{"both know the state", func(_, _ *runtimelink.Contact) {}, 1, true},
		{"active runtime knows a previous state", func(a, _ *runtimelink.Contact) { a.Reported.Desired.State = isa88.Starting }, 0, false},
		{"standby runtime knows a previous state", func(_, s *runtimelink.Contact) { s.Reported.Desired.State = isa88.Starting }, 0, false},
		{"standby runtime has no desired state", func(_, s *runtimelink.Contact) { s.Reported.Desired = nil }, 0, false},
		{"active runtime holds by itself", func(a, _ *runtimelink.Contact) { a.Reported.Latch = &runtimeapi.Latch{ID: "latch"} }, 0, false},
		{"active runtime is silent", func(a, _ *runtimelink.Contact) { a.InContact = false }, 1, false},
		{"active runtime is gone", func(a, _ *runtimelink.Contact) { a.Gone = true }, 1, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			unit := unitIn(isa88.Running)
			unit.Spec.Sequences = &v1alpha1.Sequences{Hold: []v1alpha1.Step{{Wait: &metav1.Duration{Duration: time.Second}}}}
			unit.Status.RuntimePodUID = podUID(0)
			contacts := make([]runtimelink.Contact, 2)
			for i := range contacts {
				contacts[i] = runtimelink.Contact{UID: podUID(i), Created: begin().Add(time.Duration(i) * time.Minute), InContact: true}
				contacts[i].Reported.Desired = &runtimeapi.DesiredState{State: isa88.Running, ActiveRuntime: string(podUID(0))}
			}
			tc.change(&contacts[0], &contacts[1])
			r := runtimeOf(contacts, unit, false)
			assert.Equal(t, podUID(tc.want), r.uid)
			assert.Equal(t, tc.switchover, desiredStateOf(unit, r).Switchover)
		})
	}
}

// Each case breaks one rule, and the model must detect it.
//
// Req: S-03, S-11
func TestFailoverModelFindsBrokenRules(t *testing.T) {
	for _, tc := range []struct {
		name   string
		breaks func(*failoverModel)
		want   string
	}{
		{"every runtime with the desired state Running writes", func(m *failoverModel) {
			m.permits = func(desired *runtimeapi.DesiredState, _ string, _ time.Duration) bool {
				return desired.State == isa88.Running
			}
		}, "two runtimes may write"},
		{"old desired states are valid", func(m *failoverModel) {
			m.permits = func(desired *runtimeapi.DesiredState, pod string, _ time.Duration) bool {
				return desired.LetsUsersWrite(pod, 0)
			}
		}, "two runtimes may write"},
		{"the age of a desired state counts from its arrival", func(m *failoverModel) { m.onArrival = true }, "two runtimes may write"},
		{"a Unit continues to run without a runtime", func(m *failoverModel) {
			m.decide = func(f facts) decision {
				f.runtime.lostFor = 0
				f.inState = 0
				return decide(f)
			}
		}, "without a runtime"},
		{"overwritten outputs are ignored", func(m *failoverModel) {
			m.decide = func(f facts) decision {
				f.runtime.reported.Overwritten = nil
				return decide(f)
			}
		}, "output is overwritten"},
		{"the latch of a runtime that comes back is ignored", func(m *failoverModel) {
			m.decide = func(f facts) decision {
				f.runtime.reported.Latch = nil
				return decide(f)
			}
		}, "output is overwritten"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := newFailoverModel(v1alpha1.RuntimeLostReplace)
			tc.breaks(m)
			m.explore(5)
			assert.Contains(t, m.violation, tc.want, "after %d states", m.reached)
		})
	}
}
