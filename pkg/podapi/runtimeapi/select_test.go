package runtimeapi_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/wildcard"
)

// Req: R-01. The characters - and . are before / in a path, but after the end of a name.
func TestSelectFindsWhatPatternsMatch(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	text := func(letters string, least, most int) string {
		var out []byte
		for range least + random.IntN(most-least+1) {
			out = append(out, letters[random.IntN(len(letters))])
		}
		return string(out)
	}
	for range 3000 {
		var keys []runtimeapi.TagKey
		for range random.IntN(30) {
			keys = append(keys, runtimeapi.TagKey{ControlModule: text("a-b", 1, 2), Name: text("a.b/", 1, 2)})
		}
		slices.SortFunc(keys, runtimeapi.TagKey.Compare)
		keys = slices.Compact(keys)
		patterns := []string{text("ab-/*", 0, 4), text("ab./*", 0, 4)}
		var want []int
		for i, key := range keys {
			if wildcard.Patterns(patterns).Match(key.Path()) {
				want = append(want, i)
			}
		}
		require.Equal(t, want, runtimeapi.Select(len(keys), func(i int) runtimeapi.TagKey { return keys[i] }, patterns), "%q in %v",
			patterns, keys)
	}
}
