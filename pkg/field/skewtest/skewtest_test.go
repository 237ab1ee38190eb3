package skewtest

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestEveryObjectGetsOneUnknownField(t *testing.T) {
	type leaf struct {
		At    time.Time `json:",omitzero"`
		Value any       `json:",omitempty"`
	}
	message := struct {
		Name string
		List []leaf          `json:",omitempty"`
		Next *leaf           `json:",omitempty"`
		Map  map[string]leaf `json:",omitempty"`
	}{Name: "kept"}
	Fill(&message)
	document, err := json.Marshal(message)
	if err != nil || message.Name != "kept" || message.Next.At.IsZero() || message.List[0].Value == nil {
		t.Fatalf("%s, %v", document, err)
	}
	variants := Variants(document)
	if paths := slices.Sorted(maps.Keys(variants)); !slices.Equal(paths, []string{"$", "$.List[0]", "$.Map", "$.Map.1", "$.Next"}) {
		t.Errorf("paths: %v", paths)
	}
	for path, variant := range variants {
		if strings.Count(string(variant), Field) != 1 {
			t.Errorf("%s: %s", path, variant)
		}
	}
}
