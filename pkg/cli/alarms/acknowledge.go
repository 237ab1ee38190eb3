package alarms

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/cli/units"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const acknowledgeLong = `Record that you have seen alarms. This does not release holds or interlocks. An active alarm stays listed.

The command reads the alarms, and prints each one that it acknowledges. If an alarm is raised again in the meantime, it stays
Unacknowledged, and the command fails. Requires the create verb on alarms/acknowledge.`

const acknowledgeExample = `  # Acknowledge one alarm, with a note for the journal
  kubectl fieldplane alarm acknowledge mixing.mixer-drive.temperature.high --reason 'speed is reduced'

  # Acknowledge all alarms of a Unit
  kubectl fieldplane alarm acknowledge --unit mixing`

// acknowledgeCommand is one run of alarm acknowledge.
type acknowledgeCommand struct {
	connection.Environment
	frontend.Target

	names        []string
	unit, reason string
	all          bool
}

func newAcknowledgeCommand(env connection.Environment) *cobra.Command {
	const form = "acknowledge (NAME... | --unit UNIT | --all)"
	c := &acknowledgeCommand{Environment: env}
	cmd := &cobra.Command{
		Use:               form,
		Short:             "Acknowledge alarms",
		Long:              acknowledgeLong + "\n\n" + terminal.ExitCodesHelp,
		Example:           acknowledgeExample,
		ValidArgsFunction: completeNames(env, severalAlarms, func(alarm v1alpha1.Alarm) bool { return alarm.AwaitsAcknowledgement() }),
		RunE: func(cmd *cobra.Command, args []string) error {
			choices := slices.DeleteFunc([]bool{len(args) > 0, c.unit != "", c.all}, func(given bool) bool { return !given })
			if len(choices) != 1 {
				return frontend.NewError("choose the alarms by name, by --unit or by --all", "Usage: kubectl fieldplane alarm "+form)
			}
			for _, arg := range args {
				c.names = append(c.names, parseName(arg))
			}
			return env.RunConnected(cmd, &c.Target, c.run)
		},
	}
	cmd.Flags().StringVar(&c.unit, "unit", "", "Acknowledge all alarms of this Unit")
	cmd.Flags().BoolVar(&c.all, "all", false, "Acknowledge all alarms in the namespace")
	cmd.Flags().StringVar(&c.reason, "reason", "", "Note for the journal")
	connection.CompleteFlag(cmd, "reason")
	// This fails only for an unknown flag.
	_ = cmd.RegisterFlagCompletionFunc("unit", units.CompleteOneUnit(env, func(*v1alpha1.Unit) bool { return true }))
	return cmd
}

// parseName reads the name of an alarm, also in the form of -o name.
func parseName(arg string) string { return strings.TrimPrefix(arg, resourceName("")) }

// isUnknownAlarm reports whether an error means that this alarm does not exist, rather than the whole API.
func isUnknownAlarm(err error, name string) bool {
	return frontend.NotFound(err, name) && !frontend.NotServed(err)
}

func unknownAlarm(name, namespace string) error {
	return frontend.NewError(fmt.Sprintf("there is no alarm %q in namespace %s", name, namespace),
		"It may have returned to normal. List the alarms with: kubectl fieldplane alarm list -n "+namespace)
}

// explainWrite returns the error of a request to a subresource of an alarm.
func explainWrite(err error, subresource, name string) *frontend.Error {
	failed := frontend.Explain(err, subresource+" "+name,
		"create on alarms/"+subresource+", as in the ClusterRole fieldplane-unit-operator")
	failed.Unfinished = frontend.OutcomeUnknown(err)
	return failed
}

func (c *acknowledgeCommand) run(ctx context.Context) error {
	alarms, err := c.choose(ctx)
	if err != nil {
		return err
	}
	if len(alarms) == 0 {
		fmt.Fprintf(c.Out, "No selected alarm in namespace %s waits for an acknowledgement.\n", c.Namespace)
	}
	var acknowledged, begunAgain []string
	defer func() {
		if len(acknowledged) > 0 {
			fmt.Fprintln(c.Out, terminal.Names(acknowledged), "acknowledged")
		}
	}()
	for _, alarm := range alarms {
		err := c.send(ctx, &alarm)
		// Count a deleted alarm as acknowledged, because the server deletes an alarm after it has ended and a user has acknowledged
		// it.
		gone := err != nil && isUnknownAlarm(err, alarm.Name)
		if gone && c.reason != "" {
			c.Warn("your note for %s is not recorded: another user was first, and it has returned to normal.", alarm.Name)
		}
		switch {
		case err == nil || gone:
			acknowledged = append(acknowledged, alarm.Name)
		case apierrors.IsConflict(err):
			begunAgain = append(begunAgain, alarm.Name)
		default:
			failed := explainWrite(err, "acknowledge", alarm.Name)
			failed.Unfinished = failed.Unfinished || len(acknowledged) > 0
			return failed
		}
	}
	if len(begunAgain) == 0 {
		return nil
	}
	return &frontend.Error{
		Problem:    "these alarms were raised again, and stay Unacknowledged: " + strings.Join(begunAgain, ", "),
		Advice:     "Review them, and acknowledge them again: kubectl fieldplane alarm list -n " + c.Namespace,
		Unfinished: len(acknowledged) > 0,
	}
}

// choose reads the alarms that the user means and that wait for an acknowledgement. A named alarm always gets its note.
func (c *acknowledgeCommand) choose(ctx context.Context) ([]v1alpha1.Alarm, error) {
	alarms, err := list(ctx, c.Target, c.unit)
	if err != nil {
		return nil, err
	}
	for _, name := range c.names {
		i := slices.IndexFunc(alarms, func(alarm v1alpha1.Alarm) bool { return alarm.Name == name })
		if i < 0 {
			return nil, unknownAlarm(name, c.Namespace)
		}
		if !alarms[i].AwaitsAcknowledgement() {
			c.Warn("%s is already %s.", name, alarms[i].Status.State)
		}
	}
	return slices.DeleteFunc(alarms, func(alarm v1alpha1.Alarm) bool {
		named := slices.Contains(c.names, alarm.Name)
		chosen := len(c.names) == 0 || named
		getsNote := named && c.reason != ""
		return !getsNote && (!chosen || !alarm.AwaitsAcknowledgement())
	}), nil
}

// send acknowledges the occurrence of the alarm that was read. The server returns a conflict if the alarm has begun again since then.
func (c *acknowledgeCommand) send(ctx context.Context, alarm *v1alpha1.Alarm) error {
	_, err := c.Client.PhysicalV1alpha1().Alarms(c.Namespace).Acknowledge(ctx, alarm.Name, &v1alpha1.AlarmAcknowledgeRequest{
		Spec: v1alpha1.AlarmAcknowledgeRequestSpec{OccurrenceID: alarm.Status.OccurrenceID, Reason: strings.TrimSpace(c.reason)},
	}, metav1.CreateOptions{})
	return err
}
