package devices

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/devices/channellist"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const importLong = `Convert a channel list to a DeviceProfile. With --endpoint, convert it to an IOModule for one device.

The list is a CSV or xlsx file, with or without headers: a data sheet's register map, a Kepware or Studio 5000 export, or a TIA Portal tag
table or data block.

The command shows how it interprets each column. If an ambiguity could affect a value, it prints no manifest.
It prints its questions and the next command. Replace each <...> in that command with the answer from the data sheet.

A COLUMN is a header, or a position such as #3. LINES are line numbers such as 4,7-9,20-. A MEANING is one of these:

  name, address, lastAddress
  table, function              holding, input, coil, discrete; a function code
  type, signed, wordOrder      int16, REAL, ...; yes or no; ABCD, CDAB, BADC, DCBA
  bit, bitFrom1                3, 4-6, low, high; the same if the lowest bit is 1
  registers, bytes, bits       the size of the value
  elements                     the array length
  factor, divisor              raw × cell; raw ÷ cell
  exponent, decimals           raw × 10^cell; raw ÷ 10^cell
  scaleFrom                    the channel that contains the exponent
  offset, rawOffset            added after the factor; added before it
  rawLow, rawHigh, scaledLow, scaledHigh, scalingMode, negate
                               two-point scaling, as in Kepware
  rawSpan                      the raw values at the ends of the range, such as 0..4095; or none
  min, max, range              limits of writes and gauges, after scaling
  rawMin, rawMax, rawRange     the same, before scaling
  validLow, validHigh          validRange, after scaling: other readings are Bad
  unit                         "V", or "0.1 V" with the factor
  access, writable             R, W, RW; yes or no
  texts, noValue               "0=Off; 1=Running"; "0xFFFF"
  description                  what the value means; also searched for hints such as "x10"
  remark, ignore               searched for hints, and a comment replaces a missing description; not read`

const importExample = `  # Generate a DeviceProfile from a data sheet's register map
  kubectl fieldplane device import meter.csv > profile.yaml

  # Generate an IOModule for one device
  kubectl fieldplane device import meter.csv --endpoint tcp://192.0.2.20:502

  # The list has plain register numbers that count from 0
  kubectl fieldplane device import meter.csv --table holding --first-register 0

  # The list has the rows of data block 5 in an S7-300
  kubectl fieldplane device import db5.csv --protocol s7 --table DB5 --endpoint tcp://192.0.2.40 --slot 2

  # Map a column and a type
  kubectl fieldplane device import meter.xlsx --column Gain=divisor --ignore-column Firmware --type floatbe=float32 --word-order ABCD

  # The list has no headers, and input registers from line 40 on
  kubectl fieldplane device import meter.csv --column '#1=address' --column '#2=name' --column '#3=type' \
    --first-register 0 --table holding --set 40-:table=input`

// maxListMiB is the maximum size of a list.
const maxListMiB = 16

// importCommand is one run of the command.
type importCommand struct {
	connection.Environment
	options  channellist.Options
	name     string
	endpoint string
	output   terminal.Output
	// An S7 CPU has rack and slot, or both TSAPs.
	rack, slot            int32
	localTSAP, remoteTSAP string
}

func newImportCommand(env connection.Environment) *cobra.Command {
	command := importCommand{Environment: env, options: channellist.Options{Protocol: v1alpha1.ProtocolModbus}}
	protocols := protocol.NetworkNames()
	cmd := &cobra.Command{
		Use:     "import FILE",
		Short:   "Convert a channel list to a DeviceProfile or an IOModule",
		Long:    importLong,
		Example: importExample,
		RunE: func(cmd *cobra.Command, args []string) error {
			selectsCPU := slices.ContainsFunc([]string{"rack", "slot", "remote-tsap"}, cmd.Flags().Changed)
			hasCPU := command.options.Protocol == v1alpha1.ProtocolS7 && command.endpoint != ""
			switch protocol := string(command.options.Protocol); {
			case len(args) != 1:
				return frontend.NewError(fmt.Sprintf("import takes one file, not %d arguments", len(args)),
					"Write: "+cmd.CommandPath()+" FILE.csv")
			case !slices.Contains(protocols, protocol):
				return frontend.NewError(fmt.Sprintf("--protocol %s is not supported", protocol), "Use "+strings.Join(protocols, ", ")+".")
			case selectsCPU && !hasCPU:
				return frontend.NewError("rack, slot and TSAPs are settings of an S7 device", "Add --protocol s7 and --endpoint.")
			}
			return command.run(cmd, args[0])
		},
	}
	cmd.Flags().StringVar(&command.name, "name", "", "Name of the object. Defaults to the file name")
	cmd.Flags().StringVar((*string)(&command.options.Protocol), "protocol", string(command.options.Protocol),
		"Device protocol: "+strings.Join(protocols, ", "))
	cmd.Flags().StringVar(&command.endpoint, "endpoint", "",
		"Print an IOModule for the device at this endpoint, for example tcp://192.0.2.20:502")
	cmd.Flags().Int32Var(&command.rack, "rack", 0, "Rack of the S7 CPU at --endpoint")
	cmd.Flags().Int32Var(&command.slot, "slot", 1, "Slot of the S7 CPU at --endpoint: 1 for an S7-1200 or S7-1500, 2 for an S7-300")
	cmd.Flags().StringVar(&command.localTSAP, "local-tsap", "", "TSAP of fieldplane, instead of rack and slot. For a LOGO!, usually 01.00")
	cmd.Flags().StringVar(&command.remoteTSAP, "remote-tsap", "", "TSAP of the S7 CPU. For a LOGO!, usually 02.00")
	cmd.MarkFlagsRequiredTogether("local-tsap", "remote-tsap")
	cmd.MarkFlagsMutuallyExclusive("remote-tsap", "rack")
	cmd.MarkFlagsMutuallyExclusive("remote-tsap", "slot")
	command.options.AddFlags(cmd.Flags())
	command.output.AddFlag(cmd)
	connection.CompleteFlag(cmd, "protocol", protocols...)
	return cmd
}

func (c importCommand) run(cmd *cobra.Command, file string) error {
	data, err := terminal.ReadFile(file, nil, maxListMiB)
	if err != nil {
		return frontend.NewError("cannot read the list: "+frontend.Clean(err.Error()), "Name a CSV or xlsx file with only the list.")
	}
	list, err := channellist.Parse(data, c.options)
	if err != nil {
		return frontend.NewError(frontend.Clean(err.Error()), "Correct it. See: "+cmd.CommandPath()+" --help")
	}
	if tooManyProblems(list.Questions) == nil {
		c.printColumnMapping(list)
	}
	if len(list.Questions) > 0 {
		return frontend.NewError(fmt.Sprintf("nothing was converted: %s is not clear", frontend.Clean(file)),
			questionsText(commandLine(cmd, file), list.Questions))
	}
	name := cmp.Or(c.name, nameOfFile(file))
	return printManifests(c.Out, c.output, c.object(name, list))
}

// nameOfFile returns a valid name for an object: "Meter X_1.csv" gives "meter-x-1".
func nameOfFile(file string) string {
	base := strings.TrimSuffix(filepath.Base(file), filepath.Ext(file))
	return cmp.Or(frontend.ObjectName(base), "device")
}

// object returns the DeviceProfile, or the IOModule with --endpoint.
func (c importCommand) object(name string, list channellist.List) runtime.Object {
	settings := v1alpha1.ModbusSettings{Addressing: list.Addressing, WordOrder: extractWordOrder(list.Channels)}
	if c.endpoint == "" {
		profile := &v1alpha1.DeviceProfile{
			TypeMeta:   frontend.TypeMeta("DeviceProfile"),
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec:       v1alpha1.DeviceProfileSpec{Protocol: c.options.Protocol, Channels: list.Channels},
		}
		if settings.Addressing != "" || settings.WordOrder != "" {
			profile.Spec.Modbus = &settings
		}
		return profile
	}
	module := &v1alpha1.IOModule{
		TypeMeta:   frontend.TypeMeta("IOModule"),
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       protocol.SpecFor(&v1alpha1.FoundDevice{Protocol: c.options.Protocol, Endpoint: c.endpoint, UnitID: new(int32(1))}),
	}
	module.Spec.Channels = list.Channels
	if module.Spec.Modbus != nil {
		module.Spec.Modbus.ModbusSettings = settings
	}
	if module.Spec.S7 != nil {
		module.Spec.S7 = c.s7Connection()
	}
	return module
}

// extractWordOrder moves the word order ABCD from the channels to the device: it clears the order of each channel, and returns ABCD. This
// is useful because the driver checks floats for a wrong order only if that order is a setting of the device.
//
// It returns "" and changes nothing if no channel has an order, or if one has another order than ABCD. As a setting of the device,
// another order could change the values of the channels that state none.
func extractWordOrder(channels []v1alpha1.Channel) (order v1alpha1.WordOrder) {
	hasOther := func(c v1alpha1.Channel) bool { return c.WordOrder != "" && c.WordOrder != v1alpha1.WordOrderABCD }
	if slices.ContainsFunc(channels, hasOther) {
		return ""
	}
	for i := range channels {
		order = cmp.Or(order, channels[i].WordOrder)
		channels[i].WordOrder = ""
	}
	return order
}

func (c importCommand) s7Connection() *v1alpha1.S7Connection {
	if c.remoteTSAP != "" {
		return &v1alpha1.S7Connection{Endpoint: c.endpoint, LocalTSAP: c.localTSAP, RemoteTSAP: c.remoteTSAP}
	}
	return &v1alpha1.S7Connection{Endpoint: c.endpoint, Rack: &c.rack, Slot: &c.slot}
}
