package iomodule

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

func begin() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) }

// Req: E-13
func TestConnectionIsUnprovenUntilTheFirstResponse(t *testing.T) {
	module := &v1alpha1.IOModule{}
	for _, step := range []struct {
		state    v1alpha1.ModuleState
		unproven bool
	}{{v1alpha1.ModuleUnknown, true}, {v1alpha1.ModuleFault, true}, {v1alpha1.ModuleOnline, false}, {v1alpha1.ModuleFault, false}} {
		module.Status = nextStatus(module, assessment{state: step.state}, metav1.NewTime(begin()))
		assert.Equal(t, step.unproven, meta.IsStatusConditionTrue(module.Status.Conditions, v1alpha1.ConditionConnectionUnproven), step)
	}
}

// Req: P-06
func TestNextStatus(t *testing.T) {
	module := &v1alpha1.IOModule{Spec: v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Channels: make([]v1alpha1.Channel, 3)}}
	meta.SetStatusCondition(&module.Status.Conditions, metav1.Condition{
		Type: v1alpha1.ConditionControllerFound, Status: metav1.ConditionFalse, Reason: "ControllerNotFound",
	})
	t0 := metav1.NewTime(begin())
	t1 := metav1.NewTime(begin().Add(time.Minute))
	t2 := metav1.NewTime(begin().Add(time.Hour))
	online := assessment{state: v1alpha1.ModuleOnline, reason: "Connected", message: "the device responds", health: v1alpha1.HealthNormal,
		identity: &v1alpha1.DeviceIdentity{Vendor: "Acme"}, probePod: "network-io-probe", observedGeneration: 4}

	s := nextStatus(module, online, t0)
	ready := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionReady)
	assert.Equal(t, v1alpha1.ModuleOnline, s.State)
	assert.Equal(t, "Connected", s.Reason)
	assert.NotEmpty(t, s.Message)
	assert.Equal(t, v1alpha1.HealthNormal, s.Health)
	assert.Equal(t, "Acme", s.Identity.Vendor)
	assert.EqualValues(t, 3, *s.ChannelCount)
	assert.True(t, s.LastTransitionTime.Equal(&t0), s)
	assert.Equal(t, "network-io-probe", s.ProbePodName)
	assert.EqualValues(t, 4, s.ObservedGeneration)
	require.NotNil(t, ready)
	assert.Equal(t, metav1.ConditionTrue, ready.Status)
	assert.Equal(t, "Connected", ready.Reason)
	assert.EqualValues(t, 4, ready.ObservedGeneration)
	assert.True(t, ready.LastTransitionTime.Equal(&t0), ready)
	assert.Nil(t, meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionControllerFound))

	module.Status = s
	testkit.Equal(t, s, nextStatus(module, online, t1))

	faulty := assessment{
		state:              v1alpha1.ModuleFault,
		reason:             "Timeout",
		message:            "no response",
		health:             v1alpha1.HealthFailure,
		probePod:           "network-io-probe",
		observedGeneration: 4,
	}
	s = nextStatus(module, faulty, t1)
	ready = meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionReady)
	assert.True(t, s.LastTransitionTime.Equal(&t1), "change of state at %s: %+v", t1, s)
	assert.True(t, ready.LastTransitionTime.Equal(&t1), "change of state at %s", t1)
	assert.Equal(t, metav1.ConditionFalse, ready.Status, "change of state at %s", t1)
	require.NotNil(t, s.Identity, "silent device: want the last known one")
	assert.Equal(t, "Acme", s.Identity.Vendor, "silent device")

	module.Status = s
	faulty.reason = "Refused"
	s = nextStatus(module, faulty, t2)
	assert.Equal(t, "Refused", s.Reason, "new reason, same state: want the same transition time")
	assert.True(t, s.LastTransitionTime.Equal(&t1), "new reason, same state: %+v", s)

	module.Status = s
	s = nextStatus(module, assessment{state: v1alpha1.ModuleUnknown, reason: v1alpha1.ReasonProbePending, otherDevice: true}, t2)
	assert.Nil(t, s.Identity, "another device: want no identity and no health")
	assert.Empty(t, s.Health, "another device")
}

// Req: F-07
func TestStatusKeepsLastCertificate(t *testing.T) {
	module := &v1alpha1.IOModule{}
	now := metav1.NewTime(begin())
	entry := &probeapi.ModuleState{
		Found:       true,
		Reason:      "CertificateUntrusted",
		Certificate: &driver.Certificate{Thumbprint: strings.Repeat("ab", 32), Subject: "CN=PLC", ExpiresAt: begin()},
	}
	module.Status = nextStatus(module, conclude(disconnected, entry), now)
	c := module.Status.ServerCertificate
	require.NotNil(t, c)
	require.Equal(t, entry.Certificate.Thumbprint, c.Thumbprint)
	require.Equal(t, "CN=PLC", c.Subject)
	require.True(t, c.ExpiresAt.Time.Equal(begin()), c)
	s := nextStatus(module, conclude(disconnected, &probeapi.ModuleState{Found: true, Reason: "Timeout"}), now)
	assert.NotNil(t, s.ServerCertificate, "want the last one")
	assert.Nil(t, nextStatus(module, assessment{state: v1alpha1.ModuleUnknown, otherDevice: true}, now).ServerCertificate)
}

