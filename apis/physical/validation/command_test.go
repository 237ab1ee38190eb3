package validation

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: A-04, P-16c
func TestValidateUnitCommandReturnsShortErrors(t *testing.T) {
	long := func(n int) string { return strings.Repeat("ü", n) }
	for name, test := range map[string]struct {
		spec  physical.UnitCommandSpec
		field string
		text  string
	}{
		"command alone": {spec: physical.UnitCommandSpec{Command: physical.CommandHold}},
		"all fields": {
			spec: physical.UnitCommandSpec{Command: physical.CommandRestart, ID: long(128), Reason: long(1024), Override: true},
		},
		"override of START": {spec: physical.UnitCommandSpec{Command: physical.CommandStart, Reason: "r", Override: true}},
		"override of RESET": {spec: physical.UnitCommandSpec{Command: physical.CommandReset, Reason: "r", Override: true}},
		"letters of any script": {
			spec: physical.UnitCommandSpec{Command: physical.CommandHold, Reason: "Störung an Мешалка 3 — 泵"},
		},
		"none":            {physical.UnitCommandSpec{}, "spec.command", "Required"},
		"unknown command": {physical.UnitCommandSpec{Command: "EXPLODE"}, "spec.command", `supported values: "START"`},
		"lower case":      {physical.UnitCommandSpec{Command: "hold"}, "spec.command", "HOLD"},
		"command of 512 KiB": {
			physical.UnitCommandSpec{Command: physical.UnitCommandName(long(1 << 19))}, "spec.command", "…",
		},
		"ID of 512 KiB": {
			physical.UnitCommandSpec{Command: physical.CommandHold, ID: long(1 << 19)}, "spec.id", "may not be more than 128",
		},
		"ID of 129 characters": {physical.UnitCommandSpec{Command: physical.CommandHold, ID: long(129)}, "spec.id", "128"},
		"reason of 1025 characters": {
			physical.UnitCommandSpec{Command: physical.CommandHold, Reason: long(1025)}, "spec.reason", "1024",
		},
		"reason with a terminal sequence": {
			physical.UnitCommandSpec{Command: physical.CommandHold, Reason: "\x1b[2J"}, "spec.reason", "printable",
		},
		"reason with a direction override": {
			physical.UnitCommandSpec{Command: physical.CommandHold, Reason: "a\u202eb"}, "spec.reason", `\\u202e`,
		},
		"reason of two lines": {
			physical.UnitCommandSpec{Command: physical.CommandHold, Reason: "a\nb"}, "spec.reason", "printable",
		},
		"ID that is not UTF-8":    {physical.UnitCommandSpec{Command: physical.CommandHold, ID: "a\xff"}, "spec.id", "UTF-8"},
		"ID with a NUL character": {physical.UnitCommandSpec{Command: physical.CommandHold, ID: "a\x00"}, "spec.id", "printable"},
		"override without a reason": {
			physical.UnitCommandSpec{Command: physical.CommandStart, Override: true}, "spec.reason", "say why",
		},
		"override of RESET without a reason": {
			physical.UnitCommandSpec{Command: physical.CommandReset, Override: true}, "spec.reason", "say why",
		},
		"PAUSE": {physical.UnitCommandSpec{Command: "PAUSE"}, "spec.command", `"START", "HOLD", "RESTART", "STOP", "ABORT", "RESET"`},
		"override of HOLD": {
			physical.UnitCommandSpec{Command: physical.CommandHold, Override: true, Reason: "r"}, "spec.override", "nothing to override",
		},
	} {
		t.Run(name, func(t *testing.T) {
			errs := ValidateUnitCommand(&physical.UnitCommand{Spec: test.spec})
			if test.field == "" {
				assert.Empty(t, errs)
				return
			}
			require.Len(t, errs, 1)
			require.Equal(t, test.field, errs[0].Field)
			require.Contains(t, errs[0].Error(), test.text)
			assert.LessOrEqual(t, len(errs[0].Error()), 700)
		})
	}
}
