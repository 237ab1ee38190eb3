package devices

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
	"github.com/fieldplane/fieldplane/pkg/cli/devices/channellist"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

const exportLong = `Print the channels of an IOModule or a DeviceProfile as CSV, for a spreadsheet. "device import" reads the
result.

For an IOModule, the list also has the channels that the device reports, if the device is Online.`

const exportExample = `  # Write the channels of a device to a file
  kubectl fieldplane device export mixer > mixer.csv

  # Write the channels of a DeviceProfile to a file
  kubectl fieldplane device export deviceprofile/meter > meter.csv`

func newExportCommand(env connection.Environment) *cobra.Command {
	var output terminal.Output
	cmd := &cobra.Command{
		Use:               "export IOMODULE|deviceprofile/PROFILE",
		Short:             "Print the channels of a device as CSV",
		Long:              exportLong,
		Example:           exportExample,
		ValidArgsFunction: completeModules(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := parseModule(cmd, args)
			if err != nil {
				return err
			}
			target, err := env.Connect()
			if err != nil {
				return err
			}
			var channels []v1alpha1.Channel
			if kind, _, qualified := strings.Cut(args[0], "/"); qualified && strings.HasPrefix(kind, "deviceprofile") {
				channels, err = channelsOfProfile(cmd.Context(), target, name)
			} else {
				channels, err = channelsOfModule(cmd.Context(), env, target, name)
			}
			if err != nil {
				return err
			}
			if output.Structured() {
				return output.Print(env.Out, terminal.List(channels))
			}
			if len(channels) == 0 {
				return frontend.NewError(frontend.Clean(name)+" has no channels",
					"See its state with: kubectl fieldplane device doctor "+frontend.Clean(name))
			}
			_, err = terminal.Verbatim(env.Out).Write(channellist.Format(channels))
			return err
		},
	}
	output.AddFlag(cmd, "csv")
	return cmd
}

func readProfile(ctx context.Context, target frontend.Target, name string) (*v1alpha1.DeviceProfile, error) {
	profile, err := target.Client.PhysicalV1alpha1().DeviceProfiles(target.Namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, &frontend.Error{
			Problem: fmt.Sprintf("there is no DeviceProfile %s in namespace %s", frontend.Clean(name), target.Namespace),
			Advice:  "List them with: kubectl get deviceprofiles -A", Cause: err,
		}
	case err != nil:
		return nil, &frontend.Error{
			Problem: "cannot read the DeviceProfile: " + frontend.Clean(err.Error()),
			Advice:  "It needs get on deviceprofiles, as in the ClusterRole fieldplane-view.",
			Cause:   err,
		}
	}
	return profile, nil
}

func channelsOfProfile(ctx context.Context, target frontend.Target, name string) ([]v1alpha1.Channel, error) {
	profile, err := readProfile(ctx, target, name)
	if err != nil {
		return nil, err
	}
	order := v1alpha1.WordOrder("")
	if profile.Spec.Modbus != nil {
		order = profile.Spec.Modbus.WordOrder
	}
	return withWordOrder(profile.Spec.Channels, order), nil
}

// channelsOfModule returns the channels that the IOModule or its profile declares, and those that the device reports.
func channelsOfModule(ctx context.Context, env connection.Environment, target frontend.Target, name string) ([]v1alpha1.Channel, error) {
	module, err := readModule(ctx, target, name)
	if err != nil {
		return nil, err
	}
	if profile := plantconfig.ProfileName(&module.Spec); profile != "" {
		shared, err := readProfile(ctx, target, profile)
		if err != nil {
			return nil, err
		}
		module = plantconfig.WithProfile(module, shared)
	}
	if module.Spec.Modbus != nil {
		return withWordOrder(module.Spec.Channels, module.Spec.Modbus.WordOrder), nil
	}
	channels := module.Spec.Channels
	if module.Spec.Protocol == v1alpha1.ProtocolSimulation {
		return channels, nil
	}
	reported, err := frontend.Channels(ctx, target, name, "", false)
	if err != nil {
		fmt.Fprintf(env.ErrOut, "Without the channels that the device reports: %s\n", frontend.FirstLine(err))
		return channels, nil
	}
	for _, channel := range reported.Items {
		isValue := frontend.Pick{Channel: channel}.Obstacle() == "" && frontend.Dimensions(channel) == nil
		if channel.Source == v1alpha1.ChannelFromDevice && isValue {
			channels = append(channels, v1alpha1.Channel{
				Name:            channel.Name,
				Address:         channel.Address,
				DataType:        channel.DataType,
				Access:          channel.Access,
				EngineeringUnit: channel.EngineeringUnit,
				Range:           channel.Range,
			})
		}
	}
	return channels, nil
}

// withWordOrder adds the word order of the device to channels without their own. A list has no other place for it.
func withWordOrder(channels []v1alpha1.Channel, order v1alpha1.WordOrder) []v1alpha1.Channel {
	channels = slices.Clone(channels)
	for i := range channels {
		if channels[i].WordOrder == "" {
			channels[i].WordOrder = order
		}
	}
	return channels
}
