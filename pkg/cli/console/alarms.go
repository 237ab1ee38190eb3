package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/devices"
	"github.com/fieldplane/fieldplane/pkg/cli/machines"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Priorities of alarms, as in physical.AlarmPriority.Rank. What needs no action has priority 0.
const (
	// priorityHigh: equipment is held, or may not be safe.
	priorityHigh = iota + 1
	// priorityMedium: running equipment will be held, or has lost a protection.
	priorityMedium
	// priorityLow: work that can wait.
	priorityLow
)

const (
	// commonCause is the number of hosts that are lost at about the same time, from which the network between them is the likely cause.
	commonCause = 5
	// sameTime is the longest time between the first and the last of them.
	sameTime = 15 * time.Second
	// shownAffected is the number of Units that an alarm names.
	shownAffected = 3
	// shownAlarms is the number of alarms on the page.
	shownAlarms = 200
)

// Alarm is a root cause that needs action. One alarm can affect a thousand Units.
type Alarm struct {
	Priority int `json:"priority"`
	// Subject and What are a sentence. The page emphasizes the subject.
	Subject string `json:"subject,omitempty"`
	What    string `json:"what"`
	Todo    string `json:"todo"`
	Since   int64  `json:"since,omitempty"`
	// Affects names some of the Units, and Affected counts all.
	Affects  []string `json:"affects,omitempty"`
	Affected int      `json:"affected,omitempty"`
	// Grouped counts alarms of tags that have no entry of their own, because this one explains them or is more urgent.
	Grouped int `json:"grouped,omitempty"`
	// Link is the page that helps: "unit/mixing", "devices", "machines".
	Link string `json:"link"`

	key string
	// warnsOfUnsafe is true if Todo begins with the warning that the equipment may not be safe.
	warnsOfUnsafe bool
}

// alarms are the alarms of a site.
type alarms struct {
	list []*Alarm
	// ofUnit has the alarms of each Unit, the most urgent first.
	ofUnit map[string][]*Alarm
	// ofModule has the alarm of each IOModule that has one.
	ofModule map[string]*Alarm
	// ofRuntime has the alarm of each Unit whose runtime reports a problem of a device that is Online.
	ofRuntime map[string]*Alarm
	// grouped has the alarms of each Unit that have no entry of their own.
	grouped map[string][]*Alarm
}

func (a *alarms) add(alarm *Alarm) *Alarm {
	a.list = append(a.list, alarm)
	return alarm
}

// affects adds a Unit to an alarm, which gets at least this priority.
func (a *alarms) affects(alarm *Alarm, unit string, priority int) {
	if slices.Contains(a.ofUnit[unit], alarm) {
		return
	}
	alarm.Priority = min(alarm.Priority, priority)
	if alarm.Affected++; len(alarm.Affects) < shownAffected {
		alarm.Affects = append(alarm.Affects, unit)
	}
	a.ofUnit[unit] = append(a.ofUnit[unit], alarm)
}

// addOfUnit adds an alarm whose subject is one Unit. The key is unique in that Unit.
func (a *alarms) addOfUnit(unit *physical.Unit, key string, alarm Alarm) {
	alarm.key = "unit/" + unit.Name + "/" + key
	alarm.Subject = unit.Name
	alarm.Link = "unit/" + unit.Name
	a.affects(a.add(&alarm), unit.Name, alarm.Priority)
}

// since keeps the earliest time.
func (a *Alarm) since(at *metav1.Time) {
	if began := milliseconds(at); began != 0 && (a.Since == 0 || began < a.Since) {
		a.Since = began
	}
}

// alarmsOf returns all alarms of a site, the most urgent first.
func alarmsOf(s *snapshot, now time.Time) *alarms {
	a := &alarms{
		ofUnit: map[string][]*Alarm{}, ofModule: map[string]*Alarm{}, ofRuntime: map[string]*Alarm{}, grouped: map[string][]*Alarm{},
	}
	a.addDevices(s, now)
	a.addUnits(s, now)
	a.addTags(s)
	a.addMachines(s)
	a.addMaintenance(s)
	byUrgency := func(x, y *Alarm) int {
		return cmp.Or(cmp.Compare(x.Priority, y.Priority), cmp.Compare(x.Since, y.Since), cmp.Compare(x.key, y.key))
	}
	slices.SortFunc(a.list, byUrgency)
	for unit := range a.ofUnit {
		slices.SortFunc(a.ofUnit[unit], byUrgency)
	}
	return a
}

