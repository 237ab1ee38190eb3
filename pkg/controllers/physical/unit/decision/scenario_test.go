package decision

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// The scenarios in testdata/scenarios describe the rules for Units in plain words. README.md there explains the format. Each line changes
// facts, and then the real Decide and DesiredStateOf run until nothing changes.

const scenarioDir = "testdata/scenarios"

// Req: P-16, P-16b, P-16c, S-04, S-11, S-12, E-01, E-02, E-03, E-05, E-06, E-08, E-09, E-10, E-11, E-13, S-19
func TestScenarios(t *testing.T) {
	for _, file := range scenarioFiles(t) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			for _, problem := range runScenarios(file, string(text)) {
				t.Error(problem)
			}
		})
	}
}

func scenarioFiles(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(scenarioDir, "*.txt"))
	require.NoError(t, err, "no scenarios in %s", scenarioDir)
	require.NotEmpty(t, files, "no scenarios in %s", scenarioDir)
	return files
}

func TestScenarioReadmeListsEveryPhrase(t *testing.T) {
	readme, err := os.ReadFile(filepath.Join(scenarioDir, "README.md"))
	require.NoError(t, err)
	var all []string
	for _, e := range scenarioEvents() {
		all = append(all, e.words)
	}
	for _, e := range scenarioExpectations() {
		all = append(all, e.words)
	}
	for _, words := range all {
		assert.Regexp(t, `(?m)^\| ([^|]*, )?`+regexp.QuoteMeta("`"+words+"`"), string(readme), "README.md does not explain %q", words)
	}
}

func TestScenarioProblemsNameTheLine(t *testing.T) {
	for _, tc := range []struct{ name, text, want string }{
		{"wrong state", "A fault.\n  Running; pump Fault → Running", "x.txt:2: A fault.\n  want: Running\n  got:  Holding"},
		{"wrong cause", "A fault.\n  Running; pump Fault → Holding because Device valve",
			"x.txt:2: A fault.\n  want: Holding because Device valve\n  got:  Holding because Device pump"},
		{"unexpected refusal", "START.\n  Idle; pump Fault; START → Idle", "x.txt:2: START.\n  want: done\n  got:  refused: pump is Fault"},
		{"wrong reason of a refusal", "START.\n  Idle; pump Fault; START → Idle; refused: valve",
			"x.txt:2: START.\n  want: refused: valve\n  got:  refused: pump is Fault"},
		{"lines after a problem are skipped", "A fault.\n  Running → Idle\n  pump Fault → Idle\n  Idle → Idle",
			"x.txt:2: A fault.\n  want: Idle\n  got:  Running"},
		{"unknown event", "A fault.\n  Running; pmp Fault → Holding", `x.txt:2: unknown event "pmp Fault". README.md lists all events.`},
		{"unknown expectation", "A fault.\n  Running → Running; sunshine",
			`x.txt:2: unknown expectation "sunshine". README.md lists all expectations.`},
		{"no arrow", "A fault.\n  Running; pump Fault", "x.txt:2: the line has no arrow. Write EVENTS → STATE."},
		{"no state", "A fault.\n  pump Fault → Holding",
			"x.txt:2: the first line of a scenario must begin with a state of the Unit, for example Running."},
		{"no sentence", "  Running → Running", "x.txt:1: write a sentence that explains the rule above the first line of a scenario."},
	} {
		t.Run(tc.name, func(t *testing.T) {
			assert.Equal(t, tc.want, strings.Join(runScenarios("x.txt", tc.text), "\n"))
		})
	}
}

// runScenarios runs the scenarios of a file and returns a text for each line that is wrong. The lines that continue from a wrong line are
// skipped.
func runScenarios(file, text string) (problems []string) {
	var rule string
	var s *scene
	skip := false
	for i, line := range strings.Split(text, "\n") {
		words := strings.TrimSpace(line)
		switch {
		case words == "" || strings.HasPrefix(words, "#"):
			continue
		case words == strings.TrimRight(line, " "):
			rule = words
			s = nil
			skip = false
			continue
		}
		problem := func() string {
			left, right, ok := strings.Cut(words, "→")
			if !ok {
				return "the line has no arrow. Write EVENTS → STATE."
			}
			if rule == "" {
				return "write a sentence that explains the rule above the first line of a scenario."
			}
			events := phrases(left)
			if state := isa88.State(events[0]); slices.Contains(isa88.States(), state) {
				s = newScene(state)
				events = events[1:]
				skip = false
			}
			if skip {
				return ""
			}
			if s == nil {
				return "the first line of a scenario must begin with a state of the Unit, for example Running."
			}
			if problem := s.apply(events); problem != "" {
				return problem
			}
			return s.compare(rule, phrases(right))
		}()
		if problem != "" {
			problems = append(problems, fmt.Sprintf("%s:%d: %s", file, i+1, problem))
			skip = true
		}
	}
	return problems
}

