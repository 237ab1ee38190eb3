package console

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: U-02
func TestKeyValuesAreThoseOfTheUnit(t *testing.T) {
	tags := map[physical.TagReference]physical.TagValue{}
	for _, tag := range plugintest.MixerTags().Items {
		tags[physical.TagReference{Tag: tag.Tag}] = tag
	}
	declared := map[physical.TagReference]declaration{{Tag: "valve-1/open"}: {Low: ptr.To(0.0), High: ptr.To(100.0)}}
	for name, test := range map[string]struct {
		chosen []string
		want   string
	}{
		"by default, those with a range first": {
			want: "[valve-1/open= Bad pump-3/speed=1450.5  pump-3/temp=61 Uncertain valve-1/batch= \x1b[2J ]",
		},
		"chosen, in this order": {
			[]string{"pump-3/temp", "pump-3/speed"}, "[pump-3/temp=61 Uncertain pump-3/speed=1450.5 ]",
		},
		"a tag that does not exist": {[]string{"pump-3/speeed"}, "[pump-3/speeed= Bad]"},
	} {
		t.Run(name, func(t *testing.T) {
			unit := mixer("mixing", func(u *physical.Unit) { u.Spec.KeyValues = test.chosen })
			have := fmt.Sprint(names(keyValuesOf(unit, tags, declared), func(v TagValue) string {
				return v.Name + "=" + v.Value + " " + v.Quality
			}))
			assert.Equal(t, test.want, have)
		})
	}
	have := keyValuesOf(mixer("mixing", func(u *physical.Unit) { u.Spec.KeyValues = []string{"pump-3/temp"} }), nil, declared)
	assert.Nil(t, have, "before the first report")
}

// Req: U-02
func TestOnlyAbnormalValuesAreMarked(t *testing.T) {
	limits := declaration{Low: ptr.To(0.0), High: ptr.To(100.0), Alarm: &physical.TagAlarm{High: ptr.To(80.0), HighHigh: ptr.To(90.0)}}
	whileRunning := declaration{Alarm: &physical.TagAlarm{Low: ptr.To(2.0), When: physical.AlarmWhileRunning}}
	for name, test := range map[string]struct {
		declared declaration
		value    string
		quality  physical.TagQuality
		edit     func(*physical.Unit)
		want     string
	}{
		"normal":                       {limits, "80", physical.QualityGood, nil, ""},
		"above the alarm limit":        {limits, "80.5", physical.QualityGood, nil, "high"},
		"below the declared range":     {limits, "-1", physical.QualityGood, nil, "low"},
		"above the second limit":       {limits, "91", physical.QualityGood, nil, "very high"},
		"the value is old":             {limits, "81", physical.QualityUncertain, nil, ""},
		"no limits":                    {declaration{}, "81", physical.QualityGood, nil, ""},
		"no number":                    {limits, "true", physical.QualityGood, nil, ""},
		"running without flow":         {whileRunning, "0", physical.QualityGood, nil, "low"},
		"no flow is normal while idle": {whileRunning, "0", physical.QualityGood, plugintest.InState(physical.UnitIdle), ""},
	} {
		t.Run(name, func(t *testing.T) {
			unit := mixer("mixing")
			if test.edit != nil {
				test.edit(unit)
			}
			v := valueOf(unit, &physical.TagValue{Tag: "mixing/value", Value: &test.value, Quality: test.quality},
				test.declared)
			assert.Equal(t, test.want, v.Outside)
		})
	}
}
