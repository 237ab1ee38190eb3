package hostpods

import (
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podspec"
)

const (
	// maxReplacements is the number of probes and runtimes that are replaced at the same time.
	maxReplacements = 10
	// replacementTime is the time after which an unfinished replacement loses its slot.
	replacementTime = 2 * time.Minute
	// SlotCheck is the time until the next attempt of a pod that waits for a Rollout slot.
	SlotCheck = 2 * time.Second
)

// Rollout decides when running pods are replaced after a change of their spec, or because their node is drained. Only a few are replaced at
// the same time, and never a probe and a runtime of the same namespace: while one is unavailable, the other supervises the devices.
type Rollout struct {
	clock clock.PassiveClock

	mu sync.Mutex
	// begun contains the start of each replacement.
	begun map[replacement]time.Time
}

type replacement struct {
	program string
	name    types.NamespacedName
}

// NewRollout returns a Rollout without replacements.
func NewRollout(c clock.PassiveClock) *Rollout {
	return &Rollout{clock: c, begun: map[replacement]time.Time{}}
}

// Begin reports whether a program may be replaced now. If so, it counts as being replaced until End.
func (r *Rollout) Begin(program string, name types.NamespacedName) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	wanted := replacement{program, name}
	if _, has := r.begun[wanted]; has {
		return true
	}
	for other, at := range r.begun {
		switch {
		case r.clock.Since(at) >= replacementTime:
			delete(r.begun, other)
		case other.program != program && other.name.Namespace == name.Namespace:
			return false
		}
	}
	if len(r.begun) >= maxReplacements {
		return false
	}
	r.begun[wanted] = r.clock.Now()
	return true
}

// End ends the replacement of a program, if there is one.
func (r *Rollout) End(program string, name types.NamespacedName) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.begun, replacement{program, name})
}

// Outdated reports whether a pod works, but has another spec than the wanted one.
func Outdated(have, want *corev1.Pod) bool {
	works := Running(have) && SameOwner(have, want)
	return works && !SameSpec(have, want)
}

// Updated reports whether a pod is ready and has the wanted spec.
func Updated(have, want *corev1.Pod) bool {
	if have.DeletionTimestamp != nil || !SameSpec(have, want) {
		return false
	}
	return slices.ContainsFunc(have.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// SameSpec reports whether two pods were built with the same spec.
func SameSpec(have, want *corev1.Pod) bool {
	return have.Annotations[podspec.SpecHashAnnotation] == want.Annotations[podspec.SpecHashAnnotation]
}

// KeepSpec makes Decide accept the spec of a pod that waits for a Rollout slot.
func KeepSpec(have, want *corev1.Pod) {
	want.Annotations[podspec.SpecHashAnnotation] = have.Annotations[podspec.SpecHashAnnotation]
}