// Req: P-06
func TestNumberOfChannels(t *testing.T) {
	const generation = 4
	n := ptr.To[int32]
	for _, tc := range []struct {
		name     string
		protocol v1alpha1.Protocol
		declared int
		// before is the number in the status, for generation observed.
		before   *int32
		observed int64
		found    *int32
		other    bool
		want     *int32
	}{
		{name: "modbus with channels", protocol: v1alpha1.ProtocolModbus, declared: 2, found: n(3), want: n(2)},
		{name: "modbus without channels", protocol: v1alpha1.ProtocolModbus, want: n(0)},
		{name: "simulation without channels", protocol: v1alpha1.ProtocolSimulation, want: n(0)},
		{name: "opcua with channels, not browsed yet", protocol: v1alpha1.ProtocolOPCUA, declared: 1, want: n(1)},
		{name: "opcua without channels, not browsed yet", protocol: v1alpha1.ProtocolOPCUA},
		{name: "ethernetip without channels, not browsed yet", protocol: v1alpha1.ProtocolEtherNetIP},
		{name: "opcua with discovered channels", protocol: v1alpha1.ProtocolOPCUA, declared: 1, found: n(900), want: n(900)},
		{name: "ethernetip with no channels discovered", protocol: v1alpha1.ProtocolEtherNetIP, found: n(0), want: n(0)},
		{name: "discovered before, no probe now", protocol: v1alpha1.ProtocolOPCUA, before: n(900), observed: generation, want: n(900)},
		{name: "discovered for another generation", protocol: v1alpha1.ProtocolOPCUA, before: n(900), observed: generation - 1},
		{
			name:     "discovered on another device",
			protocol: v1alpha1.ProtocolOPCUA,
			declared: 1,
			before:   n(900),
			observed: generation,
			other:    true,
			want:     n(1),
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			module := &v1alpha1.IOModule{
				Spec: v1alpha1.IOModuleSpec{Protocol: tc.protocol, Channels: make([]v1alpha1.Channel, tc.declared)},
			}
			module.Status.ChannelCount = tc.before
			module.Status.ObservedGeneration = tc.observed
			v := assessment{channels: tc.found, otherDevice: tc.other, observedGeneration: generation}
			got := nextStatus(module, v, metav1.NewTime(begin())).ChannelCount
			assert.True(t, ptr.Equal(got, tc.want), "have %v, want %v", got, tc.want)
		})
	}
	for name, c := range map[string]struct {
		summary probeapi.ChannelSummary
		want    *int32
	}{
		"not discovered yet": {probeapi.ChannelSummary{Count: 5}, nil},
		"discovered":         {probeapi.ChannelSummary{Revision: "r", Count: 5}, n(5)},
		"count too high":     {probeapi.ChannelSummary{Revision: "r", Count: 1 << 40}, n(driver.MaxChannels)},
		"negative count":     {probeapi.ChannelSummary{Revision: "r", Count: -1}, n(0)},
	} {
		got := conclude(connected, &probeapi.ModuleState{Found: true, Connected: true, Channels: c.summary}).channels
		assert.True(t, ptr.Equal(got, c.want), "%s: have %v, want %v", name, got, c.want)
	}
}

// Req: P-06
func TestFirstGenerationOfConnectionSettings(t *testing.T) {
	at := func(generation int64, endpoint string) *v1alpha1.IOModule {
		return &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: "n", Name: "m", UID: "u", Generation: generation},
			Spec: v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: endpoint}}}
	}
	c := newConnections()
	step := func(what string, before, after *v1alpha1.IOModule, want int64) {
		t.Helper()
		c.observe(before, after)
		assert.Equal(t, want, c.since(after), what)
	}
	assert.EqualValues(t, 7, c.since(at(7, "a")), "unknown module")
	step("new module", nil, at(3, "a"), 3)
	other := at(4, "a")
	other.Spec.Channels = make([]v1alpha1.Channel, 1)
	step("other channels", at(3, "a"), other, 3)
	step("another endpoint", other, at(5, "b"), 5)
	step("first endpoint again", at(5, "b"), at(6, "a"), 6)
	renewed := at(1, "a")
	renewed.UID = "v"
	step("new object with the same name", at(6, "a"), renewed, 1)
	c.observe(renewed, nil)
	assert.Empty(t, c.modules, "deleted module still stored")
}

// Req: P-09
func TestProbeOfModule(t *testing.T) {
	a := newAssignments()
	probe := nn("n", "network-io-probe")
	second := nn("n", "network-io-probe-2")
	assert.Len(t, a.set(probe, assignment{modules: []string{"x", "y"}}), 2)
	assert.Len(t, a.set(probe, assignment{modules: []string{"y", "z"}}), 2, "one module replaced")
	a.set(second, assignment{modules: []string{"y"}})
	got, ok := a.probeOf(nn("n", "y"), "")
	require.True(t, ok, "listed by two probes")
	assert.Equal(t, probe, got, "listed by two probes")
	a.set(probe, assignment{})
	got, ok = a.probeOf(nn("n", "y"), "")
	require.True(t, ok, "listed only by the second probe")
	assert.Equal(t, second, got, "listed only by the second probe")
	_, ok = a.probeOf(nn("m", "y"), "")
	assert.False(t, ok, "have a probe from another namespace, want none")
	a.set(second, assignment{})

	edge := nn("n", "controller-io-probe-edge")
	a.set(probe, assignment{modules: []string{"y"}})
	a.set(edge, assignment{controller: "edge", modules: []string{"y"}})
	for controller, want := range map[string]types.NamespacedName{"": probe, "edge": edge} {
		got, ok := a.probeOf(nn("n", "y"), controller)
		require.True(t, ok, "Controller %q", controller)
		assert.Equal(t, want, got, "Controller %q", controller)
	}
	got, ok = a.probeOf(nn("n", "y"), "another")
	assert.False(t, ok, "another Controller: have probe %v, want none", got)
	assert.Len(t, a.set(edge, assignment{controller: "another", modules: []string{"y"}}), 1, "Controller changed")
	a.set(probe, assignment{})
	a.set(edge, assignment{})
	assert.Empty(t, a.modules, "removed assignments still stored")
	assert.Empty(t, a.probes)
}
