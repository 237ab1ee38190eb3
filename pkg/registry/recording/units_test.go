package recording

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/storage"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// runningUnits gives each Unit a run. That of the Unit "done" is finished.
type runningUnits struct{ storage.Interface }

func (runningUnits) Get(_ context.Context, name string, _ storage.GetOptions, out runtime.Object) error {
	status := &out.(*physical.Unit).Status
	status.Run = &physical.UnitRun{ID: "run-of-" + name}
	if name == "done" {
		status.Conditions = []metav1.Condition{{Type: physical.ConditionRunFinished, Status: metav1.ConditionTrue}}
	}
	return nil
}

func device(name, host string) *physical.IOModule {
	return &physical.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: physical.IOModuleSpec{
			Protocol: "modbus", Modbus: &physical.ModbusConnection{Endpoint: "tcp://" + host},
			ControllerRef: &physical.ControllerReference{Name: "of-" + name},
			ProfileRef:    &physical.DeviceProfileReference{Name: "model"},
		},
		Status: physical.IOModuleStatus{State: physical.ModuleOnline},
	}
}

func member(unit, module string) *physical.ControlModule {
	return &physical.ControlModule{ObjectMeta: metav1.ObjectMeta{Name: unit}, Spec: physical.ControlModuleSpec{
		UnitRef: physical.UnitReference{Name: unit},
		Tags:    []physical.Tag{{Name: "level", Address: "holding:0", IOModuleRef: physical.IOModuleReference{Name: module}}},
	}}
}

func writer(unit, module string) *physical.ControlModule {
	controlModule := member(unit, module)
	tag := &controlModule.Spec.Tags[0]
	tag.DataType = physical.DataTypeUint16
	tag.Access = physical.AccessReadWrite
	tag.SafeValue = new("0")
	return controlModule
}

// newPlant returns a fixture with objects in its index.
func newPlant(objects ...metav1.Object) *fixture {
	f := newFixture()
	f.store.stores.units = runningUnits{}
	f.store.stores.unitKey = func(unit runtime.Object) (string, error) { return unit.(*physical.Unit).Name, nil }
	for _, object := range objects {
		f.store.stores.Index.Update(nil, object)
	}
	return f
}

// stored reports a write that the store has confirmed.
func (f *fixture) stored(t *testing.T, caller string, old, updated runtime.Object) {
	t.Helper()
	w := f.store.stores.begin(request.WithUser(t.Context(), &user.DefaultInfo{Name: caller}))
	defer w.cancel()
	require.NoError(t, w.noteAttempt(old, updated))
	require.NoError(t, w.recordResult(nil))
}

// Req: R-07
func TestChangeIsInTheJournalOfEachAffectedUnit(t *testing.T) {
	plc := device("plc", "10.0.0.1")
	meter := device("meter", "10.0.0.2")
	meter.Spec.ProfileRef = nil
	profile := &physical.DeviceProfile{ObjectMeta: metav1.ObjectMeta{Name: "model"}, Spec: physical.DeviceProfileSpec{Protocol: "modbus"}}
	f := newPlant(profile, plc, meter, member("done", "plc"), member("mixer", "plc"), writer("other", "meter"))
	terminating := plc.DeepCopy()
	terminating.DeletionTimestamp = new(metav1.Now())
	edited := func(edit func(*physical.IOModule)) *physical.IOModule {
		module := plc.DeepCopy()
		module.Generation++
		edit(module)
		return module
	}
	moved := member("mixer", "plc")
	moved.Generation++
	moved.Spec.UnitRef.Name = "other"
	both := []string{"mixer/run-of-mixer", "other/run-of-other"}
	users := []string{"done/", "mixer/run-of-mixer"}
	for name, test := range map[string]struct {
		old, updated runtime.Object
		want         []string
	}{
		"a fault":            {plc, edited(func(m *physical.IOModule) { m.Status.State = physical.ModuleFault }), users},
		"another address":    {plc, edited(func(m *physical.IOModule) { m.Spec.Modbus.Endpoint = "tcp://10.0.0.9" }), users},
		"a deletion":         {plc, nil, users},
		"a late deletion":    {plc, terminating, users},
		"its end":            {terminating, nil, users},
		"a second writer":    {nil, writer("mixer", "meter"), both},
		"a writer that goes": {writer("mixer", "meter"), nil, both},
		"its profile":        {profile, nil, users},
		"its Controller":     {&physical.Controller{ObjectMeta: metav1.ObjectMeta{Name: "of-plc"}}, nil, users},
		"a device on a line": {nil, device("new", "10.0.0.1"), users},
		"a move":             {member("mixer", "plc"), moved, both},
		"a description":      {plc, edited(func(m *physical.IOModule) { m.Spec.Description = "PLC" }), []string{"/"}},
		"an unused device":   {nil, device("new", "10.0.0.3"), []string{"/"}},
	} {
		f.journal.take()
		f.stored(t, "ada", test.old, test.updated)
		var have []string
		for _, r := range f.journal.records {
			have = append(have, r.Unit+"/"+r.RunID)
		}
		assert.Equal(t, test.want, have, name)
	}
}

// Req: R-07
func TestDeviceOfManyUnitsCostsLittle(t *testing.T) {
	const count = 1000
	plc := device("plc", "10.0.0.1")
	objects := []metav1.Object{plc}
	for i := range count {
		objects = append(objects, member(fmt.Sprint("unit-", i), "plc"))
	}
	f := newPlant(objects...)
	failed := plc.DeepCopy()
	failed.Status.State = physical.ModuleFault
	f.stored(t, "server", plc, failed)
	assert.Len(t, f.journal.take(), count)

	large := plc.DeepCopy()
	large.Generation++
	for i := range 250 {
		large.Spec.Channels = append(large.Spec.Channels, physical.Channel{Name: fmt.Sprint("c", i)})
	}
	f.stored(t, "ada", plc, large)
	changes := map[string]int{}
	for _, r := range f.journal.records {
		changes[r.Unit] += len(r.Changes)
	}
	assert.Len(t, f.journal.records, count+2)
	assert.Equal(t, []int{250, 10}, []int{changes["unit-0"], changes["unit-1"]})

	few := newPlant(objects[:3]...)
	few.stored(t, "ada", plc, large)
	require.Len(t, few.journal.records, 6)
	assert.Equal(t, few.journal.records[2].Changes, few.journal.records[5].Changes, "a few Units get all changes")
}
