package view

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/device/explain"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// DevicesHead is what the page of devices shows besides its rows. Units has the names of all Units.
type DevicesHead struct {
	Scans []ScanRow `json:"scans"`
	Units []string  `json:"units,omitempty"`
	// Empty is the sentence for a page without devices.
	Empty string `json:"empty"`
	// Unused is the text for a device without Units.
	Unused string `json:"unused"`
}

func devicesHeadOf(s *snapshot.Site) DevicesHead {
	head := DevicesHead{Scans: scanRows(s), Units: slices.Sorted(maps.Keys(s.Units)), Unused: "not known"}
	head.Empty = absence(s, snapshot.ResourceModules, "devices", "This site has no IOModule.")
	if s.Knows(snapshot.ResourceControlModules) {
		head.Unused = "no Unit"
	}
	return head
}

// DeviceRow is an IOModule.
type DeviceRow struct {
	Name        string `json:"name"`
	Description string `json:"description,omitempty"`
	State       string `json:"state"`
	Mark        Mark   `json:"mark,omitempty"`
	What        string `json:"what,omitempty"`
	Todo        string `json:"todo,omitempty"`
	// Thumbprint is that of a certificate that needs trust. Command is the command of the plugin that solves the problem.
	Thumbprint string `json:"thumbprint,omitempty"`
	Command    string `json:"command,omitempty"`
	Since      int64  `json:"since,omitempty"`
	Endpoint   string `json:"endpoint,omitempty"`
	Protocol   string `json:"protocol,omitempty"`
	// Product is the vendor and the product that the device reports.
	Product   string   `json:"product,omitempty"`
	Channels  int32    `json:"channels,omitempty"`
	Units     []string `json:"units,omitempty"`
	Overrides `tstype:",extends"`
	// MayListChannels is true if the user may read the channels of the device.
	MayListChannels bool `json:"mayListChannels,omitempty"`
}

// deviceRows returns all IOModules, sorted by name.
func deviceRows(s *snapshot.Site, now time.Time) []DeviceRow {
	rows := make([]DeviceRow, 0, len(s.Modules))
	for _, name := range slices.Sorted(maps.Keys(s.Modules)) {
		rows = append(rows, deviceRowOf(s, s.Modules[name], now))
	}
	return rows
}

func deviceRowOf(s *snapshot.Site, module *physical.IOModule, now time.Time) DeviceRow {
	status := &module.Status
	out := module.OutOfServiceAt(now)
	row := DeviceRow{
		Name:            module.Name,
		Description:     module.Spec.Description,
		State:           string(cmp.Or(status.State, physical.ModuleUnknown)),
		Mark:            markOf(module, out != nil),
		Since:           milliseconds(status.LastTransitionTime),
		Endpoint:        frontend.Endpoint(module),
		Protocol:        string(module.Spec.Protocol),
		Channels:        ptr.Deref(status.ChannelCount, 0),
		Units:           s.NeededBy[module.Name],
		MayListChannels: s.Permissions.Allow(access.Channels, module.Name),
	}
	row.Overrides = overridesOf(s.Permissions, access.OutOfService, module.Name, row.Units, status.TimedOverrides, now)
	if id := status.Identity; id != nil {
		row.Product = productOf(id)
	}
	switch {
	case out != nil:
		row.What = "is out of service: " + prose.Sentence(out.Reason)
		if status.State == physical.ModuleOnline {
			row.Todo = "It responds. Put it back into service when the work has ended."
		}
	case status.State != physical.ModuleOnline:
		explanation := explain.Module(module)
		row.What = explanation.What + reasonIn(module) + "."
		row.Todo = explanation.Todo
		row.addCertificateStep(module)
	case module.DeviceReplaced() != nil:
		row.What = "was replaced."
		row.Todo = module.DeviceReplaced().Message
	case status.Health != "" && status.Health != physical.HealthNormal:
		row.What = prose.Sentence(cmp.Or(status.Message, status.Reason))
		if explain.Reason(status.Reason).Todo != "" {
			row.Todo = explain.Module(module).Todo
		}
	}
	return row
}

// addCertificateStep adds what a user needs if an OPC UA server and its client do not trust each other.
func (row *DeviceRow) addCertificateStep(module *physical.IOModule) {
	switch presented := module.Status.ServerCertificate; {
	case module.Status.Reason == string(driver.ReasonCertificateUntrusted) && presented != nil:
		row.Thumbprint = presented.Thumbprint
		row.Command = prose.PluginCommand(module.Namespace, "device trust", module.Name)
	case module.Status.Reason == string(driver.ReasonClientCertificateRejected):
		row.Command = prose.PluginCommand(module.Namespace, "device client-certificate")
	}
}

// Mark shows the state of a device. It is empty for a normal device.
type Mark string

// The letters are those of NAMUR NE 107.
const (
	MarkFailure       Mark = "F"
	MarkFunctionCheck Mark = "C"
	MarkSpecification Mark = "S"
	MarkMaintenance   Mark = "M"
	MarkUnknown       Mark = "?"
)

// markOf returns the mark of a device, or "" if it is normal.
func markOf(module *physical.IOModule, outOfService bool) Mark {
	switch {
	case outOfService:
		return MarkFunctionCheck
	case module.Status.State == physical.ModuleFault || module.Status.State == physical.ModuleOffline:
		return MarkFailure
	case module.Status.State != physical.ModuleOnline:
		return MarkUnknown
	}
	switch module.Status.Health {
	case physical.HealthFailure:
		return MarkFailure
	case physical.HealthFunctionCheck:
		return MarkFunctionCheck
	case physical.HealthOutOfSpecification:
		return MarkSpecification
	case physical.HealthMaintenanceRequired:
		return MarkMaintenance
	default:
		return ""
	}
}

// reasonIn returns the reason of a Fault in brackets. Users can look it up in the documentation.
func reasonIn(module *physical.IOModule) string {
	if module.Status.State != physical.ModuleFault || module.Status.Reason == "" {
		return ""
	}
	return " (" + module.Status.Reason + ")"
}
