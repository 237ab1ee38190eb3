package decision

import (
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// This model has everything that takes part in a hold: the store, the caches of the controllers, one reconcile with a step for each read
// and write, a previous leader whose last write is late, users, IOModules that change at any time, and the runtime. It uses the real Decide
// and DesiredStateOf. Starting from every possible stored state, it tries the steps in every order (breadth first).
//
// The controllers' steps are the updates of the caches and the steps of the reconcile. The model proves for every reachable state:
//
//  1. If only the controllers continue, they come to an end. Then no Unit is in a state that a fault can hold (isa88.Holdable) while a
// required IOModule is in a state that holds, the runtime reports a local decision, or the runtime is unresponsive for too long. Overridden
// IOModules are
//     exempt until they change.
//  2. Only START and RESTART run a Unit, each of them once. All IOModules were read after the command and are Online and measured, or
//     the command overrides them. Nothing else overrides an IOModule.
//  3. A hold begins in a Holdable state, and keeps its episode until it ends.
//  4. Every state change is in the table of package isa88.
//  5. The server acknowledges a local decision only after it is stored.
//  6. At the end of 1, no Unit is in a Holdable state while its runtime has not reached the device of the first IOModule for too long,
//     whatever the probe reports (S-04).
//
// The model leaves out conditions and Events, all times except "too long" and "too late", and edits that admission refuses (P-16a).

// mostModules is the highest number of devices in a model.
const mostModules = 2

// The states of a device.
const (
	moduleMissing = iota
	moduleOnline
	moduleFault
	moduleUnknown
	// moduleUnknownLong has been Unknown for longer than unknownHoldAfter.
	moduleUnknownLong
)

// The states of the runtime's connection to the device of the first IOModule.
const (
	linkConnected = iota
	linkLost
)

// modelLink returns the connection as a fact.
func modelLink(is uint8) connection {
	return [...]connection{{state: connectionEstablished, responds: true}, {state: connectionLost}}[is]
}

func everyState() []uint8 {
	return []uint8{moduleMissing, moduleOnline, moduleFault, moduleUnknown, moduleUnknownLong}
}

// modelModule is an IOModule in the store, in a cache, or in a reconcile.
type modelModule struct {
	state uint8
	// since distinguishes two periods in the same state.
	since uint8
}

// modelUnit is a Unit in the store, in a cache, or in a reconcile.
type modelUnit struct {
	state uint8 // an index of isa88.States()
	// command is the pending command: 0 for none, otherwise its index in modelCommands plus 1.
	command       uint8
	override, old bool
	// episode is the episode of the hold, or 0. listed: the runtime's local decision is one of its causes.
	episode    uint8
	listed     bool
	overridden [mostModules]struct {
		is     bool
		module modelModule
	}
	version uint8
}

// The steps of a reconcile.
const (
	idle = iota
	// reading: the reconcile reads the store.
	reading
	// writing: the reconcile is about to write its decision.
	writing
	// telling: the reconcile is about to send the desired state.
	telling
)

// decided is a decision that is not written yet.
type decided struct {
	next modelUnit
	// base is the version of the Unit that it was made for.
	base uint8
	// fit: every IOModule was read from the store and is ready. late: the command was too old.
	fit, late bool
	// fitToGoOn is like fit, but an IOModule may be Unknown, as while the Unit runs.
	fitToGoOn bool
}

// world is a state of the model.
type world struct {
	unit    modelUnit
	modules [mostModules]modelModule
	// confirmed: the device was measured since this leader started.
	confirmed [mostModules]bool

	// The controllers' caches, and whether a change has not reached them yet.
	cachedUnit    modelUnit
	cachedModules [mostModules]modelModule
	unitNews      bool
	moduleNews    [mostModules]bool
	// queued: the Unit is in the queue.
	queued bool

	step uint8
	// read is the number of objects that were read: the Unit, then the IOModules.
	read        uint8
	readUnit    modelUnit
	readModules [mostModules]modelModule
	decided     decided

	// previous is the decision of a previous leader that may still be written.
	previous    decided
	hasPrevious bool

	// The runtime: whether it responds, its last desired state, the last one that it applied, its local decision, and the local decision
	// that it has reported.
	contact bool
	// unresponsive: it has not responded for longer than unknownHoldAfter.
	unresponsive                     bool
	desiredUnitState, doneState      uint8
	desiredVersion                   uint8
	doneVersion                      uint8
	received, done, applied          bool
	acknowledged                     bool
	decidedLocally, decisionReported bool
	// connection is its connection to the device of the first IOModule.
	connection uint8

	// left is the number of other steps that may still happen.
	left uint8
}

// model explores all worlds.
type model struct {
	modules int
	// decide and desired are the real functions, or broken ones that the model must detect.
	decide  func(Facts) Result
	desired func(*v1alpha1.Unit, Runtime) runtimeapi.DesiredState
	// states are the possible states of a device. alone: there is no runtime.
	states []uint8
	alone  bool
	// careless: the store does not check versions. deaf: changes of IOModules do not queue the Unit.
	careless, deaf bool

	known         map[question]modelResult
	desiredStates map[question]runtimeapi.DesiredState
	// violation describes the first violation.
	violation string
	reached   int
	longest   int
}

// question has all inputs of Decide that differ in the model, modelResult has the result.
type question struct {
	unit          modelUnit
	modules       [mostModules]modelModule
	confirmed     [mostModules]bool
	live          bool
	contact       bool
	unresponsive  bool
	hasDesired    bool
	desired       uint8
	current       bool // the desired state has the version of this Unit
	applied       bool
	localDecision bool
	connection    uint8
}

type modelResult struct {
	next     modelUnit
	readLive bool
}

func (m *model) fail(w world, format string, args ...any) {
	if m.violation == "" {
		m.violation = fmt.Sprintf(format, args...) + fmt.Sprintf("\nin %+v", w)
	}
}

func stateIndex(s isa88.State) uint8 { return uint8(slices.Index(modelStates, s)) }

func moduleName(i int) string { return "m" + strconv.Itoa(i) }

var (
	modelStates = isa88.States()
	// The model has no failed stops.
	modelCommands = slices.DeleteFunc(isa88.Commands(), func(c isa88.Command) bool { return c == isa88.Clear })
)

func (u modelUnit) isa() isa88.State { return modelStates[u.state] }

func (m modelModule) stored() v1alpha1.ModuleState {
	switch m.state {
	case moduleOnline:
		return v1alpha1.ModuleOnline
	case moduleFault:
		return v1alpha1.ModuleFault
	case moduleMissing:
		return ""
	default:
		return v1alpha1.ModuleUnknown
	}
}

func (m modelModule) time() *metav1.Time {
	if m.state == moduleMissing || m.since == 0 {
		return nil
	}
	return at(time.Duration(m.since) * time.Second)
}

func (m modelModule) uid(i int) types.UID {
	if m.state == moduleMissing {
		return ""
	}
	return types.UID("uid-of-" + moduleName(i))
}

// object returns the real object for a Unit of the model.
func (m *model) object(u modelUnit) *v1alpha1.Unit {
	unit := unitIn(modelStates[u.state])
	unit.Status.Hold = nil
	unit.ResourceVersion = strconv.Itoa(int(u.version) + 1)
	if u.command != 0 {
		unit.Status.LastCommand = command(v1alpha1.UnitCommandName(modelCommands[u.command-1]))
		unit.Status.LastCommand.Override = u.override
		if u.old {
			unit.Status.LastCommand.RequestedAt = at(-time.Minute)
		}
	}
	if u.episode != 0 {
		unit.Status.Hold = &v1alpha1.UnitHold{Episode: strconv.Itoa(int(u.episode))}
		if u.listed {
			unit.Status.Hold.Causes = localDecisionCauses(modelLocalDecision())
		}
	}
	for i, o := range u.overridden {
		if o.is {
			unit.Status.Overridden = append(unit.Status.Overridden, v1alpha1.OverriddenObject{
				Name: moduleName(i), UID: o.module.uid(i),
				State: o.module.stored(), LastTransitionTime: o.module.time(),
			})
		}
	}
	return unit
}

func modelLocalDecision() *runtimeapi.LocalDecision {
	return deviceDecision("m0")
}

// abstract returns the Unit of the model for a real status.
func (m *model) abstract(status v1alpha1.UnitStatus, was modelUnit) modelUnit {
	is := modelUnit{state: stateIndex(isa88.State(status.State)), version: was.version}
	if c := status.LastCommand; c != nil && c.Outcome == v1alpha1.CommandAccepted {
		is.command = was.command
		is.override = was.override
		is.old = was.old
	}
	if status.Hold != nil {
		episode, _ := strconv.Atoi(status.Hold.Episode)
		is.episode = uint8(episode)
		is.listed = listsLocalDecision(status.Hold, modelLocalDecision())
	}
	for _, o := range status.Overridden {
		i, _ := strconv.Atoi(strings.TrimPrefix(o.Name, "m"))
		kept := modelModule{state: moduleMissing}
		if o.LastTransitionTime != nil {
			kept.since = uint8(o.LastTransitionTime.Sub(begin()) / time.Second)
			switch o.State {
			case v1alpha1.ModuleOnline:
				kept.state = moduleOnline
			case v1alpha1.ModuleFault:
				kept.state = moduleFault
			default:
				kept.state = moduleUnknown
			}
		} else if o.State == v1alpha1.ModuleOnline {
			kept.state = moduleOnline
		}
		is.overridden[i].is = true
		is.overridden[i].module = kept
	}
	return is
}

// runtimeFacts returns the facts of the runtime.
func (w *world) runtimeFacts(m *model, unit modelUnit) Runtime {
	r := Runtime{InContact: w.contact, pod: pod}
	r.Reported.Runtime.UID = "uid-of-reactor"
	if w.done {
		r.Reported.Desired = &runtimeapi.DesiredState{UID: "uid-of-reactor", State: modelStates[w.doneState], Revision: -1}
		if w.doneVersion == unit.version {
			r.Reported.Desired.Revision = int64(unit.version) + 1
		}
		r.Reported.Applied = w.applied
	}
	if w.decisionReported {
		r.Reported.LocalDecision = modelLocalDecision()
	}
	return r
}

// about returns the part of a question that describes the Unit and the reported state of its runtime.
func (w *world) about(unit modelUnit) question {
	q := question{unit: unit, contact: w.contact, localDecision: w.decisionReported}
	if w.done {
		q.hasDesired = true
		q.desired = w.doneState
		q.current = w.doneVersion == unit.version
		q.applied = w.applied
	}
	return q
}

// ask calls Decide, or returns a known result.
func (m *model) ask(w *world, unit modelUnit, modules [mostModules]modelModule, live bool) modelResult {
	q := w.about(unit)
	q.modules = modules
	q.live = live
	q.unresponsive = w.unresponsive
	q.unit.version = 0
	if live {
		q.confirmed = w.confirmed
	}
	if w.contact {
		q.connection = w.connection
	}
	if known, ok := m.known[q]; ok {
		known.next.version = unit.version
		return known
	}
	f := Facts{Unit: m.object(unit), Live: live, Now: *at(0), InState: time.Second, Runtime: w.runtimeFacts(m, unit),
		NewEpisode: func() string { return strconv.Itoa(int(unit.episode) + 1) }}
	if w.unresponsive {
		f.InState = time.Hour
		f.Runtime.LostFor = time.Hour
	}
	for i := range m.modules {
		is := Module{Name: moduleName(i)}
		if s := modules[i]; s.state != moduleMissing {
			is = Module{
				Name:      moduleName(i),
				found:     true,
				UID:       s.uid(i),
				state:     s.stored(),
				since:     s.time(),
				Confirmed: q.confirmed[i] && s.state == moduleOnline,
			}
			if s.state == moduleUnknownLong {
				is.UnknownFor = time.Hour
			}
			if i == 0 && w.contact {
				is.connection = modelLink(w.connection)
			}
		}
		f.Modules = append(f.Modules, is)
	}
	d := m.decide(f)
	a := modelResult{next: m.abstract(d.Status, unit), readLive: d.ReadLive}
	m.known[q] = a
	return a
}

// passed reports whether an override covers the device in its current state.
func (u modelUnit) passed(i int, m modelModule) bool {
	o := u.overridden[i]
	return o.is && o.module.stored() == m.stored() && (m.state == moduleMissing || o.module.since == m.since || o.module.since == 0)
}

// lossPassed reports whether an override covers the loss of the device.
func (u modelUnit) lossPassed(i int, m modelModule) bool {
	return u.passed(i, m) && (m.state != moduleOnline || u.overridden[i].module.since == 0)
}

// endangered returns what should hold the Unit, or "".
func (m *model) endangered(w *world) string {
	if !isa88.Holdable(w.unit.isa()) {
		return ""
	}
	for i := range m.modules {
		if s := w.modules[i].state; s != moduleOnline && s != moduleUnknown && !w.unit.passed(i, w.modules[i]) {
			return moduleName(i)
		}
	}
	if w.contact && w.connection == linkLost && !w.unit.lossPassed(0, w.modules[0]) {
		return "the device that the runtime lost"
	}
	if w.decisionReported {
		return "the local decision"
	}
	if w.unresponsive {
		return "the silence of its runtime"
	}
	return ""
}

// write writes a decision and checks the rules for writes. It returns false for a conflict.
func (m *model) write(w *world, d decided) bool {
	if d.base != w.unit.version && !m.careless {
		return false
	}
	from := w.unit.isa()
	to := d.next.isa()
	sent := isa88.Command("")
	if w.unit.command != 0 {
		sent = modelCommands[w.unit.command-1]
	}
	if from != to {
		requested, _ := isa88.Next(from, sent)
		if requested == isa88.Starting {
			// The Unit has no start sequence.
			requested = isa88.Running
		}
		completed, _ := isa88.Completed(from)
		if to != requested && !(to == completed && isa88.Transient(from)) && !(to == isa88.Holding && isa88.Holdable(from)) {
			m.fail(*w, "%s from %s without a command, %q waits: it is not in the table", to, from, sent)
		}
		switch {
		case to == isa88.Running && from == isa88.Idle && sent == isa88.Start,
			to == isa88.Restarting && from == isa88.Held && sent == isa88.Restart:
			if d.next.command != 0 {
				m.fail(*w, "%s is executed, and still pending", sent)
			}
			if d.late {
				m.fail(*w, "%s is executed too late", sent)
			}
			if !d.fit && !w.unit.override {
				m.fail(*w, "%s leads from %s to %s on modules that were not read, or not fit", sent, from, to)
			}
		case to == isa88.Running && (from == isa88.Restarting || from == isa88.Starting):
			if !d.fitToGoOn {
				m.fail(*w, "%s from %s on modules that were not read, or not fit", to, from)
			}
		case to == isa88.Running || to == isa88.Restarting:
			m.fail(*w, "%s from %s without a command; %q waits", to, from, sent)
		}
	}
	if now := d.next.episode; now != w.unit.episode {
		switch {
		case now == 0 && (to == isa88.Running || to == isa88.Idle):
		case now != 0 && from == isa88.Idle && (to == isa88.Stopping || to == isa88.Aborting):
		case now != 0 && to == isa88.Holding && (isa88.Holdable(from) || sent == isa88.Hold):
		default:
			m.fail(*w, "episode %d becomes %d from %s to %s", w.unit.episode, now, from, to)
		}
	}
	if to == isa88.Holding && d.next.episode == 0 {
		m.fail(*w, "a hold without an episode")
	}
	for i := range m.modules {
		if o := d.next.overridden[i]; o.is && o != w.unit.overridden[i] && !(w.unit.override && d.next.command == 0 && to != from) {
			m.fail(*w, "%s is overridden without a command", moduleName(i))
		}
	}
	w.unit = d.next
	w.unit.version = w.highest() + 1
	w.unitNews = true
	return true
}

// highest returns the highest version.
func (w *world) highest() uint8 {
	return max(w.unit.version, w.cachedUnit.version, w.readUnit.version, w.decided.base, w.previous.base, w.desiredVersion, w.doneVersion)
}

// conclude decides on the facts of a reconcile.
func (m *model) conclude(w *world, unit modelUnit, modules [mostModules]modelModule, live bool) {
	a := m.ask(w, unit, modules, live)
	if a.readLive {
		if live {
			m.fail(*w, "decide asks again for live facts")
		}
		w.step = reading
		w.read = 0
		w.readUnit = modelUnit{}
		w.readModules = [mostModules]modelModule{}
		return
	}
	if a.next == unit {
		m.tell(w, unit)
		return
	}
	fit := live
	fitToGoOn := live
	for i := range m.modules {
		reached := i > 0 || !w.contact || w.connection == linkConnected
		measured := modules[i].state == moduleOnline && w.confirmed[i]
		ready := (measured && reached) || a.next.passed(i, modules[i])
		fit = fit && ready
		fitToGoOn = fitToGoOn && (ready || (modules[i].state == moduleUnknown && reached))
	}
	w.step = writing
	w.read = 0
	w.readUnit = modelUnit{}
	w.readModules = [mostModules]modelModule{}
	w.decided = decided{a.next, unit.version, fit, unit.old, fitToGoOn}
}

// tell sends the desired state and ends the reconcile.
func (m *model) tell(w *world, unit modelUnit) {
	w.step = idle
	w.read = 0
	w.readUnit = modelUnit{}
	w.readModules = [mostModules]modelModule{}
	w.decided = decided{}
	if w.received && unit.version < w.desiredVersion {
		return
	}
	desired, known := m.desiredStates[w.about(unit)]
	if !known {
		desired = m.desired(m.object(unit), w.runtimeFacts(m, unit))
		m.desiredStates[w.about(unit)] = desired
	}
	w.received = true
	w.desiredVersion = unit.version
	w.desiredUnitState = stateIndex(desired.State)
	w.acknowledged = desired.AcknowledgedDecision != ""
	if w.acknowledged && unit.version == w.unit.version &&
		(isa88.Holdable(unit.isa()) || ((unit.isa() == isa88.Holding || unit.isa() == isa88.Held) && !unit.listed)) {
		m.fail(*w, "a local decision is acknowledged in %s before it is stored", unit.isa())
	}
}

// controllerSteps adds the worlds after each possible step of the controllers.
func (m *model) controllerSteps(w world, add func(world)) {
	if w.unitNews {
		n := w
		n.unitNews = false
		n.queued = true
		n.cachedUnit = w.unit
		add(n)
	}
	for i := range m.modules {
		if w.moduleNews[i] {
			n := w
			n.moduleNews[i] = false
			n.cachedModules[i] = w.modules[i]
			n.queued = w.queued || !m.deaf
			add(n)
		}
	}
	switch n := w; {
	case w.step == idle && w.queued:
		n.queued = false
		m.conclude(&n, w.cachedUnit, w.cachedModules, false)
		add(n)
	case w.step == reading && w.read == 0:
		n.readUnit = w.unit
		n.cachedUnit = w.unit
		n.read = 1
		add(n)
	case w.step == reading:
		i := int(w.read) - 1
		n.readModules[i] = w.modules[i]
		n.read = w.read + 1
		if w.modules[i].state != moduleMissing && w.cachedModules[i].state != moduleMissing {
			n.cachedModules[i] = w.modules[i]
		}
		if int(n.read) > m.modules {
			m.conclude(&n, n.readUnit, n.readModules, true)
		}
		add(n)
	case w.step == writing:
		if m.write(&n, w.decided) {
			n.step = telling
			n.decided = decided{}
			n.cachedUnit = n.unit
		} else {
			n.step = reading
			n.decided = decided{}
		}
		add(n)
	case w.step == telling:
		m.tell(&n, w.cachedUnit)
		add(n)
	}
}

// otherSteps adds the worlds after each possible step of users, devices, probes and the runtime, and after a crash.
func (m *model) otherSteps(w world, add func(world)) {
	// The runtime applies its desired state, and probes measure. These steps do not count.
	if w.contact && w.received && (!w.done || w.doneVersion != w.desiredVersion || !w.applied) {
		n := w
		n.done = true
		n.doneState = w.desiredUnitState
		n.doneVersion = w.desiredVersion
		n.applied = true
		if w.acknowledged && !isa88.Holdable(modelStates[w.desiredUnitState]) {
			n.decidedLocally = false
			n.decisionReported = false
			n.acknowledged = false
		}
		n.queued = true
		add(n)
	}
	for i := range m.modules {
		if w.modules[i].state == moduleOnline && !w.confirmed[i] {
			n := w
			n.confirmed[i] = true
			n.queued = true
			add(n)
		}
	}
	if w.hasPrevious {
		n := w
		m.write(&n, w.previous)
		n.hasPrevious = false
		n.previous = decided{}
		add(n)
	}
	if w.left == 0 {
		return
	}
	w.left--
	for c := range modelCommands {
		if _, ok := isa88.Next(w.unit.isa(), modelCommands[c]); !ok {
			continue
		}
		rank := func(c isa88.Command) int {
			return slices.Index([]isa88.Command{isa88.Hold, isa88.Stop, isa88.Abort}, c)
		}
		if w.unit.command != 0 && rank(modelCommands[c]) <= rank(modelCommands[w.unit.command-1]) {
			continue
		}
		for _, override := range []bool{false, true} {
			if override && !SetsInMotion(&v1alpha1.Unit{}, command(v1alpha1.UnitCommandName(modelCommands[c]))) {
				continue
			}
			n := w
			n.unit.command = uint8(c + 1)
			n.unit.override = override
			n.unit.old = false
			n.unit.version = w.highest() + 1
			n.unitNews = true
			add(n)
		}
	}
	for i := range m.modules {
		for _, state := range m.states {
			is := w.modules[i]
			// Only time leads from Unknown to Unknown for long.
			if state == is.state || (state == moduleUnknownLong) != (is.state == moduleUnknown && state == moduleUnknownLong) {
				continue
			}
			n := w
			n.modules[i].state = state
			if state != moduleUnknownLong {
				n.modules[i].since = m.since(&w, i)
			}
			if state == moduleMissing {
				n.modules[i].since = 0
			}
			n.moduleNews[i] = true
			n.confirmed[i] = false
			add(n)
		}
	}
	// A crash or a new leader: the caches start again. The unwritten decision is lost, or the previous leader writes it later. The change
	// may take so long that a command expires.
	crashed := w
	crashed.step = idle
	crashed.read = 0
	crashed.readUnit = modelUnit{}
	crashed.readModules = [mostModules]modelModule{}
	crashed.decided = decided{}
	crashed.cachedUnit = w.unit
	crashed.cachedModules = w.modules
	crashed.unitNews = false
	crashed.moduleNews = [mostModules]bool{}
	crashed.confirmed = [mostModules]bool{}
	crashed.queued = true
	crashed.unresponsive = false
	crashed.contact = false
	crashed.received = false
	crashed.desiredUnitState = 0
	crashed.desiredVersion = 0
	crashed.acknowledged = false
	crashed.done = false
	crashed.doneState = 0
	crashed.doneVersion = 0
	crashed.applied = false
	crashed.decisionReported = false
	add(crashed)
	if w.step == writing && !w.hasPrevious {
		n := crashed
		n.previous = w.decided
		n.hasPrevious = true
		add(n)
	}
	if w.unit.command != 0 && !w.unit.old {
		n := crashed
		n.unit.old = true
		n.cachedUnit = n.unit
		add(n)
	}
	if m.alone {
		return
	}
	// The runtime becomes unresponsive or responds again. While it is unresponsive, it may hold the Unit by itself.
	n := w
	n.contact = !w.contact
	n.unresponsive = false
	n.queued = true
	if n.contact {
		n.decisionReported = w.decidedLocally
	}
	add(n)
	if w.contact {
		// The runtime loses the device, and reaches it again, whatever the probe reports.
		n := w
		n.connection = (w.connection + 1) % (linkLost + 1)
		n.queued = true
		add(n)
	}
	if !w.contact && !w.decidedLocally {
		n := w
		n.decidedLocally = true
		add(n)
	}
	if !w.contact && !w.unresponsive {
		n := w
		n.unresponsive = true
		n.queued = true
		add(n)
	}
}

// since returns a new number for a period in a state.
func (m *model) since(w *world, i int) uint8 {
	highest := max(w.modules[i].since, w.cachedModules[i].since, w.readModules[i].since)
	for _, u := range []modelUnit{w.unit, w.cachedUnit, w.readUnit, w.decided.next, w.previous.next} {
		highest = max(highest, u.overridden[i].module.since)
	}
	return highest + 1
}

// canonical renumbers versions, episodes and periods, so that equivalent worlds become equal.
func (m *model) canonical(w world) world {
	versions := []*uint8{
		&w.unit.version, &w.cachedUnit.version, &w.readUnit.version, &w.decided.base, &w.previous.base, &w.desiredVersion, &w.doneVersion,
	}
	w.decided.next.version = 0
	w.previous.next.version = 0
	// A step adds at most one version to these, so they are small.
	var used uint64
	for _, v := range versions {
		used |= 1 << *v
	}
	for _, v := range versions {
		*v = uint8(bits.OnesCount64(used & (1<<*v - 1)))
	}
	renumber(&w.unit.episode, &w.cachedUnit.episode, &w.readUnit.episode, &w.decided.next.episode, &w.previous.next.episode)
	for i := range m.modules {
		renumber(&w.modules[i].since, &w.cachedModules[i].since, &w.readModules[i].since,
			&w.unit.overridden[i].module.since, &w.cachedUnit.overridden[i].module.since, &w.readUnit.overridden[i].module.since,
			&w.decided.next.overridden[i].module.since, &w.previous.next.overridden[i].module.since)
	}
	return w
}

// renumber numbers different values in the order of their first occurrence. Zero stays zero.
func renumber(values ...*uint8) {
	var names [16]uint8
	next := uint8(1)
	for _, v := range values {
		if *v != 0 && names[*v] == 0 {
			names[*v] = next
			next++
		}
		*v = names[*v]
	}
}

// begins adds all possible worlds at the start of the controllers.
func (m *model) begins(left uint8, add func(world)) {
	var modules func(i int, w world)
	modules = func(i int, w world) {
		if i == m.modules {
			w.cachedUnit = w.unit
			w.cachedModules = w.modules
			w.queued = true
			add(w)
			return
		}
		for _, state := range m.states {
			n := w
			n.modules[i] = modelModule{state: state, since: 1}
			if state == moduleMissing {
				n.modules[i].since = 0
			}
			modules(i+1, n)
			if isa88.Holdable(w.unit.isa()) {
				n.unit.overridden[i].is = true
				n.unit.overridden[i].module = n.modules[i]
				if state == moduleUnknownLong {
					n.unit.overridden[i].module.state = moduleUnknown
				}
				modules(i+1, n)
			}
		}
	}
	for s, state := range modelStates {
		w := world{left: left, unit: modelUnit{state: uint8(s)}}
		if state == isa88.Holding || state == isa88.Held || state == isa88.Restarting {
			w.unit.episode = 1
		}
		units := []modelUnit{w.unit}
		for c, command := range modelCommands {
			if _, ok := isa88.Next(state, command); !ok {
				continue
			}
			u := w.unit
			u.command = uint8(c + 1)
			units = append(units, u)
			if SetsInMotion(&v1alpha1.Unit{}, &v1alpha1.UnitCommandRecord{Command: v1alpha1.UnitCommandName(command)}) {
				u.override = true
				units = append(units, u)
				u.old = true
				units = append(units, u)
			}
		}
		for _, u := range units {
			for _, contact := range []bool{false, true} {
				for _, decidedLocally := range []bool{false, true} {
					if m.alone && (contact || decidedLocally) {
						continue
					}
					n := w
					n.unit = u
					n.contact = contact
					n.decidedLocally = decidedLocally
					n.decisionReported = decidedLocally && contact
					modules(0, n)
					if contact {
						n.connection = linkLost
						modules(0, n)
					}
				}
			}
		}
	}
}

// node is a reached world. It has the highest number of steps left with which it was reached, which covers all lower numbers.
type node struct {
	world world
	// next has the nodes after each step of the controllers.
	next []*node
	// length is the number of nodes on the longest path of the controllers from here. It is 0 until pathLength visits the node.
	length int
}

// explore tries all steps in every order, and stops at the first violation.
func (m *model) explore(left uint8) {
	m.known = map[question]modelResult{}
	m.desiredStates = map[question]runtimeapi.DesiredState{}
	seen := map[world]*node{}
	var line []*node
	reach := func(w world) *node {
		w = m.canonical(w)
		key := w
		key.left = 0
		n := seen[key]
		if n == nil {
			n = &node{}
			seen[key] = n
		} else if n.world.left >= w.left {
			return n
		}
		n.world = w
		line = append(line, n)
		return n
	}
	push := func(w world) { reach(w) }
	m.begins(left, push)
	for i := 0; i < len(line) && m.violation == ""; i++ {
		n := line[i]
		n.next = n.next[:0]
		m.controllerSteps(n.world, func(w world) { n.next = append(n.next, reach(w)) })
		if len(n.next) == 0 {
			if by := m.endangered(&n.world); by != "" {
				m.fail(n.world, "the controllers have ended, and the Unit is %s despite %s", n.world.unit.isa(), by)
			}
		}
		m.otherSteps(n.world, push)
	}
	m.reached = len(seen)
	for _, n := range line {
		m.longest = max(m.longest, m.pathLength(n)-1)
	}
}

// pathLength returns the length of a node. It proves that the controllers' steps have no cycle, so they always come to an end.
func (m *model) pathLength(n *node) int {
	const onThePath = -1
	switch n.length {
	case onThePath:
		m.fail(n.world, "the controllers never end: their steps form a cycle")
	case 0:
		n.length = onThePath
		longest := 0
		for _, next := range n.next {
			longest = max(longest, m.pathLength(next))
		}
		n.length = longest + 1
	}
	return n.length
}

// Req: P-16, P-16b, P-16c
func TestModelHasNoUnsafeState(t *testing.T) {
	for _, tc := range []struct {
		name    string
		modules int
		events  uint8
		states  []uint8
		alone   bool
	}{
		{"one module and the runtime", 1, 2, everyState(), false},
		{"two modules", 2, 1, []uint8{moduleOnline, moduleFault, moduleUnknown}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := &model{modules: tc.modules, states: tc.states, alone: tc.alone, decide: Decide, desired: DesiredStateOf}
			begun := time.Now()
			m.explore(testkit.Cases(1, tc.events))
			require.Empty(t, m.violation)
			t.Logf("%d states, %d decisions, at most %d steps of the controllers, %s",
				m.reached, len(m.known), m.longest, time.Since(begun).Round(time.Millisecond))
		})
	}
}

