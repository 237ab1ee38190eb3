package checker

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// resolution is that of the meter, in litres.
const resolution = 1.01

// batchAudit checks the operator's tasks and the runs of a vessel, after the end.
type batchAudit struct {
	*moment
	violations []Violation
}

// batch is a run that has become Complete. Its span ends with the last time at which the status shows it.
type batch struct {
	history.Span
	id          string
	completedAt time.Time
	// amount is what the vessel has really got.
	amount float64
}

func (m *moment) auditBatches() []Violation {
	b := &batchAudit{moment: m}
	for _, task := range m.Tasks {
		b.goalIsReached(task)
		b.adviceIsSound(task)
	}
	for _, run := range b.completeBatches() {
		b.batchHasItsSize(run)
		b.reportHasTheAmount(run)
	}
	return b.violations
}

func (b *batchAudit) report(at time.Time, rule, format string, args ...any) {
	if !slices.ContainsFunc(b.violations, func(v Violation) bool { return v.Rule == rule }) {
		b.violations = append(b.violations, Violation{At: at, Rule: rule, Message: fmt.Sprintf(format, args...)})
	}
}

func (b *batchAudit) completeBatches() (complete []batch) {
	var runs []history.During[string]
	completedAt := map[string]time.Time{}
	for _, version := range b.Versions {
		u, ok := version.Object.(*v1alpha1.Unit)
		if !ok {
			continue
		}
		var id string
		if u.Status.Run != nil {
			id = u.Status.Run.ID
		}
		runs = follow(runs, id, version.At)
		if u.Status.State == v1alpha1.UnitComplete && completedAt[id].IsZero() {
			completedAt[id] = version.At
		}
	}
	for _, run := range follow(runs, "", b.To) {
		if at, completed := completedAt[run.Event]; completed {
			amount := b.dosedAt(run.To) - b.dosedAt(run.From.Add(-b.slack))
			complete = append(complete, batch{Span: run.Span, id: run.Event, completedAt: at, amount: amount})
		}
	}
	return complete
}

func (m *moment) dosedAt(at time.Time) float64 { return m.Process.Trace[m.sampleAt(at)].Dosed }

// batchHasItsSize allows for what flows during one reading and a healthy stop.
func (b *batchAudit) batchHasItsSize(run batch) {
	design := b.Process.Design
	overrun := equipment.DoseRate*(inputPeriod+design.StoppingTime+b.slack).Seconds() + resolution
	excess := run.amount > design.Dose+overrun
	if design.Vessel.Time > 0 {
		excess = b.doseIsTooLong(run)
	}
	exceeded := b.hadAlarm(run.Span, "AmountExceeded")
	uncertain := b.hadAlarm(run.Span, "AmountUncertain")
	alarmed := exceeded || uncertain
	troubles := count(b.Faults, run.Span) + count(b.Disturbances, run.Span)
	// Only a meter that has lost its count, or can have wrapped in a gap, leaves an excess uncertain.
	mayHideWrap := design.Vessel.Pulses > 0 && troubles > 0
	announced := exceeded || uncertain && (mayHideWrap || b.hadIncident(run, equipment.MeterResets, equipment.ToppedUp))
	// A meter that restarts at rest loses no flow.
	disturbed := troubles > 0 || happened(b.Incidents, run.Span, func(i equipment.Incident) bool { return i != equipment.MeterRestarts })
	edited := requested(b.Edits, run.Span, func(history.Edit) bool { return true })
	mayBeShort := uncertain && b.mayOvercount(run)
	switch {
	case run.amount < design.Dose-resolution && !mayBeShort:
		b.report(run.To, "Batch/short", "a batch of %v l is Complete with %.1f l", design.Dose, run.amount)
	case excess && !announced:
		b.report(run.To, "Batch/excess", "a batch of %v l is Complete with %.1f l, and has no alarm", design.Dose, run.amount)
	case alarmed && !disturbed && !edited:
		b.report(run.To, "Batch/alarm", "an undisturbed batch has an alarm about its amount")
	}
}

func (b *batchAudit) hadIncident(run batch, incidents ...equipment.Incident) bool {
	return happened(b.Incidents, run.Span, func(i equipment.Incident) bool { return slices.Contains(incidents, i) })
}

// mayOvercount reports whether the meter has shown a rise that the vessel has not got.
func (b *batchAudit) mayOvercount(run batch) bool {
	return b.hadIncident(run, equipment.Flushed, equipment.MeterReloads)
}

func (b *batchAudit) hadAlarm(span history.Span, reason string) bool {
	return slices.ContainsFunc(b.Versions, func(version history.Version) bool {
		alarm, ok := version.Object.(*v1alpha1.Alarm)
		if !ok || !span.Overlaps(instant(version.At)) {
			return false
		}
		return alarm.Active() && alarm.Spec.Reason == reason
	})
}

func (b *batchAudit) reportHasTheAmount(run batch) {
	results := slices.DeleteFunc(slices.Clone(b.Journal), func(r v1alpha1.JournalRecord) bool {
		return r.RunID != run.id || r.Action != v1alpha1.ActionResult
	})
	if len(results) == 0 && b.To.Sub(run.completedAt) < safeWithin+recordTime {
		// The history ends before the result is due.
		return
	}
	if len(results) != 1 {
		b.report(run.To, "Batch/result", "a Complete batch has %d results", len(results))
		return
	}
	describes := b.describesAmount
	switch vessel := b.Process.Design.Vessel; {
	case vessel.Time > 0:
		describes = b.describesTime
	case vessel.Counter == "":
		return
	}
	text := find(results[0].Changes, func(c v1alpha1.RecordChange) bool { return c.Field == "amount" }).To
	if !describes(text, run) {
		b.report(run.To, "Batch/report", "the result of a batch of %.1f l has the amount %q", run.amount, text)
	}
}

// describesAmount reports whether a text such as "60" or "about 60" is true. "about" needs the alarm, and a cause if it is too high.
func (b *batchAudit) describesAmount(text string, run batch) bool {
	number, uncertain := strings.CutPrefix(text, "about ")
	var reported float64
	if _, err := fmt.Sscan(number, &reported); err != nil {
		return false
	}
	if uncertain {
		plausible := reported <= run.amount+resolution || b.mayOvercount(run)
		return plausible && b.hadAlarm(run.Span, "AmountUncertain")
	}
	return math.Abs(reported-run.amount) <= resolution
}
