package nodetaints

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// plan is the change of one existing Node.
type plan struct {
	// taints are all taints of the Node after the change.
	taints []corev1.Taint
	// owned are the keys of the spec that the server owns after the change.
	owned []string
	// borrowed are the keys of the spec for which another client has set the same taint.
	borrowed []string
	// conflicts are the keys of the spec for which another client has set a different taint.
	conflicts []string
}

// decide returns the change of a Node. The server takes a key only if the Node has no taint with it. It changes only taints with its keys.
func decide(wanted []v1alpha1.NodeTaint, owned []string, actual []corev1.Taint) plan {
	isWanted := func(taint corev1.Taint) bool { return slices.Contains(wanted, specOf(taint)) }
	p := plan{taints: slices.DeleteFunc(slices.Clone(actual), func(taint corev1.Taint) bool {
		return slices.Contains(owned, taint.Key) && !isWanted(taint)
	})}
	for _, want := range wanted {
		exists := slices.ContainsFunc(actual, func(taint corev1.Taint) bool { return specOf(taint) == want })
		keyInUse := slices.ContainsFunc(actual, func(taint corev1.Taint) bool { return taint.Key == want.Key })
		switch {
		case slices.Contains(owned, want.Key) || !keyInUse:
			p.owned = append(p.owned, want.Key)
			if !exists {
				p.taints = append(p.taints, corev1.Taint{Key: want.Key, Value: want.Value, Effect: corev1.TaintEffect(want.Effect)})
			}
		case exists:
			p.borrowed = append(p.borrowed, want.Key)
		default:
			p.conflicts = append(p.conflicts, want.Key)
		}
	}
	return p
}

func specOf(taint corev1.Taint) v1alpha1.NodeTaint {
	return v1alpha1.NodeTaint{Key: taint.Key, Value: taint.Value, Effect: v1alpha1.TaintEffect(taint.Effect)}
}

// union returns the keys of both lists, each once.
func union(first, second []string) []string {
	keys := slices.Concat(first, second)
	slices.Sort(keys)
	return slices.Compact(keys)
}
