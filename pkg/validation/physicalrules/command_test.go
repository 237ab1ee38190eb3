package physicalrules

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
		"reason of 1025 characters":          {spec{Command: physical.CommandStart, Reason: long(1025)}, "spec.reason"},
		"reason with a terminal sequence":    {spec{Command: physical.CommandStart, Reason: "\x1b[2J"}, "spec.reason"},
		"reason with a direction override":   {spec{Command: physical.CommandStart, Reason: "a\u202eb"}, "spec.reason"},
		"reason of two lines":                {spec{Command: physical.CommandStart, Reason: "a\nb"}, "spec.reason"},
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

// Req: E-08, E-10, E-11
func TestOnlyStartAndRestartHaveRunSettings(t *testing.T) {
	type spec = physical.UnitCommandSpec
	size := []physical.ParameterValue{{Name: "size", Value: 40}}
	for _, command := range UnitCommands() {
		for name, settings := range map[string]spec{
			"parameters": {Command: command, Parameters: size}, "manual": {Command: command, Manual: true},
		} {
			want := "spec." + name + ": Forbidden"
			if command == physical.CommandStart || command == physical.CommandRestart {
				want = ""
			}
			if command == physical.CommandReset && settings.Manual {
				want = ""
			}
			assertOnlyError(t, want, ValidateUnitCommand(&physical.UnitCommand{Spec: settings}))
		}
	}
	const start = physical.CommandStart
	for _, tc := range []struct {
		spec spec
		want string
	}{
		{spec{Command: physical.CommandClear}, ""},
		{spec{Command: physical.CommandClear, Override: true, Reason: "r"}, ""},
		{spec{Command: physical.CommandReset, ManualFor: manualFor(time.Minute)}, "spec.manualFor: Forbidden"},
		{spec{Command: start, ManualFor: manualFor(time.Minute)}, "spec.manualFor: Forbidden"},
		{spec{Command: start, Manual: true, ManualFor: manualFor(time.Second)}, ""},
		{spec{Command: start, Manual: true, ManualFor: manualFor(8 * time.Hour)}, ""},
		{spec{Command: start, Manual: true, ManualFor: manualFor(time.Second - 1)}, "spec.manualFor: Invalid"},
		{spec{Command: start, Manual: true, ManualFor: manualFor(8*time.Hour + 1)}, "spec.manualFor: Invalid"},
		{spec{Command: start, Parameters: slices.Repeat(size, 2)}, "spec.parameters[1].name: Duplicate"},
		{spec{Command: start, Parameters: slices.Repeat(size, 17)}, "spec.parameters: Too many"},
		{spec{Command: start, Parameters: []physical.ParameterValue{{Name: "\x1b[2J"}}}, "spec.parameters[0].name: Invalid"},
		{spec{Command: start, Parameters: []physical.ParameterValue{{Name: "a", Value: math.NaN()}}}, "spec.parameters[0].value: Invalid"},
	} {
		assertOnlyError(t, tc.want, ValidateUnitCommand(&physical.UnitCommand{Spec: tc.spec}))
	}
}

func manualFor(d time.Duration) *metav1.Duration { return &metav1.Duration{Duration: d} }
