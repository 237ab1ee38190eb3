// Package protocol is the table of field protocols (requirement P-13). It connects the API with the drivers, so that other packages need
// not name a protocol. docs/howto/add-a-protocol.md explains how to add a row.
package protocol

import (
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
)

// table has one row for each protocol of the API, in the order of messages and scans.
var table = []*Protocol{&modbusRow, &opcuaRow, &ethernetipRow, &s7Row, &simulationRow}

// Protocol is a row of the table. A row names every column, even if its value is nil or false. Only optional columns may be nil.
type Protocol struct {
	// Name is also the JSON name of the protocol's settings in an IOModule and in a DeviceProfile.
	Name v1alpha1.Protocol
	// Network describes how to reach a device. It is nil without a device.
	Network *Network
	// HasSettings reports whether an IOModule has the field with the protocol's settings.
	HasSettings func(spec *v1alpha1.IOModuleSpec) bool
	// NewDriver returns the driver of one program.
	NewDriver func(env Environment) Driver

	// ValidateAddress checks the address of a channel. path is that of the channel.
	ValidateAddress func(spec *v1alpha1.IOModuleSpec, channel driver.Channel, path *field.Path) field.ErrorList
	// AddressKey returns the same text for all notations of an address.
	AddressKey func(spec *v1alpha1.IOModuleSpec, address string) string
	// PartAddress returns the address of a part of a channel, such as "[3]" or ".5". If the part is invalid, it returns the rule.
	PartAddress func(spec *v1alpha1.IOModuleSpec, channel driver.Channel, part string) (address, rule string)
	// Outputs returns the locations that a write to a channel changes.
	Outputs func(spec *v1alpha1.IOModuleSpec, channel driver.Channel) ([]driver.Output, error)
	// Memory is optional: only for devices that have bytes or registers instead of variables with types.
	Memory *Memory
	// Registers is optional: only for a Memory of registers.
	Registers func(spec *v1alpha1.IOModuleSpec) Registers
	// Blocks is optional: only if the driver reads neighbouring addresses as one block. It needs a spec for which HasSettings is true.
	Blocks func(spec *v1alpha1.IOModuleSpec) quirk.Blocks

	// ReportsChannels is true if devices list their channels.
	ReportsChannels bool
	// ReportsProperties is true if devices report the ranges and units of their channels.
	ReportsProperties bool
	// ReportsState is true if a check may show a failure or a stopped program. Only status.reportsMode shows what one device does.
	ReportsState bool
	// Subscribes is true if the driver can serve repeated reads from a subscription. See driver.ReadOptions.Schedule.
	Subscribes bool
	// ValueTime is the measured CPU time in which a runtime reads one of many values. It decides the requests of its pod.
	ValueTime time.Duration
}

// Network has the columns of a protocol with real devices. Except for Configure, its functions need a spec for which HasSettings is true.
type Network struct {
	// Settings returns the settings that are used outside the driver.
	Settings func(spec *v1alpha1.IOModuleSpec) Settings
	// ParseEndpoint returns the host:port of an endpoint.
	ParseEndpoint func(endpoint string) (string, error)
	// Validate checks the settings. path is that of the protocol's field.
	Validate func(spec *v1alpha1.IOModuleSpec, path *field.Path) field.ErrorList
	// Profile is optional: only if a DeviceProfile has settings for the protocol.
	Profile *Profile

	// OutputDevice distinguishes the devices behind one host and port. Tags conflict only if they write to the same device.
	OutputDevice func(spec *v1alpha1.IOModuleSpec) string
	// IdentityDevice distinguishes the devices that report an identity behind one host and port. A change resets the baseline.
	IdentityDevice func(spec *v1alpha1.IOModuleSpec) string
	// Access returns the normalized settings that identify the device and the access to it. A change resets the IOModule's state.
	// All versions must return the same JSON, because it is part of the digest of a hold plan.
	Access func(spec *v1alpha1.IOModuleSpec, hostPort string) any
	// WriteTarget returns the settings that decide where a value is written. All versions must return the same text.
	WriteTarget func(spec *v1alpha1.IOModuleSpec) string

	// DescribeUnit is optional: it shows users which device behind the endpoint an IOModule selects.
	DescribeUnit func(spec *v1alpha1.IOModuleSpec) string
	// DescribeSecurity is optional: it shows users how the connection is secured.
	DescribeSecurity func(spec *v1alpha1.IOModuleSpec) string
	// Advise is optional: it returns what users can do about a reason, or "" if the usual advice fits the settings.
	Advise func(spec *v1alpha1.IOModuleSpec, reason driver.Reason) string

	// Scan returns the devices that respond at a host and port. It never writes, and has at most one connection at a time.
	Scan func(ctx context.Context, target ScanTarget) []v1alpha1.FoundDevice
	// ScansUnitIDs is true if Scan uses ScanTarget.UnitIDs.
	ScansUnitIDs bool
	// Configure sets the settings of a new IOModule for a found device.
	Configure func(spec *v1alpha1.IOModuleSpec, device *v1alpha1.FoundDevice)
}

