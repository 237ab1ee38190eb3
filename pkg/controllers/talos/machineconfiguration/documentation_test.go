package machineconfiguration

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
	_, section, _ := strings.Cut(string(manual), "## TalosMachine conditions\n")
	section, _, _ = strings.Cut(section, "\n##")
	for reason := range outcomes() {
		assert.Contains(t, section, "`"+reason+"`")
	}
}