// Each case breaks one rule, and the model must detect it. Otherwise the proof would be worth nothing.
//
// Req: P-16, P-16b, P-16c
func TestModelFindsBrokenRules(t *testing.T) {
	broken := []struct {
		name    string
		decide  func(Facts) Result
		desired func(*v1alpha1.Unit, Runtime) runtimeapi.DesiredState
		breaks  func(*model)
		want    string
	}{
		{name: "a Running Unit is not held", want: "despite m0", decide: func(f Facts) Result {
			d := Decide(f)
			if f.Unit.Status.State == v1alpha1.UnitRunning && d.Status.State == v1alpha1.UnitHolding {
				return Result{Status: f.Unit.Status}
			}
			return d
		}},
		{name: "only a new fault holds", want: "despite m0", decide: func(f Facts) Result {
			for i, m := range f.Modules {
				if m.since != nil && m.since.Sub(begin()) <= time.Second {
					f.Modules[i].state = v1alpha1.ModuleOnline
				}
			}
			return Decide(f)
		}},
		{name: "a missing module is ignored", want: "despite m0", decide: func(f Facts) Result {
			f.Modules = slices.DeleteFunc(slices.Clone(f.Modules), func(m Module) bool { return !m.found })
			return Decide(f)
		}},
		{name: "Unknown never holds", want: "despite m0", decide: func(f Facts) Result {
			for i := range f.Modules {
				f.Modules[i].UnknownFor = 0
			}
			return Decide(f)
		}},
		{name: "the local decision is ignored", want: "despite the local decision", decide: func(f Facts) Result {
			f.Runtime.Reported.LocalDecision = nil
			return Decide(f)
		}},
		{name: "only the probe matters", want: "despite the device that the runtime lost", decide: func(f Facts) Result {
			for i := range f.Modules {
				f.Modules[i].connection = connection{}
			}
			return Decide(f)
		}},
		{name: "a lost runtime holds nothing", want: "despite the silence", decide: func(f Facts) Result {
			f.Runtime.LostFor = 0
			return Decide(f)
		}},
		{name: "an override never ends", want: "overridden without a command", decide: func(f Facts) Result {
			for i := range f.Unit.Status.Overridden {
				o := &f.Unit.Status.Overridden[i]
				for _, m := range f.Modules {
					if o.Name == m.Name {
						o.UID = m.UID
						o.State = m.state
						o.LastTransitionTime = m.since
					}
				}
			}
			return Decide(f)
		}},
		{name: "a pending command prevents a hold", want: "despite m0", decide: func(f Facts) Result {
			d := Decide(f)
			if f.Unit.Status.LastCommand != nil && d.Status.State == v1alpha1.UnitHolding {
				return Result{Status: f.Unit.Status}
			}
			return d
		}},
		{name: "a module that recovers restarts the Unit", want: "without a command", decide: func(f Facts) Result {
			d := Decide(f)
			if f.Live && d.Status.State == v1alpha1.UnitHeld && f.Unit.Status.State == v1alpha1.UnitHeld &&
				f.Modules[0].state == v1alpha1.ModuleOnline {
				d.Status.State = v1alpha1.UnitRestarting
			}
			if !f.Live && d.Status.State == v1alpha1.UnitHeld {
				d.ReadLive = true
			}
			return d
		}},
		{name: "a module that recovers resumes the Unit", want: "without a command", decide: func(f Facts) Result {
			d := Decide(f)
			if d.Status.State == v1alpha1.UnitHeld && f.Modules[0].state == v1alpha1.ModuleOnline && f.Unit.Status.LastCommand == nil {
				d.Status.State = v1alpha1.UnitRunning
			}
			return d
		}},
		{name: "an executed command stays pending", want: "still pending", decide: func(f Facts) Result {
			d := Decide(f)
			if d.Status.State == v1alpha1.UnitRunning && d.Status.LastCommand != nil {
				d.Status.LastCommand.Outcome = v1alpha1.CommandAccepted
			}
			return d
		}},
		{name: "an old command is executed", want: "too late", decide: func(f Facts) Result {
			if c := f.Unit.Status.LastCommand; c != nil {
				c.RequestedAt = at(0)
			}
			return Decide(f)
		}},
		{name: "a command uses cached facts", want: "not fit", decide: func(f Facts) Result {
			if !f.Live {
				f.Live = true
				for i := range f.Modules {
					f.Modules[i].Confirmed = f.Modules[i].state == v1alpha1.ModuleOnline
				}
			}
			return Decide(f)
		}},
		{name: "measurements of a previous leader count", want: "not fit", decide: func(f Facts) Result {
			for i := range f.Modules {
				f.Modules[i].Confirmed = true
			}
			return Decide(f)
		}},
		{name: "a Unit starts with an Unknown module", want: "not fit", decide: func(f Facts) Result {
			for i := range f.Modules {
				if f.Live && f.Modules[i].state == v1alpha1.ModuleUnknown && f.Modules[i].UnknownFor == 0 {
					f.Modules[i].state = v1alpha1.ModuleOnline
					f.Modules[i].Confirmed = true
				}
			}
			return Decide(f)
		}},
		{name: "every cause begins a new hold", want: "episode", decide: func(f Facts) Result {
			d := Decide(f)
			if len(d.Events) > 0 && d.Events[0].Reason == v1alpha1.ReasonHoldCauseAdded {
				d.Status.Hold.Episode = f.NewEpisode()
			}
			return d
		}},
		{name: "a hold is forgotten when the Unit is Held", want: "episode", decide: func(f Facts) Result {
			d := Decide(f)
			if d.Status.State == v1alpha1.UnitHeld {
				d.Status.Hold = nil
			}
			return d
		}},
		{name: "a state changes twice", want: "not in the table", decide: func(f Facts) Result {
			d := Decide(f)
			if d.Status.State == v1alpha1.UnitStopped || d.Status.State == v1alpha1.UnitAborted {
				d.Status.State = map[v1alpha1.UnitState]v1alpha1.UnitState{
					v1alpha1.UnitStopped: v1alpha1.UnitAborted, v1alpha1.UnitAborted: v1alpha1.UnitStopped,
				}[d.Status.State]
			}
			return d
		}},
		{name: "decisions never come to an end", want: "cycle", decide: func(f Facts) Result {
			d := Decide(f)
			if d.Status.State == v1alpha1.UnitHeld && d.Status.Hold != nil {
				d.Status.Hold.Causes = nil
				if f.Unit.Status.Hold != nil && len(f.Unit.Status.Hold.Causes) == 0 {
					d.Status.Hold.Causes = localDecisionCauses(modelLocalDecision())
				}
			}
			return d
		}},
		{
			name: "a local decision is acknowledged before it is stored",
			want: "acknowledged",
			desired: func(unit *v1alpha1.Unit, r Runtime) runtimeapi.DesiredState {
				desired := DesiredStateOf(unit, r)
				if r.Reported.LocalDecision != nil {
					desired.AcknowledgedDecision = r.Reported.LocalDecision.ID
				}
				return desired
			},
		},
		{name: "the store does not check versions", want: "not in the table", breaks: func(m *model) { m.careless = true }},
		{name: "changes of modules do not queue the Unit", want: "despite m0", breaks: func(m *model) { m.deaf = true }},
	}
	for i := 0; i < len(broken); i += testkit.Cases(5, 1) {
		tc := broken[i]
		t.Run(tc.name, func(t *testing.T) {
			m := &model{modules: 1, states: everyState(), decide: Decide, desired: DesiredStateOf}
			if tc.decide != nil {
				m.decide = tc.decide
			}
			if tc.desired != nil {
				m.desired = tc.desired
			}
			if tc.breaks != nil {
				tc.breaks(m)
			}
			m.explore(1)
			assert.Contains(t, m.violation, tc.want, "after %d states", m.reached)
		})
	}
}