// alarmView returns the most urgent alarms, and as its head the number of the others.
func alarmView(a *alarms) view {
	shown := a.list[:min(len(a.list), shownAlarms)]
	return viewOf(len(a.list)-len(shown), shown, func(alarm *Alarm) string { return alarm.key })
}

// addDevices adds an alarm for each cause of devices that are not Online.
func (a *alarms) addDevices(s *snapshot, now time.Time) {
	var broken []*physical.IOModule
	for _, name := range slices.Sorted(maps.Keys(s.modules)) {
		module := s.modules[name]
		if module.Status.State != physical.ModuleOnline && !module.Spec.OutOfServiceAt(now) && !devices.Explain(module).Passes {
			broken = append(broken, module)
		}
	}
	common := commonCauses(broken)
	byCause := map[string]*Alarm{}
	others := map[string][]string{}
	for _, module := range broken {
		explanation := devices.Explain(module)
		key := causeOf(module, common)
		alarm := byCause[key]
		if alarm == nil {
			alarm = a.add(&Alarm{
				key:      key,
				Priority: priorityLow,
				Subject:  module.Name,
				What:     explanation.What + reasonIn(module) + ".",
				Todo:     explanation.Todo,
				Link:     "devices/" + module.Name,
			})
			byCause[key] = alarm
		} else {
			others[key] = append(others[key], module.Name)
		}
		alarm.since(module.Status.LastTransitionTime)
		a.ofModule[module.Name] = alarm
	}
	for key, names := range others {
		alarm := byCause[key]
		if len(names) == 1 {
			alarm.What += " " + names[0] + " has the same problem."
		} else {
			alarm.What += fmt.Sprintf(" %d more devices have the same problem.", len(names))
		}
		if strings.HasPrefix(key, "network/") {
			alarm.Todo = "Check the network between the probe and these devices."
		}
	}
}

// reasonIn returns the reason of a Fault in brackets. Users can look it up in the documentation.
func reasonIn(module *physical.IOModule) string {
	if module.Status.State != physical.ModuleFault || module.Status.Reason == "" {
		return ""
	}
	return " (" + module.Status.Reason + ")"
}

// causeOf returns a key that devices with the same cause share: their probe, their network, or the host that they are behind.
func causeOf(module *physical.IOModule, common map[string]bool) string {
	if reason := module.Status.Reason; strings.HasPrefix(reason, "Probe") {
		return "probe/" + module.Status.ProbePodName + "/" + reason
	}
	if common[networkOf(module)] {
		return networkOf(module)
	}
	if at := devices.Host(module); at != "" {
		return "host/" + at + "/" + module.Status.Reason
	}
	return "device/" + module.Name
}

func networkOf(module *physical.IOModule) string {
	return "network/" + module.Status.ProbePodName + "/" + module.Status.Reason
}

// commonCauses returns the networks in which many hosts were lost at about the same time.
func commonCauses(broken []*physical.IOModule) map[string]bool {
	type loss struct {
		host string
		at   time.Time
	}
	losses := map[string][]loss{}
	for _, module := range broken {
		if at := module.Status.LastTransitionTime; at != nil && module.Status.State == physical.ModuleFault && devices.Host(module) != "" {
			losses[networkOf(module)] = append(losses[networkOf(module)], loss{devices.Host(module), at.Time})
		}
	}
	common := map[string]bool{}
	for network, all := range losses {
		slices.SortFunc(all, func(x, y loss) int { return x.at.Compare(y.at) })
		for first := range all {
			hosts := map[string]bool{}
			for _, next := range all[first:] {
				if next.at.Sub(all[first].at) > sameTime || len(hosts) >= commonCause {
					break
				}
				hosts[next.host] = true
			}
			if len(hosts) >= commonCause {
				common[network] = true
				break
			}
		}
	}
	return common
}