func phrases(text string) []string {
	parts := strings.Split(text, ";")
	for i, part := range parts {
		parts[i] = strings.Join(strings.Fields(part), " ")
	}
	return parts
}

// scene is a Unit with its devices and runtimes, at one moment of a scenario.
type scene struct {
	unit *v1alpha1.Unit
	// now is the time since the scenario began, inState the time since the Unit changed its state.
	now, inState time.Duration
	devices      []Module
	invalid      []v1alpha1.UnitBlocker
	runtimes     []runtimelink.Contact
	failover     *failover.Owner
	// runtimeLostFor is the time without any runtime that responds.
	runtimeLostFor time.Duration
	episodes       int
	failedStops    int
	holdPlan       string
	// permissive is how runtimes respond to a check, or nil if they do not.
	permissive *runtimeapi.Permissive

	// commanded and alarms belong to the current line.
	commanded bool
	alarms    []string
}

func newScene(state isa88.State) *scene {
	s := &scene{unit: unitIn(state), devices: []Module{moduleIn("pump", v1alpha1.ModuleOnline), moduleIn("valve", v1alpha1.ModuleOnline)}}
	for i := range s.devices {
		s.devices[i].reason = ""
		s.devices[i].connection = connection{state: connectionEstablished, responds: true}
	}
	s.unit.Status.LastTransitionTime = at(0)
	s.permissive = &runtimeapi.Permissive{}
	contacts := func(types.NamespacedName) []runtimelink.Contact { return slices.Clone(s.runtimes) }
	s.failover = failover.NewOwner(contacts, func() time.Duration { return failover.StartGrace + s.now })
	s.startRuntime("runtime-1")
	s.settle()
	return s
}

// apply lets events happen, and then the controller decides.
func (s *scene) apply(events []string) (problem string) {
	s.commanded = false
	s.alarms = nil
	for _, event := range events {
		e, args := find(scenarioEvents(), event)
		if e == nil {
			return fmt.Sprintf("unknown event %q. README.md lists all events.", event)
		}
		e.do(s, args)
	}
	if !s.settle() {
		return "the decisions do not come to an end."
	}
	return s.checkAdvice()
}

// compare returns the first expectation that is not met, with the actual value.
func (s *scene) compare(rule string, expectations []string) (problem string) {
	outcomes := regexp.MustCompile(`^(done|refused|superseded|expired|waits)\b`)
	if s.commanded && !slices.ContainsFunc(expectations, outcomes.MatchString) {
		expectations = append(expectations, "done")
	}
	for _, want := range expectations {
		e, args := find(scenarioExpectations(), want)
		if e == nil {
			return fmt.Sprintf("unknown expectation %q. README.md lists all expectations.", want)
		}
		if got := e.do(s, args); got != want {
			return fmt.Sprintf("%s\n  want: %s\n  got:  %s", rule, want, got)
		}
	}
	return ""
}

// settle repeats the steps of a reconcile until nothing changes: decide, store, and send the desired states.
func (s *scene) settle() bool {
	for range 10 {
		f := s.facts(false)
		d := Decide(f)
		if d.ReadLive {
			f = s.facts(true)
			d = Decide(f)
		}
		changed := !equality.Semantic.DeepEqual(d.Status, s.unit.Status)
		if changed {
			if d.Status.State != s.unit.Status.State {
				s.inState = 0
			}
			revision := runtimeapi.RevisionOf(s.unit)
			s.unit = s.unit.DeepCopy()
			s.unit.Status = d.Status
			s.unit.ResourceVersion = strconv.FormatInt(revision+1, 10)
			for _, e := range d.Events {
				if e.Type == "Warning" {
					s.alarms = append(s.alarms, e.Reason)
				}
			}
		}
		if !s.sendToRuntimes(DesiredStateOf(s.unit, f.Runtime)) && !changed {
			return true
		}
	}
	return false
}

