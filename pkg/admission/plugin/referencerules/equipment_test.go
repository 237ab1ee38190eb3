package referencerules

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/admission/plugin/warnings"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// Parts of the manifest of admissiontest.Skid.
const (
	skidButton    = "role: Command, pulse: 300ms"
	skidStoppedBy = ", stoppedBy: [c/pump-stop]"
	skidPressStop = `stop: [{write: {tag: c/pump-stop, value: "true"}}, `
	skidClear     = `write: {tag: c/clear, value: "true"}`
	skidSafeWhen  = `safeWhen: [{tag: c/pump-runs, in: ["false"]}]`
	skidHeartbeat = `heartbeat: {address: "input:0", dataType: int16}`
)

// validSkids are correct versions of the manifest, as pairs of an old and a new text.
var validSkids = map[string][]string{
	"buttons": nil,
	"relay": {
		skidButton, `safeValue: "false"`, "role: Trigger, pulse: 100ms", `safeValue: "false"`, skidPressStop, "stop: [", skidSafeWhen, "",
		skidStoppedBy, "", skidClear, skidClear + "\n    - write: {tag: c/clear, value: \"false\"}",
	},
	"other names": {"pump-stop", "stop-button", "pump-runs", "running"},
}

// carelessSkids are versions that would not stop, or would not notice a problem.
var carelessSkids = map[string][]string{
	"buttons without a role":   {", " + skidButton, "", skidStoppedBy, ""},
	"buttons as Outputs":       {skidButton, `safeValue: "false"`, skidStoppedBy, "", skidSafeWhen, ""},
	"Outputs and safeWhen":     {skidButton, `safeValue: "false"`, skidStoppedBy, ""},
	"buttons as Setpoints":     {skidButton, "role: Setpoint", skidStoppedBy, ""},
	"nothing presses stop":     {skidPressStop, "stop: ["},
	"abort only closes":        {"restart: *fill", "restart: *fill\n    abort: [{write: {tag: c/inlet, value: \"false\"}}]"},
	"stop opens the drain":     {skidPressStop, skidPressStop + `{write: {tag: c/drain, value: "true"}}, `},
	"no safeWhen":              {skidSafeWhen, ""},
	"safeWhen reads a button":  {skidSafeWhen, `safeWhen: [{tag: c/pump-start, in: ["false"]}]`},
	"watchdog is heartbeat":    {`heartbeat: {address: "input:0"`, `heartbeat: {address: "holding:1024"`},
	"unknown heartbeat":        {skidHeartbeat, "heartbeat: {channel: beat}"},
	"limit without a range":    {", range: {low: 20, high: 70}", ""},
	"parameter above Setpoint": {"{low: 30, high: 60}", "{low: 30, high: 75}"},
	"parameter above meter":    {"{low: 10, high: 80}", "{low: 10, high: 4000}"},
	"allows a Setpoint":        {"allows: [c/drain]", "allows: [c/tic-sp]"},
}

// skidOrders are all orders of IOModule, ControlModule and Unit.
var skidOrders = []string{"ICU", "CIU", "CUI", "IUC", "UIC", "UCI"}

// store validates and admits objects as the server does, and keeps them.
type store struct {
	line
	rules *Plugin
	// warner has informers that never start, so it knows only the objects that it has admitted, and the index.
	warner *warnings.Plugin
}

func newStore() *store {
	client := fake.NewSimpleClientset()
	rules := newReferenceRules(client)
	allowAll := &admissiontest.Authorizer{Decision: authorizer.DecisionAllow}
	warner := warnings.New(allowAll, request.ServerIdentity{}, informers.NewSharedInformerFactory(client, 0), rules.index)
	return &store{line: line{client: client}, rules: rules, warner: warner}
}

// apply continues after an error, as kubectl apply does.
func (s *store) apply(t *testing.T, objects ...runtime.Object) error {
	var errs []error
	for _, object := range objects {
		errs = append(errs, s.put(t, object))
	}
	return errors.Join(errs...)
}

