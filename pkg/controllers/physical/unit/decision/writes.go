package decision

import (
	"cmp"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// status.writes has the last value that was written to each tag, so that a new runtime knows which values the devices should have.
// The API server adds the writes that users request. This file adds the writes of sequence steps, and removes the entries that no longer
// apply.
//
// The role of a tag decides how long its entry applies. A Setpoint keeps its value when the Unit stops, and an Output gets its safe value.

// setWrites sets status.writes for the current state. Decide calls it twice: before a state change, to record the last steps of the
// sequence that ends, and afterwards, to remove the entries that do not apply in the new state.
func (b *statusBuilder) setWrites() {
	writes := b.withSequenceWrites(b.status.Writes)
	// KeptWrites limits the size of the list.
	b.status.Writes = plantconfig.KeptWrites(slices.DeleteFunc(writes, b.writeIsObsolete))
}

// writeIsObsolete reports whether an entry of status.writes no longer applies in the current state.
func (b *statusBuilder) writeIsObsolete(write v1alpha1.TagWriteRecord) bool {
	notOperating := isa88.Holds(b.state()) || b.state() == isa88.Idle
	switch tag := b.TagOf(write.Tag); v1alpha1.RoleOf(tag.Role, tag.SafeValue) {
	case v1alpha1.TagRoleSetpoint:
		return false
	case v1alpha1.TagRoleOutput:
		// Drop even a pending write, because the safe value overwrites it.
		return notOperating
	case v1alpha1.TagRoleCommand:
		// Keep the entry during the run. It shows that the device may have been started, so users must not take it out of service.
		return notOperating && write.Outcome != v1alpha1.WritePending
	default:
		// No runtime needs the last value of a tag with any other role, so keep the entry only until the write has a result.
		return write.Outcome != v1alpha1.WritePending
	}
}

// withSequenceWrites returns the writes, updated with the steps of the present sequence. That overwrites no newer entry of a user, because
// users cannot write during a sequence.
//
// status.sequence lags behind the runtime, so a step that has not ended there may or may not have written its tag. The value of such a tag
// is unknown, and its entry is removed. The tag gets a new entry when the last step that writes it has ended.
func (b *statusBuilder) withSequenceWrites(writes []v1alpha1.TagWriteRecord) []v1alpha1.TagWriteRecord {
	name := b.status.State.Sequence()
	sequence := b.status.Sequence
	// The writes of the hold, stop and abort sequences are not recorded.
	if name.Stops() || !plantconfig.HasSteps(b.Unit, b.status.State) {
		return writes
	}
	// Ignore the progress of another sequence. A runtime that has held the Unit by itself already reports the sequence of that hold.
	if sequence != nil && sequence.Name != name {
		return writes
	}
	parameters := ptr.Deref(b.status.Run, v1alpha1.UnitRun{}).Parameters
	steps := plantconfig.LogicOf(&b.Unit.Spec).With(parameters).Sequences.Steps(name)
	for i, step := range steps {
		// Only the last step that writes a tag counts.
		if step.Write == nil || plantconfig.WritesTag(steps[i+1:], step.Write.Tag) {
			continue
		}
		if stepEnded(sequence, i) {
			writes = b.withFinishedWrite(writes, step.Write)
		} else {
			writes = slices.DeleteFunc(writes, isWriteOf(step.Write.Tag))
		}
	}
	return writes
}

// withFinishedWrite replaces the entries of a tag by the write of a step, unless the newest entry already has that value.
func (b *statusBuilder) withFinishedWrite(writes []v1alpha1.TagWriteRecord, step *v1alpha1.WriteStep) []v1alpha1.TagWriteRecord {
	if i := slices.IndexFunc(writes, isWriteOf(step.Tag)); i >= 0 && writes[i].Value == step.Value {
		return writes
	}
	writes = slices.DeleteFunc(writes, isWriteOf(step.Tag))
	return slices.Insert(writes, 0, v1alpha1.TagWriteRecord{
		Tag: step.Tag, Value: step.Value, Outcome: v1alpha1.WriteDone,
		RequestedAt: &metav1.MicroTime{Time: b.Now.Truncate(time.Microsecond)},
	})
}

func isWriteOf(tag string) func(v1alpha1.TagWriteRecord) bool {
	return func(write v1alpha1.TagWriteRecord) bool { return write.Tag == tag }
}

// stepEnded reports whether a sequence, which may be nil, has finished the step with an index. The index counts from 0. sequence.Step is
// the step in progress, and counts from 1.
func stepEnded(sequence *v1alpha1.SequenceStatus, index int) bool {
	if sequence == nil {
		return false
	}
	return sequence.Phase == v1alpha1.SequenceDone || index+1 < int(sequence.Step)
}

// unwrittenBlockers returns a blocker for each Setpoint that an interrupted start sequence may not have written, and that the restart
// sequence does not write. Its device may still have the value of the previous run.
func (b *statusBuilder) unwrittenBlockers() []v1alpha1.UnitBlocker {
	start := b.Unit.Spec.Sequences.Steps(v1alpha1.SequenceStart)
	restart := b.Unit.Spec.Sequences.Steps(v1alpha1.SequenceRestart)
	var all []v1alpha1.UnitBlocker
	for i, step := range start {
		// Check each tag once, at its last step. Skip the tags that the restart sequence will write anyway.
		if step.Write == nil || plantconfig.WritesTag(slices.Concat(start[i+1:], restart), step.Write.Tag) {
			continue
		}
		path := step.Write.Tag
		if b.lacksSetpointWrite(path) {
			all = append(all, v1alpha1.UnitBlocker{
				Reason: v1alpha1.ReasonValueLost, Object: path,
				Message: "the start sequence may not have written " + path + ", and the restart sequence does not",
			})
		}
	}
	return all
}

// lacksSetpointWrite reports whether a tag is a Setpoint that must keep its written value, but has no entry in status.writes.
// The tags of a device that is out of service do not count.
func (b *statusBuilder) lacksSetpointWrite(path string) bool {
	tag := b.TagOf(path)
	if slices.ContainsFunc(b.Modules, func(m Module) bool { return m.Name == tag.IOModuleRef.Name && b.outOfService(m) }) {
		return false
	}
	// Only the policy Rewrite demands that the device keeps the written value.
	policy := cmp.Or(tag.OnDifference, v1alpha1.DifferenceRewrite)
	if tag.Role != v1alpha1.TagRoleSetpoint || policy != v1alpha1.DifferenceRewrite {
		return false
	}
	return !slices.ContainsFunc(b.status.Writes, isWriteOf(path))
}

// writtenOf returns the last value of each tag in status.writes, unless its write is still pending.
func writtenOf(unit *v1alpha1.Unit) []runtimeapi.WrittenValue {
	var written []runtimeapi.WrittenValue
	// The writes are newest first, so only the first entry of each tag counts.
	seen := map[string]bool{}
	for _, write := range unit.Status.Writes {
		uncertain := write.Outcome == v1alpha1.WriteUncertain
		finished := write.Outcome == v1alpha1.WriteDone || uncertain
		if finished && !seen[write.Tag] {
			value := runtimeapi.TagWrite{TagKey: runtimeapi.ParseTagKey(write.Tag), Value: write.Value}
			written = append(written, runtimeapi.WrittenValue{TagWrite: value, Uncertain: uncertain})
		}
		seen[write.Tag] = true
	}
	return written
}
