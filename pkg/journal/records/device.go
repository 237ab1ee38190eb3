package records

import (
	"cmp"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// device returns the records of an IOModule.
func (c Change) device() []*record {
	old, module := versions[physical.IOModule](c)
	found := c.overrides(old.Status.TimedOverrides, module.Status.TimedOverrides)
	if from, to := old.Status.State, module.Status.State; isTransition(from, to) {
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
