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
	"github.com/fieldplane/fieldplane/pkg/shortlist"
)

// maxWarningList is the length of the names in one warning, in bytes. All warnings fit into one message.
const maxWarningList = 80

// withWarnings adds warnings to the message of a command that runs the Unit. A long message never hides them.
func (d *draft) withWarnings(message string, c *v1alpha1.UnitCommandRecord) string {
	var alarms, late, bypassed []string
	for _, i := range d.unit.Spec.Interlocks {
		if i.BypassedAt(d.now.Time) {
			bypassed = append(bypassed, i.Name)
		}
	}
	for _, a := range d.status.Alarms {
		alarms = append(alarms, fmt.Sprintf("%s/%s %s", a.ControlModule, a.Name, a.Message))
	}
	for _, m := range d.modules {
		if m.faultTime > effective.MaxFaultTime {
			late = append(late, fmt.Sprintf("%s %s", m.name, m.faultTime))
		}
	}
	warnings := warning("active alarms", alarms, int(d.status.AlarmCount)-len(alarms))
	warnings += warning("bypassed interlocks", bypassed, 0)
	unchanged := "these outputs have no hold value, so HOLD does not change them"
	if effective.HasSteps(d.unit, isa88.Holding) {
		unchanged = "these outputs have no hold value, and no step for HOLD, STOP or ABORT"
	}
	warnings += warning(unchanged, qualifiedNames(d.withoutHoldValue), 0)
	warnings += warning("a Unit in another namespace writes the same endpoint and address as", qualifiedNames(d.writtenElsewhere), 0)
	warnings += warning(fmt.Sprintf("these devices are Fault only after more than %s of silence", effective.MaxFaultTime), late, 0)
	if c.Command == v1alpha1.CommandStart && !d.hasStartedBefore() {
		warnings += warning("without an interlock with unchangedFor, a stopped program would go unnoticed in", d.unwatchedPrograms(), 0)
	}
	return notice.Cut(message, notice.Max-len(warnings)) + warnings
}

func (d *draft) hasStartedBefore() bool {
	return slices.ContainsFunc(d.status.RecentCommands, func(c v1alpha1.UnitCommandRecord) bool {
		return c.Command == v1alpha1.CommandStart && c.Outcome == v1alpha1.CommandDone
	})
}

// unwatchedPrograms returns the modules that the Unit relies on, and that show a stopped program neither by a mode nor by a heartbeat.
func (d *draft) unwatchedPrograms() []string {
	var names []string
	for _, m := range d.modules {
		if m.connection.connected && !m.connection.reportsMode && slices.Contains(d.withoutHeartbeat, m.name) {
			names = append(names, m.name)
		}
	}
	return names
}

// warning returns a warning with the first names, or "" without names. It counts the other names and the unlisted ones.
func warning(problem string, names []string, unlisted int) string {
	if len(names) == 0 {
		return ""
	}
	shown := 1
	for shown < len(names) && len(strings.Join(names[:shown+1], ", ")) <= maxWarningList {
		shown++
	}
	list := notice.Cut(strings.Join(names[:shown], ", "), maxWarningList)
	omitted := len(names) - shown + max(unlisted, 0)
	return fmt.Sprintf("; warning: %s: %s", problem, shortlist.AndMore(list, omitted))
}

func qualifiedNames(tags []runtimeapi.TagKey) []string {
	var names []string
	for _, tag := range tags {
		names = append(names, tag.Path())
	}
	return names
}
