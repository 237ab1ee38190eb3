package hack

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Anyone could register a public name that the project does not own, and so run code in a plant.
//
// Req: I-02
func TestNoDefaultNamesAThirdPartyRegistry(t *testing.T) {
	const ours = "registry.invalid/fieldplane"
	allowed := []string{ours, "registry.example.com/fieldplane", "github.com/fieldplane"}
	registry := regexp.MustCompile(regexp.QuoteMeta(ours) + `|[a-z][\w-]*(\.[a-z]+)+/fieldplane\b`)
	for _, dir := range []string{"../artifacts", "../cmd", "../docs", "../pkg/cli/machines", "release"} {
		var seen []string
		require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			text, err := os.ReadFile(path)
			names := registry.FindAllString(string(text), -1)
			assert.Subset(t, allowed, names, path)
			seen = append(seen, names...)
			return err
		}))
		assert.Contains(t, seen, ours, dir)
	}
}
