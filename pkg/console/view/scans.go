package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// ScanRow is a DeviceScan.
type ScanRow struct {
	Name  string `json:"name"`
	Phase string `json:"phase"`
	// Began is the time of its start, or of its creation while it is Pending.
	Began   int64         `json:"began"`
	What    string        `json:"what"`
	Devices []FoundDevice `json:"devices,omitempty"`
	// MayAdd is true if the user may create IOModules.
	MayAdd bool `json:"mayAdd,omitempty"`
}

// FoundDevice is a device that a scan has found.
type FoundDevice struct {
	// Name is its address: HOST:PORT, and the unit id of a Modbus device.
	Name     string `json:"name"`
	Protocol string `json:"protocol"`
	Product  string `json:"product,omitempty"`
	Profile  string `json:"profile,omitempty"`
	// Module is the IOModule that already has the device.
	Module string `json:"module,omitempty"`
}

// scanRows returns all scans, the newest first.
func scanRows(s *snapshot.Site) []ScanRow {
	rows := make([]ScanRow, 0, len(s.Scans))
	for _, scan := range s.Scans {
		rows = append(rows, scanRowOf(s, scan))
	}
	slices.SortFunc(rows, func(x, y ScanRow) int { return cmp.Or(cmp.Compare(y.Began, x.Began), cmp.Compare(x.Name, y.Name)) })
	return rows
}

func scanRowOf(s *snapshot.Site, scan *physical.DeviceScan) ScanRow {
	status := &scan.Status
	row := ScanRow{
		Name:   scan.Name,
		Phase:  string(cmp.Or(status.Phase, physical.ScanPending)),
		Began:  milliseconds(cmp.Or(status.StartedAt, &scan.CreationTimestamp)),
		MayAdd: s.Permissions.Allow(access.CreateModule, ""),
	}
	withoutModule := 0
	for _, found := range frontend.WithIncludedProfiles(status.Devices) {
		device := FoundDevice{
			Name: frontend.FoundName(&found), Protocol: string(found.Protocol), Profile: found.Profile, Module: found.IOModule,
		}
		if found.Identity != nil {
			device.Product = productOf(found.Identity)
		}
		if device.Module == "" {
			withoutModule++
		}
		row.Devices = append(row.Devices, device)
	}
	sentences := []string{prose.Sentence(status.Message)}
	if status.Tried > 0 {
		sentences = append(sentences, fmt.Sprintf("Addresses tried: %d.", status.Tried))
	}
	if withoutModule > 0 {
		sentences = append(sentences, fmt.Sprintf("Without an IOModule: %d.", withoutModule))
	}
	row.What = strings.TrimSpace(strings.Join(sentences, " "))
	return row
}

// productOf returns vendor and product of a device.
func productOf(identity *physical.DeviceIdentity) string {
	return strings.Join(strings.Fields(identity.Vendor+" "+identity.Product), " ")
}
