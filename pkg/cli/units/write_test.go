package units

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// written are the requests to write tags.
func written(s *plugintest.Session) []*v1alpha1.UnitTags {
	var sent []*v1alpha1.UnitTags
	for _, action := range s.Client.Actions() {
		update, ok := action.(clienttesting.UpdateActionImpl)
		if ok && action.Matches("update", "units/tags") && update.Namespace == "site-a" {
			sent = append(sent, update.Object.(*v1alpha1.UnitTags))
		}
	}
	return sent
}

// Req: P-16b
func TestValuesAreWrittenInOneRequest(t *testing.T) {
	odd := &v1alpha1.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "odd"},
		Spec:       v1alpha1.ControlModuleSpec{Tags: []v1alpha1.Tag{{Name: "a=b"}, {Name: "c"}, {Name: "c=d"}}},
	}
	for _, test := range []struct {
		name string
		args []string
		want []v1alpha1.TagWrite
	}{
		{"one", []string{"pump-3/speed=-14.5"}, []v1alpha1.TagWrite{{Tag: "pump-3/speed", Value: "-14.5"}}},
		{
			"several, with an empty value and a slash in a name", []string{"a/x=", "a/y/z=true", "b/x= 1\x1b"},
			[]v1alpha1.TagWrite{{Tag: "a/x"}, {Tag: "a/y/z", Value: "true"}, {Tag: "b/x", Value: " 1\x1b"}},
		},
		{
			"name with an equals sign", []string{"odd/a=b=1", "odd/c=d=2"},
			[]v1alpha1.TagWrite{{Tag: "odd/a=b", Value: "1"}, {Tag: "odd/c", Value: "d=2"}},
		},
		{"value with an equals sign", []string{"none/a=b=1"}, []v1alpha1.TagWrite{{Tag: "none/a", Value: "b=1"}}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Mixer(), odd).HandleUnits(nil, nil, nil).Run(t,
				slices.Concat([]string{"write", "mixer"}, test.args, []string{"--reason", " why "})...).WantOK(t)
			want := &v1alpha1.UnitTags{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "mixer"}, Writes: test.want, Reason: "why"}
			sent := written(s)
			require.Len(t, sent, 1)
			assert.Equal(t, want, sent[0])
		})
	}
}

// Req: P-16b
func TestOneAmbiguousValuePreventsAllWrites(t *testing.T) {
	pump := &v1alpha1.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "pump-3"},
		Spec:       v1alpha1.ControlModuleSpec{Tags: []v1alpha1.Tag{{Name: "speed"}, {Name: "temp"}}},
	}
	write := func(speed string) *plugintest.Session {
		s := newSession(plugintest.Mixer(), pump).HandleUnits(nil, plugintest.MixerTags(), nil)
		return s.Run(t, "write", "mixer", "pump-3/temp=60", "pump-3/speed="+speed)
	}
	assert.Empty(t, written(write("1.000")))
	assert.Equal(t, "pump-3/temp = 60 °C, pump-3/speed = 1000 1/min\n", write("1000").WantOK(t).Out)
}

// Req: P-16b
func TestWriteIsNeverSentTwice(t *testing.T) {
	group := v1alpha1.Resource("units")
	for _, test := range []struct {
		name   string
		answer error
		code   int
	}{
		{
			"Unit not running", apierrors.NewConflict(group, "mixer", errors.New("tags are written only in state Running")),
			terminal.ExitFailed,
		},
		{"invalid value", apierrors.NewInvalid(v1alpha1.SchemeGroupVersion.WithKind("UnitTags").GroupKind(), "mixer",
			field.ErrorList{
				field.Invalid(field.NewPath("writes").Index(0).Child("value"), "130", "must be in the range of the tag: 0 to 100"),
			}), terminal.ExitFailed},
		{"missing permission", apierrors.NewForbidden(group, "mixer", errors.New("no")), terminal.ExitFailed},
		{"runtime not in contact", apierrors.NewServiceUnavailable("the runtime is not in contact"), terminal.ExitFailed},
		{
			"no response from the device", apierrors.NewTimeoutError("0 of 1 values were written: pump-3/speed is uncertain", 0),
			terminal.ExitUnfinished,
		},
		{
			"no response from a proxy",
			apierrors.NewGenericServerResponse(503, "put", group, "mixer", "error trying to reach service", 0, true),
			terminal.ExitUnfinished,
		},
		{"connection lost", io.ErrUnexpectedEOF, terminal.ExitUnfinished},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.Mixer()).HandleUnits(nil, nil, test.answer).Run(t, "write", "mixer", "pump-3/speed=1")
			assert.Equal(t, test.code, s.Code, s.ErrOut)
			assert.Len(t, written(s), 1)
		})
	}
	for _, values := range []string{"", "pump-3/speed", "speed=1", "pump-3/=1"} {
		newSession(plugintest.Mixer()).HandleUnits(nil, nil, nil).Run(t, strings.Fields("write mixer "+values)...).WantRefused(t)
	}
}
