package ranges_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/util/ranges"
)

// Req: F-08
func TestUnitIDs(t *testing.T) {
	for text, want := range map[string][]uint8{
		"1":         {1},
		"0,255":     {0, 255},
		"1-3,100":   {1, 2, 3, 100},
		"2-3,1-4,3": {2, 3, 1, 4},
		"7-7":       {7},
		"":          nil,
		"256":       nil,
		"3-1":       nil,
		"1-":        nil,
		"-1":        nil,
		"1, 2":      nil,
		"1-2-3":     nil,
		"+1":        nil,
		"1,":        nil,
	} {
		have, err := ranges.UnitIDs(text)
		assert.Equal(t, want != nil, err == nil, "%q", text)
		assert.Equal(t, want, have, "%q", text)
	}
	all, err := ranges.UnitIDs("0-255")
	require.NoError(t, err)
	assert.Len(t, all, 256)
}