func (s *store) put(t *testing.T, object runtime.Object) error {
	var errs field.ErrorList
	switch object := object.(type) {
	case *physical.IOModule:
		errs = physicalrules.ValidateIOModule(object)
	case *physical.ControlModule:
		errs = physicalrules.ValidateControlModule(object)
	case *physical.Unit:
		errs = physicalrules.ValidateUnit(object)
	}
	if len(errs) > 0 {
		return errs.ToAggregate()
	}
	name := object.(metav1.Object).GetName()
	resource := physical.SchemeGroupVersion.WithResource(strings.ToLower(object.GetObjectKind().GroupVersionKind().Kind) + "s")
	stored, _ := s.client.Tracker().Get(resource, namespace, name)
	if stored != nil {
		object = object.DeepCopyObject()
		object.(metav1.Object).SetGeneration(stored.(metav1.Object).GetGeneration() + 1)
	}
	attributes := admission.NewAttributesRecord(object, stored, schema.GroupVersionKind{}, namespace, name, resource, "",
		admission.Update, nil, false, &user.DefaultInfo{Name: "anna"})
	chain := admission.NewChainHandler(s.rules, s.warner)
	if err := chain.Validate(warning.WithWarningRecorder(t.Context(), &s.warnings), attributes, nil); err != nil {
		return err
	}
	s.rules.index.Update(nil, object.(metav1.Object))
	if stored == nil {
		return s.client.Tracker().Create(resource, object, namespace)
	}
	return s.client.Tracker().Update(resource, object, namespace)
}

// lastingWarnings returns the warnings that no later object ends.
func (s *store) lastingWarnings() []string {
	return slices.DeleteFunc(slices.Clone(s.warnings), func(text string) bool { return strings.Contains(text, "has this name") })
}

// blockers returns the errors for which the server refuses START, after it has stored all objects of a manifest.
func (s *store) blockers(t *testing.T, applied admissiontest.Skid) field.ErrorList {
	specOf := s.rules.newModuleReader(namespace).lookup(t.Context())
	return checkReferences(applied.Unit, []*physical.ControlModule{applied.ControlModule}, specOf)
}

// Req: E-08, E-09, E-10, E-11
func TestValidEquipmentIsAcceptedInEveryOrder(t *testing.T) {
	for name, replacements := range validSkids {
		manifest := admissiontest.ReadSkid(t, replacements...)
		for _, order := range skidOrders {
			s := newStore()
			assert.NoError(t, s.apply(t, manifest.In(order)...), "%s, %s", name, order)
			assert.Empty(t, s.lastingWarnings(), "%s, %s", name, order)
			if strings.HasSuffix(order, "U") {
				assert.Empty(t, s.warnings, "%s, %s", name, order)
			}
			assert.Empty(t, s.blockers(t, manifest), "%s, %s", name, order)
		}
	}
}

// Req: E-08, E-09, E-10, E-11
func TestCarelessEquipmentCannotStartInAnyOrder(t *testing.T) {
	// The Unit does not become unsafe by these, so the server admits the last object, and refuses START.
	blockedLater := []string{"limit without a range", "parameter above Setpoint", "parameter above meter", "allows a Setpoint"}
	valid := admissiontest.ReadSkid(t)
	for name, replacements := range carelessSkids {
		t.Run(name, func(t *testing.T) {
			careless := admissiontest.ReadSkid(t, replacements...)
			err := newStore().apply(t, careless.In("ICU")...)
			require.Error(t, err)
			golden.Record(t, err.Error())

			for _, order := range skidOrders {
				s := newStore()
				if s.apply(t, careless.In(order)...) == nil {
					assert.Contains(t, blockedLater, name, order)
					assert.NotEmpty(t, s.blockers(t, careless), order)
				}
				assert.NoError(t, s.applyTwice(t, valid.In(order)), "correction, %s", order)

				s.warnings = nil
				if s.apply(t, careless.In(order)...) == nil {
					assert.NotEmpty(t, s.warnings, "edit, %s", order)
					assert.NotEmpty(t, s.blockers(t, careless), "edit, %s", order)
				}
				assert.NoError(t, s.applyTwice(t, valid.In(order)), "correction of the edit, %s", order)
			}
		})
	}
}

