package console

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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
	alarm := func(limit physical.AlarmLimit, edits ...func(*physical.Alarm)) *physical.Alarm {
		alarm := raised(string(limit), "Unit/mixing/mixing/value", physical.AlarmLow, edits...)
		alarm.Spec.Limit = limit
		return alarm
	}
	high := alarm(physical.LimitHigh)
	for name, test := range map[string]struct {
		value   string
		quality physical.TagQuality
		alarms  []metav1.Object
		want    string
	}{
		"normal":                   {"80", physical.QualityGood, nil, ""},
		"above the limit":          {"80.5", physical.QualityGood, []metav1.Object{high}, "high"},
		"within the deadband":      {"79", physical.QualityGood, []metav1.Object{high}, "high"},
		"during the delay":         {"101", physical.QualityGood, nil, ""},
		"above the second limit":   {"91", physical.QualityGood, []metav1.Object{high, alarm(physical.LimitHighHigh)}, "very high"},
		"the alarm is shelved":     {"81", physical.QualityGood, []metav1.Object{alarm(physical.LimitHigh, shelved)}, "high"},
		"the alarm has ended":      {"70", physical.QualityGood, []metav1.Object{alarm(physical.LimitHigh, returned)}, ""},
		"below the declared range": {"-1", physical.QualityGood, nil, "low"},
		"the value is old":         {"81", physical.QualityUncertain, []metav1.Object{high}, ""},
		"no number":                {"true", physical.QualityGood, nil, ""},
	} {
		value := valueOf(&physical.TagValue{Tag: "mixing/value", Value: &test.value, Quality: test.quality}, limits)
		marked := plantOf(append(test.alarms, mixer("mixing"))...).arranged().markTags("mixing", []TagValue{value})
		assert.Equal(t, test.want, marked[0].Outside, name)
	}
}
