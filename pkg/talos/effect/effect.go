// Package effect decides what a change of the configuration does to a machine that has run (L-11).
//
// Talos's own answer is not enough. It takes most changes without a reboot, also those that end all containers, and those that running
// services ignore. So each path of the configuration has a class. Rules lists them.
package effect

import (
	"cmp"
	"slices"
	"strings"
)

// Class is how much a change disturbs a machine. A higher class disturbs more.
type Class int

const (
	// Live changes take effect at once, and all pods keep running.
	Live Class = iota
	// RestartsControlPlane changes restart static pods of a control plane.
	RestartsControlPlane
	// NeedsReboot changes take effect only with a reboot, or can disturb pods. Stage them, even if Talos asks for no reboot.
	NeedsReboot
	// Refused changes must never reach a machine that has run.
	Refused
)

// String returns the name of the class.
func (c Class) String() string {
	return [...]string{"Live", "RestartsControlPlane", "NeedsReboot", "Refused"}[c]
}

// Change is a path at which two configurations differ. It contains no value.
type Change struct {
	// Path is like machine.sysctls.vm.swappiness or LinkConfig/eth0.mtu. It ends at the first list.
	Path  string
	Class Class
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
	Class Class
	// Changes are sorted by class, the highest first, and then by path.
	Changes []Change
	// RestartsAPIServer is true if the machine's kube-apiserver can restart, also by a reboot. It is no promise of a restart.
	RestartsAPIServer bool
	// ChangesManifests is true if objects that Talos has created in Kubernetes may be outdated afterwards.
	ChangesManifests bool
}

// Of returns the effect of replacing the running configuration. Documents that only a newer Talos knows count as unchanged if desired has
// none of them. Errors contain no secrets.
func Of(running, desired []byte, controlPlane bool) (Effect, error) {
	comparison, err := compare(running, desired)
	if err != nil {
		return Effect{}, err
	}
	rules := Rules()
	var effect Effect
	for _, path := range comparison.paths {
		location := comparison.locate(path)
		rule, found := ruleFor(rules, comparison, location)
		if !found {
			continue
		}
		if rule.Class == RestartsControlPlane && !controlPlane {
			rule = Rule{Class: Live, Reason: "a worker has no static pods of the control plane"}
		}
		if controlPlane && rule.Class != Live && !rule.keepsAPIServer {
			effect.RestartsAPIServer = true
		}
		if controlPlane && rule.changesManifests {
			effect.ChangesManifests = true
		}
		effect.Class = max(effect.Class, rule.Class)
		effect.Changes = append(effect.Changes, Change{
			Path: location.shown, Class: rule.Class, Reason: rule.Reason, Fix: rule.Fix, Delayed: rule.Delayed,
		})
	}
	slices.SortFunc(effect.Changes, func(a, b Change) int { return cmp.Or(cmp.Compare(b.Class, a.Class), cmp.Compare(a.Path, b.Path)) })
	effect.Changes = slices.Compact(effect.Changes)
	return effect, nil
}

// ruleFor returns the first rule that applies. It returns false for an empty section, such as machine.network: {}, which has no effect.
func ruleFor(rules []Rule, c *comparison, l location) (Rule, bool) {
	for _, rule := range rules {
		if rule.covers(l) && (rule.When.holds == nil || rule.When.holds(c, l)) {
			return rule, true
		}
	}
	isInSection := func(path string) bool { return strings.HasPrefix(path, l.named+".") }
	for _, rule := range rules {
		if slices.ContainsFunc(rule.Paths, isInSection) {
			return Rule{}, false
		}
	}
	return Rule{Class: NeedsReboot, Reason: "this version of fieldplane does not know its effect"}, true
}

func (r Rule) covers(l location) bool {
	return slices.ContainsFunc(r.Paths, func(path string) bool {
		path = withDots(path)
		return isBelow(l.named, path) || isBelow(l.unnamed, path)
	})
}

// isBelow reports whether a path is the parent or a part of it.
func isBelow(path, parent string) bool {
	rest, ok := strings.CutPrefix(path, parent)
	return ok && (rest == "" || rest[0] == '.')
}

// withDots gives a path one separator. A slash comes before the name of a document, and Talos also accepts it in sysctls.
func withDots(path string) string { return strings.ReplaceAll(path, "/", ".") }
