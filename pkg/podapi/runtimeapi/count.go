package runtimeapi

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/digits"
)

// AmountField names the counted amount among the changes of a run's result.
const AmountField = "amount"

// Count is the amount that a run has produced so far, such as the volume of a filling. It comes from the counter tag in the Unit's
// spec.completeWhen, or is the time of a timed dose. If RunCount.Phase is empty, the run has no count.
type Count struct {
	RunID string `json:"runID"`
	v1alpha1.RunCount
}

// FormatAmount returns the amount of a count, such as "10.38", or "1m12.5s" for a time.
func FormatAmount(count *v1alpha1.RunCount) string {
	if count.Timed {
		return time.Duration(count.Amount * float64(time.Second)).Round(100 * time.Millisecond).String()
	}
	return digits.Format(count.Amount)
}

// NewerThan reports whether this is a later version of a count of the same run. Runtimes and the server all keep the newest one.
func (c Count) NewerThan(other v1alpha1.RunCount) bool {
	switch {
	case c.Revision != other.Revision:
		return c.Revision > other.Revision
	case c.Amount != other.Amount:
		return c.Amount > other.Amount
	default:
		// Of two equal amounts, the uncertain one wins, so that the uncertainty is never lost.
		return c.Uncertain && !other.Uncertain
	}
}
