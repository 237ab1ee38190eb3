package iomodule

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// TestEveryReasonIsDocumented: docs/reference/conditions.md explains every reason.
func TestEveryReasonIsDocumented(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/reference/conditions.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(manual), "## IOModule reasons\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, c := range consequences {
		// Online is not a problem, and NotConnected is only the default for probes that report no reason.
		if c.reason == "" || c.state == v1alpha1.ModuleOnline || c.reason == v1alpha1.ReasonNotConnected {
			continue
		}
		found := false
		for line := range strings.Lines(section) {
			found = found || (strings.HasPrefix(line, "| "+string(c.state)+" ") && strings.Contains(line, "`"+c.reason+"`"))
		}
		assert.True(t, found, "%s %s is not documented", c.state, c.reason)
	}
}
