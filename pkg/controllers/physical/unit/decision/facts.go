package decision

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Facts are the input of Decide. Durations come from a monotonic clock, which users cannot set.
type Facts struct {
	// Unit is the stored Unit.
	Unit *v1alpha1.Unit
	// Modules are the IOModules that the Unit requires, sorted by name.
	Modules []Module
	// MonitorOnly: the Unit only monitors all its ControlModules.
	MonitorOnly bool
	// Live is true if the Unit, its ControlModules and its IOModules were just read from the store, and not from caches. Cached facts may
	// hold a Unit, but only live facts may start it.
	Live bool
	// Invalid has a blocker for each tag, condition and step that cannot work. It is set only if NeedsConfigErrors is true.
	Invalid []v1alpha1.UnitBlocker
	// Outages has a blocker for each operation of a machine in which the Unit must not start.
	Outages []v1alpha1.UnitBlocker
	// BlockersPausedFor is how long a write that changes only status.blockers or status.advice must still wait. Zero or less means no wait.
	BlockersPausedFor time.Duration
	// WrittenElsewhere are the outputs that a Unit in another namespace writes too. START warns of them. Only live facts have them.
	WrittenElsewhere []runtimeapi.TagKey
	// HoldPlan is the digest of the settings with which the runtime should stop the equipment. A runtime that reports another digest has an
	// outdated configuration. Cached facts have the digest only in the states in which the equipment must be stopped.
	HoldPlan string
	// ModuleAtBroker names an IOModule that has the same address as the MQTT broker in spec.publish, or is "". The runtime does not publish
	// to such an address.
	ModuleAtBroker string
	// Unsupervised is why the server may miss a fault of the Unit, or "".
	Unsupervised string
	Runtime      Runtime
	// InState is how long this process has seen the Unit in its state.
	InState time.Duration
	Now     metav1.Time
	// TagOf returns the declaration of a tag, given as CONTROLMODULE/TAG, or the zero value.
	TagOf func(path string) v1alpha1.Tag
	// NewEpisode returns the name of a new hold.
	NewEpisode func() string
}

// Module has the facts of a required IOModule. The probe measures its state, and the Unit's runtime reports its connection.
type Module struct {
	Name string
	// found: the IOModule exists. Otherwise only the name is set.
	found  bool
	UID    types.UID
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
	// Confirmed: the device was measured Online since this leader started, so its state is no leftover. Rely on it only in live facts.
	Confirmed bool
	// UnknownFor is how long this process has seen that neither a probe nor the Unit's runtime measures the device.
	UnknownFor time.Duration
	// connection is the runtime's connection to the device.
	connection connection
}

// Runtime has the facts of a Unit's active runtime. It is in one of three situations:
//
//	InContact  it reports and accepts the desired state, so Reported is current
//	awaited    the server has just started, and the runtime has had no time to report
//	neither    it is lost, and Reported is old or empty
type Runtime struct {
	// plan is the decision that has made this runtime the active one.
	plan      failover.Plan
	Reported  runtimeapi.ReportedState
	pod       string
	uid       types.UID
	InContact bool
	// terminating: the pod is being deleted.
	terminating bool
	// LostFor is how long no runtime has responded to this process.
	LostFor time.Duration
	// Skipped has the tags that get no safe value after STOP or ABORT from Idle.
	Skipped []runtimeapi.TagKey
	// awaited: the controllers have just started, and the runtime has had no time to report.
	awaited bool
	// stepsExpired: it is too late for the runtime to begin the sequence of the last command.
	stepsExpired bool
	// bypasses has the end of each bypass.
	bypasses map[string]time.Time
	// Revision is the revision of the desired state that the runtime must apply to end a transient state, such as Holding. It is 0 in other
	// states, and the Unit's resourceVersion counts instead.
	Revision int64
}

// ModuleOf returns the facts of a stored IOModule. It leaves out Confirmed, UnknownFor and connection.
func ModuleOf(m *v1alpha1.IOModule) Module {
	result := Module{
		Name: m.Name, found: true, UID: m.UID, state: m.Status.State, reason: m.Status.Reason,
		probed: wasProbed(m), generation: m.Generation,
		since: m.Status.LastTransitionTime, outdated: m.Status.ObservedGeneration < m.Generation,
	}
	// The zero time finds the period even if it has ended. Decide compares the end with its own time.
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

// Equal reports whether two IOModules have the same stored facts.
func (m Module) Equal(other Module) bool {
	if !storedTime(m.since).Equal(storedTime(other.since)) {
		return false
	}
	m.since = nil
	other.since = nil
	return m == other
}
