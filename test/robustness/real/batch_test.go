//go:build robustness

package real

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

const (
	rounds = 2
	// drift is how much later than another one a plant of a batch can become ready.
	drift = 15 * time.Second
)

// generateBatch returns the scenarios of seeds that run side by side, for at most a time.
//
// All seeds share the server and the nodes, and the promises cover one failed node or pod at a time. So only one seed may disturb the
// shared parts, and the other seeds leave their pods alone while a node is lost.
func generateBatch(first, count uint64, limit time.Duration) []scenario.Scenario {
	var batch []scenario.Scenario
	for i := range count {
		s := scenario.Generate(first+i, scenario.Options{Rounds: rounds, Without: unsupported()})
		s.Duration = min(s.Duration, limit)
		s.Steps = slices.DeleteFunc(s.Steps, func(step scenario.Step) bool { return step.At >= s.Duration })
		batch = append(batch, s)
	}
	leader := slices.IndexFunc(batch, func(s scenario.Scenario) bool { return slices.ContainsFunc(s.Steps, isSharedStep) })
	for i := range batch {
		if leader >= 0 && i != leader {
			batch[i].Steps = slices.DeleteFunc(batch[i].Steps, func(step scenario.Step) bool {
				return isSharedStep(step) || isSecondLoss(step, batch[leader].Steps)
			})
		}
	}
	return batch
}

// generateUpsets returns scenarios with an operator. It leaves out those that disturb the server, which all operators need.
func generateUpsets(first, count uint64) (batch []scenario.Scenario) {
	for i := range count {
		s := scenario.Batch(first + i)
		disturbsOthers := slices.ContainsFunc(s.Script, func(item any) bool {
			step, _ := item.(scenario.Step)
			return isSharedStep(step)
		})
		if !disturbsOthers {
			batch = append(batch, s)
		}
	}
	return batch
}

// isShared reports whether a disturbance affects all seeds of a batch.
func isShared(d history.Disturbance) bool {
	return d.Program == history.Server || d.Kind == history.NodeLost
}

func isSharedStep(step scenario.Step) bool {
	d, ok := step.Event.(history.Disturbance)
	return ok && isShared(d)
}

// isSecondLoss reports whether a step is a disturbance while one of the other steps takes a node away.
func isSecondLoss(step scenario.Step, others []scenario.Step) bool {
	_, disturbs := step.Event.(history.Disturbance)
	return disturbs && slices.ContainsFunc(others, func(other scenario.Step) bool {
		d, _ := other.Event.(history.Disturbance)
		return d.Kind == history.NodeLost && step.At < other.At+other.For+drift && other.At < step.At+step.For+drift
	})
}

// shareDisturbances copies the disturbances of the shared parts into all histories of a batch.
func shareDisturbances(histories []*history.History) {
	var shared []history.During[history.Disturbance]
	for _, h := range histories {
		var own []history.During[history.Disturbance]
		for _, d := range h.Disturbances {
			if isShared(d.Event) {
				shared = append(shared, d)
			} else {
				own = append(own, d)
			}
		}
		h.Disturbances = own
	}
	for _, h := range histories {
		h.Disturbances = append(h.Disturbances, shared...)
	}
}
