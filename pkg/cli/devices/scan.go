package devices

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

const scanLong = `Scan for field devices at addresses and in ranges of at most 256 addresses, and list those that respond. Requires the
scan verb on devicescans.

The scan tries only the given protocols and ports, and each address once. It reads only identities, one byte of each S7 CPU, and one
register and the list of SunSpec models of each Modbus unit. It does not connect to devices that IOModules use, unless they are out of
service.

PROFILE is the matching DeviceProfile: one from the namespace, or else one that the plugin includes.

fieldplane does not use the devices before you add them. If you interrupt the command, the scan continues. To stop it, delete the
DeviceScan.`

const scanExample = `  # Scan with all protocols
  kubectl fieldplane device scan 192.0.2.0/24

  # Scan for Modbus devices behind a gateway
  kubectl fieldplane device scan 192.0.2.7 --protocol modbus:1502 --unit-ids 1-32

  # Scan from nodes in another network zone
  kubectl fieldplane device scan 10.0.7.0/24 --node-selector zone=press`

// scanCommand is one run of the command.
type scanCommand struct {
	connection.Environment
	frontend.Target
	spec   v1alpha1.DeviceScanSpec
	output terminal.Output
}

func newScanCommand(env connection.Environment) *cobra.Command {
	var protocols []string
	var unitIDs string
	command := scanCommand{Environment: env}
	cmd := &cobra.Command{
		Use:               "scan ADDRESS|CIDR...",
		Short:             "Scan for field devices",
		Long:              scanLong,
		Example:           scanExample,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return frontend.NewError("the addresses are missing", "Example: kubectl fieldplane device scan 192.0.2.0/24")
			}
			for _, arg := range args {
				if strings.Contains(arg, "/") {
					command.spec.Cidrs = append(command.spec.Cidrs, arg)
				} else {
					command.spec.Addresses = append(command.spec.Addresses, arg)
				}
			}
			var err error
			if command.spec.Protocols, err = parseProtocols(protocols, unitIDs); err != nil {
				return err
			}
			if command.Target, err = env.Connect(); err != nil {
				return err
			}
			return command.run(cmd.Context())
		},
	}
	cmd.Flags().SortFlags = false
	cmd.Flags().StringSliceVar(&protocols, "protocol", protocol.NetworkNames(),
		"Protocols to try, with an optional port: modbus:1502")
	cmd.Flags().StringVar(&unitIDs, "unit-ids", "1", "Modbus unit IDs to try at each address. Each unused ID takes 1 to 10 seconds")
	cmd.Flags().StringToStringVar(&command.spec.NodeSelector, "node-selector", nil, "Selector for nodes that can reach the devices")
	command.output.AddFlag(cmd, "wide")
	return cmd
}

// parseProtocols parses texts like "modbus" or "modbus:1502".
func parseProtocols(texts []string, unitIDs string) ([]v1alpha1.ScanProtocol, error) {
	var protocols []v1alpha1.ScanProtocol
	for _, text := range texts {
		name, port, hasPort := strings.Cut(text, ":")
		entry := v1alpha1.ScanProtocol{Protocol: v1alpha1.Protocol(name)}
		if hasPort {
			n, err := strconv.ParseInt(port, 10, 32)
			if err != nil {
				return nil, frontend.NewError(fmt.Sprintf("--protocol %s has no valid port", frontend.Clean(text)),
					"Example: --protocol modbus:1502")
			}
			entry.Port = new(int32(n))
		}
		if network := protocol.Named(entry.Protocol).Network; network != nil && network.ScansUnitIDs {
			entry.UnitIDs = unitIDs
		}
		protocols = append(protocols, entry)
	}
	return protocols, nil
}

