package view

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// namedInBanner is the largest number of abnormal Units that the banner names.
const namedInBanner = 4

// UnitSummary is what an operator sees of a Unit at a glance.
type UnitSummary struct {
	Name  string `json:"name"`
	State string `json:"state"`
	// Priority is that of the most urgent active alarm. Unacknowledged is true if an active alarm waits for an operator.
	Priority       int  `json:"priority,omitempty"`
	Unacknowledged bool `json:"unacknowledged,omitempty"`
	// NotSafe is true if the equipment should be safe, and is not known to be.
	NotSafe bool `json:"notSafe,omitempty"`
	// ManualUntil is the end of the manual run, or 0.
	ManualUntil int64 `json:"manualUntil,omitempty"`
	// Mark is F if a device of the Unit has failed, ? if a device or the runtime is unresponsive, and C if a device is halted or out
	// of service.
	Mark Mark `json:"mark,omitempty"`
	// Abnormal is true if the Unit has any of these or a pending stop, or is held or aborted.
	Abnormal bool `json:"abnormal,omitempty"`
}

// AbnormalUnits are the Units that every page announces.
type AbnormalUnits struct {
	// First has the most urgent ones, and Count counts all.
	First []UnitSummary `json:"first,omitempty"`
	Count int           `json:"count"`
}

func unitSummaryOf(s *snapshot.Site, a *alarms, unit *physical.Unit, now time.Time) UnitSummary {
	summary := UnitSummary{Name: unit.Name, State: plantconfig.DisplayState(unit), Mark: markOfUnit(s, unit, now)}
	// Ignore HoldPlanOutdated, because it occurs for a moment after each edit. If it lasts, an alarm sets NotSafe in the loop below.
	if safe := frontend.SafeState(unit); safe != nil && safe.Reason != physical.ReasonHoldPlanOutdated {
		summary.NotSafe = safe.Status == metav1.ConditionFalse
	}
	for _, alarm := range a.active(unit.Name) {
		// Keep the priority of the first alarm, because the most urgent one comes first.
		summary.Priority = cmp.Or(summary.Priority, alarm.Priority)
		summary.Unacknowledged = summary.Unacknowledged || alarm.State == physical.AlarmUnacknowledged
		summary.NotSafe = summary.NotSafe || alarm.NotSafe
	}
	if manual := plantconfig.ManualRun(&unit.Status); manual != nil {
		summary.ManualUntil = milliseconds(&manual.Until)
	}
	switch unit.Status.State {
	case physical.UnitHolding, physical.UnitHeld, physical.UnitAborting, physical.UnitAborted:
		summary.Abnormal = true
	default:
		// A normal Unit has only a name and a state: no alarm, no unsafe equipment, no manual run and no mark.
		normal := UnitSummary{Name: summary.Name, State: summary.State}
		summary.Abnormal = summary != normal || len(unit.Status.PendingStops()) > 0
	}
	return summary
}

// markOfUnit returns the worst mark of the devices and the runtime of a Unit, or "".
func markOfUnit(s *snapshot.Site, unit *physical.Unit, now time.Time) Mark {
	var marks []Mark
	for _, name := range s.Needs[unit.Name] {
		if module := s.Modules[name]; module != nil {
			outOfService := module.OutOfServiceAt(now) != nil
			marks = append(marks, markOf(module, outOfService))
		}
	}
	if meta.IsStatusConditionFalse(unit.Status.Conditions, physical.ConditionRuntimeReady) {
		marks = append(marks, MarkUnknown)
	}
	for _, mark := range []Mark{MarkFailure, MarkUnknown, MarkFunctionCheck} {
		if slices.Contains(marks, mark) {
			return mark
		}
	}
	return ""
}

// markTextOf explains the mark of a Unit. C has several causes, and a device that has stopped by itself comes first.
func markTextOf(s *snapshot.Site, unit *physical.Unit, mark Mark, now time.Time) string {
	for _, name := range s.Needs[unit.Name] {
		const outOfService = false
		module := s.Modules[name]
		if mark != MarkFunctionCheck || module == nil || module.OutOfServiceAt(now) != nil || markOf(module, outOfService) != mark {
			continue
		}
		if module.Status.Reason == string(driver.ReasonProgramStopped) {
			return "program stopped"
		}
		return "device not running"
	}
	return map[Mark]string{MarkFailure: "device failed", MarkUnknown: "no contact", MarkFunctionCheck: "out of service"}[mark]
}

// AbnormalUnitsOf puts unsafe Units first, and then those with the most urgent alarms, in the order of the list of alarms.
func AbnormalUnitsOf(s *snapshot.Site, now time.Time) AbnormalUnits {
	a := sortedAlarms(s)
	var all []UnitSummary
	rank := map[string]int{}
	for name, unit := range s.Units {
		summary := unitSummaryOf(s, a, unit, now)
		if !summary.Abnormal {
			continue
		}
		all = append(all, summary)
		switch {
		case summary.NotSafe:
			rank[name] = -1
		case summary.Priority == 0:
			rank[name] = len(a.list) // Units without an alarm come last.
		default:
			rank[name] = a.ofUnit[name][0].position
		}
	}
	slices.SortFunc(all, func(x, y UnitSummary) int {
		return cmp.Or(cmp.Compare(rank[x.Name], rank[y.Name]), cmp.Compare(x.Name, y.Name))
	})
	return AbnormalUnits{First: slices.Clone(all[:min(len(all), namedInBanner)]), Count: len(all)}
}
