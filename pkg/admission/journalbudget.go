package admission

import (
	"context"
	"slices"

	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
)

const journalBudgetName = "JournalBudget"

// JournalBudget refuses the changes of a user whose records would push out the history of a namespace (I-15). Requests that stop
// equipment or end an override always pass. So do deletions and acknowledgements, which cannot be repeated. As in API Priority and
// Fairness, the group system:masters is exempt.
type JournalBudget struct {
	*admission.Handler
	check func(namespace, user string) error
}

// NewJournalBudget returns the plugin JournalBudget.
func NewJournalBudget(d Dependencies) *JournalBudget {
	return &JournalBudget{Handler: admission.NewHandler(admission.Create, admission.Update), check: d.CheckJournalBudget}
}

// Validate implements admission.ValidationInterface.
func (b *JournalBudget) Validate(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if protects(a) {
		return nil
	}
	caller := a.GetUserInfo()
	if caller == nil || a.GetSubresource() == "acknowledge" || slices.Contains(caller.GetGroups(), user.SystemPrivilegedGroup) {
		return nil
	}
	if err := b.check(a.GetNamespace(), caller.GetName()); err != nil {
		// As for a ResourceQuota. Clients repeat a request after 429, so a START could come late.
		return admission.NewForbidden(a, err)
	}
	return nil
}