func (s *scene) facts(live bool) Facts {
	f := Facts{Unit: s.unit, Live: live, Now: *at(s.now), InState: s.inState, NewEpisode: func() string {
		s.episodes++
		return strconv.Itoa(s.episodes)
	}}
	f.Runtime = runtimeOf(s.failover.Choose(s.unit), false)
	f.Runtime.LostFor = s.runtimeLostFor
	f.HoldPlan = s.holdPlan
	f.TagOf = scenarioTag
	f.Runtime.stepsExpired = stepsExpired(s.unit, s.inState, f.Now.Time)
	for _, m := range s.devices {
		if !live {
			m.Confirmed = false
		}
		if !f.Runtime.InContact || !m.found {
			m.connection = connection{}
		}
		f.Modules = append(f.Modules, m)
	}
	if f.NeedsConfigErrors() {
		f.Invalid = s.invalid
	}
	return f
}

// sendToRuntimes sends a desired state to the runtimes that respond, and reports whether that changed anything.
func (s *scene) sendToRuntimes(desired runtimeapi.DesiredState) (changed bool) {
	for i := range s.runtimes {
		r := &s.runtimes[i]
		if desired.Check == nil {
			r.Reported.Permissive = nil
		} else if s.permissive != nil && r.Reported.Permissive == nil {
			r.Reported.Permissive = new(*s.permissive)
			r.Reported.Permissive.Check = desired.Check.ID
			changed = true
		}
		previous := r.Reported.Desired
		if !r.InContact || reflect.DeepEqual(previous, &desired) {
			continue
		}
		changed = true
		r.Reported.Applied = r.Reported.Applied && (previous.State == desired.State || isa88.HoldOf(previous.State) == desired.State) &&
			previous.Episode == desired.Episode
		r.Reported.SteppedDown = r.Reported.SteppedDown || desired.StepsDown(string(r.UID), previous)
		r.Reported.Desired = &desired
		r.LeaseLeft = 0
		if desired.ActiveRuntime == string(r.UID) && desired.Phase.GrantsLease() {
			r.LeaseLeft = runtimelink.FenceTime
		}
		if manual := desired.Manual(); manual != nil && (previous == nil || previous.Manual() == nil) {
			r.Reported.Tolerated = manual.Tolerated
		}
		r.Reported.IsActiveRuntime = desired.ActiveRuntime == string(r.UID)
		if previous != nil && previous.State != desired.State && desired.State != isa88.HoldOf(previous.State) {
			r.Reported.Sequence = nil
		}
		if localDecision := r.Reported.LocalDecision; localDecision != nil && localDecision.ID == desired.AcknowledgedDecision {
			r.Reported.LocalDecision = nil
		}
	}
	return changed
}

func (s *scene) startRuntime(name string) {
	s.runtimes = append(s.runtimes, runtimelink.Contact{
		Pod: name, UID: types.UID(name), Created: at(s.now).Time, InContact: true,
		Reported: runtimeapi.ReportedState{Runtime: runtimeapi.RuntimeInfo{Unit: s.unit.Name, UID: string(s.unit.UID), ConfigHash: "hash"}},
	})
	s.runtimeLostFor = 0
}

// pass lets time pass.
func (s *scene) pass(d time.Duration) {
	s.now += d
	s.inState += d
	for i := range s.devices {
		m := &s.devices[i]
		if m.state == v1alpha1.ModuleUnknown {
			m.UnknownFor += d
		}
	}
	responds := false
	for i := range s.runtimes {
		r := &s.runtimes[i]
		responds = responds || r.InContact
		if !r.InContact {
			r.UnresponsiveFor += d
			r.LeaseLeft = max(r.LeaseLeft-d, 0)
		}
	}
	if !responds {
		s.runtimeLostFor += d
	}
}

func (s *scene) device(name string) *Module {
	return &s.devices[slices.IndexFunc(s.devices, func(m Module) bool { return m.Name == name })]
}

// runtime is the runtime that operates the Unit: the last one that was started.
func (s *scene) runtime() *runtimelink.Contact { return &s.runtimes[len(s.runtimes)-1] }

// activeRuntime returns the runtime that the status names.
func (s *scene) activeRuntime() *runtimelink.Contact {
	return &s.runtimes[slices.IndexFunc(s.runtimes, func(c runtimelink.Contact) bool { return c.UID == s.unit.Status.RuntimePodUID })]
}

// phrase is something that a scenario can say. Its words have placeholders in capitals.
type phrase[F any] struct {
	words string
	do    F
}

// find returns the phrase that a text matches, and the text of each placeholder.
func find[F any](all []phrase[F], text string) (*phrase[F], []string) {
	for i := range all {
		if match := patternOf(all[i].words).FindStringSubmatch(text); match != nil {
			return &all[i], match[1:]
		}
	}
	return nil, nil
}

