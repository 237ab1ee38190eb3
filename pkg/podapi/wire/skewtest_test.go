package wire_test

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/podapi/skewtest"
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
	skewtest.Fill(&message)
	document, err := json.Marshal(message)
	require.NoError(t, err, "%s", document)
	require.Equal(t, "kept", message.Name)
	require.False(t, message.Next.At.IsZero())
	require.NotNil(t, message.List[0].Value)
	variants := skewtest.Variants(document)
	assert.Equal(t, []string{"$", "$.List[0]", "$.Map", "$.Map.1", "$.Next"}, slices.Sorted(maps.Keys(variants)), "paths")
	for path, variant := range variants {
		assert.Equal(t, 1, strings.Count(string(variant), skewtest.Field), "%s: %s", path, variant)
	}
}
