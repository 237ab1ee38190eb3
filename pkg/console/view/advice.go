package view

import (
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
)

// Advice is the status.advice of a Unit for the page: the steps that make the Unit ready again, and an alternative if they fail.
type Advice struct {
	Steps    []AdvisedStep `json:"steps"`
	Fallback *AdvisedStep  `json:"fallback,omitempty"`
}

// AdvisedStep is a sentence. A step that is possible now also has one of the other fields, if the console can help with it.
type AdvisedStep struct {
	Text string `json:"text"`
	// Command is the label of a command that the user may send.
	Command string `json:"command,omitempty"`
	// Bypass is the subject of a bypass, and Device an IOModule whose page has the step.
	Bypass string `json:"bypass,omitempty"`
	Device string `json:"device,omitempty"`
}

// adviceOf returns nil for a Unit that only waits for START.
func adviceOf(s *snapshot.Site, unit *physical.Unit, now time.Time) *Advice {
	advice := unit.Status.Advice
	if advice == nil {
		return nil
	}
	if len(advice.Steps) == 1 && advice.Next().Command == physical.CommandStart {
		return nil
	}
	shown := &Advice{Steps: []AdvisedStep{}}
	// Only the steps up to the first real action get a button. Later steps depend on its result.
	possible := true
	for _, step := range advice.Steps {
		if possible {
			shown.Steps = append(shown.Steps, possibleStep(s, unit, step, now))
		} else {
			shown.Steps = append(shown.Steps, AdvisedStep{Text: step.Message})
		}
		possible = possible && step.Action == physical.AdviceCheck
	}
	if advice.Fallback != nil {
		shown.Fallback = new(possibleStep(s, unit, *advice.Fallback, now))
	}
	return shown
}

// possibleStep returns a step that the user can take now, with the button or link for it.
func possibleStep(s *snapshot.Site, unit *physical.Unit, step physical.AdviceStep, now time.Time) AdvisedStep {
	shown := AdvisedStep{Text: step.Message}
	switch step.Action {
	case physical.AdviceCommand:
		// The page lists the commands that need override under "Last resort".
		if !step.Override && maySend(s, unit, step.Command, step.Manual) {
			shown.Command = commandLabel(step.Command, step.Manual)
		}
	case physical.AdviceBypass:
		shown.Bypass = step.Object
	case physical.AdviceOutOfService, physical.AdviceReturnToService:
		shown.Device = step.Object
	case physical.AdviceCheck:
		// Link the reminder of a device that is still out of service, unless the next step has that link.
		module := s.Modules[step.Object]
		if module != nil && module.OutOfServiceAt(now) != nil && unit.Status.Advice.Next().Action != physical.AdviceReturnToService {
			shown.Device = step.Object
		}
	default:
	}
	return shown
}

// maySend reports whether the user has the permissions for a command.
func maySend(s *snapshot.Site, unit *physical.Unit, command physical.UnitCommandName, manual bool) bool {
	if manual && !s.Permissions.Allow(access.Manual, unit.Name) {
		return false
	}
	return s.Permissions.AllowCommand(string(command), unit.Name)
}

// commandLabel returns the name of a command on its button, and in the address of its review.
func commandLabel(command physical.UnitCommandName, manual bool) string {
	switch {
	case !manual:
		return string(command)
	case command == physical.CommandReset:
		return "MANUAL RESET"
	default:
		return "MANUAL"
	}
}
