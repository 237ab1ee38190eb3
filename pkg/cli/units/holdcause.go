package units

import (
	"cmp"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

// shownModules is the number of IOModules that a line names.
const shownModules = 3

// heldBy returns the first cause of a Unit's hold and the IOModules that hold it, or "" without a hold. Examples are "Device: meter" and
// "Interlock overfill; then meter".
func heldBy(unit *v1alpha1.Unit) string {
	if unit == nil || unit.Status.Hold == nil {
		return ""
	}
	hold := unit.Status.Hold
	line := string(hold.Cause())
	separator := ": "
	if hold.Cause() != v1alpha1.HoldCauseDevice {
		if len(hold.Causes) > 0 {
			line = frontend.DescribeCause(hold.Causes[0])
		}
		if hold.Cause() == v1alpha1.HoldCauseManual {
			line = "End of manual run"
		}
		// The first cause is not a device, so list the IOModules as later causes.
		separator = "; then "
	}
	if modules := hold.Modules(); len(modules) > 0 {
		line += separator + shortlist.Join(modules, shownModules)
	}
	return frontend.Clean(line)
}

// holdClause continues the sentence "it is Held" with the cause of the hold.
func holdClause(unit *v1alpha1.Unit) string {
	switch cause := unit.Status.Hold.Cause(); {
	case cause == v1alpha1.HoldCauseSequence:
		return ", because the " + frontend.Clean(cmp.Or(firstCause(unit).Message, "sequence failed"))
	case cause == v1alpha1.HoldCauseInterlock && unit.Status.Hold.Causes[0].ByDevice():
		return ", because " + frontend.Clean(firstCause(unit).Message)
	case cause == v1alpha1.HoldCauseInterlock:
		return ", held by " + frontend.Clean(cmp.Or(firstCause(unit).Message, "an interlock"))
	case cause == v1alpha1.HoldCauseOutput && firstCause(unit).Message != "":
		return ": " + frontend.Clean(firstCause(unit).Message)
	default:
		return ", held by " + heldBy(unit)
	}
}
