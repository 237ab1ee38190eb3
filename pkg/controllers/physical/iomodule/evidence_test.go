package iomodule

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// Req: P-05, P-06, P-07
func TestStatusForEachEvidence(t *testing.T) {
	const (
		unknown = v1alpha1.ModuleUnknown
		online  = v1alpha1.ModuleOnline
		fault   = v1alpha1.ModuleFault
		offline = v1alpha1.ModuleOffline
	)
	found := func(connected bool, reason string, health driver.Health) *probeapi.ModuleState {
		return &probeapi.ModuleState{Found: true, Connected: connected, Reason: reason, Health: health, Message: "as the probe says"}
	}
	// These two kinds of evidence lead to no assessment: one keeps the status, the other is not final.
	covered := map[evidence]bool{carriedOver: true, probeDecides: true}
	for _, tc := range []struct {
		name     string
		evidence evidence
		entry    *probeapi.ModuleState
		state    v1alpha1.ModuleState
		reason   string
		health   v1alpha1.ModuleHealth
		ready    metav1.ConditionStatus
	}{
		{"not listed", notListed, nil, unknown, "ProbePending", "", metav1.ConditionUnknown},
		{"too large for the ConfigMap", tooLarge, nil, unknown, "ConfigurationError", "", metav1.ConditionUnknown},
		{"no pod", probeAbsent, nil, unknown, "ProbePending", "", metav1.ConditionUnknown},
		{"pod not schedulable", probeUnschedulable, nil, unknown, "ProbeUnschedulable", "", metav1.ConditionUnknown},
		{"pod starting", probeStarting, nil, unknown, "ProbePending", "", metav1.ConditionUnknown},
		{"no response from the probe", probeUnresponsive, nil, unknown, "ProbeUnavailable", "", metav1.ConditionUnknown},
		{"probe evicted", probeEvicted, nil, unknown, "ProbePending", "", metav1.ConditionUnknown},
		{"probe ended", probeEnded, nil, unknown, "ProbePending", "", metav1.ConditionUnknown},
		{"certificate refused", probeUntrusted, nil, unknown, "ProbeUntrusted", "", metav1.ConditionUnknown},
		{"node of the probe lost", probeNodeLost, nil, unknown, "ProbeNodeLost", "", metav1.ConditionUnknown},
		{"module not loaded by the probe", notLoaded, nil, unknown, "ProbePending", "", metav1.ConditionUnknown},
		{"not enough measurements yet", notMeasured, &probeapi.ModuleState{Reason: probeapi.ReasonMeasuring}, unknown, "NotMeasured", "",
			metav1.ConditionUnknown},
		{"module cannot be measured", notMeasured, &probeapi.ModuleState{Reason: "ConfigurationError"}, unknown, "ConfigurationError", "",
			metav1.ConditionUnknown},
		{"measured too long ago", stale, found(true, "Connected", "Normal"), unknown, "ProbeUnavailable", "", metav1.ConditionUnknown},
		{"found and connected", connected, found(true, "Connected", "Normal"), online, "Connected", "Normal", metav1.ConditionTrue},
		{"found and connected, with a reason from the device", connected, found(true, "DeviceBusy", "MaintenanceRequired"), online,
			"DeviceBusy", "MaintenanceRequired", metav1.ConditionTrue},
		{"found and connected, without reason and health", connected, found(true, "", ""), online, "Connected", "Normal",
			metav1.ConditionTrue},
		{"found and not connected", disconnected, found(false, "Timeout", "Failure"), fault, "Timeout", "Failure", metav1.ConditionFalse},
		{"found and not connected, without reason", disconnected, found(false, "", "Normal"), fault, "NotConnected", "Failure",
			metav1.ConditionFalse},
		{"reason not valid in a condition", disconnected, found(false, "no route!", ""), fault, "NotConnected", "Failure",
			metav1.ConditionFalse},
		{"invalid health", connected, found(true, "Connected", "Fine"), online, "Connected", "Normal", metav1.ConditionTrue},

		{"Controller not found", controllerNotFound, nil, unknown, "ControllerNotFound", "", metav1.ConditionUnknown},
		{"Controller without a node", controllerAwaitingNode, nil, unknown, "AwaitingNode", "", metav1.ConditionUnknown},
		{"node of the Controller not ready", controllerNotReady, nil, unknown, "ControllerNotReady", "", metav1.ConditionUnknown},
		{"simulated Controller without a probe", controllerUnprobed, nil, unknown, "ProbeUnavailable", "", metav1.ConditionUnknown},
		{"simulation without any heartbeat", heartbeatNeverSeen, nil, unknown, "NeverSeen", "", metav1.ConditionUnknown},
		{"simulation without a heartbeat since the start", heartbeatAwaited, nil, unknown, "NeverSeen", "", metav1.ConditionUnknown},
		{"simulation with heartbeats", heartbeatRecent, nil, online, "ControllerAlive", "Normal", metav1.ConditionTrue},
		{"simulation stopped", heartbeatStopped, nil, offline, "ControllerUnresponsive", "Failure", metav1.ConditionFalse},
	} {
		t.Run(tc.name, func(t *testing.T) {
			covered[tc.evidence] = true
			v := conclude(tc.evidence, tc.entry)
			assert.Equal(t, tc.state, v.state)
			assert.Equal(t, tc.reason, v.reason)
			assert.Equal(t, tc.health, v.health)
			assert.Equal(t, tc.ready, readiness(v.state))
		})
	}
	for e := range evidences {
		assert.True(t, covered[e], "no test case for evidence %d", e)
	}
}

