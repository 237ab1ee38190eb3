package unit

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// facts are the input of decide. Durations come from a monotonic clock, which users cannot set.
type facts struct {
	// unit is the stored Unit.
	unit *v1alpha1.Unit
	// modules are the IOModules that the Unit requires, sorted by name.
	modules []module
	// monitorOnly: the Unit only monitors all its ControlModules.
	monitorOnly bool
	// live is true if the Unit, its ControlModules and its IOModules were just read from the store, and not from caches. Cached facts may
	// hold a Unit, but only live facts may start it.
	live bool
	// invalid has a blocker for each tag, condition and step that cannot work. It is set only if needsConfigErrors is true.
	invalid []v1alpha1.UnitBlocker
	// outages has a blocker for each operation of a machine in which the Unit must not start.
	outages []v1alpha1.UnitBlocker
	// blockersPausedFor is how long a write that changes only status.blockers or status.advice must still wait. Zero or less means no wait.
	blockersPausedFor time.Duration
	// writtenElsewhere are the outputs that a Unit in another namespace writes too. START warns of them. Only live facts have them.
	writtenElsewhere []runtimeapi.TagKey
	// holdPlan is the digest of the settings with which the runtime should stop the equipment. A runtime that reports another digest has an
	// outdated configuration. Cached facts have the digest only in the states in which the equipment must be stopped.
	holdPlan string
	// moduleAtBroker names an IOModule that has the same address as the MQTT broker in spec.publish, or is "". The runtime does not publish
	// to such an address.
	moduleAtBroker string
	// unsupervised is why the server may miss a fault of the Unit, or "".
	unsupervised string
	runtime      runtime
	// inState is how long this process has seen the Unit in its state.
	inState time.Duration
	now     metav1.Time
	// tagOf returns the declaration of a tag, given as CONTROLMODULE/TAG, or the zero value.
	tagOf func(path string) v1alpha1.Tag
	// newEpisode returns the name of a new hold.
	newEpisode func() string
}

// module has the facts of a required IOModule. The probe measures its state, and the Unit's runtime reports its connection.
type module struct {
	name string
	// found: the IOModule exists. Otherwise only the name is set.
	found  bool
	uid    types.UID
	state  v1alpha1.ModuleState
	reason string
	// since is the time of the last state change.
	since *metav1.Time
	// probed: a probe has measured the device at least once.
	probed     bool
	generation int64
	// outdated: the device was not measured since its specification changed.
	outdated bool
	// outOfServiceUntil is the end of the out-of-service period as a Unix time; 0 without one.
	outOfServiceUntil int64
	// confirmed: the device was measured Online since this leader started, so its state is no leftover. Rely on it only in live facts.
	confirmed bool
	// unknownFor is how long this process has seen that neither a probe nor the Unit's runtime measures the device.
	unknownFor time.Duration
	// connection is the runtime's connection to the device.
	connection connection
}

// runtime has the facts of a Unit's active runtime. It is in one of three situations:
//
//	inContact  it reports and accepts the desired state, so reported is current
//	awaited    the server has just started, and the runtime has had no time to report
//	neither    it is lost, and reported is old or empty
type runtime struct {
	// plan is the decision that has made this runtime the active one.
	plan      failover.Plan
	reported  runtimeapi.ReportedState
	pod       string
	uid       types.UID
	inContact bool
	// terminating: the pod is being deleted.
	terminating bool
	// lostFor is how long no runtime has responded to this process.
	lostFor time.Duration
	// skipped has the tags that get no safe value after STOP or ABORT from Idle.
	skipped []runtimeapi.TagKey
	// awaited: the controllers have just started, and the runtime has had no time to report.
	awaited bool
	// stepsExpired: it is too late for the runtime to begin the sequence of the last command.
	stepsExpired bool
	// bypasses has the end of each bypass.
	bypasses map[string]time.Time
	// revision is the revision of the desired state that the runtime must apply to end a transient state, such as Holding. It is 0 in other
	// states, and the Unit's resourceVersion counts instead.
	revision int64
}

// moduleOf returns the facts of a stored IOModule. It leaves out confirmed, unknownFor and connection.
func moduleOf(m *v1alpha1.IOModule) module {
	result := module{
		name: m.Name, found: true, uid: m.UID, state: m.Status.State, reason: m.Status.Reason,
		probed: wasProbed(m), generation: m.Generation,
		since: m.Status.LastTransitionTime, outdated: m.Status.ObservedGeneration < m.Generation,
	}
	// The zero time finds the period even if it has ended. decide compares the end with its own time.
	if out := m.OutOfServiceAt(time.Time{}); out != nil {
		result.outOfServiceUntil = out.Until.Unix()
	}
	switch result.state {
	case v1alpha1.ModuleOnline, v1alpha1.ModuleFault, v1alpha1.ModuleOffline:
	default:
		// The state is empty, or from a newer version of the API.
		result.state = v1alpha1.ModuleUnknown
	}
	return result
}

// equal reports whether two IOModules have the same stored facts.
func (m module) equal(other module) bool {
	if !storedTime(m.since).Equal(storedTime(other.since)) {
		return false
	}
	m.since = nil
	other.since = nil
	return m == other
}
