// Package snapshot has the objects of a site at one moment, as one user may see them.
package snapshot

import (
	"cmp"
	"errors"
	"maps"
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

// The resources of a site.
const (
	ResourceUnits          = "units"
	ResourceModules        = "iomodules"
	ResourceControlModules = "controlmodules"
	ResourceControllers    = "controllers"
	ResourceProfiles       = "deviceprofiles"
	ResourceScans          = "devicescans"
	ResourceAlarms         = "alarms"
	ResourceMachines       = "talosmachines"
	ResourceClusters       = "talosclusters"
)

// ErrNotReadYet is the initial problem of each kind.
var ErrNotReadYet = errors.New("not read yet")

// Source is what a feed knows of a site. It is not safe for concurrent use.
type Source struct {
	Namespace string
	// Objects is indexed by resource, and then by name.
	Objects map[string]map[string]metav1.Object
	// Problems has the kinds that are not up to date, with the reason. At first these are all.
	Problems map[string]error
	// LostAt has the time at which each of them became out of date.
	LostAt map[string]time.Time
	// Dependencies caches which devices and tags each Unit has. It is emptied when a spec changes from which it is computed.
	Dependencies map[string]*Dependencies
}

// NewSource returns a Source without objects.
func NewSource(namespace string) *Source {
	return &Source{namespace, map[string]map[string]metav1.Object{}, map[string]error{}, map[string]time.Time{}, map[string]*Dependencies{}}
}

// Site has the objects of a site that a user may read, at one time, and what the user may do with them. Nothing changes them.
type Site struct {
	Namespace     string
	Units         map[string]*physical.Unit
	Modules       map[string]*physical.IOModule
	Controllers   map[string]*physical.Controller
	Scans         map[string]*physical.DeviceScan
	Machines      map[string]*talos.TalosMachine
	TalosClusters map[string]*talos.TalosCluster
	Alarms        map[string]*physical.Alarm
	access.User
	// AlarmsProblem is the reason if the alarms are not known, or may be out of date.
	AlarmsProblem string
	// Denied has the kinds that the user may not read, sorted.
	Denied []string
	// LostAt is the time since when a kind is not up to date, or zero. LostReason is the cause.
	LostAt     time.Time
	LostReason string
	// Synced is false until all kinds were read once.
	Synced bool
	*Dependencies

	derived *sync.Map
}

// Derive computes a value of a snapshot once for all pages. A snapshot keeps one value of each type.
func Derive[T any](s *Site, compute func(*Site) T) T {
	once, _ := s.derived.LoadOrStore(reflect.TypeFor[T](), sync.OnceValue(func() T { return compute(s) }))
	return once.(func() T)()
}

// Empty returns a site that is not read yet, without objects and without permissions.
func Empty(namespace string) *Site {
	return Site{Namespace: namespace, Dependencies: newDependencies(nil, nil, nil)}.WithPermissions(nil)
}

// Snapshot is the only way from the objects of a feed to a page. It leaves out each kind that the user may not read.
func (src *Source) Snapshot(user access.User) *Site {
	objects := map[string]map[string]metav1.Object{}
	problems := map[string]error{}
	for _, resource := range user.Readable {
		objects[resource] = src.Objects[resource]
		problems[resource] = src.Problems[resource]
	}
	for _, resource := range user.Unreadable {
		problems[resource] = apierrors.NewForbidden(physical.Resource(resource), "", nil)
	}
	s := &Site{
		Namespace:     src.Namespace,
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
	s.setProblems(problems, src.LostAt)
	// Users who may read the same kinds share one cached index of dependencies.
	kinds := strings.Join(user.Readable, " ")
	if src.Dependencies[kinds] == nil {
		parts := typed[*physical.ControlModule](objects[ResourceControlModules])
		src.Dependencies[kinds] = newDependencies(parts, s.Modules, typed[*physical.DeviceProfile](objects[ResourceProfiles]))
	}
	s.Dependencies = src.Dependencies[kinds]
	return s.WithPermissions(user.Permissions)
}

// setProblems records which kinds are denied, not read yet or out of date. Both maps have resources as keys.
func (s *Site) setProblems(problems map[string]error, lostAt map[string]time.Time) {
	// Alarms get a message of their own, because an empty list of alarms would look like a healthy plant.
	switch problem := problems[ResourceAlarms]; {
	case apierrors.IsForbidden(problem):
		s.AlarmsProblem = "You do not have permission to list and watch alarms in " + s.Namespace + "."
	case apierrors.IsNotFound(problem):
		s.AlarmsProblem = "The server has no alarms. Upgrade it to the version of the plugin."
	case problem != nil && problem != ErrNotReadYet:
		s.AlarmsProblem = ExplainError(problem)
	}
	for _, resource := range slices.Sorted(maps.Keys(problems)) {
		switch problem := problems[resource]; {
		case apierrors.IsForbidden(problem):
			s.Denied = append(s.Denied, resource)
		case problem == ErrNotReadYet:
			s.Synced = false
		case problem != nil && !apierrors.IsNotFound(problem):
			// The kind is out of date. NotFound does not count, because it means that the server has no such kind. If several kinds are
			// out of date, show the first reason and the earliest time.
			s.LostReason = cmp.Or(s.LostReason, ExplainError(problem))
			if at := lostAt[resource]; s.LostAt.IsZero() || at.Before(s.LostAt) {
				s.LostAt = at
			}
		}
	}
}

// WithPermissions returns a snapshot with the same objects and these permissions.
func (s Site) WithPermissions(p access.Permissions) *Site {
	s.Permissions = p
	// Forget the derived values, because the buttons in them depend on the permissions.
	s.derived = &sync.Map{}
	return &s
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
