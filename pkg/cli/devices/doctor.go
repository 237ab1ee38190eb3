package devices

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/client"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/protocol"
)

const doctorLong = `Check the connection to a field device step by step: probe, address, port, protocol, unit id, security, first value and
timing.

It also reports a device that has failed or whose program is stopped.

For the first check that fails, the command shows the cause and what to do. It skips later checks. It only reads the status of the
IOModule and some values. It also shows the quirks that the probe has observed, such as a needed pause, with the setting to add.`

const doctorExample = `  # Find out why a device is not Online, or has no values
  kubectl fieldplane device doctor mixer`

// doctorValues is how many channels are read to find a value.
const doctorValues = 20

func newDoctorCommand(env connection.Environment) *cobra.Command {
	var command moduleCommand
	var output terminal.Output
	cmd := &cobra.Command{
		Use:     "doctor MODULE",
		Short:   "Find out why a field device does not work",
		Long:    doctorLong,
		Example: doctorExample,
	}
	output.AddFlag(cmd)
	return command.bind(env, cmd, func(ctx context.Context) error {
		found, err := examine(ctx, command.Target, command.module)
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

func examine(ctx context.Context, target client.Target, name string) (*examination, error) {
	module, err := readModule(ctx, target, name)
	if err != nil {
		return nil, err
	}
	if profileName := effective.ProfileName(&module.Spec); profileName != "" {
		// Without the profile, the other checks still work. The IOModule's status reports a missing one.
		if profile, err := readProfile(ctx, target, profileName); err == nil {
			module = effective.WithProfile(module, profile)
		}
	}
	var channels *v1alpha1.IOModuleChannels
	var findings []v1alpha1.DeviceQuirk
	if module.Status.State == v1alpha1.ModuleOnline || mayBeQuirk(module) {
		channels, err = target.ReadChannels(ctx, target.Namespace, name, v1alpha1.ChannelListOptions{Limit: doctorValues, Values: true})
		// The reads add to the evidence.
		findings = readQuirks(ctx, target, name)
	}
	suspectsQuirk := err != nil && mayBeQuirk(module)
	var checks []reportedCheck
	for _, f := range diagnose(module, channels, err) {
		if f.result == resultFailed && len(findings) > 0 && (f.check == checkValue || suspectsQuirk) {
			f.detail = findings[0].Evidence
			f.advice = findings[0].Remedy
			findings = findings[1:]
		}
		checks = append(checks, reportedCheck{Name: f.check.String(), Result: f.result, Found: f.detail, Advice: f.advice})
	}
	return &examination{Checks: checks, Hints: findings}, nil
}

func (e *examination) print(t terminal.Terminal) {
	tones := map[result]terminal.Tone{resultOK: terminal.Good, resultFailed: terminal.Alarm, resultNotTried: terminal.Dim}
	table := &terminal.Table{Header: append(terminal.Columns("CHECK", "RESULT"), terminal.SentenceColumn("FOUND"))}
	var untried string
	for _, check := range e.Checks {
		if check.Result == resultFailed {
			// The error has the cause.
			check.Found = ""
		}
		if check.Result == resultNotTried && check.Advice != "" {
			untried = check.Advice
		}
		row := terminal.Cells(check.Name, string(check.Result), check.Found)
		row[1].Tone = tones[check.Result]
		table.Add(row...)
	}
	t.PrintTable(table, false)
	if untried != "" {
		fmt.Fprintf(t.Out, "\n%s\n", untried)
	}
	for _, hint := range e.Hints {
		fmt.Fprintf(t.Out, "\nHint: %s.\n%s\n", hint.Evidence, hint.Remedy)
	}
}

// failure returns the error of the failed check, or nil.
func (e *examination) failure() error {
	for _, check := range e.Checks {
		if check.Result == resultFailed {
			return client.NewError(check.Name+": "+client.Clean(check.Found), check.Advice)
		}
	}
	return nil
}

// mayBeQuirk reports whether a missing setting can be the cause of an IOModule's fault.
func mayBeQuirk(module *v1alpha1.IOModule) bool {
	reason := driver.Reason(module.Status.Reason)
	return protocol.Of(&module.Spec).Registers != nil &&
		(reason == driver.ReasonTimeout || reason == driver.ReasonConnectionLost || reason == driver.ReasonProtocolError)
}

// readQuirks returns the quirks that the probe has observed. After an error it returns none: the checks show why the probe does not answer.
func readQuirks(ctx context.Context, target client.Target, module string) []v1alpha1.DeviceQuirk {
	page, err := target.ReadChannels(ctx, target.Namespace, module, v1alpha1.ChannelListOptions{Quirks: true})
	if err != nil {
		return nil
	}
	var quirks []v1alpha1.DeviceQuirk
	for _, found := range page.Quirks {
		quirks = append(quirks, v1alpha1.DeviceQuirk{Evidence: client.Clean(found.Evidence), Remedy: client.Clean(found.Remedy)})
	}
	return quirks
}