// This test checks every combination of facts. Only complete and current facts lead to Online or Fault.
//
// Req: P-06, P-07
func TestEveryCombinationOfFacts(t *testing.T) {
	entries := map[string]*probeapi.ModuleState{
		"none":               nil,
		"another object":     {UID: "other", Generation: 5, Found: true, Connected: true},
		"another device":     {UID: "u", Generation: 2, Found: true, Connected: true},
		"not found":          {UID: "u", Generation: 5},
		"stale":              {UID: "u", Generation: 5, Found: true, Connected: true, Stale: true},
		"stale fault":        {UID: "u", Generation: 5, Found: true, Stale: true},
		"connected":          {UID: "u", Generation: 5, Found: true, Connected: true},
		"disconnected":       {UID: "u", Generation: 5, Found: true},
		"connected before":   {UID: "u", Generation: 3, Found: true, Connected: true},
		"disconnected after": {UID: "u", Generation: 6, Found: true},
	}
	ofEntry := map[string]evidence{
		"none": notLoaded, "another object": notLoaded, "another device": notLoaded, "not found": notMeasured,
		"stale": stale, "stale fault": stale, "connected": connected, "disconnected": disconnected,
		"connected before": connected, "disconnected after": disconnected,
	}
	pods := map[string]podFacts{
		"none":          {},
		"unschedulable": {uid: "p", unschedulable: true},
		"pending":       {uid: "p"},
		"running":       {uid: "p", running: true, address: "192.0.2.1"},
		"evicted":       {uid: "p", ended: true, evicted: true},
		"ended":         {uid: "p", ended: true},
	}
	cells := 0
	for _, listed := range []bool{false, true} {
		for podName, pod := range pods {
			for _, liveness := range []streamState{awaiting, responding, unresponsive, untrusted} {
				for entryName, entry := range entries {
					for variant := range 4 {
						carried := variant%2 == 1
						nodeLost := []string{"", "node n is not ready"}[variant/2]
						cells++
						var want evidence
						switch {
						case !listed:
							want = notListed
						case podName == "none":
							want = probeAbsent
						case podName == "unschedulable":
							want = probeUnschedulable
						case podName == "evicted":
							want = probeEvicted
						case podName == "ended":
							want = probeEnded
						case podName == "pending" && nodeLost != "":
							want = probeNodeLost
						case podName == "pending":
							want = probeStarting
						case liveness == awaiting && carried:
							want = carriedOver
						case liveness != responding && nodeLost != "":
							want = probeNodeLost
						case liveness == awaiting:
							want = probeStarting
						case liveness == unresponsive:
							want = probeUnresponsive
						case liveness == untrusted:
							want = probeUntrusted
						default:
							want = ofEntry[entryName]
						}
						got := evaluate(facts{
							uid:             "u",
							connectionSince: 3,
							listed:          listed,
							pod:             pod,
							liveness:        liveness,
							entry:           entry,
							carried:         carried,
							nodeLost:        nodeLost,
						})
						assert.Equal(t, want, got, "listed %t, pod %s, hearing %d, entry %s, carried %t, lost %q",
							listed, podName, liveness, entryName, carried, nodeLost)
					}
				}
			}
		}
	}
	assert.Equal(t, 2*6*4*10*4, cells)
}

// Req: P-06
func TestLongMessageIsCut(t *testing.T) {
	v := conclude(disconnected, &probeapi.ModuleState{Found: true, Reason: "Timeout", Message: strings.Repeat("ü", 5000)})
	require.LessOrEqual(t, len(v.message), 1100)
	assert.True(t, strings.HasSuffix(v.message, "ü…"))
}

// Req: P-12 (a user who may edit the namespace controls the probe)
func TestProbeStringsAreLimited(t *testing.T) {
	hostile := "\x1b[2J\u202eevil\u0000\xff\n" + strings.Repeat("ä", 1<<20)
	v := conclude(connected, &probeapi.ModuleState{
		Found: true, Connected: true, Message: hostile, Reason: hostile, Health: driver.Health(hostile),
		Identity:    &driver.Identity{Vendor: hostile, Product: hostile, Serial: hostile, Revision: hostile},
		Certificate: &driver.Certificate{Thumbprint: strings.Repeat("ab", 32), Subject: hostile},
	})
	assert.Nil(t, probeCertificate(&driver.Certificate{Thumbprint: hostile}), "want none without a valid thumbprint")
	for name, text := range map[string]string{
		"message": v.message, "reason": v.reason, "health": string(v.health),
		"vendor": v.identity.Vendor, "product": v.identity.Product, "serial": v.identity.Serial, "revision": v.identity.Revision,
		"subject": v.certificate.Subject,
	} {
		require.LessOrEqual(t, len(text), 1100, "%s: %.20q", name, text)
		assert.True(t, utf8.ValidString(text), "%s: %.20q", name, text)
		assert.False(t, strings.ContainsAny(text, "\x1b\u202e\u0000\n\ufffd"), "%s: %.20q", name, text)
	}
	assert.True(t, strings.HasPrefix(v.identity.Vendor, "[2Jevil"), "%.20q", v.identity.Vendor)
	assert.True(t, strings.HasPrefix(v.message, "[2Jevil"), "%.20q", v.message)
}
