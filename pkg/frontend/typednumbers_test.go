package frontend

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
)

func upTo(limit float64) *physical.ValueRange {
	return &physical.ValueRange{Low: new(-limit), High: new(limit)}
}

// typedSite has the Unit mixer and its tag pump/speed, whose channel has a range.
type typedSite struct {
	unit    physical.Unit
	tag     physical.Tag
	channel physical.Channel
	current *string
	// forbidden is a resource that the user may not read.
	forbidden string
}

func newTypedSite(limit float64) *typedSite {
	s := &typedSite{
		tag:     physical.Tag{Name: "speed", Channel: "speed", Access: physical.AccessReadWrite},
		channel: physical.Channel{Name: "speed", Address: "ns=2;s=speed", DataType: physical.DataTypeFloat64, Range: upTo(limit)},
	}
	s.tag.IOModuleRef.Name = "drive"
	s.unit.ObjectMeta = metav1.ObjectMeta{Namespace: "a", Name: "mixer"}
	s.unit.Spec.Parameters = []physical.UnitParameter{{Name: "size", Default: new(1.0), Range: upTo(limit)}}
	return s
}

func (s *typedSite) check(t *testing.T, text string) error {
	pump := &physical.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "pump"}}
	pump.Spec.Tags = []physical.Tag{s.tag}
	drive := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "drive"}}
	drive.Spec.Protocol = physical.ProtocolOPCUA
	drive.Spec.Channels = []physical.Channel{s.channel}
	client := fake.NewSimpleClientset(&s.unit, pump, drive)
	client.PrependReactor("get", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if action.GetResource().Resource == s.forbidden {
			return true, nil, apierrors.NewForbidden(physical.Resource(s.forbidden), "", errors.New("no"))
		}
		return action.GetSubresource() == "tags", &physical.UnitTags{Items: []physical.TagValue{{Tag: "pump/speed", Value: s.current}}}, nil
	})
	return CheckTypedValue(t.Context(), Target{Client: client, Namespace: "a"}, "mixer", physical.TagWrite{Tag: "pump/speed", Value: text})
}

func TestParametersAndTagsFollowOneRule(t *testing.T) {
	// Each text has its problem in a range up to 5000, and in one up to 100.
	for text, problems := range map[string][2]string{
		"1.000": {"1000 or 1.0000", ""}, "2.125": {"2125 or 2.1250", ""}, "-2.125": {"-2125 or -2.1250", ""},
		"+2.125": {"+2125 or +2.1250", ""}, " 2.125 ": {"2125 or 2.1250", ""}, "5.000": {"5000 or 5.0000", ""},
		"2,125": {"2125 or 2.1250", "2125 or 2.1250"}, "999,000": {"999000 or 999.0000", "999000 or 999.0000"},
		"12,5": {"comma", "comma"}, "0,125": {"comma", "comma"}, ",5": {"comma", "comma"}, "1.000,5": {"comma", "comma"},
		"1,000.5": {"comma", "comma"}, "1,000,000": {"comma", "comma"}, "1,5e3": {"comma", "comma"},
		"5.001": {}, "0.125": {}, "02.125": {}, "1000.125": {}, "2.1250": {}, "2.12": {}, "2125": {}, "2.125e0": {},
	} {
		for i, limit := range []float64{5000, 100} {
			site := newTypedSite(limit)
			_, parameterErr := ParseParameter(&site.unit, "size", "size", text)
			for _, err := range []error{parameterErr, site.check(t, text)} {
				if problems[i] == "" {
					assert.NoError(t, err, "%s up to %v", text, limit)
				} else {
					assert.ErrorContains(t, err, problems[i], "%s up to %v", text, limit)
				}
			}
		}
	}
}

func TestShownParameterValuesCanBeSentBack(t *testing.T) {
	unit := &newTypedSite(5000).unit
	unit.Spec.Parameters[0].Default = new(1.125)
	unit.Status.Run = &physical.UnitRun{Parameters: []physical.ParameterValue{{Name: "size", Value: 2.125}}}
	for text, want := range map[string]float64{"1.125": 1.125, "2.125": 2.125, "3.125": 0, "1,125": 0, "": 0, "Inf": 0, "1.000.000": 0} {
		value, err := ParseParameter(unit, "size", "size", text)
		assert.Equal(t, want == 0, err != nil, text)
		assert.InDelta(t, want, value, 0, text)
	}
	_, err := ParseParameter(nil, "size", "size", "1.125")
	require.Error(t, err, "any number may fit an unknown range")
}

func TestTagDecidesWhetherPointIsAmbiguous(t *testing.T) {
	untyped := func(current string) func(*typedSite) {
		return func(s *typedSite) {
			s.channel.DataType = ""
			s.current = &current
		}
	}
	for name, test := range map[string]struct {
		edit    func(*typedSite)
		refused bool
	}{
		"no range":              {func(s *typedSite) { s.channel.Range = nil }, true},
		"narrow tag":            {func(s *typedSite) { s.tag.Range = upTo(10) }, false},
		"small type":            {func(s *typedSite) { s.channel.DataType = physical.DataTypeInt8 }, false},
		"string":                {func(s *typedSite) { s.channel.DataType = physical.DataTypeString }, false},
		"device has a string":   {untyped("lot 7"), false},
		"device has a number":   {untyped("7"), true},
		"current value":         {func(s *typedSite) { s.current = new("2.125") }, false},
		"rounded current value": {func(s *typedSite) { s.current = new("2.125000238418579") }, false},
		"safe value":            {func(s *typedSite) { s.tag.SafeValue = new("2.125") }, false},
		"equal safe value":      {func(s *typedSite) { s.tag.SafeValue = new("2.1250") }, false},
		"value of a stop": {func(s *typedSite) {
			write := &physical.WriteStep{Tag: "pump/speed", Value: "2.125"}
			s.unit.Spec.Sequences = &physical.Sequences{Stop: []physical.Step{{Write: write}}}
		}, false},
		"unknown tag":          {func(s *typedSite) { s.tag.Name = "other" }, false},
		"hidden ControlModule": {func(s *typedSite) { s.forbidden = "controlmodules" }, true},
		"hidden IOModule":      {func(s *typedSite) { s.forbidden = "iomodules" }, true},
		"hidden Unit":          {func(s *typedSite) { s.forbidden = "units" }, true},
		"advised value": {func(s *typedSite) {
			s.unit.Status.Advice = &physical.UnitAdvice{Steps: []physical.AdviceStep{{Object: "pump/speed", Value: "2.125"}}}
		}, false},
		"narrow parameter": {func(s *typedSite) {
			s.unit.Spec.Parameters[0].Range = upTo(10)
			s.unit.Spec.Sequences = &physical.Sequences{
				Start: []physical.Step{{Write: &physical.WriteStep{Tag: "pump/speed", ValueParameter: "size"}}},
			}
			s.unit.Status.Run = &physical.UnitRun{}
		}, false},
	} {
		site := newTypedSite(5000)
		test.edit(site)
		assert.Equal(t, test.refused, site.check(t, "2.125") != nil, name)
	}
}
