package difference

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

type tag struct {
	Name   string `json:"name"`
	Period int32  `json:"period"`
}

type spec struct {
	Note   string            `json:"note"`
	Tags   []tag             `json:"tags"`
	Main   *tag              `json:"main"`
	Labels map[string]string `json:"labels"`
}

func TestDescribeShortensValuesAndSkipsIgnoredFields(t *testing.T) {
	before := spec{Tags: []tag{{"flow", 1}}}
	after := spec{Note: strings.Repeat("x", 49), Tags: []tag{{"level", 2}}}
	want := []string{"note none → " + strings.Repeat("x", 48) + "…", "tags[0].period 1 → 2"}
	assert.Equal(t, want, Describe(before, after, "tags.name"))
}

func TestFieldsNamesEachFieldOnce(t *testing.T) {
	before := spec{Tags: []tag{{"flow", 1}, {"level", 1}}, Main: &tag{Name: "flow"}}
	after := spec{Tags: []tag{{"flow", 2}, {"level", 2}}, Main: &tag{Name: "level"}}
	assert.Equal(t, []string{"tags.period", "main.name"}, Fields(before, after))
}

func TestChangesListsEachChangedValue(t *testing.T) {
	flow := tag{Name: "flow"}
	level := tag{Name: "level"}
	for name, test := range map[string]struct {
		before, after any
		want          Change
	}{
		"new object": {nil, spec{Note: "a"}, Change{Path: "note", Member: "spec.note", To: "a", Textual: true}},
		"inserted item": {
			spec{Tags: []tag{level}}, spec{Tags: []tag{flow, level}},
			Change{Path: "tags[flow].name", Member: "tag.name", To: "flow", Textual: true},
		},
		"item without a key": {
			spec{Tags: []tag{{Period: 1}}}, spec{Tags: []tag{{Period: 2}}},
			Change{Path: "tags[0].period", Member: "tag.period", From: "1", To: "2"},
		},
		"reordered list": {
			spec{Tags: []tag{flow, level}}, spec{Tags: []tag{level, flow}},
			Change{Path: "tags (order)", Member: OrderMember, From: "[flow, level]", To: "[level, flow]", Textual: true},
		},
		"added empty struct": {spec{}, spec{Main: &tag{}}, Change{Path: "main", Member: "spec.main", To: "{}"}},
		"removed empty label": {
			spec{Labels: map[string]string{"a": ""}}, spec{},
			Change{Path: "labels[a]", Member: "spec.labels", From: `""`, Textual: true},
		},
	} {
		assert.Equal(t, []Change{test.want}, Changes(test.before, test.after), name)
	}
}
