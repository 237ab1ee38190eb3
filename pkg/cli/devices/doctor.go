package devices

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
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
  kubectl fieldplane doctor mixer`

// doctorValues is how many channels are read to find a value.
const doctorValues = 20

func newDoctorCommand(env connection.Environment) *cobra.Command {
	var command moduleCommand
	cmd := &cobra.Command{
		Use:     "doctor MODULE",
		Short:   "Find out why a field device does not work",
		Long:    doctorLong,
		Example: doctorExample,
	}
	return command.bind(env, cmd, func(ctx context.Context) error { return examine(ctx, env, command.Target, command.module) })
}

func examine(ctx context.Context, env connection.Environment, target connection.Target, name string) error {
	module, err := target.Client.PhysicalV1alpha1().IOModules(target.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return explainModule(err, target.Namespace, name, "read the IOModule", readRight)
	}
	if profileName := effective.ProfileName(&module.Spec); profileName != "" {
		// Without the profile, the other checks still work. The module's status reports a missing one.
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
	table := &terminal.Table{Header: terminal.Columns("CHECK", "RESULT", "FOUND")}
	var failed *checkResult
	var untried string
	for _, f := range diagnose(module, channels, err) {
		tone := map[result]terminal.Tone{resultOK: terminal.Good, resultFailed: terminal.Alarm, resultNotTried: terminal.Dim}[f.result]
		detail := f.detail
		if f.result == resultFailed {
			// The error below has the cause.
			failed = &f
			detail = ""
		}
		if f.result == resultNotTried && f.advice != "" {
			untried = f.advice
		}
		table.Add(terminal.Span{Text: f.check.String()}, terminal.Span{Text: string(f.result), Tone: tone}, terminal.Span{Text: detail})
	}
	env.PrintTable(table, false)
	if untried != "" {
		_, _ = fmt.Fprintf(env.Out, "\n%s\n", untried)
	}
	suspectsQuirk := err != nil && mayBeQuirk(module)
	if failed != nil && len(findings) > 0 && (failed.check == checkValue || suspectsQuirk) {
		failed.detail = findings[0].Evidence
		failed.advice = findings[0].Remedy
		findings = findings[1:]
	}
	for _, f := range findings {
		_, _ = fmt.Fprintf(env.Out, "\nHint: %s.\n%s\n", f.Evidence, f.Remedy)
	}
	if failed != nil {
		return terminal.NewError(fmt.Sprintf("%s: %s", failed.check, terminal.Clean(failed.detail)), failed.advice)
	}
	return nil
}

// mayBeQuirk reports whether a missing setting can be the cause of a module's fault.
func mayBeQuirk(module *v1alpha1.IOModule) bool {
	reason := driver.Reason(module.Status.Reason)
	return protocol.Of(&module.Spec).Registers != nil &&
		(reason == driver.ReasonTimeout || reason == driver.ReasonConnectionLost || reason == driver.ReasonProtocolError)
}

// readQuirks returns the quirks that the probe has observed. After an error it returns none: the checks show why the probe does not answer.
func readQuirks(ctx context.Context, target connection.Target, module string) []v1alpha1.DeviceQuirk {
	page, err := target.ReadChannels(ctx, target.Namespace, module, v1alpha1.ChannelListOptions{Quirks: true})
	if err != nil {
		return nil
	}
	var quirks []v1alpha1.DeviceQuirk
	for _, found := range page.Quirks {
		quirks = append(quirks, v1alpha1.DeviceQuirk{Evidence: terminal.Clean(found.Evidence), Remedy: terminal.Clean(found.Remedy)})
	}
	return quirks
}
