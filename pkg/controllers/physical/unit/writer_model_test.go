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
)

// This model has two runtimes of one Unit: the first one and its successor.
// Each can lose the server, hold the Unit by itself, come back, or end.
// The model uses the real runtimeOf, decide, orderOf and methods of runtimeapi.Order, and tries the steps in every order (breadth first).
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

// saying is the report of a runtime.
type saying struct {
	order                          runtimeapi.Order
	ordered                        bool
	stoodDown, latched, overwrites bool
}

type modelRuntime struct {
	runs, cut bool
	// gone: it has ended, and may have written hold values before.
	gone bool
	// is is the current report, said the last one that the server received. known: the server received one.
	is, said saying
	known    bool
	silence  uint8
	// old: the order is older than runtimeapi.Contact.
	old bool
}

type doubled struct {
	state   isa88.State
	writer  types.UID
	episode bool
	restart bool
	passed  bool
	// order is the order of the server.
	order    runtimeapi.Order
	runtimes [2]modelRuntime
	// commanded: a user has written to the output since the last hold. overwritten: after that, a runtime wrote the hold value by itself.
	commanded, overwritten bool
	left                   uint8
}

type writerModel struct {
	policy  v1alpha1.RuntimeLostPolicy
	decide  func(facts) decision
	order   func(*v1alpha1.Unit, runtime) runtimeapi.Order
	permits func(order *runtimeapi.Order, pod string, age time.Duration) bool
	// onArrival: the age of an order counts from its arrival.
	onArrival bool
	// planned: the first runtime has to move. None is lost.
	planned bool

	violation string
	reached   int
	// served has the known results of reconcile.
	served map[doubled]doubled
}

func podUID(i int) types.UID { return [...]types.UID{"pod-0", "pod-1"}[i] }

func (m *writerModel) fail(w doubled, format string, args ...any) {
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
			c.Report.Runtime.UID = "uid-of-reactor"
			c.Report.StoodDown = r.said.stoodDown
			if r.said.ordered {
				order := r.said.order
				c.Report.Order = &order
				c.Report.Applied = true
			}
			if r.said.latched {
				c.Report.Latch = &runtimeapi.Latch{ID: string(podUID(i)), At: begin()}
			}
			if r.said.overwrites {
				c.Report.Overwritten = []runtimeapi.TagKey{{ControlModule: "drive", Name: "speed"}}
			}
		}
		all = append(all, c)
	}
	return all
}

// serve calls reconcile with the part of a state that the server knows, or uses a known result.
func (m *writerModel) serve(w doubled) doubled {
	visible := w
	visible.order = runtimeapi.Order{}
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

// reconcile lets the server decide, store the status and set the order.
func (m *writerModel) reconcile(w doubled) doubled {
	unit := unitIn(w.state)
	unit.Spec.OnRuntimeLost = m.policy
	unit.Status.RuntimePodUID = w.writer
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
			if w.runtimes[i].runs && !w.runtimes[i].said.stoodDown {
				f.runtime.lostFor = min(f.runtime.lostFor, silences()[w.runtimes[i].silence])
			}
		}
	}
	d := m.decide(f)
	w.state = isa88.State(d.status.State)
	w.writer = d.status.RuntimePodUID
	w.episode = d.status.Hold != nil
	if c := d.status.LastCommand; w.restart && c.Outcome != v1alpha1.CommandAccepted {
		w.restart = false
	}
	if !w.restart {
		w.passed = len(d.status.Overridden) > 0
	}
	unit.Status = d.status
	w.order = m.order(unit, f.runtime)
	return w
}

// deliver gives the order to a runtime. The age of the order counts from the last report that the server received.
func (m *writerModel) deliver(w doubled, i int) doubled {
	r := &w.runtimes[i]
	if r.is.ordered && w.order.StandsDown(string(podUID(i)), &r.is.order) {
		r.is.stoodDown = true
	}
	r.is.order = w.order
	r.is.ordered = true
	r.old = r.silence >= silentForWritesEnd && !m.onArrival
	if r.is.latched && w.order.LatchAcknowledged == string(podUID(i)) && !isa88.Holdable(w.order.State) {
		r.is.latched = false
	}
	if w.order.Doubtful && w.order.Commanded != "" && w.order.Writer == string(podUID(i)) {
		// It finds outputs with values that no user wrote.
		r.is.overwrites = r.is.overwrites || w.overwritten
	}
	if isa88.Holds(w.order.State) && !r.is.stoodDown {
		// Every output has its hold value, as ordered.
		r.is.overwrites = false
		w.overwritten = false
		w.commanded = false
	}
	return w
}

