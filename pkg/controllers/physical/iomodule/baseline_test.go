package iomodule

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// Req: S-15
func TestReplacedDeviceIsReportedUntilAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, clock.RealClock{}, []runtime.Object{listing(`{"name":"flow"}`), running("p1")}, []runtime.Object{modbus("flow")})
		replaced := func() bool {
			return meta.IsStatusConditionTrue(s.module("flow").Status.Conditions, v1alpha1.ConditionDeviceReplaced)
		}
		state := says("flow", true, true, probeapi.ReasonConnected)
		state.Identity = &driver.Identity{Vendor: "Acme"}
		s.probe.say(state)
		s.await("flow", v1alpha1.ModuleOnline, probeapi.ReasonConnected)
		state.Identity = &driver.Identity{Vendor: "Other", Serial: "2"}
		s.probe.say(state)
		s.eventually("the condition", replaced)
		s.eventually("an Event", func() bool { return len(s.events.All()) > 0 })
		assert.Contains(t, s.events.Take()[0], "DeviceReplaced Other (serial 2) responds instead of Acme,")
		module := s.module("flow")
		module.Spec.AllowedIdentities = []v1alpha1.DeviceIdentity{{Serial: "2"}}
		_, err := s.ours.PhysicalV1alpha1().IOModules(ns).Update(s.ctx, module, metav1.UpdateOptions{})
		require.NoError(t, err)
		s.eventually("no condition", func() bool { return !replaced() })
	})
}

// Req: S-15
func TestBaselineGrowsWithinLimitsAndNeverChanges(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"", "", "", " ", "a", "b", "\u00a0", "\xff", "\x1b", strings.Repeat("ä ", 250)}
	text := func() string { return pieces[random.IntN(len(pieces))] + pieces[random.IntN(len(pieces))] }
	for range 100 {
		module := &v1alpha1.IOModule{Spec: v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolOPCUA}}
		var first *v1alpha1.DeviceIdentity
		for range 20 {
			raw := v1alpha1.DeviceIdentity{Vendor: text(), Product: text(), Serial: text()}
			var namespaces []string
			for range random.IntN(200) {
				namespaces = append(namespaces, text())
			}
			entry := probeapi.ModuleState{Namespaces: &namespaces}
			entry.Identity = &driver.Identity{Vendor: raw.Vendor, Product: raw.Product, Serial: raw.Serial}
			e := []evidence{connected, disconnected, probeUnresponsive}[random.IntN(3)]
			if e == connected && first == nil && plantconfig.NormalIdentity(raw) != (v1alpha1.DeviceIdentity{}) {
				first = &raw
			}
			before := module.Status.Baseline
			module.Status = nextStatus(module, conclude(e, &entry), metav1.Now())
			after := module.Status.Baseline
			if allowed := plantconfig.IdentitiesOf(&module.Spec, after); first != nil {
				require.Len(t, allowed, 1)
				require.True(t, allowed.Allow(*first), "%v, %+v", allowed, first)
			}
			require.LessOrEqual(t, after.Size(), 10<<10)
			for i := 0; before != nil && i < len(before.Namespaces); i++ {
				if uri := before.Namespaces[i]; uri != "" && uri != after.Namespaces[i] {
					t.Fatalf("ns=%d changed from %q to %q", i, uri, after.Namespaces[i])
				}
			}
		}
	}
}

func TestChangedNamespacesHaveReason(t *testing.T) {
	for current, want := range map[string]string{
		"0 a b": "", "0 a b c": "", "0 b a": v1alpha1.ReasonNamespaceMoved, "0 c a": v1alpha1.ReasonNamespaceMissing,
	} {
		reason, _ := namespaceDifference([]string{"0", "a", "b"}, strings.Fields(current))
		assert.Equal(t, want, reason, current)
	}
}

// Req: S-15
func TestNewAddressCountsBeforeItsEvent(t *testing.T) {
	known := newConnections()
	known.observe(nil, modbus("flow"))
	moved := modbus("flow")
	moved.Generation++
	moved.Spec.Modbus.Endpoint = "tcp://192.0.2.99"
	assert.Equal(t, moved.Generation, known.since(moved))
}

// Req: F-15
func TestReportsModeChangesOnlyWhileOnline(t *testing.T) {
	module := modbus("flow")
	for i, step := range []struct {
		evidence       evidence
		reported, want bool
	}{{connected, true, true}, {disconnected, false, true}, {probeUnresponsive, false, true}, {connected, false, false}} {
		module.Status = nextStatus(module, conclude(step.evidence, &probeapi.ModuleState{ReportsMode: step.reported}), metav1.Now())
		assert.Equal(t, step.want, module.Status.ReportsMode, i)
	}
}
