package devices

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const addLong = `Create IOModules for devices that a scan has found. Without DEVICE, the command adds all devices that have no IOModule yet.
DEVICE is an address. To choose one of several devices at an address, add the port and the unit ID.

An IOModule gets the matching DeviceProfile, and the strongest security that an OPC UA server offers. If the namespace lacks
an included profile, the command creates it. Many devices report no identity: specify their profile with --profile.

Then the command waits until the devices are probed, and shows their states.`

const addExample = `  # Add everything that the scan has found
  kubectl fieldplane device add scan-x7k2p

  # Add one device
  kubectl fieldplane device add scan-x7k2p 192.0.2.7:502/3

  # Add a meter that reports no identity
  kubectl fieldplane device add scan-x7k2p 192.0.2.7:502/3 --profile eastron-sdm630

  # Print the manifests for a Git repository
  kubectl fieldplane device add scan-x7k2p --dry-run=client -o yaml`

// addCommand is one run of the command.
type addCommand struct {
	connection.Environment
	frontend.Addition

	dryRun string
	output terminal.Output
	// timeout limits the wait for the first measurements. With 0, the command does not wait.
	timeout time.Duration
}

func newAddCommand(env connection.Environment) *cobra.Command {
	command := addCommand{Environment: env}
	cmd := &cobra.Command{
		Use:               "add SCAN [DEVICE...]",
		Short:             "Create IOModules for discovered devices",
		Long:              addLong,
		Example:           addExample,
		ValidArgsFunction: completeFound(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0:
				return frontend.NewError("the DeviceScan is missing",
					"Usage: kubectl fieldplane device add SCAN. List them with: kubectl get devicescans")
			case command.dryRun != "none" && command.dryRun != "client":
				return frontend.NewError(fmt.Sprintf("--dry-run=%s is not supported", command.dryRun), "Use --dry-run=client.")
			case command.output.Structured() && command.dryRun == "none":
				return frontend.NewError("-o "+command.output.Format+" needs --dry-run", "Use --dry-run=client -o yaml.")
			}
			command.Scan = args[0]
			command.Devices = args[1:]
			var err error
			if command.Target, err = env.Connect(); err != nil {
				return err
			}
			return command.run(cmd.Context())
		},
	}
	cmd.Flags().SortFlags = false
	cmd.Flags().StringVar(&command.Profile, "profile", "", "DeviceProfile of the devices: from the namespace, or an included one")
	cmd.Flags().DurationVar(&command.timeout, "timeout", time.Minute, "How long to wait until the devices are probed. 0 does not wait")
	cmd.Flags().StringVar(&command.dryRun, "dry-run", "none", "none or client. With client, or without a value, nothing is created")
	cmd.Flags().Lookup("dry-run").NoOptDefVal = "client"
	command.output.AddFlag(cmd)
	_ = cmd.RegisterFlagCompletionFunc("profile", completeIncludedProfiles)
	connection.CompleteFlag(cmd, "dry-run", "none", "client")
	return cmd
}

func (c addCommand) run(ctx context.Context) error {
	objects, err := c.Plan(ctx)
	if err != nil {
		return err
	}
	if c.output.Structured() {
		return printManifests(c.Out, c.output, objects...)
	}
	var modules []*v1alpha1.IOModule
	var names []string
	for _, object := range objects {
		if c.dryRun == "none" {
			if err = c.Create(ctx, object); err != nil {
				break
			}
		}
		names = append(names, strings.ToLower(object.GetObjectKind().GroupVersionKind().Kind)+"/"+object.(metav1.Object).GetName())
		if module, ok := object.(*v1alpha1.IOModule); ok {
			modules = append(modules, module)
		}
	}
	if c.dryRun == "client" {
		fmt.Fprintln(c.Out, strings.Join(names, ", "), "created (dry run)")
		return nil
	}
	if len(names) > 0 {
		fmt.Fprintln(c.Out, terminal.Names(names), "created")
	}
	waits := c.timeout > 0 && len(modules) > 0
	if err != nil || !waits {
		return err
	}
	return c.showFirstStates(ctx, modules)
}

// completeFound completes the scans of the namespace, and then the devices of the scan.
func completeFound(env connection.Environment) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return env.Complete(cmd, func(ctx context.Context, t frontend.Target) (out []cobra.Completion, err error) {
			scans, err := t.Client.PhysicalV1alpha1().DeviceScans(t.Namespace).List(ctx, metav1.ListOptions{})
			if err != nil {
				return nil, err
			}
			for _, scan := range scans.Items {
				if len(args) == 0 {
					out = append(out, cobra.CompletionWithDesc(scan.Name, string(scan.Status.Phase)))
				}
				chosen := len(args) > 0 && scan.Name == args[0]
				for i := range scan.Status.Devices {
					if chosen && scan.Status.Devices[i].IOModule == "" {
						out = append(out, frontend.FoundName(&scan.Status.Devices[i]))
					}
				}
			}
			return slices.DeleteFunc(out, func(text cobra.Completion) bool { return !strings.HasPrefix(text, toComplete) }), nil
		}), cobra.ShellCompDirectiveNoFileComp
	}
}
