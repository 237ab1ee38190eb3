package decision

import (
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

const (
	// maxWarningList is the length of the names in one warning, in bytes.
	maxWarningList = 80
	// maxTrueBypasses is the number of bypassed interlocks that get their own warning.
	maxTrueBypasses = 4
)

// warnings returns the warnings of a START or RESTART that is about to be executed.
func (b *statusBuilder) warnings(c *v1alpha1.UnitCommandRecord) []v1alpha1.CommandWarning {
	alarms, unlistedAlarms := b.activeAlarms()
	all, otherBypasses := b.bypassWarnings()
	add := func(reason, problem string, names []string, unlisted int) {
		if len(names) > 0 {
			all = append(all, v1alpha1.CommandWarning{Reason: reason, Message: problem + ": " + listNames(names, unlisted)})
		}
	}
	heldInStart := b.status.Hold != nil && b.status.Hold.PreviousState == v1alpha1.UnitStarting
	automaticRestart := c.Command == v1alpha1.CommandRestart && c.ManualFor == nil
	if heldInStart && automaticRestart {
		all = append(all, v1alpha1.CommandWarning{
			Reason: v1alpha1.ReasonStartUnfinished, Message: "the start sequence did not end, and RESTART does not continue it",
		})
	}
	if lasted := describeTime(b.Unit, ptr.Deref(b.permissive(), runtimeapi.Permissive{}).Count); lasted != "" && automaticRestart {
		all = append(all, v1alpha1.CommandWarning{Reason: v1alpha1.ReasonTimeContinues, Message: lasted + ", and continues from there"})
	}
	add(v1alpha1.ReasonAlarmsActive, "active alarms", alarms, unlistedAlarms)
	add(v1alpha1.ReasonBypassed, "bypassed", otherBypasses, 0)
	add(v1alpha1.ReasonWrittenByOtherTag, "a Unit in another namespace writes the same endpoint and address as",
		xslices.Map(b.WrittenElsewhere, runtimeapi.TagKey.Path), 0)
	return all
}

// bypassWarnings returns a warning with the values of each bypassed interlock whose condition is true, and the names of the other bypasses.
func (b *statusBuilder) bypassWarnings() (warnings []v1alpha1.CommandWarning, others []string) {
	stillTrue := ptr.Deref(b.permissive(), runtimeapi.Permissive{}).StillTrue
	for _, name := range b.Unit.BypassedAt(b.Now.Time) {
		if stillTrue[name] == "" || len(warnings) == maxTrueBypasses {
			others = append(others, name)
			continue
		}
		message := plantconfig.BypassWarning(name, notice.Printable(stillTrue[name], maxReportedText))
		warnings = append(warnings, v1alpha1.CommandWarning{Reason: v1alpha1.ReasonBypassed, Message: message})
	}
	return warnings, others
}

// activeAlarms returns the summaries of the first active alarms, and the number of further ones. It leaves out alarms that only follow
// from another problem.
func (b *statusBuilder) activeAlarms() (summaries []string, unlisted int) {
	// The runtime sorts ended alarms and consequences to the end of its list, so cut the list at the first of them.
	alarms := b.Runtime.Reported.Alarms
	if end := slices.IndexFunc(alarms, func(a runtimeapi.Alarm) bool { return !a.Active() || a.IsConsequence() }); end >= 0 {
		alarms = alarms[:end]
	}
	// Each summary takes at least one byte, so a warning can never show more summaries than it has bytes.
	const maxSummaries = maxWarningList
	for _, a := range alarms[:min(len(alarms), maxSummaries)] {
		summaries = append(summaries, notice.Printable(a.Summary, maxReportedText))
	}
	return summaries, len(alarms) - len(summaries)
}

// listNames joins as many names as fit into maxWarningList, at least one, and appends the number of omitted names. unlisted is the number
// of names that the caller has already omitted.
func listNames(names []string, unlisted int) string {
	shown := 1
	for shown < len(names) && len(strings.Join(names[:shown+1], ", ")) <= maxWarningList {
		shown++
	}
	list := texts.ShortenBytes(strings.Join(names[:shown], ", "), maxWarningList)
	omitted := len(names) - shown + max(unlisted, 0)
	return shortlist.AndMore(list, omitted)
}