// patterns caches the results of patternOf.
var patterns sync.Map

// patternOf returns the expression for the words of a phrase, with a group for each placeholder.
func patternOf(words string) *regexp.Regexp {
	if known, ok := patterns.Load(words); ok {
		return known.(*regexp.Regexp)
	}
	pattern := regexp.MustCompile(`\b(DEVICE|TIME|COMMAND|STATE|CAUSES|COMMANDS|DEVICES|REASON|CONDITION|STATUS|TEXT)\b`).
		ReplaceAllStringFunc(words, func(placeholder string) string {
			switch placeholder {
			case "DEVICE":
				return "(pump|valve)"
			case "TIME":
				return "([0-9]+[smh])"
			case "COMMAND":
				return "([A-Z]+)"
			case "STATE", "CONDITION", "STATUS", "REASON":
				return "([A-Z][A-Za-z]+)"
			default:
				return "(.+)"
			}
		})
	compiled := regexp.MustCompile("^" + pattern + "$")
	patterns.Store(words, compiled)
	return compiled
}

func duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		panic(err) // the pattern of TIME allows durations only
	}
	return d
}

type eventFunc = func(s *scene, args []string)

// scenarioEvents returns the phrases before the arrow.
func scenarioEvents() []phrase[eventFunc] {
	becomes := func(state v1alpha1.ModuleState) eventFunc {
		return func(s *scene, args []string) {
			m := s.device(args[0])
			m.found = true
			m.UID = types.UID("uid-of-" + m.Name)
			m.state = state
			m.since = at(s.now)
			m.UnknownFor = 0
			m.Confirmed = state == v1alpha1.ModuleOnline
		}
	}
	outstanding := func(write runtimeapi.HoldWrite) eventFunc {
		return func(s *scene, args []string) {
			write.ControlModule = args[0]
			write.Name = "speed"
			write.IOModule = args[0]
			s.runtime().Reported.Outstanding = []runtimeapi.HoldWrite{write}
		}
	}
	invalid := func(reason, message string) eventFunc {
		return func(s *scene, _ []string) {
			s.invalid = []v1alpha1.UnitBlocker{{Reason: reason, Object: "pump", Overridable: true, Message: message}}
		}
	}
	return slices.Concat(logicEvents(), runEvents(), adviceEvents(), []phrase[eventFunc]{
		{"DEVICE Online", becomes(v1alpha1.ModuleOnline)},
		{"DEVICE Offline", becomes(v1alpha1.ModuleOffline)},
		{"DEVICE Fault", becomes(v1alpha1.ModuleFault)},
		{"DEVICE Unknown", becomes(v1alpha1.ModuleUnknown)},
		{"DEVICE deleted", func(s *scene, args []string) { *s.device(args[0]) = Module{Name: args[0]} }},
		{"DEVICE changed", func(s *scene, args []string) { s.device(args[0]).outdated = true }},
		{"DEVICE out of service for TIME", func(s *scene, args []string) {
			s.device(args[0]).outOfServiceUntil = at(s.now + duration(args[1])).Unix()
		}},
		{"DEVICE back in service", func(s *scene, args []string) { s.device(args[0]).outOfServiceUntil = 0 }},
		{"DEVICE refuses its watchdog value", func(s *scene, args []string) {
			s.runtime().Reported.Watchdogs = []runtimeapi.HoldWrite{{
				ControlModule: args[0], Name: "alive", IOModule: args[0], Reason: "IllegalAddress",
			}}
		}},
		{"DEVICE waits for its safe value", outstanding(runtimeapi.HoldWrite{})},
		{"DEVICE refuses its safe value", outstanding(runtimeapi.HoldWrite{Reason: "IllegalAddress"})},
		{"DEVICE does not get its safe value", outstanding(runtimeapi.HoldWrite{Unreachable: true, Reason: "Timeout"})},
		{"DEVICE halted", func(s *scene, args []string) {
			s.device(args[0]).connection = connection{responds: true, problem: runtimeapi.DeviceHalted, detail: "the program is stopped"}
		}},
		{"DEVICE replaced", func(s *scene, args []string) {
			s.device(args[0]).connection = connection{responds: true, problem: runtimeapi.DeviceReplaced, detail: "another device responds"}
		}},
		{"DEVICE too slow", func(s *scene, args []string) { s.device(args[0]).connection.oldTags = "tank/level" }},
		{"DEVICE misses a change", func(s *scene, args []string) { s.device(args[0]).connection.subscription = "missed" }},

		{"runtime done", func(s *scene, _ []string) { s.runtime().Reported.Applied = true }},
		{"runtime unresponsive", func(s *scene, _ []string) { s.runtime().InContact = false }},
		{"runtime responds", func(s *scene, _ []string) {
			s.runtime().InContact = true
			s.runtime().UnresponsiveFor = 0
			s.runtimeLostFor = 0
		}},
		{"runtime loses DEVICE", func(s *scene, args []string) {
			s.device(args[0]).connection = connection{state: connectionLost, reason: "Timeout"}
		}},
		{"runtime reaches DEVICE", func(s *scene, args []string) {
			s.device(args[0]).connection = connection{state: connectionEstablished, responds: true}
		}},
		{"runtime held the Unit because of DEVICE", func(s *scene, args []string) {
			s.runtime().Reported.LocalDecision = deviceDecision(args...)
		}},
		{"runtime has no configuration yet", func(s *scene, _ []string) { s.runtime().Reported.Runtime.UID = "" }},
		{"runtime refuses its configuration", func(s *scene, _ []string) { s.runtime().Reported.Runtime.ConfigError = "no such tag" }},
		{"runtime deleted", func(s *scene, _ []string) { s.runtime().Terminating = true }},
		{"another runtime starts", func(s *scene, _ []string) { s.startRuntime("runtime-2") }},
		{"previous runtime ended", func(s *scene, _ []string) { s.runtimes = s.runtimes[1:] }},
		{"previous runtime wrote safe values", func(s *scene, _ []string) {
			s.runtime().Reported.LocalDecision = localDecisionOf(v1alpha1.HoldCauseSystem, "", v1alpha1.ObjectOutputs)
		}},

		{"server restarts", func(s *scene, _ []string) {
			for i := range s.devices {
				s.devices[i].Confirmed = false
				s.devices[i].UnknownFor = 0
			}
			s.inState = 0
			s.runtimeLostFor = 0
		}},
		{"store restored", func(s *scene, _ []string) {
			now := at(s.now)
			s.unit.Status.Hold = &v1alpha1.UnitHold{
				StartedAt: now,
				Episode:   "restored",
				Causes:    []v1alpha1.UnitHoldCause{{Cause: v1alpha1.HoldCauseSystem, Object: v1alpha1.ObjectStore, DetectedAt: now}},
			}
			meta.SetStatusCondition(&s.unit.Status.Conditions, metav1.Condition{
				Type: v1alpha1.ConditionRestored, Status: metav1.ConditionTrue, Reason: "Restored",
			})
		}},
		{"tag invalid", invalid(v1alpha1.ReasonTagInvalid, "ControlModule pump: no such register")},
		{"another tag writes the same output", invalid(v1alpha1.ReasonWrittenByOtherTag, "tag a writes the same output as tag b")},
		{"safe value outside the range of DEVICE", func(s *scene, args []string) {
			s.runtime().Reported.OutOfRange = []runtimeapi.HoldWrite{{
				ControlModule: args[0], Name: "speed", IOModule: args[0], Message: "0 is outside the range",
			}}
		}},
		{"Unit deleted", func(s *scene, _ []string) { s.unit.DeletionTimestamp = at(s.now) }},
		{"TIME later", func(s *scene, args []string) { s.pass(duration(args[0])) }},

		{"unknownHoldAfter: TIME", func(s *scene, args []string) { s.unit.Spec.UnknownHoldAfter.Duration = duration(args[0]) }},

		{"START of batch TEXT", func(s *scene, args []string) { s.send("START").BatchID = args[0] }},
		{"COMMAND with override", func(s *scene, args []string) { s.send(args[0]).Override = true }},
		{"COMMAND sent TIME ago", func(s *scene, args []string) { s.send(args[0]).RequestedAt = at(s.now - duration(args[1])) }},
		{"COMMAND", func(s *scene, args []string) { s.send(args[0]) }},
	})
}

