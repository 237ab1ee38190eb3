package plantconfig

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// This file finds the stop of each Command, and checks that each stop sequence sends it. A Command names its stop in stoppedBy. Otherwise
// its stop is a Command of the same ControlModule and IOModule. A Trigger needs no stop.

const orTrigger = `If it never starts anything, set "role: Trigger"`

var (
	stopSequences  = []v1alpha1.SequenceName{v1alpha1.SequenceStop, v1alpha1.SequenceHold, v1alpha1.SequenceAbort}
	startSequences = []v1alpha1.SequenceName{v1alpha1.SequenceStart, v1alpha1.SequenceRestart}
)

// commandGroup identifies the Commands that can stop each other without stoppedBy.
type commandGroup struct{ controlModule, ioModule string }

func groupOf(t *Tag) commandGroup { return commandGroup{t.ControlModule, t.IOModule} }

// tagWrite is a step that writes an existing tag.
type tagWrite struct {
	Reference
	tag *Tag
}

// sends reports whether the device acts on the write. A pulsed 0 only releases a button.
func (w tagWrite) sends() bool { return w.tag.Pulse == nil || !SameValue(w.Write.Value, "0") }

// switchesOn reports whether the write gives an Output another value than its safe value.
func (w tagWrite) switchesOn() bool {
	return w.tag.SafeValue != nil && (w.Write.ValueParameter != "" || !SameValue(w.Write.Value, *w.tag.SafeValue))
}

// commandPlan has the Commands of a Unit, and the writes of its sequences.
type commandPlan struct {
	Config
	commands []*Tag
	writable map[runtimeapi.TagKey]*Tag
	writes   map[v1alpha1.SequenceName][]tagWrite
	// incomplete has the sequences that write an unknown tag. That has its own error, and the tag may be what a rule asks for.
	incomplete sets.Set[v1alpha1.SequenceName]
	// named has the tags in the stoppedBy of another tag.
	named          sets.Set[string]
	controlModules sets.Set[string]
}

func (c Config) commandPlan(references []Reference) commandPlan {
	p := commandPlan{
		Config: c, writable: map[runtimeapi.TagKey]*Tag{}, writes: map[v1alpha1.SequenceName][]tagWrite{},
		incomplete: sets.New[v1alpha1.SequenceName](), named: sets.New[string](), controlModules: sets.New[string](),
	}
	for i := range c.Tags {
		tag := &c.Tags[i]
		p.controlModules.Insert(tag.ControlModule)
		if tag.writes() {
			p.writable[tag.TagKey] = tag
		}
		if tag.isCommand() {
			p.commands = append(p.commands, tag)
		}
		for _, stop := range tag.stoppedBy {
			if stop != tag.Path() {
				p.named.Insert(stop)
			}
		}
	}
	for _, r := range references {
		switch tag := p.writable[r.Tag]; {
		case r.Write == nil:
		case tag == nil:
			p.incomplete.Insert(r.Sequence)
		default:
			p.writes[r.Sequence] = append(p.writes[r.Sequence], tagWrite{r, tag})
		}
	}
	return p
}

// CheckCommands returns the errors of a Unit whose stop would leave equipment running or start it, or whose RESTART would resume only a
// part of it. The Origin of an error about a missing stop is the ControlModule of the Command. CheckStop reports the stop sequences that
// send no Command at all.
func (c Config) CheckCommands(references []Reference) field.ErrorList {
	p := c.commandPlan(references)
	_, missing := p.checkStops()
	return slices.Concat(missing, p.checkRepeatedStarts(), p.checkRestart(), p.checkSensor())
}

// SentCommands returns the Commands that a sequence other than hold, stop and abort writes.
func (c Config) SentCommands() sets.Set[runtimeapi.TagKey] {
	sent := sets.New[runtimeapi.TagKey]()
	for name, writes := range c.commandPlan(c.Logic.References()).writes {
		for _, w := range writes {
			if w.tag.isCommand() && !name.Stops() {
				sent.Insert(w.Tag)
			}
		}
	}
	return sent
}

// anyWrite reports whether one of the sequences has a matching write.
func (p commandPlan) anyWrite(matches func(tagWrite) bool, sequences ...v1alpha1.SequenceName) bool {
	return slices.ContainsFunc(sequences, func(name v1alpha1.SequenceName) bool { return slices.ContainsFunc(p.writes[name], matches) })
}

