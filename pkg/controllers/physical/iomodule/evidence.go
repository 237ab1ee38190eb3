package iomodule

import (
	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// evidence is the finding that decides the state of an IOModule.
type evidence int

const (
	// notListed: no probe's configuration has the IOModule yet.
	notListed evidence = iota
	// tooLarge: the IOModule does not fit into the configuration of a probe.
	tooLarge
	// probeAbsent: the probe has no pod.
	probeAbsent
	// probeUnschedulable: no node takes the probe's pod.
	probeUnschedulable
	// probeEvicted, probeEnded: the probe's pod has ended. A new one starts soon.
	probeEvicted
	probeEnded
	// probeStarting: the probe's pod runs, but has not responded yet.
	probeStarting
	// carriedOver: the probe has not responded to this server yet, but had reported a result to the previous one.
	carriedOver
	// probeUnresponsive: the probe does not respond.
	probeUnresponsive
	// probeUntrusted: the probe or the server refuses the other's certificate.
	probeUntrusted
	// probeNodeLost: neither the probe nor its node responds.
	probeNodeLost
	// notLoaded: the probe does not have the IOModule yet, or has a previous version with other connection settings or another UID.
	notLoaded
	// notMeasured: the probe has not finished enough checks.
	notMeasured
	// stale: the last measurement is older than three periods.
	stale
	// connected and disconnected are the results of the probe.
	connected
	disconnected

	// controllerNotFound: the Controller of the IOModule does not exist.
	controllerNotFound
	// controllerAwaitingNode: the Controller has no node. controllerNotReady: its node is not ready and its probe does not respond.
	controllerAwaitingNode
	controllerNotReady
	// controllerUnprobed: the Controller is a simulation, so no probe can run.
	controllerUnprobed
	// probeDecides: the Controller's probe decides.
	probeDecides
	// heartbeatNeverSeen, heartbeatAwaited, heartbeatRecent, heartbeatStopped: status.lastAlive of the simulation Controller is absent, too
	// old but this server started only now, recent, or too old.
	heartbeatNeverSeen
	heartbeatAwaited
	heartbeatRecent
	heartbeatStopped

	// evidences is the number of values.
	evidences
)

// consequence is the status for an evidence. A reason of the probe replaces its reason.
type consequence struct {
	state  v1alpha1.ModuleState
	reason string
	health v1alpha1.ModuleHealth
	// fromProbe is true if the reason, the message and the health come from the probe.
	fromProbe bool
}

// consequences maps evidence to status. Online and Fault come from a probe or a heartbeat, and Offline from a stopped heartbeat. All other
// evidence gives Unknown, without a health. carriedOver has no entry because it keeps the stored status, and probeDecides has none
// because the evidence from the probe replaces it.
var consequences = [evidences]consequence{
	notListed:          {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbePending},
	tooLarge:           {state: v1alpha1.ModuleUnknown, reason: string(driver.ReasonConfigurationError)},
	probeAbsent:        {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbePending},
	probeUnschedulable: {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbeUnschedulable},
	probeStarting:      {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbePending},
	probeUnresponsive:  {state: v1alpha1.ModuleUnknown, reason: string(driver.ReasonProbeUnavailable)},
	probeEvicted:       {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbePending},
	probeEnded:         {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbePending},
	probeUntrusted:     {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbeUntrusted},
	probeNodeLost:      {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbeNodeLost},
	notLoaded:          {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbePending},
	notMeasured:        {state: v1alpha1.ModuleUnknown, reason: string(driver.ReasonNotMeasured), fromProbe: true},
	stale:              {state: v1alpha1.ModuleUnknown, reason: string(driver.ReasonProbeUnavailable)},
	connected:          {state: v1alpha1.ModuleOnline, reason: probeapi.ReasonConnected, health: v1alpha1.HealthNormal, fromProbe: true},
	disconnected:       {state: v1alpha1.ModuleFault, reason: v1alpha1.ReasonNotConnected, health: v1alpha1.HealthFailure, fromProbe: true},

	controllerNotFound:     {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonControllerNotFound},
	controllerAwaitingNode: {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonAwaitingNode},
	controllerNotReady:     {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonControllerNotReady},
	controllerUnprobed:     {state: v1alpha1.ModuleUnknown, reason: string(driver.ReasonProbeUnavailable)},
	heartbeatAwaited:       {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonNeverSeen},
	heartbeatNeverSeen:     {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonNeverSeen},
	heartbeatRecent:        {state: v1alpha1.ModuleOnline, reason: v1alpha1.ReasonControllerAlive, health: v1alpha1.HealthNormal},
	heartbeatStopped:       {state: v1alpha1.ModuleOffline, reason: v1alpha1.ReasonControllerUnresponsive, health: v1alpha1.HealthFailure},
}