func listBlockers(blockers []v1alpha1.UnitBlocker) string {
	var all []string
	for _, blocker := range blockers {
		text := strings.TrimSpace(blocker.Reason + " " + blocker.Object)
		if !blocker.Overridable {
			text += " (final)"
		}
		all = append(all, text)
	}
	return cmp.Or(strings.Join(all, ", "), "none")
}

type expectationFunc = func(s *scene, args []string) (got string)

// scenarioExpectations returns the phrases after the arrow. Each function returns the actual value in the same words.
func scenarioExpectations() []phrase[expectationFunc] {
	state := func(s *scene) string { return string(s.unit.Status.State) }
	outcome := func(want v1alpha1.CommandOutcome) expectationFunc {
		return func(s *scene, args []string) string {
			c := s.unit.Status.LastCommand
			text := strings.ToLower(string(c.Outcome))
			switch {
			case c.Outcome == want && len(args) == 0:
				return text
			case c.Outcome == want && strings.Contains(c.Message, args[0]):
				return text + ": " + args[0]
			default:
				return text + ": " + c.Message
			}
		}
	}
	written := func(s *scene, _ []string) string {
		desired := s.runtime().Reported.Desired
		switch {
		case isa88.Holds(desired.State):
			return "safe values written"
		case desired.State == isa88.Running && s.runtime().Reported.IsActiveRuntime && s.runtime().InContact && desired.Phase.GrantsLease():
			return "writes accepted"
		default:
			return "nothing written"
		}
	}
	return slices.Concat(logicExpectations(), runExpectations(), adviceExpectations(), []phrase[expectationFunc]{
		{"STATE", func(s *scene, _ []string) string { return state(s) }},
		{"STATE because CAUSES", func(s *scene, _ []string) string {
			var causes []string
			if s.unit.Status.Hold != nil {
				for _, c := range s.unit.Status.Hold.Causes {
					if c.Cause == v1alpha1.HoldCauseOperator {
						c.Object = ""
					}
					if c.BadQualityTag != "" {
						c.Object += " without value"
					}
					causes = append(causes, strings.TrimSpace(string(c.Cause)+" "+c.Object))
				}
			}
			return state(s) + " because " + strings.Join(causes, ", ")
		}},
		{"done", outcome(v1alpha1.CommandDone)},
		{"done: TEXT", outcome(v1alpha1.CommandDone)},
		{"refused: TEXT", outcome(v1alpha1.CommandRefused)},
		{"warning REASON", func(s *scene, _ []string) string {
			var all []string
			for _, warning := range s.unit.Status.LastCommand.Warnings {
				all = append(all, warning.Reason)
			}
			return "warning " + strings.Join(all, ", ")
		}},
		{"blockers: TEXT", func(s *scene, _ []string) string { return "blockers: " + listBlockers(s.unit.Status.Blockers) }},
		{"blockers of the command: TEXT", func(s *scene, _ []string) string {
			return "blockers of the command: " + listBlockers(s.unit.Status.LastCommand.Blockers)
		}},
		{"superseded", outcome(v1alpha1.CommandSuperseded)},
		{"expired", outcome(v1alpha1.CommandExpired)},
		{"waits", func(s *scene, args []string) string {
			return strings.Replace(outcome(v1alpha1.CommandAccepted)(s, args), "accepted", "waits", 1)
		}},
		{"writes accepted", written},
		{"safe values written", written},
		{"nothing written", written},
		{"allows COMMANDS", func(s *scene, _ []string) string {
			var all []string
			for _, c := range isa88.Allowed(isa88.State(state(s))) {
				all = append(all, string(c))
			}
			return "allows " + cmp.Or(strings.Join(all, ", "), "nothing")
		}},
		{"alarm REASON", func(s *scene, args []string) string {
			if slices.Contains(s.alarms, args[0]) {
				return "alarm " + args[0]
			}
			return "alarms: " + strings.Join(s.alarms, ", ")
		}},
		{"no alarm", func(s *scene, _ []string) string {
			if len(s.alarms) == 0 {
				return "no alarm"
			}
			return "alarms: " + strings.Join(s.alarms, ", ")
		}},
		{"overridden: DEVICES", func(s *scene, _ []string) string {
			var all []string
			for _, o := range s.unit.Status.Overridden {
				all = append(all, o.Name)
			}
			return "overridden: " + cmp.Or(strings.Join(all, ", "), "none")
		}},
		{"CONDITION is STATUS REASON", func(s *scene, args []string) string {
			c := meta.FindStatusCondition(s.unit.Status.Conditions, args[0])
			if c == nil {
				return "no condition " + args[0]
			}
			return args[0] + " is " + string(c.Status) + " " + c.Reason
		}},
		{"no condition CONDITION", func(s *scene, args []string) string {
			if c := meta.FindStatusCondition(s.unit.Status.Conditions, args[0]); c != nil {
				return args[0] + " is " + string(c.Status) + " " + c.Reason
			}
			return "no condition " + args[0]
		}},
	})
}
