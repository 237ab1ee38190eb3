package iomodule

import (
	"regexp"
	"strings"
	"unicode"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// evidence is a finding about the connection of a device.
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
	// probeStarting: the probe's pod runs, but has not answered yet.
	probeStarting
	// carriedOver: the probe has not answered this server yet, but had reported a result to the previous one.
	carriedOver
	// probeSilent: the probe does not answer.
	probeSilent
	// probeDistrusted: the probe or the server refuses the other's certificate.
	probeDistrusted
	// probeNodeLost: neither the probe nor its node answers.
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
	// controllerAwaitingNode: the Controller has no node. controllerNotReady: its node is not ready and its probe does not answer.
	controllerAwaitingNode
	controllerNotReady
	// controllerUnprobed: the Controller is a simulation, so no probe can run.
	controllerUnprobed
	// controllerReady: the Controller's probe decides.
	controllerReady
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
// evidence gives Unknown, without a health. carriedOver has no entry because it keeps the stored status, and controllerReady has none
// because the evidence from the probe replaces it.
var consequences = [evidences]consequence{
	notListed:          {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbePending},
	tooLarge:           {state: v1alpha1.ModuleUnknown, reason: string(driver.ReasonConfigurationError)},
	probeAbsent:        {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbePending},
	probeUnschedulable: {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbeUnschedulable},
	probeStarting:      {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbePending},
	probeSilent:        {state: v1alpha1.ModuleUnknown, reason: string(driver.ReasonProbeUnavailable)},
	probeEvicted:       {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbePending},
	probeEnded:         {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbePending},
	probeDistrusted:    {state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbeDistrusted},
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
	heartbeatStopped:       {state: v1alpha1.ModuleOffline, reason: v1alpha1.ReasonControllerSilent, health: v1alpha1.HealthFailure},
}

// probeReason returns the reason that the probe reports. If that is invalid or preliminary, it returns fallback.
func probeReason(entry *probeapi.ModuleState, fallback string) string {
	measuring := !entry.Found && entry.Reason == probeapi.ReasonMeasuring
	if measuring || !reasonPattern.MatchString(entry.Reason) {
		return fallback
	}
	return entry.Reason
}

// reasonPattern matches valid reasons of a metav1.Condition. An invalid reason would prevent every write of the status.
var reasonPattern = regexp.MustCompile(`^[A-Za-z]([A-Za-z0-9_,:]{0,126}[A-Za-z0-9_])?$`)

// probeMessage limits the length of a message.
func probeMessage(entry *probeapi.ModuleState) string {
	const limit = 1024
	message := entry.Message
	if len(message) > limit {
		message = message[:limit] + "…"
	}
	return strings.Map(func(r rune) rune {
		if !unicode.IsGraphic(r) || r == unicode.ReplacementChar {
			return -1
		}
		return r
	}, message)
}

// thumbprintPattern matches a SHA-256. An invalid thumbprint would prevent every write of the status.
var thumbprintPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)

// probeCertificate returns the certificate that the probe reports, if it is valid, with a subject of limited length.
func probeCertificate(c *driver.Certificate) *v1alpha1.ServerCertificate {
	if c == nil || !thumbprintPattern.MatchString(c.Thumbprint) {
		return nil
	}
	const maxSubject = 256
	certificate := &v1alpha1.ServerCertificate{Thumbprint: c.Thumbprint, Subject: notice.Printable(c.Subject, maxSubject)}
	if !c.ExpiresAt.IsZero() {
		certificate.ExpiresAt = &metav1.Time{Time: c.ExpiresAt}
	}
	return certificate
}

// probeIdentity limits a nameplate to printable characters and the length that drivers use.
func probeIdentity(i *driver.Identity) *v1alpha1.DeviceIdentity {
	if i == nil {
		return nil
	}
	return notice.Nameplate(v1alpha1.DeviceIdentity{Vendor: i.Vendor, Product: i.Product, Serial: i.Serial, Revision: i.Revision})
}

// probeChannels returns the number of channels that the probe found, or nil if it has not browsed the device.
func probeChannels(c probeapi.ChannelSummary) *int32 {
	if c.Revision == "" {
		return nil
	}
	return ptr.To(int32(min(max(c.Count, 0), driver.MaxChannels)))
}

// health returns the NAMUR NE 107 signal that the probe reports. If that is invalid, it returns fallback.
func health(signal driver.Health, fallback v1alpha1.ModuleHealth) v1alpha1.ModuleHealth {
	switch h := v1alpha1.ModuleHealth(signal); h {
	case v1alpha1.HealthNormal, v1alpha1.HealthFailure, v1alpha1.HealthFunctionCheck,
		v1alpha1.HealthOutOfSpecification, v1alpha1.HealthMaintenanceRequired:
		return h
	default:
		return fallback
	}
}
