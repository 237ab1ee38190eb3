package unit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// maxWarningList is the length of the names in one warning, in bytes.
const maxWarningList = 80

// warnings returns the warnings of a START or RESTART that is about to be executed.
func (d *draft) warnings(c *v1alpha1.UnitCommandRecord) []v1alpha1.CommandWarning {
	var alarms, late, bypassed []string
	for _, i := range d.unit.Spec.Interlocks {
		if i.BypassedAt(d.now.Time) {
			bypassed = append(bypassed, i.Name)
		}
	}
	reported := d.runtime.reported.Alarms
	for _, a := range reported[:min(len(reported), maxWarningList)] {
		alarms = append(alarms, notice.Printable(a.Path()+" "+a.Message, maxReportedText))
	}
	for _, m := range d.modules {
		if m.faultTime > effective.MaxFaultTime {
			late = append(late, fmt.Sprintf("%s %s", m.name, m.faultTime))
		}
	}
	var all []v1alpha1.CommandWarning
	add := func(reason, problem string, names []string, unlisted int) {
		if len(names) > 0 {
			all = append(all, v1alpha1.CommandWarning{Reason: reason, Message: problem + ": " + listNames(names, unlisted)})
		}
	}
	heldInStart := d.status.Hold != nil && d.status.Hold.PreviousState == v1alpha1.UnitStarting
	if heldInStart && c.Command == v1alpha1.CommandRestart {
		all = append(all, v1alpha1.CommandWarning{
			Reason: v1alpha1.ReasonStartUnfinished, Message: "the start sequence did not end, and RESTART does not continue it",
		})
	}
	add(v1alpha1.ReasonAlarmsActive, "active alarms", alarms, len(reported)-len(alarms))
	add(v1alpha1.ReasonBypassed, "bypassed interlocks", bypassed, 0)
	unchanged := "these outputs have no hold value, so HOLD does not change them"
	if effective.HasSteps(d.unit, isa88.Holding) {
		unchanged = "these outputs have no hold value, and no step for HOLD, STOP or ABORT"
	}
	add(v1alpha1.ReasonNoHoldValue, unchanged, qualifiedNames(d.withoutHoldValue), 0)
	add(v1alpha1.ReasonWrittenElsewhere, "a Unit in another namespace writes the same endpoint and address as",
		qualifiedNames(d.writtenElsewhere), 0)
	add(v1alpha1.ReasonFaultTimeLong, fmt.Sprintf("these devices are Fault only after more than %s of silence", effective.MaxFaultTime),
		late, 0)
	if c.Command == v1alpha1.CommandStart && !d.hasStartedBefore() {
		add(v1alpha1.ReasonProgramUnwatched, "without an interlock with unchangedFor, a stopped program would go unnoticed in",
			d.unwatchedPrograms(), 0)
	}
	return all
}

func (d *draft) hasStartedBefore() bool {
	return slices.ContainsFunc(d.status.RecentCommands, func(c v1alpha1.UnitCommandRecord) bool {
		return c.Command == v1alpha1.CommandStart && c.Outcome == v1alpha1.CommandDone
	})
}

// unwatchedPrograms returns the devices that the Unit relies on, and that show a stopped program neither by a mode nor by a heartbeat.
func (d *draft) unwatchedPrograms() []string {
	var names []string
	for _, m := range d.modules {
		if m.connection.connected && !m.connection.reportsMode && slices.Contains(d.withoutHeartbeat, m.name) {
			names = append(names, m.name)
		}
	}
	return names
}

// listNames returns the first names. It counts the other names and the unlisted ones.
func listNames(names []string, unlisted int) string {
	shown := 1
	for shown < len(names) && len(strings.Join(names[:shown+1], ", ")) <= maxWarningList {
		shown++
	}
	list := notice.Cut(strings.Join(names[:shown], ", "), maxWarningList)
	omitted := len(names) - shown + max(unlisted, 0)
	return shortlist.AndMore(list, omitted)
}

func qualifiedNames(tags []runtimeapi.TagKey) []string {
	var names []string
	for _, tag := range tags {
		names = append(names, tag.Path())
	}
	return names
}
