package view

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/device/explain"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// UnitHead is the page of a Unit, without its tags.
type UnitHead struct {
	UnitRow `tstype:",extends"`
	// Missing is the sentence for a Unit that does not exist, or is not known.
	Missing string `json:"missing,omitempty"`
	// Commands are those that the state allows, if the user may send them.
	Commands []AllowedCommand `json:"commands,omitempty"`
	// Override is true if the user may ignore blockers, and Write if the user may write tags.
	Override bool `json:"override,omitempty"`
	Write    bool `json:"write,omitempty"`
	// WritableRoles are the roles of the tags that users can write now. ReservedTags belong to the steps of an automatic run.
	WritableRoles []physical.TagRole `json:"writableRoles,omitempty"`
	ReservedTags  []string           `json:"reservedTags,omitempty"`
	Parameters    []Parameter        `json:"parameters,omitempty"`
	// Commanded has the last value that a user or a step has written to a tag. An Output without one should have its safe value.
	Commanded map[string]string `json:"commanded,omitempty"`
	// FailedStop is a sentence about a stop after its CLEAR, or about a pause of the watchdogs.
	FailedStop string      `json:"failedStop,omitempty"`
	Advice     *Advice     `json:"advice,omitempty"`
	Sequence   *Sequence   `json:"sequence,omitempty"`
	Interlocks []Interlock `json:"interlocks,omitempty"`
	Completion *Condition  `json:"completion,omitempty"`
	SafeState  *SafeState  `json:"safeState,omitempty"`
	// Blockers refuse the command that starts the Unit. UnlistedBlockers counts the others.
	Blockers         []Blocker `json:"blockers,omitempty"`
	UnlistedBlockers int       `json:"unlistedBlockers,omitempty"`
	SomeAlarms       `tstype:",extends"`
	Overrides        `tstype:",extends"`
	Devices          []DeviceChain `json:"devices,omitempty"`
	// Run is the id of the current run.
	Run string `json:"run,omitempty"`
	// Batch is the id of the batch of that run.
	Batch   string  `json:"batch,omitempty"`
	History History `json:"history"`
	// KeyValues are the tags that the chart shows at first.
	KeyValues []string `json:"keyValues,omitempty"`
	// TagsCurrent is false while the values may be old. TagsProblem is the reason if tags are missing.
	TagsCurrent bool         `json:"tagsCurrent"`
	TagsProblem string       `json:"tagsProblem,omitempty"`
	LostDevices []LostDevice `json:"lostDevices,omitempty"`
}

// AllowedCommand is a command that the state of a Unit allows.
type AllowedCommand struct {
	Name string `json:"name"`
	// Label is the name on its button, and in the address of its review.
	Label string `json:"label"`
	// Blocked is true if the server would refuse it. It then has no button. Overridable is true if an override helps.
	Blocked     bool `json:"blocked,omitempty"`
	Overridable bool `json:"overridable,omitempty"`
	// To is the state that it leads to.
	To string `json:"to"`
	// Starts is true for START, RESTART and RESET. The page shows their blockers first.
	Starts bool `json:"starts,omitempty"`
	// Manual is true for a START or RESTART that begins a manual run, and for a RESET without its sequence.
	Manual bool `json:"manual,omitempty"`
	// Warning is what the user must know before the command is sent.
	Warning string `json:"warning,omitempty"`
	// Steps are the sequence that the command executes.
	Steps []Step `json:"steps,omitempty"`
}

// Parameter is a parameter of a Unit's runs.
type Parameter struct {
	Name        string `json:"name"`
	Description string `json:"description,omitempty"`
	Unit        string `json:"unit,omitempty"`
	// Value is that of the current run, or else the default.
	Value   float64  `json:"value"`
	Default float64  `json:"default"`
	Low     *float64 `json:"low,omitempty"`
	High    *float64 `json:"high,omitempty"`
}

// Blocker is a problem for which the server refuses a start.
type Blocker struct {
	Subject string `json:"subject,omitempty"`
	What    string `json:"what"`
	Todo    string `json:"todo,omitempty"`
	Mark    Mark   `json:"mark,omitempty"`
	// Overridable is true if an override ignores the problem, at least for the manual form of the command.
	Overridable bool `json:"overridable,omitempty"`
}

// DeviceChain leads from a device of a Unit down to the machine that measures it.
type DeviceChain struct {
	DeviceRow  `tstype:",extends"`
	Controller string `json:"controller,omitempty"`
	Node       string `json:"node,omitempty"`
	Machine    string `json:"machine,omitempty"`
}