// sent reports whether one of the sequences sends a tag.
func (p commandPlan) sent(tag *Tag, sequences ...v1alpha1.SequenceName) bool {
	return p.anyWrite(func(w tagWrite) bool { return w.tag == tag && w.sends() }, sequences...)
}

// repeated reports whether one of the sequences writes the same value to the same tag as a step.
func (p commandPlan) repeated(step tagWrite, sequences ...v1alpha1.SequenceName) bool {
	return p.anyWrite(func(w tagWrite) bool { return w.tag == step.tag && SameValue(w.Write.Value, step.Write.Value) }, sequences...)
}

// starts reports whether start or restart sends a tag a value that no stop sequence writes.
func (p commandPlan) starts(tag *Tag) bool {
	return p.anyWrite(func(w tagWrite) bool { return w.tag == tag && w.sends() && !p.repeated(w, stopSequences...) }, startSequences...)
}

// stopsOf returns the tags that stop a Command.
func (p commandPlan) stopsOf(command *Tag) []*Tag {
	var stops []*Tag
	if len(command.stoppedBy) > 0 {
		for _, path := range command.stoppedBy {
			if stop := p.writable[runtimeapi.ParseTagKey(path)]; stop.canStop() {
				stops = append(stops, stop)
			}
		}
		return stops
	}
	// Of two words that each start something, such as the control words of two drives, neither stops the other.
	isStartWord := p.starts(command) && p.isWord(command)
	for _, name := range stopSequences {
		for _, w := range p.writes[name] {
			isNeighbour := w.tag.isCommand() && w.sends() && groupOf(w.tag) == groupOf(command)
			if isNeighbour && (w.tag == command || !isStartWord || !p.starts(w.tag)) {
				stops = append(stops, w.tag)
			}
		}
	}
	return stops
}

// needsStop reports whether a Command can start something. A button that another tag names as its stop cannot. A word can have both a stop
// value and a start value.
func (p commandPlan) needsStop(command *Tag) bool {
	if len(command.stoppedBy) > 0 || !p.named.Has(command.Path()) {
		return true
	}
	return p.starts(command) && p.isWord(command)
}

// isWord reports whether a Command that starts something can also have a stop value, unlike a start button.
func (p commandPlan) isWord(command *Tag) bool {
	return command.Pulse == nil || p.sent(command, stopSequences...)
}

// checkStops checks that each stop sequence sends the stop of each Command. noCommand has the errors of the sequences that send neither a
// Command nor a Trigger, and missing the others.
func (p commandPlan) checkStops() (noCommand, missing field.ErrorList) {
	commands := slices.DeleteFunc(slices.Clone(p.commands), func(command *Tag) bool { return !p.needsStop(command) })
	for _, name := range stopSequences {
		// hold and abort are optional, because the steps of stop replace them.
		omitted := name != v1alpha1.SequenceStop && len(p.Logic.Sequences.Declared(name)) == 0
		if omitted || p.incomplete.Has(name) {
			continue
		}
		isEvent := func(w tagWrite) bool { return w.tag.Role == v1alpha1.TagRoleCommand && w.sends() }
		if errs := p.checkSendsStops(name, commands); p.anyWrite(isEvent, name) {
			missing = append(missing, errs...)
		} else {
			noCommand = append(noCommand, errs...)
		}
	}
	if !p.incomplete.HasAny(stopSequences...) {
		missing = append(missing, p.checkAmbiguousStops(commands)...)
	}
	return noCommand, append(p.checkStoppedBy(), missing...)
}

