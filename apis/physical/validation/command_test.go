package validation

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: A-04, P-16c
func TestValidateUnitCommandReturnsShortErrors(t *testing.T) {
	type spec = physical.UnitCommandSpec
	long := func(n int) string { return strings.Repeat("ü", n) }
	for name, test := range map[string]struct {
		spec  spec
		field string
	}{
		"command alone": {spec{Command: physical.CommandHold}, ""},
		"all fields": {
			spec: spec{Command: physical.CommandRestart, ID: long(128), Reason: long(1024), Override: true},
		},
		"override of START":                  {spec{Command: physical.CommandStart, Reason: "r", Override: true}, ""},
		"override of RESET":                  {spec{Command: physical.CommandReset, Reason: "r", Override: true}, ""},
		"letters of any script":              {spec{Command: physical.CommandHold, Reason: "Störung an Мешалка 3 — 泵"}, ""},
		"none":                               {spec{}, "spec.command"},
		"unknown command":                    {spec{Command: "EXPLODE"}, "spec.command"},
		"lower case":                         {spec{Command: "hold"}, "spec.command"},
		"command of 512 KiB":                 {spec{Command: physical.UnitCommandName(long(1 << 19))}, "spec.command"},
		"ID of 512 KiB":                      {spec{Command: physical.CommandHold, ID: long(1 << 19)}, "spec.id"},
		"ID of 129 characters":               {spec{Command: physical.CommandHold, ID: long(129)}, "spec.id"},
		"reason of 1025 characters":          {spec{Command: physical.CommandHold, Reason: long(1025)}, "spec.reason"},
		"reason with a terminal sequence":    {spec{Command: physical.CommandHold, Reason: "\x1b[2J"}, "spec.reason"},
		"reason with a direction override":   {spec{Command: physical.CommandHold, Reason: "a\u202eb"}, "spec.reason"},
		"reason of two lines":                {spec{Command: physical.CommandHold, Reason: "a\nb"}, "spec.reason"},
		"ID that is not UTF-8":               {spec{Command: physical.CommandHold, ID: "a\xff"}, "spec.id"},
		"ID with a NUL character":            {spec{Command: physical.CommandHold, ID: "a\x00"}, "spec.id"},
		"override without a reason":          {spec{Command: physical.CommandStart, Override: true}, "spec.reason"},
		"override of RESET without a reason": {spec{Command: physical.CommandReset, Override: true}, "spec.reason"},
		"PAUSE":                              {spec{Command: "PAUSE"}, "spec.command"},
		"override of HOLD":                   {spec{Command: physical.CommandHold, Override: true, Reason: "r"}, "spec.override"},
	} {
		t.Run(name, func(t *testing.T) {
			errs := ValidateUnitCommand(&physical.UnitCommand{Spec: test.spec})
			check(t, errs, test.field)
			assert.LessOrEqual(t, len(fmt.Sprint(errs)), 700)
		})
	}
}
