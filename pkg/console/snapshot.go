package console

import (
	"cmp"
	"maps"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// snapshot has the objects of a site at one time, and what the user may do with them. Nothing changes them.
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
	permissions    permissions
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

func newSnapshot(f *feed) *snapshot {
	s := &snapshot{
		site:           f.namespace,
		permissions:    f.permissions,
		lostAt:         f.lostAt,
		synced:         true,
		units:          typed[*physical.Unit](f, resourceUnits),
		modules:        typed[*physical.IOModule](f, resourceModules),
		controlModules: typed[*physical.ControlModule](f, resourceControlModules),
		controllers:    typed[*physical.Controller](f, resourceControllers),
		scans:          typed[*physical.DeviceScan](f, resourceScans),
		machines:       typed[*talos.TalosMachine](f, resourceMachines),
		talosClusters:  typed[*talos.TalosCluster](f, resourceClusters),
		alarms:         typed[*physical.Alarm](f, resourceAlarms),
	}
	switch problem := f.problems[resourceAlarms]; {
	case apierrors.IsForbidden(problem):
		s.alarmsProblem = "You do not have the right to list and watch alarms in " + s.site + "."
	case apierrors.IsNotFound(problem):
		s.alarmsProblem = "The server has no alarms. Upgrade it to the version of the plugin."
	case problem != nil && problem != errNotReadYet:
		s.alarmsProblem = explainError(problem)
	}
	for _, resource := range slices.Sorted(maps.Keys(f.problems)) {
		switch problem := f.problems[resource]; {
		case apierrors.IsForbidden(problem):
			s.denied = append(s.denied, resource)
		case problem == errNotReadYet:
			s.synced = false
		case !apierrors.IsNotFound(problem):
			s.lostReason = cmp.Or(s.lostReason, explainError(problem))
		}
	}
	if f.dependencies == nil {
		f.dependencies = newDependencies(s.controlModules, s.modules, typed[*physical.DeviceProfile](f, resourceProfiles))
	}
	s.dependencies = f.dependencies
	return s
}

func typed[T metav1.Object](f *feed, resource string) map[string]T {
	out := make(map[string]T, len(f.objects[resource]))
	for name, object := range f.objects[resource] {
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