func unitHeadOf(s *snapshot.Site, a *alarms, name string, now time.Time) UnitHead {
	unit := s.Units[name]
	if unit == nil {
		missing := absence(s, snapshot.ResourceUnits, "Units", "There is no Unit "+name+" in "+s.Namespace+".")
		return UnitHead{UnitRow: UnitRow{UnitSummary: UnitSummary{Name: name}}, Missing: missing}
	}
	// labeled is a copy of the Unit for display, with the values of the current run in place of the names of parameters.
	labeled := labeledUnit(s, unit)
	status := &unit.Status
	head := UnitHead{
		UnitRow:   rowOf(s, a, unit, now),
		Run:       frontend.RunID(unit),
		Batch:     ptr.Deref(unit.Status.Run, physical.UnitRun{}).BatchID,
		Overrides: overridesOf(s.Permissions, access.UnitOverrides, name, []string{name}, status.TimedOverrides, now),
		Override:  s.Permissions.Allow(access.Override, name),
		Write:     s.Permissions.Allow(access.Write, name),

		WritableRoles:    frontend.WritableRoles(status.State),
		ReservedTags:     frontend.ReservedTags(unit),
		Commanded:        map[string]string{},
		Parameters:       parametersOf(unit),
		Advice:           adviceOf(s, unit, now),
		Sequence:         sequenceOf(labeled),
		Interlocks:       interlocksOf(labeled, now),
		Completion:       completionOf(labeled),
		SafeState:        safeStateOf(labeled),
		UnlistedBlockers: frontend.UnlistedBlockers(unit),
	}
	// The safe state already describes a latched stop.
	if !status.FailedStop.Latched() {
		head.FailedStop = frontend.DescribeFailedStop(unit)
	}
	listed := a.ofUnit[name]
	if lead := leadingAlarm(listed, unit, head.NotSafe); lead > 0 {
		listed = slices.Concat([]*Alarm{listed[lead]}, listed[:lead], listed[lead+1:])
	}
	head.SomeAlarms = firstOf(listed)
	// Do not use labeled for the commands. The user can choose new parameters when sending a command, so its steps must show the names of
	// the parameters, and not their current values.
	for _, command := range commandsOf(withTexts(s, unit)) {
		if maySend(s, unit, physical.UnitCommandName(command.Name), command.Manual) {
			command.Warning = cmp.Or(command.Warning, overrideWarning(s, unit, command))
			head.Commands = append(head.Commands, command)
		}
	}
	for _, blocker := range status.Blockers {
		head.Blockers = append(head.Blockers, blockerOf(s, blocker))
	}
	for _, module := range s.Needs[name] {
		if s.Modules[module] != nil {
			head.Devices = append(head.Devices, chainOf(s, s.Modules[module], now))
		}
	}
	// The newest write comes first, so keep the first value of each tag.
	for _, write := range status.Writes {
		head.Commanded[write.Tag] = cmp.Or(head.Commanded[write.Tag], write.Value)
	}
	return head
}

func parametersOf(unit *physical.Unit) []Parameter {
	var all []Parameter
	// values has the same order as spec.parameters.
	values := frontend.Parameters(unit)
	for i, declared := range unit.Spec.Parameters {
		limits := ptr.Deref(declared.Range, physical.ValueRange{})
		all = append(all, Parameter{
			Name: declared.Name, Description: declared.Description, Unit: declared.EngineeringUnit,
			Value: values[i].Value, Default: ptr.Deref(declared.Default, 0), Low: limits.Low, High: limits.High,
		})
	}
	return all
}

// blockerOf returns a blocker for the page. It adds advice about an IOModule that is not Online.
func blockerOf(s *snapshot.Site, blocker physical.UnitBlocker) Blocker {
	shown := Blocker{What: strings.TrimSuffix(blocker.Message, ".") + ".", Overridable: frontend.OverridableInManual(blocker)}
	aboutState := []string{physical.ReasonModuleFault, physical.ReasonModuleUnknown}
	// Check the IOModule again. It arrives through another watch than the Unit, and may already be Online.
	module := s.Modules[blocker.Object]
	stillNotOnline := module != nil && module.Status.State != physical.ModuleOnline
	if !slices.Contains(aboutState, blocker.Reason) || !stillNotOnline {
		return shown
	}
	explanation := explain.Module(module)
	shown.Subject = module.Name
	shown.What = explanation.What + reasonIn(module) + "."
	shown.Todo = explanation.Todo
	const outOfService = false
	shown.Mark = markOf(module, outOfService)
	return shown
}

func chainOf(s *snapshot.Site, module *physical.IOModule, now time.Time) DeviceChain {
	c := DeviceChain{DeviceRow: deviceRowOf(s, module, now)}
	if module.Spec.ControllerRef == nil {
		return c
	}
	c.Controller = module.Spec.ControllerRef.Name
	if controller := s.Controllers[c.Controller]; controller != nil {
		c.Node = controller.Status.NodeName
		if controller.Spec.MachineRef != nil {
			c.Machine = controller.Spec.MachineRef.Name
		}
	}
	// The Controller names no machine, so find the machine by its Node.
	if c.Machine == "" && c.Node != "" {
		for name, machine := range s.Machines {
			if machine.Status.NodeName == c.Node {
				c.Machine = name
			}
		}
	}
	return c
}
