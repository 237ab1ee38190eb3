package hack

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// synonyms are the words that no column or flag uses, each with the word that the others have for the same thing.
var synonyms = map[string]string{
	"phase": "state", "status": "state or reason", "hold": "held by", "actor": "user", "sweep": "search", "observed": "seen at",
	"module": "IOModule or ControlModule", "modules": "IOModules", "host": "machine",
	"ttl": "for", "duration": "for", "secret-namespace": "server-namespace",
}

// Req: A-08
func TestColumnsAndFlagsHaveNoSynonyms(t *testing.T) {
	declaration := regexp.MustCompile(`Name: +"[^"]+"|Columns\([^)]*\)|VarP?\(&[\w.]+, "[^"]+"`)
	quoted := regexp.MustCompile(`"([^"]+)"`)
	seen := map[string]bool{}
	for _, dir := range []string{"../pkg/cli", "../pkg/registry"} {
		require.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			for _, match := range quoted.FindAllStringSubmatch(strings.Join(declaration.FindAllString(string(source), -1), "\n"), -1) {
				word := strings.ToLower(match[1])
				seen[word] = true
				assert.Empty(t, synonyms[word], "%s: %q is a second word for the same thing", path, match[1])
			}
			return err
		}))
	}
	assert.True(t, seen["held by"] && seen["eng unit"] && seen["for"], "the test finds no columns or no flags")
}
