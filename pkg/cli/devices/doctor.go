package devices

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

const doctorLong = `Check the connection to a field device step by step: probe, address, port, protocol, unit id, security, first value and
timing.

It also reports a device that has failed or whose program is stopped, and a device that only the probe can reach.
It names each reading outside its range, and fails if one is implausible.

For the first check that fails, the command shows the cause and what to do. It skips later checks.

The probe also reads the addresses of all tags and channels in blocks and individually, for about 30 seconds at most. It never writes.
This finds wrong values in blocks, addresses without a response, and tags that do not fit into their periods. If it finds any, the command
fails, and prints the settings to apply.`

const doctorExample = `  # Diagnose a device that is not Online, or has no values
  kubectl fieldplane device doctor mixer`

// doctorValues is how many channels are read to find a value.
const doctorValues = 20

func newDoctorCommand(env connection.Environment) *cobra.Command {
	var command moduleCommand
	var output terminal.Output
	cmd := &cobra.Command{
		Use:     "doctor IOMODULE",
		Short:   "Diagnose a field device",
		Long:    doctorLong,
		Example: doctorExample,
	}
	output.AddFlag(cmd)
	return command.bind(env, cmd, func(ctx context.Context) error {
		progress := env.NewProgress()
		progress.Show("Diagnosing the device. This can take 45 s.")
		found, err := diagnoseDevice(ctx, command.Target, command.module)
		progress.End()
		if err != nil {
			return err
		}
		if !output.Structured() {
			found.print(env.Terminal)
		} else if err := output.Print(env.Out, found); err != nil {
			return err
		}
		return found.failure()
	})
}

// diagnosis is the result of doctor. It combines the checks of the connection with a search for quirks. A quirk is a deviation of the
// device from its protocol that needs a setting, such as wrong values in large reads.
type diagnosis struct {
	module *v1alpha1.IOModule
	Checks []reportedCheck `json:"checks"`
	// Hints are the quirks that explain no failed check.
	Hints []v1alpha1.DeviceQuirk `json:"hints,omitempty"`
}

type reportedCheck struct {
	Name   string `json:"name"`
	Result result `json:"result"`
	Found  string `json:"found,omitempty"`
	Advice string `json:"advice,omitempty"`
}

// diagnoseDevice runs the checks, and lets the probe look for quirks. A quirk that explains a failed check replaces the text of that check.
// The other quirks become hints.
func diagnoseDevice(ctx context.Context, target frontend.Target, name string) (*diagnosis, error) {
	module, err := readModule(ctx, target, name)
	if err != nil {
		return nil, err
	}
	if profileName := plantconfig.ProfileName(&module.Spec); profileName != "" {
		// Without the profile, the other checks still work. The IOModule's status reports a missing one.
		if profile, err := readProfile(ctx, target, profileName); err == nil {
			module = plantconfig.WithProfile(module, profile)
		}
	}
	var channels *v1alpha1.IOModuleChannels
	var readErr error
	var quirks []v1alpha1.DeviceQuirk
	// Also read a device that is not Online if a quirk may have caused its fault, because the search may then find the remedy.
	if module.Status.State == v1alpha1.ModuleOnline || mayBeQuirk(module) {
		// Do not return an error of this read, because it is a finding: diagnose reports it below.
		channels, readErr = target.ReadChannels(ctx, target.Namespace, name,
			v1alpha1.ChannelListOptions{Limit: doctorValues, Values: true})
		// The search needs the same permission as the read, so skip it if the user lacks that permission.
		if !apierrors.IsForbidden(readErr) {
			quirks = readQuirks(ctx, target, name)
		}
	}
	if module.Status.Reason == string(driver.ReasonAccessDenied) {
		// Drop the quirks: they would only repeat the denied access for each address, with worse advice.
		quirks = nil
	}
	d := &diagnosis{module: module}
	// Suspect a quirk if no channel could be read, and the fault is of a kind that quirks cause.
	quirkSuspected := readErr != nil && mayBeQuirk(module)
	otherQuirks := d.addChecks(diagnose(module, channels, readErr), quirks, quirkSuspected)
	if d.failure() == nil {
		d.Checks = append(d.Checks, checkRuntimes(ctx, target, module)...)
	}
	d.Hints = slices.Concat(otherQuirks, runtimeHints(ctx, target, module))
	if module.Status.State == v1alpha1.ModuleOnline {
		checks, outside := checkRanges(ctx, target, module)
		d.Checks = append(d.Checks, checks...)
		d.Hints = append(d.Hints, outside...)
	}
	return d, nil
}

// addChecks adds the results of the checks to the report. A quirk that explains a failure replaces the text of that check. addChecks
// returns the quirks that it has not used.
func (d *diagnosis) addChecks(results []checkResult, quirks []v1alpha1.DeviceQuirk, quirkSuspected bool) []v1alpha1.DeviceQuirk {
	for _, diagnosed := range results {
		reported := reportedCheck{
			Name: diagnosed.check.nameFor(d.module), Result: diagnosed.result, Found: diagnosed.detail, Advice: diagnosed.advice,
		}
		if i := indexOfCause(quirks, diagnosed.check, diagnosed.result, quirkSuspected); i >= 0 {
			reported = d.failedByQuirk(reported.Name, quirks[i])
			quirks = slices.Delete(quirks, i, i+1)
		}
		d.Checks = append(d.Checks, reported)
	}

	// The checks above read only the first channels, but the search for quirks reads all addresses. If only that search has found a
	// problem, add a failed check for it, so that the command does not report success.
	if i := slices.IndexFunc(quirks, isDeviceProblem); i >= 0 && d.failure() == nil {
		d.Checks = append(d.Checks, d.failedByQuirk("all values", quirks[i]))
		quirks = slices.Delete(quirks, i, i+1)
	}
	return quirks
}

