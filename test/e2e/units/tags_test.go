//go:build extended

package units

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: P-14, P-15, A-05
func TestLostDeviceMakesTagsBadAndStopsWrites(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	pump := newDevice(t, 1)
	tank := newDevice(t, 1)
	s.addModule(t, "pump", pump, 1)
	s.addModule(t, "tank", tank, 1)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{},
		readOnlyTag("silent", "pump", temperature), readOnlyTag("gone", "tank", temperature), outputTag("speed", "pump", speed, "5"))
	s.ready(t, "mixing")
	s.run(t, "mixing", v1alpha1.CommandStart)

	s.set(t, "mixing", "speed", "1200")
	assert.EqualValues(t, 1200, pump.Unit(1).Holding(speedRegister))
	record := s.unit(t, "mixing").Status.Writes[0]
	assert.Equal(t, "1200", record.Value)
	assert.Equal(t, v1alpha1.WriteDone, record.Outcome)
	assert.Equal(t, "mixing/speed", record.Tag)
	shown := func(name, value string, quality v1alpha1.TagQuality) func(*v1alpha1.UnitTags) bool {
		return func(tags *v1alpha1.UnitTags) bool {
			return slices.ContainsFunc(tags.Items, func(tag v1alpha1.TagValue) bool {
				return tag.Tag == "mixing/"+name && tag.Quality == quality && (value == "" || (tag.Value != nil && *tag.Value == value))
			})
		}
	}
	tags := kubekit.Record[*v1alpha1.UnitTags](t, func(ctx context.Context, _ metav1.ListOptions) (watch.Interface, error) {
		return s.client.PhysicalV1alpha1().Units(s.name).WatchTags(ctx, "mixing", metav1.ListOptions{AllowWatchBookmarks: true})
	})
	tags.First(t, settleLimit, "the written value", shown("speed", "1200", v1alpha1.QualityGood))

	cut := map[string]time.Time{"silent": pump.cut(t, "silent"), "gone": tank.cut(t, "closed")}
	bad := map[string]time.Time{}
	for name, at := range cut {
		first := tags.FirstSince(t, at, settleLimit, name+" is Bad", shown(name, "", v1alpha1.QualityBad))
		bad[name] = first.At
		t.Logf("%s -> Bad reported %v", name, first.At.Sub(at).Round(time.Millisecond))
		i := slices.IndexFunc(first.Object.Items, func(tag v1alpha1.TagValue) bool { return tag.Tag == "mixing/"+name })
		tag := first.Object.Items[i]
		assert.Equal(t, "Bad_NoCommunication", tag.Status, name)
		require.NotNil(t, tag.Value, name)
		assert.Equal(t, "215", *tag.Value, name)
		require.NotNil(t, tag.SourceTimestamp, name)
		assert.False(t, tag.SourceTimestamp.After(at.Add(time.Second)), "%s, %+v", name, tag)
		assert.NotEmpty(t, tag.Message, name)
	}

	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	expectConflict(t, "a write to a Unit that is held", s.write(t, "mixing", "speed", "900"), "Running")
	assert.Empty(t, s.unit(t, "mixing").Status.Writes, "a new runtime must not expect a value from before the hold")
	pump.Unit(1).SetHolding(0, 321)
	tank.Unit(1).SetHolding(0, 322)
	healed := time.Now()
	pump.heal(t)
	tank.heal(t)
	good := map[string]time.Time{}
	for name, value := range map[string]string{"silent": "321", "gone": "322"} {
		good[name] = tags.FirstSince(t, healed, onlineLimit+settleLimit, name+" is Good", shown(name, value, v1alpha1.QualityGood)).At
	}
	// No tag was Good while its device was unavailable.
	for _, m := range tags.All() {
		for _, tag := range m.Object.Items {
			name := strings.TrimPrefix(tag.Tag, "mixing/")
			if tag.Quality != v1alpha1.QualityGood || name == "speed" {
				continue
			}
			if m.At.After(bad[name]) && m.At.Before(good[name]) {
				t.Errorf("%s was reported as Good while its device was away: %+v", name, tag)
			}
			age := m.At.Sub(tag.SourceTimestamp.Time)
			assert.LessOrEqual(t, age, 3*time.Second+faultLimit, "%s was reported as Good when it was %v old", name, age)
		}
	}
	have := pump.written(1)
	assert.Equal(t, "2=1200", have[0])
	assert.False(t, slices.ContainsFunc(have[1:], func(line string) bool { return line != "2=5" }), "%q", have)
}

