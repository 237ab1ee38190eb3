package runtimeapi

import "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"

// AmountField names the counted amount among the changes of a run's result.
const AmountField = "amount"

// Count is what the counter of completeWhen has counted in a run. An empty phase means that the run has no count.
type Count struct {
	RunID string `json:"runID"`
	v1alpha1.RunCount
}

// NewerThan reports whether this is a later version of a count of the same run. Runtimes and the server all keep the newest one.
func (c Count) NewerThan(other v1alpha1.RunCount) bool {
	switch {
	case c.Revision != other.Revision:
		return c.Revision > other.Revision
	case c.Amount != other.Amount:
		return c.Amount > other.Amount
	default:
		return c.Uncertain && !other.Uncertain
	}
}