func (c scanCommand) run(ctx context.Context) error {
	scans := c.Client.PhysicalV1alpha1().DeviceScans(c.Namespace)
	scan, err := scans.Create(ctx,
		&v1alpha1.DeviceScan{ObjectMeta: metav1.ObjectMeta{Namespace: c.Namespace, GenerateName: "scan-"}, Spec: c.spec},
		metav1.CreateOptions{})
	if err != nil {
		return c.explain(err)
	}
	if scan, err = c.follow(ctx, scan.Name); err != nil {
		return err
	}
	devices := frontend.WithIncludedProfiles(scan.Status.Devices)
	scan.Status.Devices = devices
	if c.output.Structured() {
		if err := c.output.Print(c.Out, scan); err != nil {
			return err
		}
	} else if len(devices) > 0 {
		c.PrintTable(foundTable(devices, c.output.Wide()), terminal.WithHeaders)
	}
	if scan.Status.Phase == v1alpha1.ScanFailed {
		return frontend.NewUnfinished(fmt.Sprintf("the scan failed after %d addresses: %s",
			scan.Status.Tried, frontend.Clean(scan.Status.Message)), "Run the command again.")
	}
	fmt.Fprintf(c.ErrOut, "%s tried. %s.\n", prose.Count(scan.Status.Tried, "address"), frontend.Clean(scan.Status.Message))
	add := prose.PluginCommand(c.Namespace, "device add", scan.Name)
	if i := slices.IndexFunc(devices, needsProfile); i >= 0 {
		fmt.Fprintf(c.ErrOut, "A Modbus device without a profile has no channels. Import its list, or choose a profile:\n"+
			"  kubectl fieldplane profile list\nAdd each such device first:\n  %s %s --profile NAME\n",
			add, terminal.QuoteForShell(frontend.FoundName(&devices[i])))
	}
	if slices.ContainsFunc(devices, func(device v1alpha1.FoundDevice) bool { return device.IOModule == "" && !needsProfile(device) }) {
		fmt.Fprintf(c.ErrOut, "Create IOModules for all devices that have none:\n  %s\n", add)
	}
	return nil
}

// needsProfile reports whether a new IOModule for the device would lack the list of its registers.
func needsProfile(device v1alpha1.FoundDevice) bool {
	unconfigured := device.IOModule == "" && device.Profile == ""
	return unconfigured && protocol.Named(device.Protocol).Registers != nil
}

// follow shows the progress of a scan until it ends.
func (c scanCommand) follow(ctx context.Context, name string) (*v1alpha1.DeviceScan, error) {
	progressLine := c.NewProgress()
	defer progressLine.End()
	printedMessage := ""
	for {
		scan, err := c.get(ctx, name)
		switch {
		case frontend.Retriable(err):
			progressLine.Show("no response from the server; retrying")
		case err != nil:
			return nil, c.explain(err)
		case scan.Status.CompletedAt != nil:
			return scan, nil
		case scan.Status.Phase == v1alpha1.ScanRunning:
			if message := scan.Status.Message; message != "" && message != printedMessage {
				// Print each new message on its own line, because the progress line has no space for it.
				progressLine.End()
				fmt.Fprintln(c.ErrOut, frontend.Clean(message))
				printedMessage = message
			}
			progressLine.Show(
				fmt.Sprintf("DeviceScan %s: %s tried, %s responded",
					name, prose.Count(scan.Status.Tried, "address"), prose.Count(len(scan.Status.Devices), "device")))
		default:
			progressLine.Show(fmt.Sprintf("DeviceScan %s: %s", name, cmp.Or(frontend.Clean(scan.Status.Message), "waiting")))
		}
		if err := c.Pause(ctx, frontend.PollInterval); err != nil {
			return nil, err
		}
	}
}

func (c scanCommand) get(ctx context.Context, name string) (*v1alpha1.DeviceScan, error) {
	return c.Client.PhysicalV1alpha1().DeviceScans(c.Namespace).Get(ctx, name, metav1.GetOptions{})
}

func (c scanCommand) explain(err error) error {
	advice := "Correct the arguments. See kubectl fieldplane device scan --help"
	switch {
	case apierrors.IsForbidden(err):
		advice = "A scan needs the verb scan on devicescans, as in the ClusterRole fieldplane-device-scanner."
	case !apierrors.IsInvalid(err):
		advice = fmt.Sprintf("See the scans with: kubectl -n %s get devicescans", c.Namespace)
	}
	return &frontend.Error{Problem: "cannot scan for devices: " + frontend.Clean(err.Error()), Advice: advice, Cause: err}
}

func foundTable(devices []v1alpha1.FoundDevice, wide bool) *terminal.Table {
	table := &terminal.Table{Wide: wide, Header: []terminal.Column{
		{Name: "DEVICE"},
		{Name: "PROTOCOL"},
		{Name: "VENDOR", Wide: true},
		{Name: "PRODUCT", MinWidth: 16},
		{Name: "PROFILE"},
		{Name: "IOMODULE"},
	}}
	for i := range devices {
		device := &devices[i]
		identity := ptr.Deref(device.Identity, v1alpha1.DeviceIdentity{})
		table.Add(terminal.Cells(frontend.FoundName(device), string(device.Protocol), identity.Vendor, identity.Product, device.Profile,
			device.IOModule)...)
	}
	return table
}