// unitConditions are the conditions of a Unit that are alarms of their own. The first matching one of each type counts.
var unitConditions = []struct {
	kind     string
	status   metav1.ConditionStatus
	priority int
	// wide is true if one cause, such as a lost node, often affects many Units.
	wide bool
}{
	{physical.ConditionTransientStateTimeout, metav1.ConditionTrue, priorityHigh, false},
	{physical.ConditionReconcileFailed, metav1.ConditionTrue, priorityHigh, false},
	{physical.ConditionRestored, metav1.ConditionTrue, priorityMedium, true},
	{physical.ConditionReferencesResolved, metav1.ConditionFalse, priorityMedium, false},
	{physical.ConditionWatchdogFailed, metav1.ConditionTrue, priorityMedium, false},
	{physical.ConditionRuntimeDeployed, metav1.ConditionFalse, priorityMedium, true},
	{physical.ConditionRuntimeReady, metav1.ConditionFalse, priorityMedium, true},
}

func (a *alarms) addUnits(s *snapshot, now time.Time) {
	shared := map[string]*Alarm{}
	sharedAlarm := func(key string, candidate Alarm) *Alarm {
		if shared[key] == nil {
			candidate.key = key
			shared[key] = a.add(&candidate)
		}
		return shared[key]
	}
	for _, name := range slices.Sorted(maps.Keys(s.units)) {
		unit := s.units[name]
		state := isa88.State(unit.Status.State)
		held := state == isa88.Holding || state == isa88.Held
		// A device that is not Online is an alarm of every Unit that needs it. It is urgent if the Unit is held or will be.
		for _, module := range s.needs[name] {
			priority := priorityLow
			switch {
			case held && holds(unit, module):
				priority = priorityHigh
			case isa88.Active(state) && !overridden(unit, module):
				priority = priorityMedium
			}
			if alarm := a.ofModule[module]; alarm != nil {
				a.affects(alarm, name, priority)
			} else if s.modules[module] == nil && !slices.Contains(s.denied, resourceModules) {
				alarm := sharedAlarm("missing/"+module, Alarm{
					Priority: priorityLow,
					Subject:  module,
					What:     "does not exist, but tags use it.",
					Todo:     "Create the IOModule, or correct the tags.",
					Link:     "unit/" + name,
				})
				a.affects(alarm, name, priority)
			}
		}
		if candidate := deviceProblemAlarm(unit, held); candidate != nil {
			a.ofRuntime[name] = sharedAlarm(candidate.key, *candidate)
			a.affects(a.ofRuntime[name], name, candidate.Priority)
		}
		for _, candidate := range a.holdAlarms(s, unit, held) {
			a.affects(sharedAlarm(candidate.key, candidate), name, candidate.Priority)
		}
		if held {
			a.addInterlocks(s, unit, now)
		}
		a.addFailedSequences(unit, held)
		for _, watched := range unitConditions {
			found := meta.FindStatusCondition(unit.Status.Conditions, watched.kind)
			if found == nil || found.Status != watched.status || !isa88.Active(state) {
				continue
			}
			candidate := Alarm{
				Priority: watched.priority,
				Subject:  name,
				What:     sentence(found.Message),
				Todo:     explainUnit(found.Reason),
				Link:     "unit/" + name,
			}
			key := "unit/" + name + "/" + watched.kind
			if watched.wide {
				key = "units/" + found.Reason
			}
			alarm := sharedAlarm(key, candidate)
			alarm.since(&found.LastTransitionTime)
			a.affects(alarm, name, watched.priority)
		}
		if hold := unit.Status.Hold; held && hold != nil && hold.Cause() != physical.HoldCauseOperator && len(a.ofUnit[name]) == 0 {
			// No alarm names the cause, and the Unit waits for a user.
			cause := string(hold.Cause())
			candidate := Alarm{
				Priority: priorityMedium,
				Subject:  name,
				What:     "can restart. Its equipment works again.",
				Todo:     "Check the equipment, then send RESTART.",
				Link:     "unit/" + name,
			}
			if units.NoRunToContinue(unit) {
				cause = "reset/" + name
				candidate.What = "was held while Resetting."
				candidate.Todo = "Check the equipment, then " + restartAdvice(unit)
			} else if len(unit.Status.Blockers) > 0 {
				cause = "blocked/" + name
				candidate.What = "cannot restart yet: " + firstBlocker(unit)
				candidate.Todo = "Check the equipment."
			} else if state == isa88.Holding {
				cause = "holding/" + name
				candidate.What = "is being held."
				candidate.Todo = "Check the equipment."
			} else if modules := hold.Modules(); len(modules) > 0 {
				cause = modules[0]
				candidate.Subject = cause
				candidate.What = "works again. The Units that it held wait for RESTART."
			}
			alarm := sharedAlarm("recovered/"+cause, candidate)
			alarm.since(hold.StartedAt)
			a.affects(alarm, name, priorityMedium)
		}
		a.addBypasses(unit, now)
	}
}