// applyTwice returns the result of a second apply. The first may refuse an object that needs a later one of the same file.
func (s *store) applyTwice(t *testing.T, objects []runtime.Object) error {
	if s.apply(t, objects...) == nil {
		return nil
	}
	return s.apply(t, objects...)
}

// Req: E-08
func TestEachValidEquipmentCanReplaceEachOther(t *testing.T) {
	for from := range validSkids {
		for to := range validSkids {
			before := admissiontest.ReadSkid(t, validSkids[from]...)
			after := admissiontest.ReadSkid(t, validSkids[to]...)
			s := newStore()
			require.NoError(t, s.apply(t, before.In("ICU")...))
			assert.NoError(t, s.apply(t, after.In("ICU")...), "%s → %s", from, to)
			assert.NoError(t, s.applyTwice(t, before.In("UCI")), "%s → %s, Unit first", to, from)
		}
	}
}

// Req: E-08
func TestCommandNeedsUnitWithLogic(t *testing.T) {
	manifest := admissiontest.ReadSkid(t)
	manifest.Unit.Spec = physical.UnitSpec{}
	assert.ErrorContains(t, newStore().apply(t, manifest.In("ICU")...), "spec.sequences.stop: Required")

	// The Unit's edit may come next.
	s := newStore()
	require.NoError(t, s.apply(t, manifest.In("IUC")...))
	assert.Contains(t, strings.Join(s.warnings, "; "), "spec.sequences.stop: Required")
	assert.NotEmpty(t, s.blockers(t, manifest))
}

// Req: E-08, E-09
func TestApplyWarnsAboutGapsInSupervision(t *testing.T) {
	withoutHeartbeat := admissiontest.ReadSkid(t, skidHeartbeat, "")
	for _, order := range skidOrders {
		s := newStore()
		require.NoError(t, s.apply(t, withoutHeartbeat.In(order)...))
		assert.Len(t, s.lastingWarnings(), 1, order)
	}
	s := newStore()
	second := &physical.ControlModule{ObjectMeta: inSite("second"), Spec: physical.ControlModuleSpec{
		UnitRef: physical.UnitReference{Name: "dryer"},
		Tags: []physical.Tag{{
			Name: "t0", IOModuleRef: physical.IOModuleReference{Name: "plc"}, Address: "holding:0", DataType: physical.DataTypeUint16,
			Access: physical.AccessWrite, Role: physical.TagRoleWatchdog,
		}},
	}}
	second.Kind = "ControlModule"
	require.NoError(t, s.apply(t, append(withoutHeartbeat.In("ICU"), second)...))
	golden.Record(t, strings.Join(s.warnings, "\n"))
}

// Req: E-10
func TestFractionMustFitTagsOfItsParameter(t *testing.T) {
	s := newStore()
	require.NoError(t, s.apply(t, admissiontest.ReadSkid(t).In("ICU")...))
	start := func(parameters ...physical.ParameterValue) error {
		command := &physical.UnitCommand{Spec: physical.UnitCommandSpec{Command: physical.CommandStart, Parameters: parameters}}
		return s.rules.Validate(t.Context(), admission.NewAttributesRecord(command, nil, schema.GroupVersionKind{}, namespace, "skid",
			physical.SchemeGroupVersion.WithResource("units"), "command", admission.Create, nil, false, nil), nil)
	}
	size := physical.ParameterValue{Name: "size", Value: 40.5}
	assert.NoError(t, start(size, physical.ParameterValue{Name: "temperature", Value: 45}))
	err := start(size, physical.ParameterValue{Name: "temperature", Value: 45.5})
	require.True(t, apierrors.IsInvalid(err), "%v", err)
	golden.Record(t, err.Error())
}
