package alarms

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const shelveLong = `Shelve an alarm for a limited time, at most 7 days. While shelved, it does not sound and is not counted. The journal
still records it, and its cause still holds a Unit. If it is active when the shelving expires, it is Unacknowledged again.
A shelved alarm does not suppress other alarms. NOT SAFE cannot be shelved.

Requires the create verb on alarms/shelve.`

const shelveExample = `  # Shelve an alarm for two hours
  kubectl fieldplane alarm shelve mixing.mixer-drive.temperature.high --for 2h --reason 'the sensor is loose; Kim repairs it'`

const unshelveExample = `  # Unshelve an alarm
  kubectl fieldplane alarm unshelve mixing.mixer-drive.temperature.high`

func newShelveCommand(env connection.Environment) *cobra.Command {
	var duration time.Duration
	var reason string
	cmd := &cobra.Command{
		Use:               "shelve NAME --for TIME --reason TEXT",
		Short:             "Shelve an alarm for a limited time",
		Long:              shelveLong + "\n\n" + terminal.ExitCodesHelp,
		Example:           shelveExample,
		ValidArgsFunction: completeNames(env, oneAlarm, func(alarm v1alpha1.Alarm) bool { return alarm.Shelvable() }),
		Args:              oneName,
		RunE: func(cmd *cobra.Command, args []string) error {
			reason = strings.TrimSpace(reason)
			switch {
			case duration < time.Second:
				return frontend.NewError("shelving needs --for with a time of at least 1s", "Add a time such as --for 2h.")
			case reason == "":
				return frontend.NewError("shelving needs --reason", "Add why the alarm needs no response now. The next shift reads it.")
			}
			spec := v1alpha1.AlarmShelveRequestSpec{Duration: &metav1.Duration{Duration: duration}, Reason: reason}
			until := env.Clock.Now().Add(duration).Format(frontend.RecordTimeFormat)
			return sendShelf(cmd.Context(), env, parseName(args[0]), spec, "is shelved until "+until)
		},
	}
	cmd.Flags().DurationVar(&duration, "for", 0, "Shelving duration, for example 2h; at most 7d")
	cmd.Flags().StringVar(&reason, "reason", "", "Reason for shelving the alarm")
	connection.CompleteFlag(cmd, "for", "30m", "2h", "8h")
	connection.CompleteFlag(cmd, "reason")
	return cmd
}

func newUnshelveCommand(env connection.Environment) *cobra.Command {
	return &cobra.Command{
		Use:   "unshelve NAME",
		Short: "Unshelve an alarm",
		Long: "Unshelve an alarm now. If the alarm is active, it is then Acknowledged. Requires the create verb on alarms/shelve.\n\n" +
			terminal.ExitCodesHelp,
		Example:           unshelveExample,
		ValidArgsFunction: completeNames(env, oneAlarm, Shelved),
		Args:              oneName,
		RunE: func(cmd *cobra.Command, args []string) error {
			return sendShelf(cmd.Context(), env, parseName(args[0]), v1alpha1.AlarmShelveRequestSpec{Unshelve: true}, "is unshelved")
		},
	}
}

func oneName(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return frontend.NewError(cmd.Name()+" takes the name of one alarm", "Usage: kubectl fieldplane alarm "+cmd.Use)
	}
	return nil
}

// sendShelf sets or ends a shelf, and prints the result.
func sendShelf(ctx context.Context, env connection.Environment, name string, spec v1alpha1.AlarmShelveRequestSpec, result string) error {
	t, err := env.Connect()
	if err != nil {
		return err
	}
	if len(validation.IsDNS1123Subdomain(name)) > 0 {
		return unknownAlarm(name, t.Namespace)
	}
	request := &v1alpha1.AlarmShelveRequest{Spec: spec}
	_, err = t.Client.PhysicalV1alpha1().Alarms(t.Namespace).Shelve(ctx, name, request, metav1.CreateOptions{})
	switch {
	case err == nil:
		fmt.Fprintln(env.Out, name, result)
		return nil
	case isUnknownAlarm(err, name):
		return unknownAlarm(name, t.Namespace)
	case apierrors.IsBadRequest(err):
		return frontend.NewError(frontend.Clean(err.Error()), "To acknowledge it: kubectl fieldplane alarm acknowledge "+name)
	default:
		return explainWrite(err, "shelve", name)
	}
}