// deviceProblem returns the condition EquipmentHealthy if the runtime reports a problem that the state of the IOModule does not show.
func deviceProblem(unit *physical.Unit) *metav1.Condition {
	health := meta.FindStatusCondition(unit.Status.Conditions, physical.ConditionEquipmentHealthy)
	if health == nil || health.Status != metav1.ConditionFalse {
		return nil
	}
	switch health.Reason {
	case physical.ReasonModuleMissing, physical.ReasonModuleFault, physical.ReasonModuleOffline, physical.ReasonModuleOutOfService:
		return nil
	default:
		return health
	}
}

// deviceProblemAlarm returns the alarm for a problem of a device that only the runtime sees, or nil. Units with the same problem share it.
func deviceProblemAlarm(unit *physical.Unit, held bool) *Alarm {
	problem := deviceProblem(unit)
	if problem == nil {
		return nil
	}
	priority := priorityLow
	switch {
	case held && problem.Reason != physical.ReasonValuesTooOld:
		priority = priorityHigh
	case isa88.Active(isa88.State(unit.Status.State)):
		priority = priorityMedium
	}
	return &Alarm{
		key: "equipment/" + problem.Reason + "/" + problem.Message, Priority: priority, Subject: unit.Name,
		What: sentence(problem.Message), Todo: explainUnit(problem.Reason),
		Since: milliseconds(&problem.LastTransitionTime), Link: "unit/" + unit.Name,
	}
}

// ofDevice returns the alarm that explains why a tag of a Unit has no value, or nil.
func (a *alarms) ofDevice(s *snapshot, unit *physical.Unit, tag string) *Alarm {
	module := s.declarations(unit.Name)[tagReference(tag)].IOModule
	if a.ofModule[module] == nil && holds(unit, module) {
		return a.ofRuntime[unit.Name]
	}
	return a.ofModule[module]
}

// holdAlarms returns the alarms for equipment that is not safe, and for an edit that has held the Unit.
func (a *alarms) holdAlarms(s *snapshot, unit *physical.Unit, held bool) []Alarm {
	var all []Alarm
	add := func(key, what, todo string, since *metav1.Time) {
		all = append(all, Alarm{
			key: key, Priority: priorityHigh, Subject: unit.Name, What: what, Todo: todo,
			Since: milliseconds(since), Link: "unit/" + unit.Name,
		})
	}
	if unsafe := units.Unsafe(unit); unsafe != nil {
		key := "unit/" + unit.Name + "/" + unsafe.Type
		if unsafe.Status == metav1.ConditionUnknown {
			// One lost node often affects many Units.
			key = "unconfirmed/" + unsafe.Reason
		}
		if causes := a.causesOfUnsafe(s, unit, unsafe); held && len(causes) > 0 {
			warnOfUnsafe(causes)
		} else {
			todo := strings.TrimSpace(units.MakeSafeLocally + " " + explainUnit(unsafe.Reason))
			add(key, describeSafeState(unsafe), todo, &unsafe.LastTransitionTime)
		}
	}
	if !held || unit.Status.Hold == nil {
		return all
	}
	for _, cause := range unit.Status.Hold.Causes {
		if cause.Cause == physical.HoldCauseSystem && cause.Object == physical.ObjectHoldPlan {
			todo := "Check the edit and the equipment, then " + restartAdvice(unit)
			add("edit/"+cause.Message, sentence(cause.Message), todo, cause.DetectedAt)
		}
	}
	return all
}