// checkSendsStops returns an error for each Command with stoppedBy, and for each group of other Commands, that a sequence does not stop.
func (p commandPlan) checkSendsStops(name v1alpha1.SequenceName, commands []*Tag) (errs field.ErrorList) {
	path := field.NewPath("spec", "sequences", string(name))
	ends := func(stop *Tag) bool { return stop.SafeValue != nil || p.sent(stop, name) }
	reported := sets.New[commandGroup]()
	// The Commands of start come first, so that the error of a group names its start button.
	var started []*Tag
	for _, w := range p.writes[v1alpha1.SequenceStart] {
		if slices.Contains(commands, w.tag) && !slices.Contains(started, w.tag) {
			started = append(started, w.tag)
		}
	}
	others := slices.DeleteFunc(slices.Clone(commands), func(command *Tag) bool { return slices.Contains(started, command) })
	for _, command := range slices.Concat(started, others) {
		var problem string
		switch stops := p.stopsOf(command); {
		case slices.ContainsFunc(stops, ends):
			continue
		case len(command.stoppedBy) > 0 && len(stops) == 0:
			problem = fmt.Sprintf("tag %s is a Command, so %s must send its stop. Correct its stoppedBy", command.Path(), name)
		case len(command.stoppedBy) > 0 && p.sent(command, stopSequences...) && !p.starts(command):
			problem = fmt.Sprintf("tag %s is a stop command: move its stoppedBy to the Command that starts the equipment", command.Path())
		case len(command.stoppedBy) > 0:
			problem = fmt.Sprintf("%s must stop Command %s: add a step that writes %s", name, command.Path(), stops[0].Path())
		case reported.Has(groupOf(command)):
			continue
		default:
			reported.Insert(groupOf(command))
			problem = fmt.Sprintf("tag %s is a Command, so %s must send its stop. "+
				"If the stop is an Output, or in another ControlModule or device, name it in the tag's stoppedBy. %s",
				command.Path(), name, orTrigger)
		}
		err := field.Required(path, problem).WithOrigin(command.ControlModule)
		if slices.ContainsFunc(command.stoppedBy, p.mayComeLater) {
			err.Type = field.ErrorTypeNotFound
		}
		errs = append(errs, err)
	}
	return errs
}

// checkAmbiguousStops requires stoppedBy if a group has several Commands that no stop sequence sends. They may start different equipment.
func (p commandPlan) checkAmbiguousStops(commands []*Tag) (errs field.ErrorList) {
	unsent := slices.DeleteFunc(slices.Clone(commands), func(command *Tag) bool { return p.sent(command, stopSequences...) })
	count := map[commandGroup]int{}
	for _, command := range unsent {
		count[groupOf(command)]++
	}
	for _, command := range unsent {
		// A Command without any stop has its own error.
		if len(command.stoppedBy) == 0 && count[groupOf(command)] > 1 && len(p.stopsOf(command)) > 0 {
			errs = append(errs, field.Required(stoppedByOf(command), fmt.Sprintf(
				`its ControlModule has several Commands that can start equipment. Give %s its stop, as in "stoppedBy: [%s/TAG]". %s`,
				command.Name, command.ControlModule, orTrigger)).WithOrigin(command.ControlModule))
		}
	}
	return errs
}

// checkStoppedBy checks that each entry of stoppedBy is a tag that can stop equipment.
func (p commandPlan) checkStoppedBy() (errs field.ErrorList) {
	for _, command := range p.commands {
		for i, path := range command.stoppedBy {
			if p.writable[runtimeapi.ParseTagKey(path)].canStop() {
				continue
			}
			err := field.Invalid(stoppedByOf(command).Index(i), physicalrules.Cut(path),
				"must be a Command, a Trigger or an Output of this Unit: correct the name, or apply its ControlModule")
			if p.mayComeLater(path) {
				err.Type = field.ErrorTypeNotFound
			}
			errs = append(errs, err)
		}
	}
	return errs
}

// mayComeLater reports whether the ControlModule of a tag is missing. Admission tolerates errors of the type field.ErrorTypeNotFound.
func (p commandPlan) mayComeLater(path string) bool {
	return !p.controlModules.Has(runtimeapi.ParseTagKey(path).ControlModule)
}

func stoppedByOf(command *Tag) *field.Path { return field.NewPath("tag "+command.Path(), "stoppedBy") }

// isCommand reports whether a tag is a Command, and not a Trigger.
func (t *Tag) isCommand() bool { return t.Role == v1alpha1.TagRoleCommand && !t.trigger }

// canStop reports whether a tag is a Command, a Trigger or an Output. t may be nil.
func (t *Tag) canStop() bool {
	return t != nil && (t.Role == v1alpha1.TagRoleCommand || t.SafeValue != nil)
}
