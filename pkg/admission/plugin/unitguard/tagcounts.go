package unitguard

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/admission"

	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// reservationTime ends the reservation of an edit that was admitted but never stored.
const reservationTime = 10 * time.Second

// validateTagCounts refuses growth beyond the limit of a Unit, even if the Unit does not exist yet. pending is the growth by other edits.
func (g *Plugin) validateTagCounts(
	a admission.Attributes, e *edit, effects map[string]*plantconfig.Effects, pending map[string]int,
) error {
	for _, name := range slices.Sorted(maps.Keys(effects)) {
		unitEffects := effects[name]
		if unitEffects.Growth <= 0 {
			continue
		}
		count := g.index.TagCount(types.NamespacedName{Namespace: e.key.Namespace, Name: name}) + pending[name] + unitEffects.Growth
		if count > plantconfig.MaxUnitTags {
			return e.forbidden(a, fmt.Errorf(
				"it gives Unit %q %d tags, but a Unit has at most %d: select fewer channels in tagsFrom, or use several Units",
				name, count, plantconfig.MaxUnitTags))
		}
	}
	return nil
}

// reservations count the tags of edits that have passed admission, but that the informers have not delivered to the index yet.
//
// For example, a Unit has capacity for 100 more tags, and two ControlModules with 80 tags each are created at the same time. According to
// the index, both fit. But the second request also counts the 80 tags that the first one has reserved, and is refused.
type reservations struct {
	mu  sync.Mutex
	all []*reservation
}

type reservation struct {
	object objectID
	// growth is the number of new tags by Unit.
	growth map[string]int
	until  time.Time
}

type objectID struct {
	kind            reflect.Type
	namespace, name string
}

func idOf(object metav1.Object) objectID {
	return objectID{reflect.TypeOf(object), object.GetNamespace(), object.GetName()}
}

// reserve records how many tags an edit adds to each Unit. It returns how many tags pending edits of other objects add, by Unit, and a
// function that cancels the reservation.
func (r *reservations) reserve(object metav1.Object, effects map[string]*plantconfig.Effects, now time.Time) (map[string]int, func()) {
	added := &reservation{object: idOf(object), growth: map[string]int{}, until: now.Add(reservationTime)}
	for name, unitEffects := range effects {
		if unitEffects.Growth > 0 {
			added.growth[name] = unitEffects.Growth
		}
	}
	if len(added.growth) == 0 {
		return nil, func() {}
	}
	r.remove(func(other *reservation) bool { return now.After(other.until) })
	r.mu.Lock()
	defer r.mu.Unlock()
	pending := map[string]int{}
	for _, other := range r.all {
		if other.object.namespace == added.object.namespace && other.object != added.object {
			for name, growth := range other.growth {
				pending[name] += growth
			}
		}
	}
	r.all = append(r.all, added)
	return pending, func() { r.remove(func(other *reservation) bool { return other == added }) }
}

// release ends the reservations of an object. Call it when the index has received the edit, and so counts its tags itself.
func (r *reservations) release(object metav1.Object) {
	r.remove(func(other *reservation) bool { return other.object == idOf(object) })
}

func (r *reservations) remove(ended func(*reservation) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = slices.DeleteFunc(r.all, ended)
}