// hear gives the report of a runtime to the server.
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

func (m *writerModel) steps(w doubled, add func(doubled)) {
	add(m.serve(w))
	for i := range w.runtimes {
		switch r := w.runtimes[i]; {
		case !r.runs:
		case r.cut:
			add(w.pass(i))
		default:
			add(m.deliver(w, i))
			add(w.hear(i))
			if m.writes(r, i) && w.writer == podUID(i) && w.state == isa88.Running {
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
			// A silent runtime gets a successor.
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
		if r.old && r.is.ordered && isa88.Holdable(r.is.order.State) && r.is.order.Writer == string(podUID(i)) && !r.is.stoodDown &&
			!r.is.latched {
			// It loses a device and writes the hold values by itself. Outputs that already have them do not change.
			n = w
			n.runtimes[i].is.latched = true
			n.overwritten = w.commanded
			if other := &n.runtimes[1-i]; w.commanded && other.runs && other.is.order.Doubled && !other.is.stoodDown {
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
func (m *writerModel) writes(r modelRuntime, i int) bool {
	age := time.Duration(0)
	if r.old {
		age = runtimeapi.Contact + time.Second
	}
	return r.runs && r.is.ordered && !r.is.stoodDown && !r.is.latched && m.permits(&r.is.order, string(podUID(i)), age)
}

// check checks both rules for one state.
func (m *writerModel) check(w doubled) {
	writers := 0
	for i, r := range w.runtimes {
		if m.writes(r, i) {
			writers++
		}
	}
	if writers > 1 {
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
		m.fail(w, "the Unit is %s, and in the end its writer is %s", w.state, end.writer)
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

func (m *writerModel) explore(left uint8) {
	m.served = map[doubled]doubled{}
	begins := doubled{state: isa88.Running, writer: podUID(0), commanded: true, left: left}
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

func newWriterModel(policy v1alpha1.RuntimeLostPolicy) *writerModel {
	return &writerModel{policy: policy, decide: decide, order: orderOf, permits: (*runtimeapi.Order).LetsUsersWrite}
}

// Req: S-03, S-11
func TestModelHasOneWriter(t *testing.T) {
	for _, policy := range []v1alpha1.RuntimeLostPolicy{v1alpha1.RuntimeLostReplace, v1alpha1.RuntimeLostHold} {
		m := newWriterModel(policy)
		began := time.Now()
		events := uint8(4)
		if testing.Short() {
			events = 3
		}
		m.explore(events)
		assert.Empty(t, m.violation, "%s: %d", policy, m.reached)
		t.Logf("%s: %d states in %s", policy, m.reached, time.Since(began).Round(time.Millisecond))
	}
}

// Req: S-11 (planned moves)
func TestRuntimeMovesWithoutHold(t *testing.T) {
	m := newWriterModel(v1alpha1.RuntimeLostHold)
	m.planned = true
	m.explore(0)
	assert.Empty(t, m.violation)
	assert.GreaterOrEqual(t, m.reached, 10)
}

// Req: S-11
func TestPickWriter(t *testing.T) {
	runtime := func(pod int, inContact bool, reaches ...string) runtimelink.Contact {
		c := runtimelink.Contact{UID: podUID(pod), Created: begin().Add(time.Duration(pod) * time.Minute), InContact: inContact}
		for _, device := range reaches {
			c.Report.Modules = append(c.Report.Modules, runtimeapi.ModuleConnection{UID: device, Known: true, Connected: true})
		}
		return c
	}
	stoodDown := runtime(0, true, "pump")
	stoodDown.Report.StoodDown = true
	for _, tc := range []struct {
		name     string
		contacts []runtimelink.Contact
		young    bool
		want     int
	}{
		{"only runtime, silent", []runtimelink.Contact{runtime(0, false)}, false, 0},
		{"successor without a connection to every device",
			[]runtimelink.Contact{runtime(0, true, "pump", "valve"), runtime(1, true, "pump")}, false, 0},
		{"successor with a connection to every device", []runtimelink.Contact{runtime(0, true, "pump"), runtime(1, true, "pump", "valve")},
			false, 1},
		{"writer silent", []runtimelink.Contact{runtime(0, false, "pump"), runtime(1, true)}, false, 1},
		{"both silent", []runtimelink.Contact{runtime(0, false), runtime(1, false)}, false, 0},
		{"new controllers, writer silent", []runtimelink.Contact{runtime(0, false), runtime(1, true)}, true, 0},
		{"new controllers, both respond", []runtimelink.Contact{runtime(0, true), runtime(1, true)}, true, 1},
		{"writer stopped writing", []runtimelink.Contact{stoodDown, runtime(1, true)}, false, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			unit := unitIn(isa88.Running)
			unit.Status.RuntimePodUID = podUID(0)
			writer := pickWriter(tc.contacts, unit, tc.young)
			require.NotNil(t, writer)
			assert.Equal(t, podUID(tc.want), writer.UID)
		})
	}
}

// Req: S-11, E-02
func TestPlannedMoveWaitsForLateReports(t *testing.T) {
	for _, tc := range []struct {
		name     string
		change   func(writer, successor *runtimelink.Contact)
		want     int
		handover bool
	}{
		{"both know the state", func(_, _ *runtimelink.Contact) {}, 1, true},
		{"writer knows a former state", func(w, _ *runtimelink.Contact) { w.Report.Order.State = isa88.Starting }, 0, false},
		{"successor knows a former state", func(_, s *runtimelink.Contact) { s.Report.Order.State = isa88.Starting }, 0, false},
		{"successor has no order", func(_, s *runtimelink.Contact) { s.Report.Order = nil }, 0, false},
		{"writer holds by itself", func(w, _ *runtimelink.Contact) { w.Report.Latch = &runtimeapi.Latch{ID: "latch"} }, 0, false},
		{"writer is silent", func(w, _ *runtimelink.Contact) { w.InContact = false }, 1, false},
		{"writer is gone", func(w, _ *runtimelink.Contact) { w.Gone = true }, 1, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			unit := unitIn(isa88.Running)
			unit.Spec.Sequences = &v1alpha1.Sequences{Hold: []v1alpha1.Step{{Wait: &metav1.Duration{Duration: time.Second}}}}
			unit.Status.RuntimePodUID = podUID(0)
			contacts := make([]runtimelink.Contact, 2)
			for i := range contacts {
				contacts[i] = runtimelink.Contact{UID: podUID(i), Created: begin().Add(time.Duration(i) * time.Minute), InContact: true}
				contacts[i].Report.Order = &runtimeapi.Order{State: isa88.Running, Writer: string(podUID(0))}
			}
			tc.change(&contacts[0], &contacts[1])
			r := runtimeOf(contacts, unit, false)
			assert.Equal(t, podUID(tc.want), r.uid)
			assert.Equal(t, tc.handover, orderOf(unit, r).Handover)
		})
	}
}

// Each case breaks one rule, and the model must detect it.
//
// Req: S-03, S-11
func TestWriterModelFindsBrokenRules(t *testing.T) {
	for _, tc := range []struct {
		name   string
		breaks func(*writerModel)
		want   string
	}{
		{"every runtime with an order to run writes", func(m *writerModel) {
			m.permits = func(order *runtimeapi.Order, _ string, _ time.Duration) bool { return order.State == isa88.Running }
		}, "two runtimes may write"},
		{"old orders are valid", func(m *writerModel) {
			m.permits = func(order *runtimeapi.Order, pod string, _ time.Duration) bool { return order.LetsUsersWrite(pod, 0) }
		}, "two runtimes may write"},
		{"the age of an order counts from its arrival", func(m *writerModel) { m.onArrival = true }, "two runtimes may write"},
		{"a Unit continues to run without a runtime", func(m *writerModel) {
			m.decide = func(f facts) decision {
				f.runtime.lostFor = 0
				f.inState = 0
				return decide(f)
			}
		}, "without a runtime"},
		{"overwritten outputs are ignored", func(m *writerModel) {
			m.decide = func(f facts) decision {
				f.runtime.report.Overwritten = nil
				return decide(f)
			}
		}, "output is overwritten"},
		{"the latch of a runtime that comes back is ignored", func(m *writerModel) {
			m.decide = func(f facts) decision {
				f.runtime.report.Latch = nil
				return decide(f)
			}
		}, "output is overwritten"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := newWriterModel(v1alpha1.RuntimeLostReplace)
			tc.breaks(m)
			m.explore(5)
			assert.Contains(t, m.violation, tc.want, "after %d states", m.reached)
		})
	}
}
