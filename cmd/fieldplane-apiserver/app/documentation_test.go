package app

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/apiserver"
)

// TestDocumentedFlagsExist checks that all server flags in docs/howto/install.md exist.
func TestDocumentedFlagsExist(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/howto/install.md")
	require.NoError(t, err)
	components, err := apiserver.NewComponentGlobals()
	require.NoError(t, err)
	flags := map[string]bool{}
	for _, set := range NewOptions(components).Flags().FlagSets {
		flags["-v"] = flags["-v"] || set.ShorthandLookup("v") != nil
		for _, match := range regexp.MustCompile("--[a-z0-9-]+").FindAllString(set.FlagUsages(), -1) {
			flags[match] = true
		}
	}
	_, section, _ := strings.Cut(string(manual), "\n## Common flags\n")
	section, _, _ = strings.Cut(section, "\n## ")
	named := regexp.MustCompile("`(--?[a-z0-9-]+)`").FindAllStringSubmatch(section, -1)
	require.GreaterOrEqual(t, len(named), 5)
	for _, match := range named {
		assert.True(t, flags[match[1]], "the server has no flag %s", match[1])
	}
}
