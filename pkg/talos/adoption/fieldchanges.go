package adoption

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// This file compares a generated document of a Talos configuration with the running one, field by field. Each difference becomes a change
// for a patch. When Talos applies a patch, it overwrites scalars, merges mappings and appends to lists. So a change that turns the list [a]
// into [b] must first remove the list.

// fieldDepth is the depth of fields such as machine.network.interfaces. A new value at this depth is not split into several changes,
// because its parts are often valid only together.
const fieldDepth = 3

var (
	// sharedField matches the labels and taints of a Node. These mappings get keys both from patches and from the spec of the
	// TalosMachine.
	sharedField = regexp.MustCompile(`^(machine\.nodeLabels|KubeNodeConfig\.(labels|taints))$`)
	// replacedField matches the exceptions to Talos's merge: the subnets, the audit policy and the authentication settings. Talos
	// overwrites these fields as a whole, so a patch must have their complete value, and need not delete the old one.
	replacedField = regexp.MustCompile(`^((cluster\.network|KubeNetworkConfig)\.(pod|service)Subnets|cluster\.apiServer\.auditPolicy|` +
		`Kube(AuditPolicy|Authentication)Config\.configuration)$`)
)

// comparesByKey reports whether a difference is split into one change for each key. That applies if both values are mappings, or if the
// running one is a new section near the top of the main document, such as machine.network.
func comparesByKey(document *yaml.Node, path []string, from, to *yaml.Node) bool {
	if !isMapping(to) {
		return false
	}
	if from != nil {
		return isMapping(from)
	}

	isSection := document == nil && len(path) < fieldDepth
	return isSection && !isEmpty(to)
}

// fieldChanges returns the changes that turn the generated value from into the running value to. nil is a missing value.
// document is nil for the main document.
func fieldChanges(document *yaml.Node, path []string, from, to *yaml.Node) []change {
	name := strings.Join(path, ".")
	if sharedField.MatchString(name) {
		// Treat a missing mapping as empty, so that it is compared key by key. A change of the whole mapping would also delete the keys
		// that the spec gets later.
		from = cmp.Or(from, mapping())
		to = cmp.Or(to, mapping())
	}
	replaced := replacedField.MatchString(name)

	emptied := isEmpty(to) && !isEmpty(from)
	switch {
	case equal(from, to):
		return nil
	case !replaced && comparesByKey(document, path, from, to):
		var changes []change
		for _, key := range keysOf(from, to) {
			changes = append(changes, fieldChanges(document, append(slices.Clip(path), key), valueOf(from, key), valueOf(to, key))...)
		}
		return changes
	case to == nil || emptied:
		// Delete the field instead of setting it to an empty value, which Talos's merge would ignore.
		return []change{{document: document, path: path, remove: true}}
	}
	// A merge would keep the generated items, so they must be deleted first.
	hasItems := from != nil && len(from.Content) > 0
	return []change{{document: document, path: path, remove: hasItems && !replaced, value: to}}
}
