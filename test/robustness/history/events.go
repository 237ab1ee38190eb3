package history

import (
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// User is a user of the API.
type User string

const (
	// Editor may create, change and delete objects, and lacks the verb override.
	Editor User = "editor"
	// Administrator may do everything, and unlocks all Units before an edit.
	Administrator User = "administrator"
	// Tool is a GitOps tool. It has all permissions, and never unlocks a Unit.
	Tool User = "gitops"
)

// Command is a command for a Unit. The names of Units are unique in all namespaces.
type Command struct {
	Unit       string
	Name       v1alpha1.UnitCommandName
	Override   bool
	Parameters []v1alpha1.ParameterValue
	// ManualFor is 0 unless the command begins a manual run.
	ManualFor time.Duration
	// WithoutSteps is true for a manual RESET.
	WithoutSteps bool
	// ByPlugin is true if the kubectl plugin has sent the command. Then a request without an error had the exit code 0.
	ByPlugin bool
}

func (c Command) String() string {
	text := fmt.Sprintf("%s %s", c.Name, c.Unit)
	if c.ManualFor > 0 {
		text += fmt.Sprint(" by hand for ", c.ManualFor)
	}
	if c.WithoutSteps {
		text += " without steps"
	}
	if c.Override {
		text += " with override"
	}
	return text
}

// Write is a user's write of one tag.
type Write struct {
	Unit string
	Tag  v1alpha1.TagWrite
}

func (w Write) String() string {
	return fmt.Sprintf("write %s=%s", w.Tag.Tag, w.Tag.Value)
}

// Edit is a create, update or delete that the server did not refuse.
type Edit struct {
	User   User
	Method string
	Object Object
	// Change describes the changed fields.
	Change string
}

func (e Edit) String() string {
	return fmt.Sprintf("%s: %s %s %s", e.User, e.Method, NameOf(e.Object), e.Change)
}

// Override is the administrator's request to begin, replace or end a timed override.
type Override struct {
	Type v1alpha1.OverrideType
	// Module is empty, or names an IOModule in the namespace of the Unit.
	Unit, Module string
	// Subject is an interlock or a user. In an unlock, "" is the administrator.
	Subject string
	// For is 0 in a request that ends the override.
	For time.Duration
}

// Lasting returns the request with another duration.
func (o Override) Lasting(duration time.Duration) Override {
	o.For = duration
	return o
}

func (o Override) String() string {
	if o.For == 0 {
		return fmt.Sprintf("end %s %s%s of %s", o.Type, o.Subject, o.Module, o.Unit)
	}
	return fmt.Sprintf("%s %s%s of %s for %s", o.Type, o.Subject, o.Module, o.Unit, o.For)
}

// FaultKind is a fault or quirk of a device.
type FaultKind string

// Faults of a whole device. All except Unresponsive interrupt the connections of its line.
const (
	PowerOff        FaultKind = "is off"
	Unresponsive    FaultKind = "is unresponsive"
	Replaced        FaultKind = "is another product"
	NewFirmware     FaultKind = "gets new firmware"
	OtherNamespaces FaultKind = "has its namespaces in another order"
)

// PLC program faults. The device still responds.
const (
	Stopped FaultKind = "has stopped its program"
	Faulted FaultKind = "has a major fault"
)

// Quirks of one point or all points.
const (
	IgnoresWrites  FaultKind = "ignores writes"
	DiscardsWrites FaultKind = "discards writes"
	ShortReplies   FaultKind = "sends short replies to writes"
	RefusesWrites  FaultKind = "refuses writes"
	ClampsWrites   FaultKind = "clamps writes"
	FailsReads     FaultKind = "fails reads"
	IgnoresReads   FaultKind = "ignores reads"
	HasNoValue     FaultKind = "has no value"
)

// Faults with a Delay. Only ordinary days have them.
const (
	// Lags adds 60 to 140 % of the delay to each reply of a line.
	Lags FaultKind = "lags"
	// LosesPackets adds the delay of a retransmission to about every tenth reply of a line.
	LosesPackets FaultKind = "loses packets"
	// ShowsWritesLate delays the readback of a device.
	ShowsWritesLate FaultKind = "shows writes late"
	// RenewsSlowly delays each security token of an OPC UA server, and all requests behind it. LogsInSlowly delays each login.
	RenewsSlowly FaultKind = "renews tokens slowly"
	LogsInSlowly FaultKind = "logs in slowly"
)

// AllPoints selects all points of a device.
const AllPoints = -1

// Fault is a fault or quirk of a device.
type Fault struct {
	Kind          FaultKind
	Device, Point int
	Delay         time.Duration
}

func (f Fault) String() string {
	if f.Delay > 0 {
		return fmt.Sprintf("device%d %s (%s)", f.Device, f.Kind, f.Delay)
	}
	if f.Point == AllPoints {
		return fmt.Sprintf("device%d %s", f.Device, f.Kind)
	}
	return fmt.Sprintf("device%d %s of point %d", f.Device, f.Kind, f.Point)
}

// Program is a product component.
type Program string

// The components.
const (
	Server  Program = "server"
	Probe   Program = "probe"
	Runtime Program = "runtime"
)

// DisturbanceKind is what happens to a component.
type DisturbanceKind string

const (
	// Killed ends the process. It starts again at the end of the disturbance at the latest.
	Killed DisturbanceKind = "is killed"
	// Terminated ends the server with SIGTERM. It starts again at the end.
	Terminated DisturbanceKind = "is terminated"
	// Upgraded terminates the server. At the end, it starts with new images for probes and runtimes.
	Upgraded DisturbanceKind = "is upgraded"
	// BackedUp saves a snapshot of the server's store. Restored terminates the server, which starts with that snapshot at the end.
	BackedUp DisturbanceKind = "is backed up"
	Restored DisturbanceKind = "is restored"
	// Hangs stops the process and leaves its connections open. At the end, it continues or starts again.
	Hangs DisturbanceKind = "hangs"
	// Frozen stops a runtime or the server, as SIGSTOP does. At the end it continues. The kinds below do not apply to the server.
	Frozen DisturbanceKind = "is frozen"
	// CutOff lets no client reach the component. It still reaches its devices.
	CutOff DisturbanceKind = "is cut off"
	// Deleted deletes the pod.
	Deleted DisturbanceKind = "is deleted"
	// NodeLost stops all probes and runtimes on the component's node.
	NodeLost DisturbanceKind = "loses its node"
	// PowerCut stops the probes and runtimes of all nodes. The server and the devices have their own events.
	PowerCut DisturbanceKind = "loses power with all nodes"
	// Drained cordons the component's node, or marks it for maintenance. Nothing evicts its pods.
	Drained DisturbanceKind = "has its node drained"
	// Unplugged drops all packets between the component's node and its devices. It needs a real network.
	Unplugged DisturbanceKind = "loses all packets to its devices"
	// LateConfig delays the changes of all config files, as busy kubelets do.
	LateConfig DisturbanceKind = "gets its config late, like all pods"
	// NewerConfig adds an unknown field to the component's config file.
	NewerConfig DisturbanceKind = "gets the config of a later version"
	// NewerMessages adds an unknown field to the component's requests and responses.
	NewerMessages DisturbanceKind = "exchanges messages of a later version"
)

// Disturbance affects the server, the probe of a namespace, or the runtime of a Unit.
type Disturbance struct {
	Kind            DisturbanceKind
	Program         Program
	Namespace, Unit string
	// Variant is a random number for choices of the form, such as the place of an unknown field.
	Variant int
}

func (d Disturbance) String() string {
	return fmt.Sprintf("the %s of %s %s", d.Program, d.Unit, d.Kind)
}
