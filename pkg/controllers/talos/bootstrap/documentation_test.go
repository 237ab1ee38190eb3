package bootstrap

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestEveryReasonIsDocumented: docs/reference/conditions.md explains every reason.
func TestEveryReasonIsDocumented(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/reference/conditions.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(manual), "### TalosCluster bootstrap\n")
	for r, o := range outcomes() {
		found := false
		for line := range strings.Lines(section) {
			cells := strings.Split(line, "|")
			found = found || (len(cells) > 2 && strings.Contains(cells[1], "`"+r+"`") && strings.Contains(cells[1], string(o.status)))
		}
		assert.True(t, found, "no row for %s `%s`", o.status, r)
	}
}
