package records

import (
	"cmp"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// device returns the records of an IOModule.
func (c Change) device() []*record {
	old, module := versions[physical.IOModule](c)
	previous := (*physical.InterlockBypass)(old.Spec.OutOfService)
	found := c.expiry("", previous, c.changedCondition(physical.ConditionOutOfService, old.Status.Conditions, module.Status.Conditions))
	if c.specChanged() {
		found = append(found, c.bypass("", previous, (*physical.InterlockBypass)(module.Spec.OutOfService))...)
	}
	if from, to := old.Status.State, module.Status.State; from != to && from != "" && to != "" {
		message := cmp.Or(module.Status.Reason, module.Status.Message)
		if module.Status.Reason != "" && module.Status.Message != "" {
			message += ": " + module.Status.Message
		}
		found = append(found, &record{
			Type: physical.RecordDevice, Action: string(to), Changes: changeOf("status.state", from, to), Message: message,
		})
	}
	return found
}
