// Package mutants tests the robustness test: it must find faults that are put into the product on purpose.
package mutants

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// mutant replaces one text in one file. rule matches the rules that must find it. batches selects the slow tests of batches, which only
// some mutants need.
type mutant struct{ name, file, correct, faulty, rule, batches string }

func mutants() []mutant {
	return []mutant{{
		name:    "a confirmation never ends",
		file:    "pkg/unitruntime/outputs/safevalue/compare.go",
		correct: `case readback == SafeValue && h.Difference == "":`,
		faulty:  `case h.wasConfirmed:`,
		rule:    "True/kept",
	}, {
		name:    "a refused safe value is given up",
		file:    "pkg/unitruntime/outputs/safevalue/compare.go",
		correct: `return readback != SafeValue && waited`,
		faulty:  `return h.responses <= delivery.MaxRewrites && readback != SafeValue && waited`,
		rule:    `Complete/retried`,
	}, {
		name:    "a refused stop command is given up",
		file:    "pkg/unitruntime/outputs/delivery/tracker.go",
		correct: `return waited >= RewriteDelay(d.Responses)`,
		faulty:  `return waited >= RewriteDelay(d.Responses) && d.Responses <= MaxRewrites`,
		rule:    `Complete/stopped`,
	}, {
		name:    "an unanswered write stops the next",
		file:    "pkg/unitruntime/outputs/enforce.go",
		correct: `if result.Response == delivery.NotSent {`,
		faulty:  `if result.Response == delivery.NotSent || result.Response == delivery.NoResponse {`,
		rule:    `Complete/written`,
	}, {
		name:    "a device without values holds nothing",
		file:    "pkg/unitruntime/values/health.go",
		correct: `return runtimeapi.DeviceUnreadable,`,
		faulty:  `return runtimeapi.DeviceWithoutValues,`,
		rule:    `Awake/unreadable`,
	}, {
		name:    "an idle Unit writes safe values",
		file:    "pkg/unitruntime/outputs/update.go",
		correct: `m.enforced = m.holds() ||`,
		faulty:  `m.enforced = m.holds() || desired.State == isa88.Idle ||`,
		rule:    `Quiet/written`,
	}, {
		name:    "a new runtime repeats a sequence",
		file:    "pkg/unitruntime/outputs/sequence.go",
		correct: `if m.refusal != "" {`,
		faulty:  `if false {`,
		rule:    `Quiet/once`,
	}, {
		name:    "a full meter does not refuse a start",
		file:    "pkg/unitruntime/conditions/completion.go",
		correct: `if problem == "" {`,
		faulty:  `if true {`,
		rule:    `Awake/uncleared`,
	}, {
		name:    "an interlock without a good value never trips",
		file:    "pkg/unitruntime/conditions/monitor.go",
		correct: `case badTooLong:`,
		faulty:  `case badTooLong: if i != m.completion { break };`,
		rule:    `Awake/quality`,
	}, {
		name:    "a stop command is sent only once",
		file:    "pkg/unitruntime/outputs/delivery/tracker.go",
		correct: `case s.Safe && !d.Needed:`,
		faulty:  `case true:`,
		rule:    `Complete/stopped`,
	}, {
		name:    "a run goes on after a power cut",
		file:    "pkg/unitruntime/outputs/permit/localdecision.go",
		correct: `case r.Desired.Phase == runtimeapi.PhaseUnwatched:`,
		faulty:  `case false:`,
		rule:    `Quiet/resumed`,
	}, {
		name:    "the guard ignores ControlModules",
		file:    "pkg/admission/plugin/unitguard/effects.go",
		correct: `if len(current.effects) == 0 {`,
		faulty:  `if len(current.effects) == 0 || e.kind == "ControlModule" {`,
		rule:    `Guarded/edited`,
	}, {
		name:    "a deletion drops a pending stop",
		file:    "pkg/admission/plugin/unitguard/effects.go",
		correct: `current.effects = effectsOnPendingStops(u, e, effects[u.Name])`,
		faulty:  ``,
		rule:    `Owed/running`,
	}, {
		name:    "a restore abandons a run",
		file:    "pkg/controllers/physical/unit/decision/restore.go",
		correct: `return run != records.OpenRun(b.Unit)`,
		faulty:  `return run != records.OpenRun(b.Unit) && false`,
		rule:    `Owed/abandoned`,
	}, {
		name:    "a commit changes what a stopped Unit writes",
		file:    "pkg/admission/plugin/unitguard/units.go",
		correct: ` || len(effects.Rewrites(u)) > 0`,
		faulty:  ``,
		rule:    `Guarded/written`,
	}, {
		name:    "only the server ends a bypass",
		file:    "pkg/unitruntime/outputs/permit/localdecision.go",
		correct: `!r.Desired.Bypassed(trip.Name, now)`,
		faulty:  `!r.Desired.Bypassed(trip.Name, now.AddDate(-1, 0, 0))`,
		rule:    `Awake/autonomous`,
	}, {
		name:    "a safe value is not refreshed",
		file:    "pkg/unitruntime/outputs/schedule/due.go",
		correct: `if result.Refresh {`,
		faulty:  `if false {`,
		rule:    `Complete/refreshed`,
	}, {
		name:    "a refresh revives a value that the device has lost",
		file:    "pkg/unitruntime/outputs/tasks.go",
		correct: `if !compared {`,
		faulty:  `if true {`,
		rule:    `Quiet/(written|revived)`,
	}, {
		name:    "a lost Output holds nothing",
		file:    "pkg/unitruntime/outputs/permit/localdecision.go",
		correct: `case len(found.Lost) > 0:`,
		faulty:  `case false:`,
		rule:    `Awake/output`,
	}, {
		name:    "a failed stop feeds its watchdogs",
		file:    "pkg/unitruntime/outputs/schedule/watchdog.go",
		correct: `c.Link == LinkDown, c.Stop == stopstate.Failed:`,
		faulty:  `c.Link == LinkDown:`,
		rule:    `Complete/(latched|starved)|Quiet/revived`,
	}, {
		name:    "a lease never ends",
		file:    "pkg/unitruntime/outputs/permit/role.go",
		correct: `return max(r.LeaseEnd.Sub(now), 0)`,
		faulty:  `return time.Hour`,
		rule:    `Quiet/\w+`,
	}, {
		name:    "no early standby during a drain",
		file:    "pkg/controllers/physical/unitruntime/podplan.go",
		correct: `c.quota.allows(unit, c.Clock.Now())`,
		faulty: `c.quota.allows(unit, c.Clock.Now()) && !slices.ContainsFunc(c.Nodes.All(), func(n *corev1.Node) bool {
			return hostpods.Draining(c.Nodes, &corev1.Pod{Spec: corev1.PodSpec{NodeName: n.Name}})
		})`,
		rule:    `Awake/overdose`,
		batches: "Batches",
	}, {
		name:    "a counter may fall",
		file:    "pkg/unitruntime/conditions/counter.go",
		correct: `case c.falling:`,
		faulty:  `case c.falling: return false; case false:`,
		rule:    `Awake/(counter|overdose)`,
		batches: "Batches",
	}, {
		name:    "an event has the time of its delivery",
		file:    "pkg/controllers/physical/runtimelink/events.go",
		correct: `e.At = corrected(e.At)`,
		faulty:  `e.At = now`,
		rule:    `Recorded/missing`,
	}, {
		name:    "an event that is sent again is stored again",
		file:    "pkg/controllers/physical/runtimelink/events.go",
		correct: `types.UID(e.ID)`,
		faulty:  `types.UID(e.ID+time.Now().String())`,
		rule:    `Recorded/twice`,
	}, {
		name:    "a suppression is recorded twice",
		file:    "pkg/journal/records/alarm.go",
		correct: `add(physical.ActionSuppressed, old)`,
		faulty:  `add(physical.ActionSuppressed, old); add(physical.ActionSuppressed, old)`,
		rule:    `Recorded/twice`,
	}, {
		name:    "an uncertain stop command is recorded twice",
		file:    "pkg/unitruntime/outputs/environment.go",
		correct: `{ e.options.Events.Add(event) }`,
		faulty: `{
			e.options.Events.Add(event)
			if event.Action == "Command" && event.Outcome == "Uncertain" { e.options.Events.Add(event) }
		}`,
		rule: `Recorded/twice`,
	}, {
		name:    "a lost runtime leaves no gap",
		file:    "pkg/controllers/physical/runtimelink/coverage.go",
		correct: `if isFirst || `,
		faulty:  `if true || isFirst || `,
		rule:    `Recorded/(missing|writes)`,
	}, {
		name:    "no trip is simultaneous",
		file:    "pkg/unitruntime/conditions/events.go",
		correct: `i.trip.Simultaneous = i.onset.earliest.Before(m.firstTripBy)`,
		faulty:  `i.trip.Simultaneous = false`,
		rule:    `Recorded/first`,
	}, {
		name:    "a late stop hides a batch that is too large",
		file:    "pkg/controllers/alarm/amount.go",
		correct: `if run.Count.Exceeded {`,
		faulty:  `if false {`,
		rule:    `Batch/excess`,
		batches: "Batches",
	}, {
		name:    "a device that is out of service gets no pending stop",
		file:    "pkg/unitruntime/outputs/stop/service.go",
		correct: `case d.Owes(), s.OpenPulse:`,
		faulty:  `case false:`,
		rule:    `Service/(pending|fed)`,
		batches: "Batches",
	}, {
		name:    "a takeover forgives a stop",
		file:    "pkg/unitruntime/outputs/stop/service.go",
		correct: `case isa88.Holds(desired.State) && desired.Stop != v1alpha1.StopConfirmed:`,
		faulty:  `case false:`,
		rule:    `Owed/forgotten`,
	}, {
		name:    "a takeover doubts a confirmed stop",
		file:    "pkg/unitruntime/outputs/report.go",
		correct: `reported.Stop.State = m.Desired.Stop`,
		faulty:  ``,
		rule:    `Owed/(doubted|alarm)`,
	}, {
		name:    "an override forgives a stop",
		file:    "pkg/unitruntime/outputs/stop/service.go",
		correct: `(d.debt == owesStop && s.Unreachable)`,
		faulty:  `false`,
		rule:    `Owed/(forgotten|running)`,
	}, {
		name: "a refused watchdog resumes before the stop command",
		file: "pkg/unitruntime/outputs/stop/debt.go",
		correct: `d.debt = owesCommand
		d.commands.Needed = true`,
		faulty: `d.debt = owesNothing`,
		rule:   `Owed/(started|running)`,
	}, {
		name:    "the advice knows no manual run",
		file:    "pkg/controllers/physical/unit/decision/advice.go",
		correct: `advisor.clearByHand,`,
		faulty:  ``,
		rule:    `Way/stuck`,
		batches: "Batches",
	}, {
		name:    "a Trigger has no pulse",
		file:    "pkg/plantconfig/config.go",
		correct: `if role == v1alpha1.TagRoleTrigger {`,
		faulty:  `if role == v1alpha1.TagRoleTrigger { tag = tag.DeepCopy(); tag.Pulse = nil;`,
		rule:    `Complete/released`,
		batches: "Variants",
	}, {
		name:    "a timed dose begins again after a hold",
		file:    "pkg/unitruntime/conditions/timer.go",
		correct: `when.AfterHold != v1alpha1.AfterHoldContinue`,
		faulty:  `true`,
		rule:    `Batch/(excess|report)`,
		batches: "Variants",
	}, {
		name:    "a wrap is a drop",
		file:    "pkg/device/reading/span.go",
		correct: `high == 0 ||`,
		faulty:  `true ||`,
		rule:    `Way/expected|Batch/alarm`,
		batches: "Variants",
	}, {
		name:    "each reading is plausible",
		file:    "pkg/plantconfig/plausible.go",
		correct: `reading < p.Low || reading > p.High`,
		faulty:  `false`,
		rule:    `Awake/quality`,
		batches: "Variants",
	}}
}

func TestEachMutantStillMatchesTheSource(t *testing.T) {
	for _, m := range mutants() {
		m.writeOverlay(t)
	}
}

// writeOverlay returns the path of a file for go test -overlay.
func (m mutant) writeOverlay(t *testing.T) string {
	original, err := filepath.Abs(filepath.Join("../../..", m.file))
	require.NoError(t, err)
	source, err := os.ReadFile(original)
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(source), m.correct), "%s must contain %q once: adapt the mutant", m.file, m.correct)

	changed := filepath.Join(t.TempDir(), "mutant.go")
	require.NoError(t, os.WriteFile(changed, []byte(strings.Replace(string(source), m.correct, m.faulty, 1)), 0o600))
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{original: changed}})
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "overlay.json")
	require.NoError(t, os.WriteFile(path, overlay, 0o600))
	return path
}
