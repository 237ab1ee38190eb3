package v1alpha1

import "slices"

// Accept sorts the findings of an assessment into blockers and warnings, according to a user's consent. The consent may be nil.
//
// A user can accept some effects of an operation, for example that etcd loses its quorum during a reboot. Such a finding is Overridable. It
// is a warning while the consent covers it, and a blocker otherwise. All other findings stay in their list.
func (a *Assessment) Accept(consent *Consent) {
	var blockers, warnings []Blocker
	for _, blocker := range a.Blockers {
		if blocker.Overridable && consent.covers(blocker.Reason, a.RequiredConsent) {
			warnings = append(warnings, blocker)
		} else {
			blockers = append(blockers, blocker)
		}
	}
	// An overridable warning is a blocker that an earlier consent has covered. It blocks again if this consent does not cover it.
	for _, warning := range a.Warnings {
		if warning.Overridable && !consent.covers(warning.Reason, a.RequiredConsent) {
			blockers = append(blockers, warning)
		} else {
			warnings = append(warnings, warning)
		}
	}
	a.Blockers = blockers
	a.Warnings = warnings
}

// covers reports whether the consent accepts the findings that have this reason. required is the consent that would accept all findings of
// the assessment. It is nil if none of them is overridable.
func (c *Consent) covers(reason string, required *Consent) bool {
	if c == nil || required == nil {
		return false
	}
	switch reason {
	case ReasonDrainImpossible, ReasonHealthUnknown:
		return c.SkipDrain
	case ReasonQuorumLoss:
		return c.AcceptQuorumLoss
	case ReasonUnitNeedsMachine, ReasonHoldUnavailable:
		// Users accept effects on Units by namespace. Require all affected namespaces, and not only that of one blocker, because the list
		// of blockers has a maximum length and may leave Units out.
		missing := func(namespace string) bool { return !slices.Contains(c.Namespaces, namespace) }
		return !slices.ContainsFunc(required.Namespaces, missing)
	}
	return false
}

// BlockedBy reports whether a blocker has a reason.
func (a *Assessment) BlockedBy(reason string) bool {
	return FindBlocker(a.Blockers, reason) != nil
}

// FindBlocker returns the first blocker or warning with one of the reasons, or nil.
func FindBlocker(blockers []Blocker, reasons ...string) *Blocker {
	for i := range blockers {
		if slices.Contains(reasons, blockers[i].Reason) {
			return &blockers[i]
		}
	}
	return nil
}

// OverridableBlockers returns the blockers that wait for consent.
func (a *Assessment) OverridableBlockers() []Blocker {
	return slices.DeleteFunc(slices.Clone(a.Blockers), func(blocker Blocker) bool { return !blocker.Overridable })
}

// FinalBlockers returns the blockers that no consent overrides.
func (a *Assessment) FinalBlockers() []Blocker {
	return slices.DeleteFunc(slices.Clone(a.Blockers), func(blocker Blocker) bool { return blocker.Overridable })
}

// Messages returns the messages of blockers or warnings.
func Messages(blockers []Blocker) []string {
	var messages []string
	for _, blocker := range blockers {
		messages = append(messages, blocker.Message)
	}
	return messages
}

// BlockerObject returns the machine as the cause of a blocker.
func (m *TalosMachine) BlockerObject() *BlockerObject {
	return &BlockerObject{Kind: "TalosMachine", Namespace: m.Namespace, Name: m.Name}
}

// BlockerObject returns the cluster as the cause of a blocker.
func (c *TalosCluster) BlockerObject() *BlockerObject {
	return &BlockerObject{Kind: "TalosCluster", Namespace: c.Namespace, Name: c.Name}
}

// PauseBlocker returns the blocker of all operations of a paused cluster, or nil.
func (c *TalosCluster) PauseBlocker() *Blocker {
	if !c.Spec.Paused {
		return nil
	}
	return &Blocker{Reason: ReasonPaused, Object: c.BlockerObject(), Message: "spec.paused is true in TalosCluster " + c.Name}
}
