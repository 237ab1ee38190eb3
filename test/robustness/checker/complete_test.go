package checker

import (
	"slices"
	"testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// Req: S-13
func TestOnlyDuplicateOutputsMayStaySkipped(t *testing.T) {
	// The first output has a second tag until it is corrected. The Unit stops from Idle at second 20, and writes to points.
	stopped := func(corrected float64, reason string, points ...int) *script {
		s := newScript()
		s.Commands = nil
		s.Versions = s.Versions[:len(s.Versions)-1]
		s.command(20, v1alpha1.CommandStop).state(20, v1alpha1.UnitStopped, no)
		s.Versions[len(s.Versions)-1].Object.(*v1alpha1.Unit).Status.Conditions[0].Reason = reason
		for _, point := range points {
			s.record(20, devices.Write, point, 5)
		}
		duplicate := s.tags.DeepCopy()
		duplicate.Name = "duplicate"
		duplicate.Spec.Tags = duplicate.Spec.Tags[:1]
		s.Versions = append(s.Versions,
			history.Version{At: at(5), Object: duplicate}, history.Version{At: at(corrected), Object: duplicate, Deleted: true})
		s.raises(21, v1alpha1.ReasonNotSafe)
		slices.SortStableFunc(s.Versions, func(a, b history.Version) int { return a.At.Compare(b.At) })
		return s
	}
	const skipped = v1alpha1.ReasonSafeValuesSkipped
	changed := func(change func(*v1alpha1.ControlModuleSpec)) *script {
		s := stopped(30, skipped, 0, 1)
		duplicate := find(s.Versions, func(v history.Version) bool { return v.Deleted })
		change(&duplicate.Object.(*v1alpha1.ControlModule).Spec)
		return s
	}
	checkScripts(t, map[string]expectation{
		"tag without a Unit":    {changed(func(spec *v1alpha1.ControlModuleSpec) { spec.UnitRef.Name = "other" }), ""},
		"unknown address":       {changed(func(spec *v1alpha1.ControlModuleSpec) { spec.Tags[0].Address = "other" }), "Complete/confirmed"},
		"corrected in the stop": {stopped(30, skipped, 0, 1), ""},
		"never written":         {stopped(30, skipped, 1), ""},
		"corrected before":      {stopped(10, skipped, 0, 1), "Complete/confirmed"},
		"other reason":          {stopped(30, v1alpha1.ReasonSafeValuesRefused, 0, 1), "Complete/confirmed"},
		"other output":          {stopped(30, skipped, 0), "Complete/written"},
	})
}

// Req: S-24
func TestStatusClaimsOnlyAcceptedWrites(t *testing.T) {
	// The first output never reaches its safe value.
	held := func(fate devices.WriteQuirk, message string) *script {
		s := newScript().hold(no, 0, 1)
		s.Versions[len(s.Versions)-1].Object.(*v1alpha1.Unit).Status.Conditions[0].Message = message
		s.Devices[0].Record[0].Fate = fate
		s.Devices[0].Record[0].Value = 0
		s.To = at(52)
		return s
	}
	const latched = "the stop has failed: m/a did not keep its safe value: wrote 5, but the device reported 0"
	const differs = "safe values are missing: m/a of plc (wrote 5, but the device reported 0)"
	checkScripts(t, map[string]expectation{
		"discarded":           {held(devices.DiscardWrites, latched), ""},
		"refused and named":   {held(devices.RefuseWrites, "m/a of plc (the device refuses it)"), ""},
		"refused and latched": {held(devices.RefuseWrites, latched), "True/wrote"},
		"refused":             {held(devices.RefuseWrites, differs), "True/wrote"},
		"ignored":             {held(devices.IgnoreWrites, differs), "True/wrote"},
	})
}
