package snapshot

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/access"
)

// ErrNotReadYet is the initial problem of each kind.
var ErrNotReadYet = errors.New("not read yet")

// Source is what a feed knows of a site. It is safe for concurrent use.
type Source struct {
	namespace string

	mu sync.Mutex
	// objects is indexed by resource, and then by name.
	objects map[string]map[string]metav1.Object
	// problems has the kinds that are not up to date, with the reason.
	problems map[string]error
	// lostAt has the time at which each of them became out of date.
	lostAt map[string]time.Time
	// dependencies caches which devices and tags each Unit has. It is emptied when a spec changes from which it is computed.
	dependencies map[string]*Dependencies
	// latest caches the current snapshots, one for each set of permissions. Each change of an object empties it.
	latest []*Site
}

// NewSource returns a Source without objects.
func NewSource(namespace string) *Source {
	return &Source{
		namespace: namespace, objects: map[string]map[string]metav1.Object{}, problems: map[string]error{},
		lostAt: map[string]time.Time{}, dependencies: map[string]*Dependencies{},
	}
}

// Replace sets all objects of a kind. The keys are their names.
func (src *Source) Replace(resource string, objects map[string]metav1.Object) {
	src.mu.Lock()
	defer src.mu.Unlock()
	src.objects[resource] = objects
	src.forgetDependencies(resource)
	src.latest = nil
}

// Update adds or replaces an object. Call Replace for its kind first.
func (src *Source) Update(resource string, object metav1.Object) {
	src.mu.Lock()
	defer src.mu.Unlock()
	before := src.objects[resource][object.GetName()]
	// Keep the cached dependencies if only the status has changed, because they are computed from specs.
	if before == nil || !sameSpec(before, object) {
		src.forgetDependencies(resource)
	}
	src.objects[resource][object.GetName()] = object
	src.latest = nil
}

func sameSpec(a, b metav1.Object) bool {
	return a.GetUID() == b.GetUID() && a.GetGeneration() == b.GetGeneration()
}

// Delete removes an object.
func (src *Source) Delete(resource, name string) {
	src.mu.Lock()
	defer src.mu.Unlock()
	delete(src.objects[resource], name)
	src.forgetDependencies(resource)
	src.latest = nil
}

// forgetDependencies discards the index of the devices and tags of each Unit, if that index is computed from this resource. The next
// snapshot builds it again. The caller has the lock.
func (src *Source) forgetDependencies(resource string) {
	if resource == ResourceControlModules || resource == ResourceModules || resource == ResourceProfiles {
		clear(src.dependencies)
	}
}

// kindState shows whether pages can use the objects of a kind.
type kindState int

const (
	kindCurrent kindState = iota
	kindNotReadYet
	kindDenied
	kindOutOfDate
)

func kindStateOf(problem error) kindState {
	switch {
	case problem == nil:
		return kindCurrent
	case problem == ErrNotReadYet:
		return kindNotReadYet
	case apierrors.IsForbidden(problem) || apierrors.IsNotFound(problem):
		return kindDenied
	default:
		return kindOutOfDate
	}
}

// IsCurrent reports whether a kind is up to date.
func (src *Source) IsCurrent(resource string) bool {
	src.mu.Lock()
	defer src.mu.Unlock()
	return src.problems[resource] == nil
}

// SetProblem stores or clears the problem of a kind, and reports whether that changes what pages show.
func (src *Source) SetProblem(resource string, problem error, now time.Time) (changed bool) {
	src.mu.Lock()
	defer src.mu.Unlock()
	before := src.problems[resource]
	src.problems[resource] = problem
	// Drop the cached objects of a kind that no user may read any longer, so that pages stop showing them.
	unreadable := apierrors.IsForbidden(problem) || problem == ErrNotReadYet
	revoked := unreadable && len(src.objects[resource]) > 0
	if revoked {
		clear(src.objects[resource])
		clear(src.dependencies)
	}
	// Keep the time of the first failure, because pages show since when their content is out of date.
	state := kindStateOf(problem)
	if state != kindOutOfDate {
		delete(src.lostAt, resource)
	} else if src.lostAt[resource].IsZero() {
		src.lostAt[resource] = now
	}
	changed = revoked || state != kindStateOf(before)
	if changed {
		src.latest = nil
	}
	return changed
}

// Snapshot is the only way from the objects of a feed to a page. It leaves out each kind that the user may not read.
func (src *Source) Snapshot(user access.User) *Site {
	src.mu.Lock()
	defer src.mu.Unlock()
	i := slices.IndexFunc(src.latest, func(s *Site) bool { return reflect.DeepEqual(s.User, user) })
	if i < 0 {
		i = len(src.latest)
		src.latest = append(src.latest, src.build(user))
	}
	return src.latest[i]
}

// build returns a new snapshot. The caller has the lock.
func (src *Source) build(user access.User) *Site {
	objects := map[string]map[string]metav1.Object{}
	problems := map[string]error{}
	for _, resource := range user.Readable {
		objects[resource] = src.objects[resource]
		problems[resource] = src.problems[resource]
	}
	for _, resource := range user.Unreadable {
		problems[resource] = apierrors.NewForbidden(physical.Resource(resource), "", nil)
	}
	s := &Site{
		Namespace:     src.namespace,
		User:          user,
		Synced:        true,
		Units:         typed[*physical.Unit](objects[ResourceUnits]),
		Modules:       typed[*physical.IOModule](objects[ResourceModules]),
		Controllers:   typed[*physical.Controller](objects[ResourceControllers]),
		Scans:         typed[*physical.DeviceScan](objects[ResourceScans]),
		Machines:      typed[*talos.TalosMachine](objects[ResourceMachines]),
		TalosClusters: typed[*talos.TalosCluster](objects[ResourceClusters]),
		Alarms:        typed[*physical.Alarm](objects[ResourceAlarms]),
	}
	s.setProblems(problems, src.lostAt)
	// Users who may read the same kinds share one cached index of dependencies.
	kinds := strings.Join(user.Readable, " ")
	if src.dependencies[kinds] == nil {
		parts := typed[*physical.ControlModule](objects[ResourceControlModules])
		src.dependencies[kinds] = newDependencies(parts, s.Modules, typed[*physical.DeviceProfile](objects[ResourceProfiles]))
	}
	s.Dependencies = src.dependencies[kinds]
	return s.WithPermissions(user.Permissions)
}

func typed[T metav1.Object](objects map[string]metav1.Object) map[string]T {
	out := make(map[string]T, len(objects))
	for name, object := range objects {
		if object, ok := object.(T); ok {
			out[name] = object
		}
	}
	return out
}
