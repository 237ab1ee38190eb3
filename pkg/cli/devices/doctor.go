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

It also reports a device that has failed or whose program is stopped.

For the first check that fails, the command shows the cause and what to do. It skips later checks.

The probe also reads the addresses of all tags and channels together and singly, for about 30 seconds at most. It never writes. This finds
wrong values in blocks, addresses without a response, and tags that do not fit into their periods. If it finds any, the command fails,
and prints the settings to apply.`

const doctorExample = `  # Find out why a device is not Online, or has no values
  kubectl fieldplane device doctor mixer`

// doctorValues is how many channels are read to find a value.
const doctorValues = 20

func newDoctorCommand(env connection.Environment) *cobra.Command {
	var command moduleCommand
	var output terminal.Output
	cmd := &cobra.Command{
		Use:     "doctor IOMODULE",
		Short:   "Find out why a field device does not work",
		Long:    doctorLong,
		Example: doctorExample,
	}
	output.AddFlag(cmd)
	return command.bind(env, cmd, func(ctx context.Context) error {
		progress := env.NewProgress()
		progress.Show("Examining the device. That can take 45 s.")
		found, err := examine(ctx, command.Target, command.module)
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

// examination is the result of doctor.
type examination struct {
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

// examine runs the checks, and lets the device's probe look for quirks. A quirk is a deviation from the protocol that needs a setting,
// such as wrong values in large reads. A quirk that explains a failed check replaces its advice. The others become hints.
func examine(ctx context.Context, target frontend.Target, name string) (*examination, error) {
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
	var quirks []v1alpha1.DeviceQuirk
	if module.Status.State == v1alpha1.ModuleOnline || mayBeQuirk(module) {
		channels, err = target.ReadChannels(ctx, target.Namespace, name, v1alpha1.ChannelListOptions{Limit: doctorValues, Values: true})
		if !apierrors.IsForbidden(err) {
			quirks = readQuirks(ctx, target, name)
		}
	}
	if module.Status.Reason == string(driver.ReasonAccessDenied) {
		// Drop the quirks: they would only repeat the denied access for each address, with worse advice.
		quirks = nil
	}
	suspectsQuirk := err != nil && mayBeQuirk(module)
	isProblem := func(q v1alpha1.DeviceQuirk) bool { return q.Type != v1alpha1.QuirkIncomplete }
	var checks []reportedCheck
	for _, f := range diagnose(module, channels, err) {
		// Look for a quirk that explains this check. If the check has failed and depends on quirks, take the first problem. Otherwise,
		// only wrong values count: they fail the check of values even though the read has succeeded.
		dependsOnQuirks := f.check == checkValue || suspectsQuirk
		explainable := f.result == resultFailed && dependsOnQuirks
		cause := slices.IndexFunc(quirks, func(q v1alpha1.DeviceQuirk) bool {
			if explainable {
				return isProblem(q)
			}
			return f.check == checkValue && q.Type == v1alpha1.QuirkWrongValues
		})
		if cause >= 0 {
			f.result = resultFailed
			f.detail = quirks[cause].Evidence
			f.advice = quirkAdvice(module, quirks[cause])
			quirks = slices.Delete(quirks, cause, cause+1)
		}
		checks = append(checks, reportedCheck{Name: f.check.nameFor(module), Result: f.result, Found: f.detail, Advice: f.advice})
	}
	e := &examination{module: module, Checks: checks}
	problem := slices.IndexFunc(quirks, isProblem)
	if problem >= 0 && e.failure() == nil {
		quirk := quirks[problem]
		e.Checks = append(checks, reportedCheck{"all values", resultFailed, quirk.Evidence, quirkAdvice(module, quirk)})
		quirks = slices.Delete(quirks, problem, problem+1)
	}
	e.Hints = slices.Concat(quirks, runtimeHints(ctx, target, module))
	return e, nil
}

func (e *examination) print(t terminal.Terminal) {
	tones := map[result]terminal.Tone{resultOK: terminal.Good, resultFailed: terminal.Alarm, resultNotTried: terminal.Dim}
	table := &terminal.Table{Header: append(terminal.Columns("CHECK", "RESULT"), terminal.SentenceColumn("MESSAGE"))}
	var untried string
	for _, check := range e.Checks {
		if check.Result == resultFailed {
			// Leave the cause out of the table, because the command prints it as its error.
			check.Found = ""
		}
		if check.Result == resultNotTried && check.Advice != "" {
			untried = check.Advice
		}
		row := terminal.Cells(check.Name, string(check.Result), check.Found)
		row[1].Tone = tones[check.Result]
		table.Add(row...)
	}
	t.PrintTable(table, terminal.WithHeaders)
	if untried != "" {
		fmt.Fprintf(t.Out, "\n%s\n", untried)
	}
	for _, hint := range e.Hints {
		fmt.Fprintf(t.Out, "\nHint: %s.\n%s\n", frontend.Clean(hint.Evidence), quirkAdvice(e.module, hint))
	}
}

// failure returns the error of the failed check, or nil.
func (e *examination) failure() error {
	for _, check := range e.Checks {
		if check.Result == resultFailed {
			return frontend.NewError(check.Name+": "+frontend.Clean(check.Found), check.Advice)
		}
	}
	return nil
}

// mayBeQuirk reports whether a missing setting can be the cause of an IOModule's fault.
func mayBeQuirk(module *v1alpha1.IOModule) bool {
	reasons := []driver.Reason{
		driver.ReasonTimeout, driver.ReasonUnitNotResponding, driver.ReasonConnectionLost, driver.ReasonProtocolError,
	}
	return protocol.Of(&module.Spec).Blocks != nil && slices.Contains(reasons, driver.Reason(module.Status.Reason))
}

// readQuirks lets the probe examine the device, and returns its findings.
func readQuirks(ctx context.Context, target frontend.Target, module string) []v1alpha1.DeviceQuirk {
	page, err := target.ReadChannels(ctx, target.Namespace, module, v1alpha1.ChannelListOptions{Quirks: true})
	if err != nil {
		evidence := "no address was examined: " + frontend.FirstLine(err)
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
	return fmt.Sprintf("%s\nkubectl patch iomodule %s -n %s --type merge -p '%s'", remedy, module.Name, module.Namespace, patch)
}