// holds reports whether a module is a cause of a Unit's hold. If the list of causes is full, any module may be one.
func holds(unit *physical.Unit, module string) bool {
	hold := unit.Status.Hold
	if hold == nil {
		return false
	}
	isModule := func(cause physical.UnitHoldCause) bool {
		return cause.Cause == physical.HoldCauseDevice && cause.Object == module
	}
	return len(hold.Causes) >= physical.MaxHoldCauses || slices.ContainsFunc(hold.Causes, isModule)
}

func overridden(unit *physical.Unit, module string) bool {
	return slices.ContainsFunc(unit.Status.Overridden, func(o physical.OverriddenObject) bool { return o.IsModule(module) })
}

func (a *alarms) addMachines(s *snapshot) {
	var waiting, rebooting []string
	var waits, reboots Alarm
	deadNodes := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(s.machines)) {
		machine := s.machines[name]
		switch summary := machines.Summarize(machine); {
		case summary.AwaitsApproval:
			waiting = append(waiting, summary.Name)
			waits.since(&machine.CreationTimestamp)
		case summary.Failed:
			alarm := a.add(&Alarm{
				key:      "machine/" + name,
				Priority: priorityMedium,
				Subject:  summary.Name,
				What:     "failed. " + sentence(summary.Problem),
				Todo:     "Look at the machine's own screen.",
				Link:     "machines/" + name,
			})
			alarm.since(summary.Since)
		case deadSince(machine) != nil:
			deadNodes[cmp.Or(machine.Status.NodeName, summary.Name)] = true
			a.add(&Alarm{
				key:      "machine/" + name,
				Priority: priorityMedium,
				Subject:  summary.Name,
				What:     "does not answer.",
				Todo:     "Check power and network of the machine.",
				Since:    milliseconds(deadSince(machine)),
				Link:     "machines/" + name,
			})
		case summary.AwaitsReboot:
			rebooting = append(rebooting, summary.Name)
			reboots.since(summary.Since)
		}
	}
	if len(waiting) > 0 {
		waits.key = "approval"
		waits.Priority = priorityLow
		waits.Link = "machines"
		waits.Subject, waits.What = count(waiting, "machine", "waits for approval.", "wait for approval.")
		waits.Todo = "Compare each one with its own screen, then approve it."
		a.add(&waits)
	}
	if len(rebooting) > 0 {
		reboots.key = "reboot"
		reboots.Priority = priorityLow
		reboots.Link = "machines"
		reboots.Subject, reboots.What = count(rebooting, "machine", "waits for a reboot.", "wait for a reboot.")
		reboots.Todo = "Reboot each one when no Unit needs it."
		a.add(&reboots)
	}
	for _, name := range slices.Sorted(maps.Keys(s.controllers)) {
		controller := s.controllers[name]
		if deadNodes[controller.Status.NodeName] {
			continue // The alarm of the machine names the cause.
		}
		if !devices.ControllerReady(controller) && controller.Status.Phase == physical.ControllerNotReady {
			found := meta.FindStatusCondition(controller.Status.Conditions, physical.ConditionReady)
			alarm := a.add(&Alarm{
				key:      "controller/" + name,
				Priority: priorityMedium,
				Subject:  name,
				What:     "is a Controller on a node that is not ready.",
				Todo:     "Check power and network of the node " + controller.Status.NodeName + ".",
				Link:     "devices",
			})
			if found != nil {
				alarm.since(&found.LastTransitionTime)
			}
		}
	}
}

// count returns "mixer-1" and one, or "3 machines" and many.
func count(names []string, noun, alarm, many string) (string, string) {
	if len(names) == 1 {
		return names[0], alarm
	}
	return fmt.Sprintf("%d %ss", len(names), noun), many
}
