// Package snapshot has the objects of a site at one moment, as one user may see them.
package snapshot

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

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

// Knows reports whether the objects of a kind are complete and current. Only then does a missing object not exist.
func (s *Site) Knows(resource string) bool {
	return s.Synced && s.LostReason == "" && !slices.Contains(s.Denied, resource)
}

// WithPermissions returns a snapshot with the same objects and these permissions.
func (s Site) WithPermissions(p access.Permissions) *Site {
	s.Permissions = p
	// Forget the derived values, because the buttons in them depend on the permissions.
	s.derived = &sync.Map{}
	return &s
}
