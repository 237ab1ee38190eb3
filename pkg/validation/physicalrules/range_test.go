package physicalrules

import (
	"math"
	"testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func between(limits ...float64) *physical.ValueRange {
	return &physical.ValueRange{Low: &limits[0], High: &limits[1]}
}

// Req: S-06
func TestTagRange(t *testing.T) {
	for _, tc := range []struct {
		name  string
		tag   physical.Tag
		field string
	}{
		{"safe value inside", physical.Tag{Range: between(0, 10), SafeValue: new("10")}, ""},
		{"safe value outside", physical.Tag{Range: between(5, 10), SafeValue: new("0")}, "safeValue"},
		{"low only", physical.Tag{Range: &physical.ValueRange{Low: new(5.)}, SafeValue: new("0")}, "safeValue"},
		{"high only", physical.Tag{Range: &physical.ValueRange{High: new(5.)}, SafeValue: new("-1000")}, ""},
		{"scaled safe value", physical.Tag{
			Range:     between(0, 10),
			DataType:  physical.DataTypeInt16,
			Scaling:   &physical.Scaling{Factor: new(0.1)},
			SafeValue: new("10"),
		}, ""},
		{"low above high", physical.Tag{Range: between(10, 0)}, "range.low"},
		{"NaN", physical.Tag{Range: &physical.ValueRange{High: new(math.NaN())}}, "range.high"},
		{"bool", physical.Tag{Range: between(0, 1), DataType: physical.DataTypeBool}, "range"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.tag.Name = "a"
			tc.tag.Address = "holding:1"
			tc.tag.Access = physical.AccessReadWrite
			if tc.tag.SafeValue == nil && tc.tag.Role == "" {
				tc.tag.Role = physical.TagRoleSetpoint
			}
			if tc.field != "" {
				tc.field = "spec.tags[0]." + tc.field
			}
			check(t, validateTags([]physical.Tag{tc.tag}), tc.field)
		})
	}
}