// Values, writes, the loss and the safe values all use the probe's single connection.
//
// Req: P-14, P-15, P-16, P-16b
func TestUnitsThatShareOneConnectionAreHeld(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	d := newDevice(t, 1)
	d.MaxClients(1)
	s.addModule(t, "pump", d, 1, func(spec *v1alpha1.IOModuleSpec) { spec.Modbus.MaxConnections = ptr.To[int32](1) })
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, outputTag("speed", "pump", speed, "5"))
	s.addUnit(t, "cleaning", v1alpha1.UnitSpec{}, outputTag("valve", "pump", valve, "7"))
	for unit, tag := range map[string]string{"mixing": "speed", "cleaning": "valve"} {
		s.ready(t, unit)
		s.run(t, unit, v1alpha1.CommandStart)
		s.set(t, unit, tag, "50")
	}
	have := d.written(1)
	assert.Contains(t, have, "2=50")
	assert.Contains(t, have, "3=50")
	assert.Len(t, have, 2)
	assert.Equal(t, 1, d.Open())
	// An operator holds one Unit. The other Unit keeps running.
	require.NoError(t, s.command(t, "cleaning", v1alpha1.CommandHold))
	s.waitForState(t, settleLimit, "cleaning", v1alpha1.UnitHeld)
	have = d.written(1)
	require.Len(t, have, 3)
	assert.Equal(t, "3=7", have[2])
	s.set(t, "mixing", "speed", "60")

	modules := harness.RecordObject[*v1alpha1.IOModule](t, "pump", s.modules().Watch)
	units := harness.RecordObject[*v1alpha1.Unit](t, "mixing", s.units().Watch)
	cut := d.cut(t, "silent")
	fault := modules.FirstSince(t, cut, faultLimit+onlineLimit, "Fault", func(m *v1alpha1.IOModule) bool {
		return m.Status.State == v1alpha1.ModuleFault
	})
	holding := units.FirstSince(t, cut, settleLimit, "Holding", func(u *v1alpha1.Unit) bool {
		return u.Status.State == v1alpha1.UnitHolding
	})
	t.Logf("cut -> Fault %v, -> Holding stored %v",
		fault.At.Sub(cut).Round(time.Millisecond), holding.At.Sub(fault.At).Round(time.Millisecond))
	s.waitForState(t, settleLimit, "mixing", v1alpha1.UnitHeld)
	for _, unit := range []string{"mixing", "cleaning"} {
		harness.Within(settleLimit).Until(t, func() string {
			hold := s.unit(t, unit).Status.Hold
			if !slices.Equal(hold.Modules(), []string{"pump"}) {
				return fmt.Sprintf("%s is held by %+v", unit, hold)
			}
			return ""
		})
	}
	hold := s.unit(t, "cleaning").Status.Hold
	assert.Equal(t, v1alpha1.HoldCauseOperator, hold.Cause())
	assert.Len(t, hold.Causes, 2)
	before := len(d.written(1))
	d.heal(t)
	for _, unit := range []string{"mixing", "cleaning"} {
		s.waitForConditions(t, onlineLimit+settleLimit, unit,
			"EquipmentHealthy True AsExpected", atSafeValues)
	}
	assert.EqualValues(t, 5, d.Unit(1).Holding(speedRegister))
	assert.EqualValues(t, 7, d.Unit(1).Holding(valveRegister))
	assert.False(t, slices.ContainsFunc(d.written(1)[before:], func(line string) bool { return line != "2=5" && line != "3=7" }))
	assert.LessOrEqual(t, d.Open(), 1)
	s.run(t, "mixing", v1alpha1.CommandRestart)
	assert.Equal(t, v1alpha1.UnitHeld, s.unit(t, "cleaning").Status.State)
}
