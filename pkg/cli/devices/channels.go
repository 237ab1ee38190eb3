package devices

import (
	"context"
	"fmt"
	"math"

	"github.com/spf13/cobra"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const channelsLong = `List the channels of an IOModule's device: those that the device reports (OPC UA nodes, EtherNet/IP tags) and those
that the IOModule declares. The device must be Online.

Use the address in the tags of a ControlModule. PROBLEM shows the reason if the device refuses a channel.

With --values, the device's probe reads the values once, scaled as in the tags of a Unit. No Unit is needed. It reads at most 200
channels: select them with --filter. With -w, it reads them again every 2 seconds until Ctrl-C.

With -o controlmodule, print a ControlModule with a read-only tag for each channel, and for each element of an array. Apply it to make
the values tags of a Unit. If the Unit does not exist yet, the command prints it too. --safe-value makes a tag writable and sets its safe
value. HOLD writes the values in the order of the flags.

Without --name, a ControlModule for all channels gets the name of the IOModule. With --filter or --channel, the name has a suffix that
differs for other channels and for another Unit. If an existing ControlModule would lose a setting, the default is NAME-2, and --name is
refused.`

const channelsExample = `  # List the channels of a device
  kubectl fieldplane device channels mixer

  # Add ranges, device types, descriptions and messages
  kubectl fieldplane device channels mixer -o wide

  # Watch the values of some channels
  kubectl fieldplane device channels mixer --values -w --filter 'temp*'

  # Read the value of the channel at an address
  kubectl fieldplane device channels meter --values --filter holding:0

  # Make all channels tags of Unit mixing, which sets the speed to 0 when it is held
  kubectl fieldplane device channels mixer -o controlmodule --unit mixing --safe-value speed=0 | kubectl apply -f -

  # Write a manifest for Git, with one channel and ten elements of an array
  kubectl fieldplane device channels mixer -o controlmodule --unit mixing --name counts --channel speed --channel 'Rejects[0-9]'

  # Print only the addresses
  kubectl fieldplane device channels mixer -o address`

// channelsCommand is one run of the command.
type channelsCommand struct {
	connection.Environment
	frontend.Target

	module   string
	filter   string
	values   bool
	watching bool
	output   terminal.Output
	unit     string
	omitUnit bool
	name     string
	// channels are names or addresses, optionally with elements, such as "Rejects[0-9]".
	channels []string
	// safeValues are texts such as "speed=0".
	safeValues []string
	noHeaders  bool
}

func newChannelsCommand(env connection.Environment) *cobra.Command {
	command := channelsCommand{Environment: env}
	cmd := &cobra.Command{
		Use:               "channels IOMODULE",
		Short:             "List the channels of a field device",
		Long:              channelsLong,
		Example:           channelsExample,
		ValidArgsFunction: completeModules(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if command.module, err = parseModule(cmd, args); err != nil {
				return err
			}
			for _, flag := range []string{"unit", "omit-unit", "name", "channel", "safe-value"} {
				if given := cmd.Flag(flag); given.Value.String() != given.DefValue && command.output.Format != "controlmodule" {
					return frontend.NewError("--"+flag+" is only for -o controlmodule", "Add -o controlmodule, or remove --"+flag+".")
				}
			}
			switch {
			case command.watching && !command.values:
				return frontend.NewError("-w is only for values", "Add --values, or remove -w.")
			case command.watching && !command.output.IsTable():
				return frontend.NewError(fmt.Sprintf("-o %s cannot be used with -w", command.output.Format), "Remove one of them.")
			}
			if command.Target, err = env.Connect(); err != nil {
				return err
			}
			if command.watching {
				ctx, cancel := env.Interruptible(cmd.Context())
				defer cancel()
				return command.watch(ctx)
			}
			return command.run(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&command.filter, "filter", "", "Show only channels whose name or address matches; * matches any text")
	cmd.Flags().BoolVar(&command.values, "values", false, "Read the values from the device")
	cmd.Flags().BoolVarP(&command.watching, "watch", "w", false, "With --values: watch the values until Ctrl-C")
	command.output.AddFlag(cmd, "wide", "address", "controlmodule")
	cmd.Flags().StringVar(&command.unit, "unit", "", "With -o controlmodule: Unit of the tags")
	cmd.Flags().BoolVar(&command.omitUnit, "omit-unit", false, "With -o controlmodule: leave out a new Unit that is in another file")
	cmd.Flags().StringVar(&command.name, "name", "", "With -o controlmodule: name of the ControlModule")
	cmd.Flags().StringArrayVar(&command.channels, "channel", nil,
		"With -o controlmodule: only this channel, or elements such as 'Rejects[0-9]' or 'Grid[1,0-2]'; repeat for each")
	cmd.Flags().StringArrayVar(&command.safeValues, "safe-value", nil,
		"With -o controlmodule: CHANNEL=VALUE that HOLD writes; repeat for each output")
	cmd.Flags().BoolVar(&command.noHeaders, "no-headers", false, "Do not print headers")
	return cmd
}

func (c channelsCommand) run(ctx context.Context) error {
	all, err := frontend.Channels(ctx, c.Target, c.module, c.filter, c.values)
	if err != nil {
		return frontend.ExplainChannels(err, c.Namespace, c.module)
	}
	if c.output.Structured() {
		return c.output.Print(c.Out, all)
	}
	switch c.output.Format {
	case "address":
		for _, channel := range all.Items {
			fmt.Fprintln(terminal.Verbatim(c.Out), frontend.Clean(channel.Address))
		}
	case "controlmodule":
		if err := c.printControlModule(ctx, all); err != nil {
			return err
		}
	default:
		c.print(all)
	}
	if all.Continue != "" {
		fmt.Fprintf(c.ErrOut, "%d more channels match. Select others with --filter.\n", ptr.Deref(all.RemainingItemCount, 1))
	}
	if all.Truncated {
		fmt.Fprintf(c.ErrOut, "The device has more than these %d channels.\n", len(all.Items))
	}
	return nil
}

func (c channelsCommand) print(all *v1alpha1.IOModuleChannels) {
	if len(all.Items) == 0 {
		fmt.Fprintln(c.ErrOut, c.explainEmpty())
		return
	}
	c.PrintTable(c.table(all.Items), c.noHeaders)
}

func (c channelsCommand) explainEmpty() string {
	if c.filter != "" {
		return fmt.Sprintf("%s has no channel that matches %s.", frontend.Clean(c.module), frontend.Clean(c.filter))
	}
	return frontend.Clean(c.module) + " has no channels."
}

func (c channelsCommand) table(channels []v1alpha1.ModuleChannel) *terminal.Table {
	header := terminal.Columns("NAME", "TYPE", "ACCESS", "ENG UNIT", "ADDRESS", "PROBLEM")
	if c.values {
		header = []terminal.Column{{Name: "NAME"}, {Name: "VALUE", AlignRight: true, MinWidth: 16}}
		header = append(header, terminal.Columns("ENG UNIT", "QUALITY", "REASON")...)
		header = append(header, terminal.WideColumns("ADDRESS")...)
	}
	header = append(header, terminal.WideColumns("RANGE", "DEVICE TYPE", "SOURCE", "DESCRIPTION", "MESSAGE")...)
	table := &terminal.Table{Header: header, Wide: c.output.Wide()}
	for _, channel := range channels {
		kind := frontend.ChannelType(channel)
		row := terminal.Cells(channel.Name, kind, string(channel.Access), channel.EngineeringUnit, channel.Address, channel.Problem)
		if c.values {
			row = terminal.Cells(channel.Name, table.Value(channel.Value, channel.Text), channel.EngineeringUnit, "", channel.Status,
				channel.Address)
			row[3] = terminal.Quality(string(channel.Quality))
			if isWholeArray(channel) {
				row[1].Text = "array"
			}
		}
		limits := ""
		if channel.Range != nil {
			limits = fmt.Sprintf("%g to %g", ptr.Deref(channel.Range.Low, math.Inf(-1)), ptr.Deref(channel.Range.High, math.Inf(1)))
		}
		row = append(row, terminal.Cells(limits, channel.DeviceType, string(channel.Source), channel.Description, channel.Message)...)
		table.Add(row...)
	}
	return table
}
