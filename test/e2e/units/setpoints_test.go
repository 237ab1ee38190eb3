//go:build extended

package units

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: S-06
func TestSafeValuesAreReadBack(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1, func(spec *v1alpha1.IOModuleSpec) {
		spec.Channels = append(spec.Channels, v1alpha1.Channel{
			Name: "valve", Address: valve, DataType: v1alpha1.DataTypeUint16, Range: &v1alpha1.ValueRange{High: new(80.)},
		})
	})
	limited := outputTag("speed", "pump", speed, "5")
	limited.Range = &v1alpha1.ValueRange{Low: new(0.), High: new(3000.)}
	// The stop must not fail during this test.
	spec := v1alpha1.UnitSpec{SafeWithin: &scalar.Duration{Duration: 5 * time.Minute}}
	s.addUnit(t, "mixing", spec, limited, outputTag("valve", "pump", valve, "0"))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "speed", "1200")
	err := s.write(t, "mixing", "speed", "3001")
	require.True(t, apierrors.IsInvalid(err), "a value outside the range of the tag: %v", err)
	assert.ErrorContains(t, err, "the range of the tag: 0 to 3000", "a value outside the range of the tag")
	err = s.write(t, "mixing", "valve", "81")
	require.True(t, apierrors.IsInvalid(err), "a value outside the range of the channel: %v", err)
	assert.ErrorContains(t, err, "the range of channel valve: at most 80", "a value outside the range of the channel")

	// A program in the device overwrites the speed.
	d.Unit(1).Force(speedRegister, 1200)
	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandHold))
	unit := s.waitForConditions(t, settleLimit, "mixing", "SafeState False SafeValuesNotKept")
	c := meta.FindStatusCondition(unit.Status.Conditions, "SafeState")
	assert.Equal(t, v1alpha1.UnitHolding, unit.Status.State)
	assert.Contains(t, c.Message, "mixing/speed of pump (wrote 5, but the device reported 1200)", "the Unit is %s", unit.Status.State)
	d.Unit(1).Release(speedRegister)
	// The runtime may have used all its attempts.
	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandHold))
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	s.waitForConditions(t, settleLimit, "mixing", atSafeValues)
	assert.EqualValues(t, 5, d.Unit(1).Holding(speedRegister))

	s.runPlugin(t, 0, []string{"restart", "mixing"}, "Running")
	assert.EqualValues(t, 5, d.Unit(1).Holding(speedRegister))
}

// A BOOL of a Logix array is one bit. The range that a device reports also limits writes by users.
//
// Req: S-06
func TestWritesChangeOneBitAndRespectDeviceRange(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	address := fmt.Sprintf("127.0.91.%d", lastDevice.Add(1))
	p, err := plant.Start(plant.Spec{
		EtherNetIP: []plant.EtherNetIPSpec{{
			Name: "plc", Address: address + ":44818", Tags: []plant.EtherNetIPTag{{Name: "Alarms", Type: "BOOL", Size: 128}},
		}},
		OPCUA: []plant.OPCUASpec{{Name: "oven", Address: address + ":4840", Variables: []plant.OPCUAVariable{
			{Path: "Limit", Value: 0., High: 1000, Writable: true}, {Path: "Flow", Value: 50., Low: 10, High: 100, Writable: true},
		}}},
	}, nil)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	plc := p.EtherNetIP("plc").Set("Alarms[64]", true).Set("Alarms[95]", true)
	for name, spec := range map[string]v1alpha1.IOModuleSpec{
		"plc": {Protocol: v1alpha1.ProtocolEtherNetIP, Ethernetip: &v1alpha1.EtherNetIPConnection{Endpoint: plc.Endpoint()}},
		"oven": {
			Protocol: v1alpha1.ProtocolOPCUA,
			OPCUA:    &v1alpha1.OPCUAConnection{Endpoint: p.OPCUA("oven").Endpoint(), SecurityPolicy: v1alpha1.OPCUASecurityPolicyNone},
		},
	} {
		_, err := s.modules().Create(t.Context(), &v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec},
			metav1.CreateOptions{})
		require.NoError(t, err)
	}
	alarm := outputTag("alarm", "plc", "Alarms[2]", "false")
	limit := outputTag("limit", "oven", opcuatest.NodeID("Limit"), "0")
	alarm.DataType = v1alpha1.DataTypeBool
	limit.DataType = v1alpha1.DataTypeFloat64
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, alarm, limit)
	flow := outputTag("flow", "oven", opcuatest.NodeID("Flow"), "0")
	flow.DataType = v1alpha1.DataTypeFloat64
	s.addUnit(t, "cooling", v1alpha1.UnitSpec{}, flow)

	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)
	s.set(t, "mixing", "limit", "40")
	expectConflict(t, "a value outside the range of the device", s.write(t, "mixing", "limit", "99999"),
		"outside the range of IOModule oven itself: 0 to 1000")
	array := func(when string, driven bool) {
		t.Helper()
		for n := range 128 {
			assert.Equal(t, n == 64 || n == 95 || (n == 2 && driven), plc.Bit(fmt.Sprintf("Alarms[%d]", n)), "%s, %d", when, n)
		}
	}
	s.set(t, "mixing", "alarm", "true")
	array("after a write", true)
	require.NoError(t, s.command(t, "mixing", v1alpha1.CommandHold))
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	s.waitForConditions(t, settleLimit, "mixing", atSafeValues)
	array("held,", false)

	s.ready(t, "cooling")
	harness.Within(settleLimit).Until(t, func() string {
		err := s.command(t, "cooling", v1alpha1.CommandStart)
		if err == nil {
			// The runtime has not read the range yet.
			require.NoError(t, s.command(t, "cooling", v1alpha1.CommandStop))
			s.waitForState(t, settleLimit, "cooling", v1alpha1.UnitStopped)
			require.NoError(t, s.command(t, "cooling", v1alpha1.CommandReset))
			s.waitForState(t, settleLimit, "cooling", v1alpha1.UnitIdle)
			return "it was started"
		}
		if !strings.Contains(err.Error(), "safe value of cooling/flow: 0 is outside the range of IOModule oven itself: 10 to 100") {
			return fmt.Sprintf("START with a safe value outside the range of the device: %v", err)
		}
		return ""
	})
}
