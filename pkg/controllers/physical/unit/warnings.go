package unit

import (
	"slices"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// maxWarningList is the length of the names in one warning, in bytes.
const maxWarningList = 80

// warnings returns the warnings of a START or RESTART that is about to be executed.
func (d *draft) warnings(c *v1alpha1.UnitCommandRecord) []v1alpha1.CommandWarning {
	var alarms []string
	reported := d.runtime.reported.Alarms
	// The runtime lists the active alarms first, except those that follow from another problem. Only these first ones get a warning.
	if end := slices.IndexFunc(reported, func(a runtimeapi.Alarm) bool { return !a.Active() || a.IsConsequence() }); end >= 0 {
		reported = reported[:end]
	}
	// The limit in bytes also bounds the number of names that a warning can show, so the other alarms are only counted.
	for _, a := range reported[:min(len(reported), maxWarningList)] {
		alarms = append(alarms, notice.Printable(a.Summary, maxReportedText))
	}
	var all []v1alpha1.CommandWarning
	add := func(reason, problem string, names []string, unlisted int) {
		if len(names) > 0 {
			all = append(all, v1alpha1.CommandWarning{Reason: reason, Message: problem + ": " + listNames(names, unlisted)})
		}
	}
	heldInStart := d.status.Hold != nil && d.status.Hold.PreviousState == v1alpha1.UnitStarting
	automaticRestart := c.Command == v1alpha1.CommandRestart && c.ManualFor == nil
	if heldInStart && automaticRestart {
		all = append(all, v1alpha1.CommandWarning{
			Reason: v1alpha1.ReasonStartUnfinished, Message: "the start sequence did not end, and RESTART does not continue it",
		})
	}
	add(v1alpha1.ReasonAlarmsActive, "active alarms", alarms, len(reported)-len(alarms))
	add(v1alpha1.ReasonBypassed, "bypassed", d.unit.BypassedAt(d.now.Time), 0)
	add(v1alpha1.ReasonWrittenByOtherTag, "a Unit in another namespace writes the same endpoint and address as",
		qualifiedNames(d.writtenElsewhere), 0)
	return all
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
