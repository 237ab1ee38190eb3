package unitguard

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// skidModel describes a Unit with one Output and one stop command by numbers, each 0 or 1.
type skidModel struct {
	// These are in the Unit.
	stopValue, limit, zone int
	// These are in the ControlModule.
	safeValue, factor, commandAddress, inputAddress, period int
	// These are in the IOModule. The Output inherits its address and type from a channel.
	host, unitID, outputAddress, signed, timeout, inputChannel int
}

// writes returns what the runtime sends in Stopped.
func (m skidModel) writes() sets.Set[string] {
	return sets.New(
		fmt.Sprint("safe value", m.host, m.unitID, m.outputAddress, m.signed, m.factor, m.safeValue),
		fmt.Sprint("stop command", m.host, m.unitID, m.commandAddress, m.stopValue))
}

// fields returns the numbers of each object.
func (m *skidModel) fields() [][]*int {
	return [][]*int{
		{&m.stopValue, &m.limit, &m.zone},
		{&m.safeValue, &m.factor, &m.commandAddress, &m.inputAddress, &m.period},
		{&m.host, &m.unitID, &m.outputAddress, &m.signed, &m.timeout, &m.inputChannel},
	}
}

func (m skidModel) objects(state physical.UnitState) []runtime.Object {
	unit := storedUnit(state)
	unit.Spec.Sequences = &physical.Sequences{
		Stop: []physical.Step{{Write: &physical.WriteStep{Tag: "drive/stop", Value: fmt.Sprint(m.stopValue)}}},
	}
	unit.Spec.SafeWhen = []physical.TagCondition{{Tag: "drive/level", Below: new(float64(m.limit))}}
	unit.Spec.NodeSelector = map[string]string{"zone": fmt.Sprint(m.zone)}

	drive := storedControlModule()
	output := &drive.Spec.Tags[0]
	output.Address = ""
	output.DataType = ""
	output.Channel = "speed"
	output.SafeValue = new(fmt.Sprint(m.safeValue))
	output.Scaling.Factor = new(1 / float64(m.factor+1))
	output.Period.Duration += time.Duration(m.period) * time.Second
	drive.Spec.Tags[1].Address = fmt.Sprint("holding:", 10+m.inputAddress)
	drive.Spec.Tags = append(drive.Spec.Tags, physical.Tag{
		Name: "stop", IOModuleRef: output.IOModuleRef, Address: fmt.Sprint("holding:", 20+m.commandAddress), DataType: "uint16",
		Access: physical.AccessWrite, Role: physical.TagRoleCommand,
	})

	press := storedIOModule()
	press.Spec.Modbus.Endpoint = fmt.Sprint("tcp://192.0.2.", 1+m.host)
	press.Spec.Modbus.UnitID = new(int32(1 + m.unitID))
	press.Spec.Probe.Timeout.Duration += time.Duration(m.timeout) * time.Second
	dataTypes := []physical.DataType{physical.DataTypeUint16, physical.DataTypeInt16}
	press.Spec.Channels = []physical.Channel{
		{Name: "speed", Address: fmt.Sprint("holding:", m.outputAddress), DataType: dataTypes[m.signed]},
		{Name: "hours", Address: fmt.Sprint("input:", m.inputChannel), DataType: "uint16"},
	}
	return []runtime.Object{unit, drive, press}
}

// A GitOps tool has the verb. It tries each commit again until the server accepts it.
//
// Req: A-13, S-16
func TestWaitingCommitsChangeNoWritesBeforeIdle(t *testing.T) {
	random := rand.New(rand.NewPCG(55, 1))
	var before skidModel
	for range testkit.Cases(150, 1500) {
		after := before
		edited := random.IntN(len(after.fields()))
		for range 1 + random.IntN(2) {
			numbers := after.fields()[edited]
			*numbers[random.IntN(len(numbers))] ^= 1
		}
		sameWrites := before.writes().Equal(after.writes())
		for state, accepted := range map[physical.UnitState]bool{
			physical.UnitRunning: before == after, physical.UnitHeld: before == after, physical.UnitIdle: true,
			physical.UnitStopped: sameWrites, physical.UnitAborted: sameWrites, physical.UnitComplete: sameWrites,
		} {
			p := &unitPlant{objects: before.objects(state), reviewer: reviewer{may: []string{""}}}
			updated := changed(after.objects(state)[edited], func(object runtime.Object) {
				meta := object.(metav1.Object)
				meta.SetLabels(map[string]string{"commit": "next"})
				meta.SetAnnotations(map[string]string{corev1.LastAppliedConfigAnnotation: `{"spec":{"interlocks":[]}}`})
				meta.SetManagedFields([]metav1.ManagedFieldsEntry{{Manager: "flux"}})
			})
			err := p.write(t, p.objects[edited], updated, "flux", true)
			require.Equal(t, accepted, err == nil, "%s, %+v to %+v: %v", state, before, after, err)
			require.Contains(t, []int32{http.StatusOK, http.StatusForbidden}, admissiontest.Code(err))
		}
		before = after
	}
}

