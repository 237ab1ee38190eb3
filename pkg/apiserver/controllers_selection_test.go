package apiserver

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: I-09
func TestControllerSelection(t *testing.T) {
	for flag, want := range map[string][]string{
		"*":                  {},
		"*,-unit,-discovery": {"discovery", "unit"},
		"-unit,*,unit":       {"unit"},
		"alarm":              ControllerNames()[1:],
		"-unit":              ControllerNames(),
	} {
		selection := ControllerSelection(strings.Split(flag, ","))
		require.NoError(t, selection.Validate(), flag)
		assert.Equal(t, want, selection.disabled(), flag)
	}
	for _, entry := range []string{"", "-*", "units", "--unit", "-failurestatus", "-activeunits"} {
		assert.Error(t, (ControllerSelection{"*", entry}).Validate(), "%q is accepted", entry)
	}
}
