package referencerules

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
)

// line is the Unit mixer, which has an interlock on tank/level, with its ControlModule and IOModule.
type line struct {
	client   *fake.Clientset
	warnings admissiontest.Warnings
}

func inSite(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "site-a", Name: name} }

func tank(unit, tag string) *physical.ControlModule {
	return &physical.ControlModule{ObjectMeta: inSite("tank"), Spec: physical.ControlModuleSpec{
		UnitRef: physical.UnitReference{Name: unit},
		Tags: []physical.Tag{
			{Name: tag, IOModuleRef: physical.IOModuleReference{Name: "plc"}, Channel: "level", Access: physical.AccessReadWrite},
		},
	}}
}

func newLine(t *testing.T) *line {
	plc := &physical.IOModule{ObjectMeta: inSite("plc"), Spec: physical.IOModuleSpec{
		Protocol: physical.ProtocolModbus,
		Channels: []physical.Channel{
			{Name: "level", Address: "holding:1", DataType: physical.DataTypeUint16, Range: &physical.ValueRange{High: new(100.)}},
		},
	}}
	overfill := physical.Interlock{Name: "overfill", TagCondition: physical.TagCondition{Tag: "tank/level", Above: new(90.)}}
	unit := &physical.Unit{ObjectMeta: inSite("mixer"), Spec: physical.UnitSpec{Interlocks: []physical.Interlock{overfill}}}
	return &line{client: fake.NewSimpleClientset(tank("mixer", "level"), plc, unit)}
}

func newReferenceRules(client versioned.Interface) *Plugin {
	return New(client, &sharedindex.Index{Index: plantconfig.NewIndex()})
}

func (l *line) write(t *testing.T, resource string, stored, updated runtime.Object) error {
	rules := newReferenceRules(l.client)
	return rules.Validate(warning.WithWarningRecorder(t.Context(), &l.warnings),
		admission.NewAttributesRecord(updated, stored, schema.GroupVersionKind{}, "site-a", "",
			physical.Resource(resource).WithVersion("v1alpha1"), "", admission.Update, nil, false, nil), nil)
}

func showing(tags ...string) *physical.Unit {
	return &physical.Unit{ObjectMeta: inSite("mixer"), Spec: physical.UnitSpec{KeyValues: tags}}
}

func steps(value string) []physical.Step {
	return []physical.Step{{Write: &physical.WriteStep{Tag: "tank/level", Value: value}}}
}

func writingTags(value string) *physical.Unit {
	unit := showing()
	unit.Spec.Sequences = &physical.Sequences{Complete: steps(value)}
	return unit
}

// Req: E-01, E-02
func TestOnlyNewInvalidReferencesAreRefused(t *testing.T) {
	for name, tc := range map[string]struct {
		stored, updated runtime.Object
		want            string
	}{
		"valid":                 {nil, writingTags("100"), ""},
		"outside the range":     {nil, writingTags("101"), "spec.sequences.complete[0].write.value"},
		"unknown tag":           {nil, showing("tank/levl"), "must be a tag of ControlModule tank: level"},
		"later ControlModule":   {nil, showing("pump/speed", "../x"), ""},
		"previous error, moved": {showing("tank/levl"), showing("tank/level", "tank/levl"), ""},
		"previous error, twice": {showing("tank/levl"), showing("tank/levl", "tank/levl"), "spec.keyValues[1]"},
		"another error":         {writingTags("101"), writingTags("102"), "spec.sequences.complete[0].write.value"},
	} {
		l := newLine(t)
		err := l.write(t, "units", tc.stored, tc.updated)
		if tc.want == "" {
			assert.NoError(t, err, name)
			continue
		}
		assert.True(t, apierrors.IsInvalid(err), name)
		assert.ErrorContains(t, err, tc.want, name)
	}
}

func TestUnreadableObjectsDelayOnlyChangedReferences(t *testing.T) {
	for _, resource := range []string{"controlmodules", "iomodules"} {
		l := newLine(t)
		l.client.PrependReactor("*", resource, func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, errors.New("the store is away")
		})
		assert.True(t, apierrors.IsServiceUnavailable(l.write(t, "units", nil, writingTags("1"))), resource)
		assert.NoError(t, l.write(t, "units", writingTags("1"), writingTags("1")), resource)
	}
}

// Req: E-05
func TestStoredUnitThatCannotStopStaysEditable(t *testing.T) {
	broken := showing()
	broken.Spec.Sequences = &physical.Sequences{Start: steps("1"), Hold: steps("0"), ResetSteps: steps("0")}
	broken.Spec.Interlocks = []physical.Interlock{{Name: "a", TagCondition: physical.TagCondition{Tag: "tank/level", Below: new(0.)}}}
	broken.Spec.Sequences.ResetSteps[0].Write.Tag = "tank/gone"
	broken.Finalizers = []string{"a/b"}
	l := newLine(t)
	commanded := tank("mixer", "level")
	commanded.Spec.Tags[0].Role = physical.TagRoleCommand
	require.NoError(t, l.client.Tracker().Update(physical.SchemeGroupVersion.WithResource("controlmodules"), commanded, "site-a"))
	err := l.write(t, "units", nil, broken)
	for _, field := range []string{"sequences.restart", "sequences.stop", "safeWhen", "interlocks[0].below"} {
		assert.ErrorContains(t, err, "spec."+field+": ")
	}
	for name, edit := range map[string]func(*physical.Unit){
		"label":         func(u *physical.Unit) { u.Labels = map[string]string{"a": "b"} },
		"finalizer":     func(u *physical.Unit) { u.Finalizers = nil },
		"armed":         func(u *physical.Unit) { u.Spec.Interlocks[0].Armed = physical.ArmedRunning },
		"key value":     func(u *physical.Unit) { u.Spec.KeyValues = []string{"tank/level"} },
		"reset removed": func(u *physical.Unit) { u.Spec.Sequences.ResetSteps = nil },
		"partly mended": func(u *physical.Unit) { u.Spec.Sequences.Stop = steps("0") },
	} {
		updated := broken.DeepCopy()
		edit(updated)
		assert.NoError(t, l.write(t, "units", broken, updated), name)
	}
}
