package console

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// snapshot has the objects of a site that a user may read, at one time, and what the user may do with them. Nothing changes them.
type snapshot struct {
	// site is the namespace.
	site           string
	units          map[string]*physical.Unit
	modules        map[string]*physical.IOModule
	controlModules map[string]*physical.ControlModule
	controllers    map[string]*physical.Controller
	scans          map[string]*physical.DeviceScan
	machines       map[string]*talos.TalosMachine
	talosClusters  map[string]*talos.TalosCluster
	alarms         map[string]*physical.Alarm
	access
	// sortedAlarms returns the result of alarmsOf. It computes it once for all pages.
	sortedAlarms func() *alarms
	// alarmsProblem is the reason if the alarms are not known, or may be out of date.
	alarmsProblem string
	// denied has the kinds that the user may not read, sorted.
	denied []string
	// lostAt is the time since when a kind is not up to date, or zero. lostReason is the cause.
	lostAt     time.Time
	lostReason string
	// synced is false until all kinds were read once.
	synced bool
	*dependencies
}

// newSnapshot is the only way from the objects of a feed to a page. It leaves out each kind that the user may not read.
func newSnapshot(f *feed, user access) *snapshot {
	objects := map[string]map[string]metav1.Object{}
	problems := map[string]error{}
	for _, resource := range user.readable {
		objects[resource] = f.objects[resource]
		problems[resource] = f.problems[resource]
	}
	for _, resource := range user.unreadable {
		problems[resource] = apierrors.NewForbidden(physical.Resource(resource), "", nil)
	}
	s := &snapshot{
		site:           f.namespace,
		access:         user,
		synced:         true,
		units:          typed[*physical.Unit](objects[resourceUnits]),
		modules:        typed[*physical.IOModule](objects[resourceModules]),
		controlModules: typed[*physical.ControlModule](objects[resourceControlModules]),
		controllers:    typed[*physical.Controller](objects[resourceControllers]),
		scans:          typed[*physical.DeviceScan](objects[resourceScans]),
		machines:       typed[*talos.TalosMachine](objects[resourceMachines]),
		talosClusters:  typed[*talos.TalosCluster](objects[resourceClusters]),
		alarms:         typed[*physical.Alarm](objects[resourceAlarms]),
	}
	s.setProblems(problems, f.lostAt)
	// Users who may read the same kinds share one cached index of dependencies.
	kinds := strings.Join(user.readable, " ")
	if f.dependencies[kinds] == nil {
		f.dependencies[kinds] = newDependencies(s.controlModules, s.modules, typed[*physical.DeviceProfile](objects[resourceProfiles]))
	}
	s.dependencies = f.dependencies[kinds]
	return s.withPermissions(user.permissions)
}

// setProblems records which kinds are denied, not read yet or out of date. Both maps have resources as keys.
func (s *snapshot) setProblems(problems map[string]error, lostAt map[string]time.Time) {
	// Alarms get a message of their own, because an empty list of alarms would look like a healthy plant.
	switch problem := problems[resourceAlarms]; {
	case apierrors.IsForbidden(problem):
		s.alarmsProblem = "You do not have permission to list and watch alarms in " + s.site + "."
	case apierrors.IsNotFound(problem):
		s.alarmsProblem = "The server has no alarms. Upgrade it to the version of the plugin."
	case problem != nil && problem != errNotReadYet:
		s.alarmsProblem = explainError(problem)
	}
	for _, resource := range slices.Sorted(maps.Keys(problems)) {
		switch problem := problems[resource]; {
		case apierrors.IsForbidden(problem):
			s.denied = append(s.denied, resource)
		case problem == errNotReadYet:
			s.synced = false
		case problem != nil && !apierrors.IsNotFound(problem):
			// The kind is out of date. NotFound does not count, because it means that the server has no such kind. If several kinds are
			// out of date, show the first reason and the earliest time.
			s.lostReason = cmp.Or(s.lostReason, explainError(problem))
			if at := lostAt[resource]; s.lostAt.IsZero() || at.Before(s.lostAt) {
				s.lostAt = at
			}
		}
	}
}

// withPermissions returns a snapshot with the same objects and these permissions.
func (s snapshot) withPermissions(p permissions) *snapshot {
	s.permissions = p
	// Begin a new cache of the alarms, because their buttons depend on the permissions.
	s.sortedAlarms = sync.OnceValue(func() *alarms { return alarmsOf(&s) })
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

// milliseconds returns a time for the page, or 0.
func milliseconds(at *metav1.Time) int64 {
	if at == nil || at.IsZero() {
		return 0
	}
	return at.UnixMilli()
}