// Settings are the connection settings of an IOModule in a form that all protocols share.
type Settings struct {
	Endpoint string
	// IdentityOnly is true if the IOModule cannot have channels.
	IdentityOnly bool
	// MaxConnections is the number of connections that the device accepts, or nil without a limit.
	MaxConnections *int32
	// UnitID selects a device behind a gateway.
	UnitID int32
	// ConnectDelay is how long the device accepts no request after a connect.
	ConnectDelay time.Duration
	// RequestDelay is the pause that the device needs between two requests.
	RequestDelay time.Duration
	// UnnumberedReplies is true if a reply does not show which request it belongs to.
	UnnumberedReplies bool
	// WithoutSubscriptions is true if the IOModule turns the subscriptions of its protocol off.
	WithoutSubscriptions bool
	Layout               Layout
}

// Layout has the settings that change the meaning of channels.
type Layout struct {
	WordOrder  v1alpha1.WordOrder
	Addressing string
	// Writes is comparable. It differs if the settings for writes differ.
	Writes any
}

// Profile describes the settings of a protocol in a DeviceProfile.
type Profile struct {
	// HasSettings reports whether a profile has the field with the protocol's settings.
	HasSettings func(profile *v1alpha1.DeviceProfileSpec) bool
	// Apply replaces the IOModule's settings with a copy that includes those of the profile.
	Apply func(spec *v1alpha1.IOModuleSpec, profile *v1alpha1.DeviceProfileSpec)
	// Validate checks the settings that a new IOModule has after Apply. path is that of the protocol's field.
	Validate func(spec *v1alpha1.IOModuleSpec, path *field.Path) field.ErrorList
}

// Memory describes values whose type and size only their channel defines. They may be BCD, and the count of a string is its size.
type Memory struct {
	// DataType returns the data type of a channel, or else an unsigned one with the size of its address.
	DataType func(spec *v1alpha1.IOModuleSpec, channel driver.Channel) driver.DataType
	// CheckEncoding returns an error if a channel leaves open what its bytes mean. It ignores invalid addresses.
	CheckEncoding func(spec *v1alpha1.IOModuleSpec, channel driver.Channel, path *field.Path) *field.Error
	// CheckText returns the rule that a string breaks in a channel with a count, or "".
	CheckText func(text string, count int) string
	// Suspects returns, by index, why the addresses of values are probably mistaken. It also compares them with the declared channels.
	Suspects func(spec *v1alpha1.IOModuleSpec, values []v1alpha1.Channel) map[int]string
}

// Registers describes how the channels of one IOModule occupy registers.
type Registers interface {
	// FieldMax returns the largest raw value of a bit field, or 0 for other channels.
	FieldMax(channel driver.Channel) int
	// PartlyWritten returns the declared channel that a write would change only partly, or nil. Drivers refuse such writes.
	PartlyWritten(channel driver.Channel) *v1alpha1.Channel
	// Rewritten returns all locations of a write that also sends the neighbours of its value. It returns none for other writes.
	Rewritten(channel driver.Channel) []driver.Output
	// CheckRewrite returns why a channel cannot be written with its neighbours, or "". Drivers refuse such writes.
	CheckRewrite(channel driver.Channel) string
	// WriteSettings identifies the IOModule's settings for writes, or is empty without any. All versions must return the same text.
	WriteSettings() string
}

// All returns all rows.
func All() []*Protocol { return slices.Clone(table) }

// NetworkNames returns the names of the protocols with real devices.
func NetworkNames() []string {
	var names []string
	for _, row := range table {
		if row.Network != nil {
			names = append(names, string(row.Name))
		}
	}
	return names
}

// Of returns the row of an IOModule.
func Of(spec *v1alpha1.IOModuleSpec) *Protocol { return Named(spec.Protocol) }

// Named returns the row with a name. An invalid object or a newer server can have an unknown protocol: its row has no device.
func Named(name v1alpha1.Protocol) *Protocol {
	for _, row := range table {
		if row.Name == name {
			return row
		}
	}
	unknown := simulationRow
	unknown.Name = name
	unknown.NewDriver = func(Environment) Driver { return Driver{} }
	return &unknown
}
