package checker

import (
	"fmt"
	"testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

func TestEachSampleNeedsItsOwnRequest(t *testing.T) {
	sample := func(s *script, second float64) *script { return s.write(second, equipment.Sampler, 1) }
	byUser := func() *script { return newMachine().userWrites(50, fmt.Sprint(equipment.Sampler), equipment.Sampler) }
	checkRule(t, "Quiet/sampled",
		map[string]*script{
			"without a request":     sample(newMachine(), 50),
			"twice in a start":      sample(sample(newMachine(), 2), 3),
			"twice for a user":      sample(byUser(), 51),
			"after a manual start":  sample(newMachine().stops(20).byHand(50), 51),
			"after a stop sequence": sample(newMachine().command(50, v1alpha1.CommandHold).stops(50), 51),
		},
		map[string]*script{
			"in a start":   sample(newMachine(), 2),
			"for a user":   byUser(),
			"in a restart": sample(sample(newMachine(), 2).command(50, v1alpha1.CommandRestart), 51),
		})
}

func TestGateClosesOnlyWithStopCommands(t *testing.T) {
	closeGate := func(s *script, second float64) *script { return s.write(second, equipment.Gate, 1) }
	held := func() *script { return closeGate(newMachine().stops(50), 51) }
	checkRule(t, "Quiet/gate",
		map[string]*script{"in a run": closeGate(newMachine(), 50), "alone again": closeGate(held(), 60)},
		map[string]*script{
			"in a hold":           held(),
			"in a repeated stop":  closeGate(held().tells(60, process.Hold), 61),
			"after a lost answer": closeGate(held().fault(50, 53, history.Unresponsive), 55),
		})
}
