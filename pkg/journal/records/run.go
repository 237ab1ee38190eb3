package records

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/duration"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/difference"
)

// OpenRun returns the id of a Unit's run, or "" if it has none or that is finished.
func OpenRun(unit *physical.Unit) string {
	if unit.Status.Run == nil || meta.IsStatusConditionTrue(unit.Status.Conditions, physical.ConditionRunFinished) {
		return ""
	}
	return unit.Status.Run.ID
}

// RunSuffix returns the suffix that all run IDs of a Unit have. It shows which Unit a run belongs to, so that the runtime of another Unit
// cannot add records to the run.
func RunSuffix(unit types.UID) string {
	sum := sha256.Sum256([]byte(unit))
	return hex.EncodeToString(sum[:3])
}

// runBegins returns the first records of a run.
func (c Change) runBegins(unit *physical.Unit, command *physical.UnitCommandRecord) []*record {
	began := &record{
		Type: physical.RecordRun, Action: physical.ActionBegan, Subject: unit.Status.Run.BatchID,
		Actor: command.Actor, Reason: command.Reason, CorrelationID: command.ID,
	}
	if began.Subject != "" {
		// Name the batch as the record's object, so that users can find its runs with the field selectors object.kind and object.name.
		began.Object = &physical.RecordObject{Kind: "Batch", Name: began.Subject}
	}
	// Set the actor, so that the journal charges this large record to the user's budget of space.
	rules := &record{
		Type: physical.RecordRun, Action: physical.ActionRules, Actor: command.Actor, CorrelationID: command.ID, Changes: c.rules(unit),
	}
	keepChanges(rules, maxListed)
	found := []*record{began, rules}
	for _, alarm := range c.Alarms() {
		if alarm.Active() && slices.Contains(c.affectedUnits(&alarm), unit.Name) {
			found = append(found, alarmRecord(physical.ActionActive, &alarm))
		}
	}
	return found
}

// rules lists the settings that govern a run, such as interlocks, steps and safe values, each with a name and a sentence. The many
// settings of tags come last, because the caller cuts a long list.
func (c Change) rules(unit *physical.Unit) []physical.RecordChange {
	var rules []physical.RecordChange
	add := func(name, text string) { rules = append(rules, physical.RecordChange{Field: name, To: text}) }
	spec := &unit.Spec
	for _, interlock := range spec.Interlocks {
		add("interlock "+interlock.Name, c.describeInterlock(&interlock, unit.BypassAt(interlock.Name, c.Time)))
	}
	for _, o := range unit.Status.TimedOverrides {
		if o.Type == physical.OverrideUnlock && o.ActiveAt(c.Time) {
			add("unlock for "+o.Subject, c.describeOverride(&o))
		}
	}
	if spec.CompleteWhen != nil {
		add("complete when", spec.CompleteWhen.Describe())
	}
	for _, condition := range spec.SafeWhen {
		add("safe when", condition.Describe()+c.describeBypass(unit.BypassAt(condition.Tag, c.Time)))
	}
	if spec.SafeWithin != nil {
		add("safe within", spec.SafeWithin.Duration.String())
	}
	if spec.UnknownHoldAfter != nil {
		add("hold for an Unknown device", "after "+spec.UnknownHoldAfter.Duration.String())
	}
	controlModules, modules := c.Declarations(unit.Name)
	for _, module := range modules {
		if out := module.OutOfServiceAt(c.Time); out != nil {
			add("device "+module.Name, "out of service "+c.describeOverride(out))
		}
	}
	for _, name := range physical.SequenceNames() {
		for i, step := range spec.Sequences.Declared(name) {
			add(fmt.Sprintf("%s step %d", name, i+1), step.Describe())
		}
	}
	for _, controlModule := range controlModules {
		for i := range controlModule.Spec.Tags {
			tag := &controlModule.Spec.Tags[i]
			if tag.SafeValue != nil {
				add("safe value of "+controlModule.Name+"/"+tag.Name, *tag.SafeValue)
			}
			if tag.Alarm != nil {
				add("alarm of "+controlModule.Name+"/"+tag.Name, describeAlarm(tag.Alarm))
			}
		}
	}
	return rules
}

func (c Change) describeInterlock(interlock *physical.Interlock, bypass *physical.TimedOverride) string {
	text := interlock.Describe()
	if interlock.Armed == physical.ArmedRunning {
		text += "; only while Running"
	}
	if len(interlock.Allows) > 0 {
		text += "; a manual run may write " + strings.Join(interlock.Allows, ", ")
	}
	if interlock.Manual == physical.ManualIgnore {
		text += "; ignored in a manual run"
	}
	return text + c.describeBypass(bypass)
}

// describeBypass returns the end of the sentence about a condition. The bypass may be nil.
func (c Change) describeBypass(bypass *physical.TimedOverride) string {
	if bypass == nil {
		return ""
	}
	return "; BYPASSED " + c.describeOverride(bypass)
}

func (c Change) describeOverride(o *physical.TimedOverride) string {
	return fmt.Sprintf("for another %s (%s)", duration.HumanDuration(o.Until.Sub(c.Time)), o.Reason)
}

// describeAlarm returns the settings of an alarm without its strings, such as "high 80, delay 10s, priority Low".
func describeAlarm(alarm *physical.TagAlarm) string {
	var settings []string
	for _, setting := range difference.Changes(nil, *alarm) {
		if _, name, _ := strings.Cut(setting.Member, "."); !slices.Contains([]string{"summary", "instruction", "delay"}, name) {
			settings = append(settings, setting.Path+" "+setting.To)
		}
	}
	return strings.Join(append(settings, "delay "+alarm.EffectiveDelay().String()), ", ")
}
