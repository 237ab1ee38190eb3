package unitguard

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
)

// Req: S-12, A-13
func TestOnlyBeginningAnOverrideNeedsTheVerb(t *testing.T) {
	var objects []runtime.Object
	for _, unit := range []string{"dryer", "mixer"} {
		objects = append(objects, &physical.ControlModule{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "of-" + unit},
			Spec: physical.ControlModuleSpec{
				UnitRef: physical.UnitReference{Name: unit},
				Tags:    []physical.Tag{{Name: "speed", IOModuleRef: physical.IOModuleReference{Name: "press"}}},
			},
		})
	}
	for name, c := range map[string]struct {
		resource, object string
		kind             physical.OverrideType
		may              []string
		want             int32
	}{
		"bypass":                     {"units", "mixer", physical.OverrideBypass, []string{"mixer"}, http.StatusOK},
		"bypass of another Unit":     {"units", "mixer", physical.OverrideBypass, []string{"dryer"}, http.StatusForbidden},
		"unlock":                     {"units", "mixer", physical.OverrideUnlock, []string{"mixer"}, http.StatusOK},
		"unlock without the verb":    {"units", "mixer", physical.OverrideUnlock, nil, http.StatusForbidden},
		"device, no Unit":            {"iomodules", "press", physical.OverrideOutOfService, nil, http.StatusForbidden},
		"device, its first Unit":     {"iomodules", "press", physical.OverrideOutOfService, []string{"dryer"}, http.StatusForbidden},
		"device, its last Unit":      {"iomodules", "press", physical.OverrideOutOfService, []string{"mixer"}, http.StatusForbidden},
		"device, both Units":         {"iomodules", "press", physical.OverrideOutOfService, []string{"dryer", "mixer"}, http.StatusOK},
		"unused device, all Units":   {"iomodules", "spare", physical.OverrideOutOfService, []string{""}, http.StatusOK},
		"device with name of a Unit": {"iomodules", "mixer", physical.OverrideOutOfService, []string{"mixer"}, http.StatusForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			guard := (&unitPlant{objects: objects, reviewer: reviewer{may: c.may}}).plugin(t)
			send := func(end bool) error {
				request := &physical.OverrideRequest{Spec: physical.OverrideRequestSpec{Type: c.kind, End: end}}
				return guard.Validate(t.Context(), admission.NewAttributesRecord(request, nil, schema.GroupVersionKind{}, namespace,
					c.object, physical.SchemeGroupVersion.WithResource(c.resource), "override", admission.Create, nil, false,
					&user.DefaultInfo{Name: "eve"}), nil)
			}
			assert.Equal(t, c.want, admissiontest.Code(send(false)))
			assert.NoError(t, send(true))
		})
	}
}

// Req: E-13
func TestStartedEquipmentCannotLeaveService(t *testing.T) {
	press := physical.IOModuleReference{Name: "press"}
	controlModule := &physical.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "m"},
		Spec: physical.ControlModuleSpec{UnitRef: physical.UnitReference{Name: "mixer"}, Tags: []physical.Tag{
			{Name: "run", IOModuleRef: press, SafeValue: new("0")},
			{Name: "command", IOModuleRef: press, Role: physical.TagRoleCommand},
			{Name: "speed", IOModuleRef: press, Role: physical.TagRoleSetpoint},
			{Name: "other", IOModuleRef: physical.IOModuleReference{Name: "pump"}, SafeValue: new("0")},
		}},
	}
	for name, c := range map[string]struct {
		state      physical.UnitState
		device     physical.ModuleState
		tag, value string
		want       int32
	}{
		"Output on":      {physical.UnitRunning, physical.ModuleOnline, "m/run", "1", http.StatusConflict},
		"without probe":  {physical.UnitRunning, physical.ModuleUnknown, "m/run", "1", http.StatusConflict},
		"Command":        {physical.UnitRunning, physical.ModuleOnline, "m/command", "2", http.StatusConflict},
		"step to come":   {physical.UnitStarting, physical.ModuleOnline, "m/speed", "5", http.StatusConflict},
		"failed device":  {physical.UnitRunning, physical.ModuleFault, "m/run", "1", http.StatusOK},
		"Output off":     {physical.UnitRunning, physical.ModuleOnline, "m/run", "0", http.StatusOK},
		"Setpoint":       {physical.UnitRunning, physical.ModuleOnline, "m/speed", "5", http.StatusOK},
		"another device": {physical.UnitRunning, physical.ModuleOnline, "m/other", "1", http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			unit := storedUnit(c.state)
			unit.Name = "mixer"
			unit.Spec.Sequences = &physical.Sequences{Start: []physical.Step{{Write: &physical.WriteStep{Tag: "m/run", Value: "1"}}}}
			unit.Status.Writes = []physical.TagWriteRecord{{Tag: c.tag, Value: c.value, Outcome: physical.WriteDone}}
			module := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "press"}}
			module.Status.State = c.device
			guard := (&unitPlant{objects: []runtime.Object{unit, module, controlModule}, reviewer: reviewer{may: []string{""}}}).plugin(t)
			request := &physical.OverrideRequest{Spec: physical.OverrideRequestSpec{Type: physical.OverrideOutOfService}}
			err := guard.Validate(t.Context(), admission.NewAttributesRecord(request, nil, schema.GroupVersionKind{}, namespace, "press",
				physical.SchemeGroupVersion.WithResource("iomodules"), "override", admission.Create, nil, false, &user.DefaultInfo{}), nil)
			assert.Equal(t, c.want, admissiontest.Code(err), err)
		})
	}
}

// Req
func TestUnlockFromSnapshotDoesNotCount(t *testing.T) {
	for processed, want := range map[string]int32{"": http.StatusForbidden, "first": http.StatusForbidden, "second": http.StatusOK} {
		unit := storedUnit(physical.UnitRunning)
		unit.Status.RestoreID = processed
		p := &unitPlant{restore: "second", overrides: unlocks("ada", time.Hour, unit.Name), live: site(false)}
		assert.Equal(t, want, admissiontest.Code(p.write(t, unit, nil, "ada", true)), processed)
	}
}
