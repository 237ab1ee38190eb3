package frontend

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	// maxConflicts is how often a command is sent to a Unit that changes between the read and the command.
	maxConflicts = 3
	// shownCauses is the number of causes that DescribeCauses names.
	shownCauses = 3
)

// ExcludedFromGroup returns why a Unit cannot be one of several that a user restarts together, or "".
func ExcludedFromGroup(unit *physical.Unit) string {
	switch status := &unit.Status; {
	case status.State != physical.UnitHeld || status.Hold == nil:
		return "it is " + OrUnknown(string(status.State))
	case status.Run != nil && status.Run.Manual != nil:
		return "it was held in a manual run"
	default:
		return ""
	}
}

// ExcludedFromRecovery returns why a Unit is left out of a recovery, or "". A recovery restarts all Units that are held only by their
// devices, for example after a network outage. Users begin it with "restart --held-by-devices" or in the console.
func ExcludedFromRecovery(unit *physical.Unit) string {
	if why := ExcludedFromGroup(unit); why != "" {
		return why
	}
	hold := unit.Status.Hold
	switch others := slices.DeleteFunc(slices.Clone(hold.Causes), physical.UnitHoldCause.ByDevice); {
	case len(others) > 0:
		return "it is held by " + DescribeCauses(others)
	case len(hold.Causes) == 0, len(hold.Causes) >= physical.MaxHoldCauses:
		// The list of causes has a maximum length. If it is full or empty, a cause other than a device may be missing from it.
		return "its hold may have causes that are not listed"
	case hold.PreviousState != physical.UnitRunning && hold.PreviousState != physical.UnitRestarting:
		// The hold has interrupted another sequence, such as that of Starting, and RESTART would not finish it.
		return "it was held while " + OrUnknown(string(hold.PreviousState))
	case unit.Status.Advice.Next().Command == physical.CommandStop:
		// The server advises STOP as the next step, so the run cannot continue.
		return "RESTART would fail. " + plantconfig.AdvisedSteps(unit)
	default:
		return ""
	}
}

// DescribeCause returns a text such as "Interlock overfill" or "No value for tank/level".
func DescribeCause(cause physical.UnitHoldCause) string {
	if cause.BadQualityTag != "" {
		return "No value for " + cause.BadQualityTag
	}
	return join(" ", string(cause.Cause), cause.Object)
}

// DescribeCauses returns a text such as "Operator bob, Device pump". Devices come last, so that a shortened list keeps the other causes.
func DescribeCauses(causes []physical.UnitHoldCause) string {
	var devices, others []string
	for _, cause := range causes {
		switch text := DescribeCause(cause); {
		case !cause.ByDevice():
			others = append(others, text)
		case !slices.Contains(devices, text): // Several interlocks can lack the same value.
			devices = append(devices, text)
		}
	}
	return Clean(shortlist.Join(slices.Concat(others, devices), shownCauses))
}

// HoldVersion identifies the hold that a user has seen. It changes with each new hold, cause and command, such as a repeated HOLD.
func HoldVersion(unit *physical.Unit) string {
	hash := sha256.New()
	if hold := unit.Status.Hold; hold != nil {
		// The number of causes is enough, because causes are only ever added to a hold.
		fmt.Fprintln(hash, hold.Episode, len(hold.Causes))
	}
	if last := unit.Status.LastCommand; last != nil {
		fmt.Fprintln(hash, last.ID)
	}
	return fmt.Sprintf("%.12x", hash.Sum(nil))
}

// sendIfSameHold sends the command if the Unit still has the confirmed hold. The server refuses it if the Unit changes after that check.
func (c Command) sendIfSameHold(ctx context.Context, retrying func(error)) (*physical.UnitCommand, error) {
	for attempt := 1; ; attempt++ {
		// A stalled read must not make the command late.
		reading, cancel := context.WithTimeout(ctx, sendAgainFor+c.Link.Delay())
		unit, err := GetUnit(reading, c.Target, c.Unit)
		cancel()
		if err != nil {
			return nil, ReadRequest("read the Unit, so "+string(c.Spec.Command)+" was not sent", c.Namespace, c.Unit).Explain(err)
		}
		if HoldVersion(unit) != c.ConfirmedHold {
			return nil, NewError(string(c.Spec.Command)+" was not sent: the Unit got another cause or command after it was listed",
				"Check it with: "+prose.PluginCommand(c.Namespace, "status", c.Unit))
		}
		c.resourceVersion = unit.ResourceVersion
		response, err := c.send(ctx, retrying)
		if attempt == maxConflicts || !apierrors.HasStatusCause(err, physical.CauseUnitChanged) {
			return response, err
		}
	}
}