// indexOfCause returns the index of the quirk that makes a check fail, or -1. Normally, a quirk can explain only the check of values. With
// quirkSuspected, it can explain any failed check, because the quirk may have broken the connection itself.
func indexOfCause(quirks []v1alpha1.DeviceQuirk, c check, outcome result, quirkSuspected bool) int {
	affectedByQuirks := c == checkValue || quirkSuspected
	switch {
	case outcome == resultFailed && affectedByQuirks:
		return slices.IndexFunc(quirks, isDeviceProblem)
	case c == checkValue:
		// The read has not failed, but the device may have responded with wrong values.
		return slices.IndexFunc(quirks, func(q v1alpha1.DeviceQuirk) bool { return q.Type == v1alpha1.QuirkWrongValues })
	default:
		return -1
	}
}

// isDeviceProblem reports whether q is a real quirk. An entry of the type QuirkIncomplete only notes that the search is unfinished.
func isDeviceProblem(q v1alpha1.DeviceQuirk) bool { return q.Type != v1alpha1.QuirkIncomplete }

// failedByQuirk returns a failed check with the evidence and the remedy of a quirk.
func (d *diagnosis) failedByQuirk(name string, q v1alpha1.DeviceQuirk) reportedCheck {
	return reportedCheck{Name: name, Result: resultFailed, Found: q.Evidence, Advice: quirkAdvice(d.module, q)}
}

func (d *diagnosis) print(t terminal.Terminal) {
	severities := map[result]terminal.Severity{resultOK: terminal.Good, resultFailed: terminal.Alarm, resultNotTried: terminal.Dim}
	table := &terminal.Table{Header: append(terminal.Columns("CHECK", "RESULT"), terminal.SentenceColumn("MESSAGE"))}
	var adviceForSkippedCheck string
	for _, check := range d.Checks {
		if check.Result == resultFailed {
			// Leave the cause out of the table, because the command prints it as its error.
			check.Found = ""
		}
		if check.Result == resultNotTried && check.Advice != "" {
			adviceForSkippedCheck = check.Advice
		}
		row := terminal.Cells(check.Name, string(check.Result), check.Found)
		row[1].Severity = severities[check.Result]
		table.Add(row...)
	}
	t.PrintTable(table, terminal.WithHeaders)
	if adviceForSkippedCheck != "" {
		fmt.Fprintf(t.Out, "\n%s\n", adviceForSkippedCheck)
	}
	for _, hint := range d.Hints {
		fmt.Fprintf(t.Out, "\nHint: %s.\n%s\n", frontend.Clean(hint.Evidence), quirkAdvice(d.module, hint))
	}
}

// failure returns the error of the failed check, or nil.
func (d *diagnosis) failure() error {
	for _, check := range d.Checks {
		if check.Result == resultFailed {
			return frontend.NewError(check.Name+": "+frontend.Clean(check.Found), check.Advice)
		}
	}
	return nil
}

// mayBeQuirk reports whether a quirk can be the cause of an IOModule's fault. That is possible if the protocol reads several addresses in
// one block, and the device fails to respond properly.
func mayBeQuirk(module *v1alpha1.IOModule) bool {
	reasons := []driver.Reason{
		driver.ReasonTimeout, driver.ReasonUnitNotResponding, driver.ReasonConnectionLost, driver.ReasonProtocolError,
	}
	return protocol.Of(&module.Spec).Blocks != nil && slices.Contains(reasons, driver.Reason(module.Status.Reason))
}

// readQuirks lets the probe diagnose the device, and returns its findings.
func readQuirks(ctx context.Context, target frontend.Target, module string) []v1alpha1.DeviceQuirk {
	page, err := target.ReadChannels(ctx, target.Namespace, module, v1alpha1.ChannelListOptions{Quirks: true})
	if err != nil {
		evidence := "no address was tested: " + frontend.FirstLine(err)
		return []v1alpha1.DeviceQuirk{{Type: v1alpha1.QuirkIncomplete, Evidence: evidence, Remedy: runAgain}}
	}
	return page.Quirks
}

// quirkAdvice returns the remedy of a quirk, with the command that applies it.
func quirkAdvice(module *v1alpha1.IOModule, q v1alpha1.DeviceQuirk) string {
	remedy := frontend.Clean(q.Remedy)
	if q.Patch == "" {
		return remedy
	}
	// Escape single quotes, so that a patch from a probe cannot end the quoted argument in the user's shell.
	patch := strings.ReplaceAll(frontend.Clean(q.Patch), "'", `\u0027`)
	return fmt.Sprintf("%s\nkubectl patch iomodule %s -n %s %s -p '%s'", remedy, module.Name, module.Namespace, frontend.PatchFlags, patch)
}
