package identity

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

// Req: T-04
func TestHintExplainsHowToSetMissingParts(t *testing.T) {
	all := []Part{PartUUID, PartSerial, PartMAC}
	for _, tc := range []struct {
		name, manufacturer, product string
		missing                     []Part
	}{
		{"QEMU of an unknown platform", "QEMU", "Standard PC (Q35 + ICH9, 2009)", []Part{PartSerial}},
		{"QEMU without any part", "QEMU", "", all},
		{"one Proxmox option for two parts", "Proxmox", "", []Part{PartUUID, PartSerial}},
		{"KubeVirt", "KubeVirt", "None", []Part{PartSerial}},
		{"libvirt of Red Hat", "Red Hat", "KVM", []Part{PartSerial}},
		{"cloud-hypervisor", "Cloud Hypervisor", "cloud-hypervisor", []Part{PartUUID, PartSerial}},
		{"VirtualBox", "innotek GmbH", "VirtualBox", []Part{PartSerial}},
		{"VirtualBox without a UUID", "innotek GmbH", "VirtualBox", []Part{PartUUID}},
		{"mini PC", "Default string", "Default string", []Part{PartUUID, PartSerial}},
		{"mini PC without a serial number", "Default string", "Default string", []Part{PartSerial}},
		{"mini PC without a UUID", "Default string", "Default string", []Part{PartUUID}},
		{"mini PC with only a UUID", "Default string", "Default string", []Part{PartSerial, PartMAC}},
		{"board without SMBIOS", "", "", []Part{PartUUID, PartSerial}},
		{"server without a network card", "Dell Inc.", "R650", []Part{PartMAC}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			have := Hint(Board{Manufacturer: tc.manufacturer, Product: tc.product}, tc.missing)
			golden.Record(t, have)
			assert.LessOrEqual(t, len(have), 800)
		})
	}
	assert.Empty(t, Hint(Board{}, nil))
}
