// Package effect decides what a configuration change does to a machine that has run (requirement L-11).
//
// Asking Talos is not enough. Talos reports that most changes need no reboot, even those that end all containers, and those that running
// services ignore. So package kinds has rules that give each field a class, such as Live, NeedsReboot or Refused.
package effect

import (
	"cmp"
	"slices"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// Change is a path at which two configurations differ. It contains no value.
type Change struct {
	// Path is like machine.sysctls.vm.swappiness or LinkConfig/eth0.mtu. It ends at the first list.
	Path  string
	Class kinds.Class
	// Reason explains the class.
	Reason string
	// Fix is what a user can do about a change of the class Refused.
	Fix string
	// Delayed is true if parts of the change take effect only with a later upgrade.
	Delayed bool
}

// String returns the path, the reason and the fix.
func (c Change) String() string {
	text := c.Path + ": " + c.Reason
	if c.Fix != "" {
		text += ". " + c.Fix
	}
	return text
}

// Effect is what a new configuration does to a machine.
type Effect struct {
	// Class is the highest class of the changes.
	Class kinds.Class
	// Changes are sorted by class, the highest first, and then by path.
	Changes []Change
	// RestartsAPIServer is true if the machine's kube-apiserver can restart, also by a reboot. It is no promise of a restart.
	RestartsAPIServer bool
	// RestartsEtcd is true if the machine's etcd restarts when the machine takes the change without a reboot.
	RestartsEtcd bool
	// ChangesManifests is true if objects that Talos has created in Kubernetes may be outdated afterwards.
	ChangesManifests bool
}

// AdviseOnRoles replaces the explanation of each changed selector of a disk role. Unlike other volumes, a role can keep its name.
func (e *Effect) AdviseOnRoles(roles []v1alpha1.DiskRole) {
	for i := range e.Changes {
		change := &e.Changes[i]
		for _, role := range roles {
			if change.Class == kinds.Refused && change.Path == "UserVolumeConfig/"+role.Role+".provisioning.diskSelector.match" {
				change.Reason = "the selector of the disk role " + role.Role + " cannot change"
				change.Fix = v1alpha1.HowToMoveRole
			}
		}
	}
}

// Of is OnTalos for an unknown version. It returns the highest class that a supported Talos has.
func Of(running, desired []byte, controlPlane bool) (Effect, error) {
	return OnTalos("", running, desired, controlPlane)
}

// OnTalos returns the effect of replacing the running configuration by desired. running may have documents of a newer Talos, which this
// server does not know. If desired has none of these, they do not count as removed. Errors contain no secrets.
func OnTalos(version string, running, desired []byte, controlPlane bool) (Effect, error) {
	comparison, err := compare(running, desired)
	if err != nil {
		return Effect{}, err
	}
	comparison.talosVersion = version
	var effect Effect
	for _, changed := range comparison.changed {
		rule, found := comparison.ruleFor(changed)
		if !found {
			continue
		}
		if rule.Class == kinds.RestartsControlPlane && !controlPlane {
			rule = kinds.Rule{Class: kinds.Live, Reason: "a worker has no static pods of the control plane"}
		}
		stopsAPIServer := rule.Class != kinds.Live && !rule.KeepsAPIServer
		if controlPlane && stopsAPIServer {
			effect.RestartsAPIServer = true
		}
		if controlPlane && rule.ChangesManifests {
			effect.ChangesManifests = true
		}
		effect.RestartsEtcd = effect.RestartsEtcd || rule.RestartsEtcd
		effect.Class = max(effect.Class, rule.Class)
		effect.Changes = append(effect.Changes, Change{
			Path: changed.Shown(), Class: rule.Class, Reason: rule.Reason, Fix: rule.Fix, Delayed: rule.Delayed,
		})
	}
	slices.SortFunc(effect.Changes, func(a, b Change) int { return cmp.Or(cmp.Compare(b.Class, a.Class), cmp.Compare(a.Path, b.Path)) })
	effect.Changes = slices.Compact(effect.Changes)
	return effect, nil
}

// ruleFor returns the first rule that applies. It returns false for an empty section, such as machine.network: {}, which has no effect.
func (c *comparison) ruleFor(changed setting.Setting) (kinds.Rule, bool) {
	field := changed.Field()
	for _, rule := range field.Decisions().Rules {
		if !c.holds(rule.When, field) {
			continue
		}
		// Talos accepts many settings either in its main document or in a separate one. If a value only moves between the two, use the
		// single rule in kinds.Moved instead of the rule for a changed value. But keep a refusal whose condition has just been found true,
		// such as "the host name changes", because then the move has a real effect.
		refusedByCondition := rule.Class == kinds.Refused && rule.When != kinds.Always
		if c.isMoved(field) && !refusedByCondition {
			return kinds.Moved[0], true
		}
		return rule, true
	}
	// No rule applies, so assume that the change needs a reboot.
	isEmptySection := field.Kind == kinds.Main && changed.Value == ""
	return kinds.Rule{Class: kinds.NeedsReboot, Reason: "this version of fieldplane does not know its effect"}, !isEmptySection
}
