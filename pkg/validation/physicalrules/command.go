package physicalrules

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Maximum lengths, in characters, of the strings in a command or a write.
const (
	maxCommandID = 128
	maxBatchID   = 64
	maxReason    = 1024
)

// Limits of the length of a manual run.
const (
	minManualFor = time.Second
	maxManualFor = 8 * time.Hour
)

// UnitCommands returns all commands.
func UnitCommands() []physical.UnitCommandName {
	return xslices.Map(isa88.Commands(), func(c isa88.Command) physical.UnitCommandName { return physical.UnitCommandName(c) })
}

// ValidateUnitCommand checks a command to a Unit, but not whether the Unit's state allows it.
func ValidateUnitCommand(command *physical.UnitCommand) field.ErrorList {
	var errs field.ErrorList
	spec := &command.Spec
	path := field.NewPath("spec")
	errs = append(errs, ValidateText(path.Child("id"), spec.ID, maxCommandID)...)
	errs = append(errs, ValidateReason(path.Child("reason"), spec.Reason)...)
	switch name := path.Child("command"); {
	case spec.Command == "":
		errs = append(errs, field.Required(name, ""))
	case !slices.Contains(UnitCommands(), spec.Command):
		errs = append(errs, field.NotSupported(name, Cut(string(spec.Command)), UnitCommands()))
	case spec.Override && spec.Command.Stops():
		errs = append(errs, field.Forbidden(path.Child("override"),
			"must be absent: "+string(spec.Command)+" has no checks, so there is nothing to override"))
	}
	switch batch := path.Child("batchID"); {
	case spec.BatchID == "":
	case spec.Command != physical.CommandStart:
		errs = append(errs, field.Forbidden(batch, "must be absent: only START begins a run"))
	case !isBatchID(spec.BatchID):
		errs = append(errs, field.Invalid(batch, strconv.QuoteToASCII(Cut(spec.BatchID)),
			`must have at most 64 letters, digits, and the characters "-", "_", "." and "/"`))
	}
	if spec.Override && spec.Reason == "" {
		errs = append(errs, field.Required(path.Child("reason"), "say why you override the checks of the command"))
	}
	return append(errs, validateRunSettings(spec, path)...)
}

// validateRunSettings checks the fields that only START and RESTART have. RESET can be manual too.
func validateRunSettings(spec *physical.UnitCommandSpec, path *field.Path) field.ErrorList {
	if spec.Command != physical.CommandStart && spec.Command != physical.CommandRestart {
		errs := forbid(path, "must be absent: it is only for START and RESTART",
			choice{"parameters", len(spec.Parameters) > 0}, choice{"manualFor", spec.ManualFor != nil})
		if spec.Manual && spec.Command != physical.CommandReset {
			errs = append(errs, field.Forbidden(path.Child("manual"), "must be absent: it is only for START, RESTART and RESET"))
		}
		return errs
	}
	errs := validateParameterValues(spec.Parameters, path.Child("parameters"))
	if spec.ManualFor != nil && !spec.Manual {
		return append(errs, field.Forbidden(path.Child("manualFor"), "must be absent for an automatic run: set manual, or remove it"))
	}
	if spec.ManualFor == nil {
		return errs
	}
	manualFor := &scalar.Duration{Duration: spec.ManualFor.Duration}
	return append(errs, validateDuration(path.Child("manualFor"), manualFor, minManualFor, maxManualFor)...)
}

// isBatchID reports whether a string is a valid batch ID.
func isBatchID(id string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./"
	validLength := id != "" && len(id) <= maxBatchID
	// Trim leaves nothing only if all characters are allowed.
	return validLength && strings.Trim(id, allowed) == ""
}