// Req: A-13
func TestCreatingPartsAgainDoesNotEvadeTheUnlock(t *testing.T) {
	objects := skidModel{}.objects(physical.UnitStopped)
	for i := 1; i < len(objects); i++ {
		p := &unitPlant{objects: objects, reviewer: reviewer{may: []string{""}}, live: site(false)}
		require.NoError(t, p.write(t, objects[i], nil, "flux", true), "%T", objects[i])
		p.objects = []runtime.Object{objects[0], objects[3-i]}
		assert.ErrorContains(t, p.write(t, nil, objects[i], "flux", true), "drive/speed, drive/stop", "%T", objects[i])
	}
}

// Req: A-13, E-05
func TestCommitsWaitForSafeWhen(t *testing.T) {
	for status, want := range map[metav1.ConditionStatus]int32{
		metav1.ConditionTrue: http.StatusOK, metav1.ConditionUnknown: http.StatusForbidden, metav1.ConditionFalse: http.StatusForbidden,
	} {
		p := &unitPlant{objects: skidModel{}.objects(physical.UnitStopped), reviewer: reviewer{may: []string{""}}, live: site(false)}
		unit := p.objects[0].(*physical.Unit)
		unit.Status.Conditions = []metav1.Condition{{Type: physical.ConditionSafeState, Status: status}}
		relaxed := changed(unit, func(u *physical.Unit) { u.Spec.SafeWhen[0].Below = new(99.) })
		assert.Equal(t, want, admissiontest.Code(p.write(t, unit, relaxed, "flux", true)), "%s: safeWhen", status)
		for _, object := range p.objects {
			assert.Equal(t, want, admissiontest.Code(p.write(t, object, nil, "flux", true)), "%s: deletion of the %T", status, object)
		}
	}
}

// Req: A-13
func TestOwnersOfUnitsAreGuardedInEveryState(t *testing.T) {
	plain := storedUnit(physical.UnitIdle)
	owned := changed(plain, func(u *physical.Unit) { u.OwnerReferences = []metav1.OwnerReference{{Name: "spare", UID: "1"}} })
	assertGuarded(t, always, plain, owned, plain)
	assertGuarded(t, never, owned, owned, owned)
	assertGuarded(t, never, owned, plain, owned)
	assert.EqualValues(t, http.StatusForbidden, admissiontest.Code((&unitPlant{}).write(t, nil, owned, "eve", true)))
	assert.NoError(t, (&unitPlant{reviewer: reviewer{may: []string{"mixer"}}}).write(t, nil, owned, "ada", true))
}

// Req: S-12, A-13
func TestNewWatchdogIsGuardedInEveryState(t *testing.T) {
	alive := controlModule("alive", "mixer", "press")
	alive.Spec.Tags[0].Role = physical.TagRoleWatchdog
	alive.Spec.Tags[0].Access = physical.AccessWrite
	assertGuarded(t, always, nil, alive, storedUnit(physical.UnitIdle), storedIOModule())

	withoutUnit := &unitPlant{objects: []runtime.Object{storedIOModule()}}
	assert.EqualValues(t, http.StatusForbidden, admissiontest.Code(withoutUnit.write(t, nil, alive, "eve", true)))
	withoutUnit.may = []string{"mixer"}
	assert.NoError(t, withoutUnit.write(t, nil, alive, "flux", true))
	stopped := &unitPlant{objects: []runtime.Object{storedIOModule(), storedUnit(physical.UnitStopped)}, reviewer: withoutUnit.reviewer}
	assert.EqualValues(t, http.StatusForbidden, admissiontest.Code(stopped.write(t, nil, alive, "flux", true)))
}
