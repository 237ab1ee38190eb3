package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: I-06
func TestSelectTags(t *testing.T) {
	var tags []*Tag
	for _, key := range []runtimeapi.TagKey{
		{ControlModule: "pump", Name: "speed"}, {ControlModule: "pump-2", Name: "speed"}, {ControlModule: "tank", Name: "Level/raw (m)"},
	} {
		tags = append(tags, &Tag{TagKey: key})
	}
	for _, tc := range []struct {
		patterns []string
		want     string
	}{
		{nil, ""},
		{[]string{"*"}, "pump/speed pump-2/speed tank/Level/raw (m)"},
		{[]string{"pump/*"}, "pump/speed"},
		{[]string{"*/speed"}, "pump/speed pump-2/speed"},
		{[]string{"tank/Level/raw (m)", "pump/speed"}, "pump/speed tank/Level/raw (m)"},
		{[]string{"tank/*(m)"}, "tank/Level/raw (m)"},
		{[]string{"pump", "speed", "ump/speed", "pump/spee", "pump/.*"}, ""},
	} {
		var got []string
		selected, more := selectTags(tags, tc.patterns)
		for _, key := range selected {
			got = append(got, key.ControlModule+"/"+key.Name)
		}
		assert.Equal(t, tc.want, strings.Join(got, " "), "%q", tc.patterns)
		assert.Zero(t, more, "%q", tc.patterns)
	}
}

// Req: I-06
func TestPublishedTagsAreLimited(t *testing.T) {
	var tags []*Tag
	for i := range maxPublished + 3 {
		tags = append(tags, &Tag{TagKey: runtimeapi.TagKey{ControlModule: "line", Name: fmt.Sprintf("%05d", i)}})
	}
	selected, more := selectTags(tags, []string{"*"})
	assert.Len(t, selected, maxPublished)
	assert.Equal(t, 3, more)
}

// Devices may pad a text of fixed length.
//
// Req: S-11
func TestPaddedTextEqualsSafeValue(t *testing.T) {
	hold := "off"
	tag := &Tag{settings: &settings{SafeValue: &hold}}
	for raw, want := range map[string]bool{"off": true, "off  ": true, "on": false} {
		assert.Equal(t, want, tag.IsSafeValue(raw), "%q", raw)
	}
}
