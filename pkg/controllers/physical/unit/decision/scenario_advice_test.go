package decision

import (
	"cmp"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// scenarioTag returns the declaration of a tag in the scenarios.
func scenarioTag(path string) v1alpha1.Tag {
	var tag v1alpha1.Tag
	if device, isOutput := map[string]string{"pump/run": "pump", "tank/drain": "valve"}[path]; isOutput {
		tag.IOModuleRef.Name = device
		tag.SafeValue = new("false")
	}
	if path == "tank/level" {
		tag.IOModuleRef.Name = "valve"
	}
	return tag
}

func adviceEvents() []phrase[eventFunc] {
	return []phrase[eventFunc]{
		{"interlock armed Running", func(s *scene, _ []string) { s.unit.Spec.Interlocks[0].Armed = v1alpha1.ArmedRunning }},
		{"interlock needs a reset", func(s *scene, _ []string) {
			s.unit.Spec.Interlocks[0].Armed = v1alpha1.ArmedRunning
			s.unit.Spec.Interlocks[0].NeedsReset = true
		}},
		{"interlock needs the pump", func(s *scene, _ []string) {
			s.unit.Spec.Interlocks[0].And = []v1alpha1.TagComparison{{Tag: "pump/run", In: []string{"true"}}}
		}},
		{"interlock instructs: TEXT", func(s *scene, args []string) { s.unit.Spec.Interlocks[0].Instruction = args[0] }},
		{"another interlock allows TEXT", func(s *scene, args []string) {
			s.unit.Spec.Interlocks = append(s.unit.Spec.Interlocks[:1], v1alpha1.Interlock{Name: "hot", Allows: args})
			reported := &s.runtime().Reported
			reported.Interlocks = append(reported.Interlocks[:1], v1alpha1.TrippedInterlock{Name: "hot"})
		}},
		{"completeWhen counts a batch", func(s *scene, _ []string) { s.unit.Spec.CompleteWhen.Counter = v1alpha1.CounterBatch }},
		{"reset drains the tank", func(s *scene, _ []string) {
			empty := v1alpha1.TagCondition{Tag: "tank/level", Below: new(1.)}
			s.unit.Spec.Sequences = &v1alpha1.Sequences{ResetSteps: []v1alpha1.Step{
				{Write: &v1alpha1.WriteStep{Tag: "tank/drain", Value: "true"}},
				{Until: &v1alpha1.UntilStep{TagCondition: empty, Timeout: &scalar.Duration{Duration: time.Minute}}},
				{Write: &v1alpha1.WriteStep{Tag: "tank/drain", Value: "false"}},
			}}
		}},
		{"start runs the pump", func(s *scene, _ []string) {
			run := []v1alpha1.Step{{Write: &v1alpha1.WriteStep{Tag: "pump/run", Value: "true"}}}
			s.unit.Spec.Sequences = &v1alpha1.Sequences{Start: run, Restart: run}
		}},
		{"sequences first open the valve", func(s *scene, _ []string) {
			s.prependStep(v1alpha1.Step{Write: &v1alpha1.WriteStep{Tag: "tank/drain", Value: "true"}})
		}},
		{"sequences first wait for TEXT", func(s *scene, args []string) {
			condition := v1alpha1.TagCondition{Tag: args[0], Below: new(1.)}
			timeout := &scalar.Duration{Duration: time.Minute}
			s.prependStep(v1alpha1.Step{Until: &v1alpha1.UntilStep{TagCondition: condition, Timeout: timeout}})
		}},
		{"readings: TEXT", func(s *scene, args []string) {
			name, finding, _ := strings.Cut(args[0], " ")
			names := []string{name}
			s.runtime().Reported.Outlook = map[string]runtimeapi.Outlook{
				"bad": {BadQualityTags: names}, "unsafe": {UnsafeTags: names}, "full": {AlreadyComplete: true},
				"true": {TrueInterlocks: names}, "unread": {UnreadInterlocks: names},
			}[finding]
			s.runtime().Reported.UnsafeTags = s.runtime().Reported.Outlook.UnsafeTags
			s.runtime().Reported.Blockers = map[string][]v1alpha1.UnitBlocker{
				"full": {{Reason: v1alpha1.ReasonAlreadyComplete}}, "on": {{Reason: v1alpha1.ReasonOutputDiffers}},
			}[finding]
		}},
		{"pump owes its stop command", func(s *scene, _ []string) {
			reported := &s.runtime().Reported
			reported.OutOfService = []v1alpha1.DeviceOutOfService{{Name: "pump", PendingStop: v1alpha1.PendingStopPending}}
			reported.Stop.Paused = true
		}},
		{"operator follows", func(s *scene, _ []string) {
			step := s.unit.Status.Advice.Next()
			c := s.send(string(step.Command))
			c.Manual = step.Manual
			if step.Manual && beginsRun(step.Command) {
				c.ManualFor = &metav1.Duration{Duration: v1alpha1.DefaultManualFor}
			}
		}},
	}
}

func listSteps(steps ...v1alpha1.AdviceStep) string {
	var all []string
	for _, step := range steps {
		text := strings.TrimSpace(cmp.Or(string(step.Command), string(step.Action)) + " " + step.Object)
		if step.Manual {
			text = "manual " + text
		}
		if step.Override {
			text += " with override"
		}
		all = append(all, text)
	}
	return cmp.Or(strings.Join(all, ", "), "none")
}

func (s *scene) advice() v1alpha1.UnitAdvice {
	return ptr.Deref(s.unit.Status.Advice, v1alpha1.UnitAdvice{})
}

func (s *scene) fallback() v1alpha1.AdviceStep {
	return ptr.Deref(s.advice().Fallback, v1alpha1.AdviceStep{})
}

func adviceExpectations() []phrase[expectationFunc] {
	return []phrase[expectationFunc]{
		{"next: TEXT", func(s *scene, _ []string) string { return "next: " + listSteps(s.advice().Steps...) }},
		{"else: TEXT", func(s *scene, _ []string) string { return "else: " + listSteps(s.fallback()) }},
		{"available: TEXT", func(s *scene, _ []string) string {
			var steps []v1alpha1.AdviceStep
			for _, c := range s.advice().Commands {
				steps = append(steps, v1alpha1.AdviceStep{Command: c.Command, Manual: c.Manual, Override: c.Override})
			}
			return "available: " + listSteps(steps...)
		}},
		{"advice says: TEXT", func(s *scene, args []string) string {
			if text := s.unit.Status.Advice.Describe(); !strings.Contains(text, args[0]) {
				return "advice says: " + text
			}
			return "advice says: " + args[0]
		}},
	}
}

// checkAdvice returns a problem if a Unit that waits for a command has no advice, or if an advised command is blocked.
func (s *scene) checkAdvice() string {
	next := s.unit.Status.Advice.Next()
	waits := NextCommand(StateOf(s.unit)) != "" && s.unit.DeletionTimestamp == nil
	if waits && next.Action == "" {
		return "the Unit has no advice."
	}
	for _, step := range []v1alpha1.AdviceStep{next, s.fallback()} {
		canBeBlocked := beginsRun(step.Command) || step.Command == v1alpha1.CommandReset
		form := v1alpha1.AvailableCommand{Command: step.Command, Manual: step.Manual, Override: step.Override}
		if canBeBlocked && !slices.Contains(s.advice().Commands, form) {
			return "the advice names a blocked command: " + listSteps(step)
		}
	}
	return ""
}

// prependStep puts a step before those of the start and restart sequences.
func (s *scene) prependStep(step v1alpha1.Step) {
	sequences := s.unit.Spec.Sequences
	sequences.Start = append([]v1alpha1.Step{step}, sequences.Start...)
	sequences.Restart = sequences.Start
}
