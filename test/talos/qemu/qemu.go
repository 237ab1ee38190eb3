// Package qemu runs a virtual machine on the network of test/talos/containers, and reads its disk images. It emulates the processor, so it
// needs no KVM. build.sh builds the images that the machine boots.
package qemu

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// The identity of the machine, and the address that it gets by DHCP.
const (
	UUID    = "7c41e9b2-6a05-4d38-8f17-2b9e0c5d3a64"
	Serial  = "QEMU0001"
	MAC     = "02:00:0a:05:00:64"
	Address = "10.5.0.100"
)

const firmware = "/usr/share/OVMF/"

// Machine is a PC with UEFI firmware, SATA disks and an install medium on USB.
type Machine struct {
	// Disks are in the order of their ports. The firmware tries the first disk, and then the medium. A change needs a power cycle.
	Disks  []*Disk
	Medium *Disk

	// variables is the file with the firmware's variables.
	variables string
	console   *os.File
	// process is nil while the machine is off.
	process *exec.Cmd
}

// New connects a machine that is off. It has a copy of the medium, and writes its console to the file log. It lasts until the test ends.
func New(t *testing.T, medium, log string, disks ...*Disk) *Machine {
	console, err := os.Create(log)
	require.NoError(t, err)
	t.Cleanup(func() { console.Close() })
	m := &Machine{Disks: disks, variables: filepath.Join(t.TempDir(), "variables"), console: console}
	m.Medium = &Disk{Name: "medium", image: filepath.Join(t.TempDir(), "medium")}
	run(t, "cp", firmware+"OVMF_VARS_4M.fd", m.variables)
	run(t, "cp", medium, m.Medium.image)
	connect(t, console)
	t.Cleanup(m.PowerOff)
	return m
}

// PowerOn starts the machine, and returns at once.
func (m *Machine) PowerOn(t *testing.T) {
	process := exec.Command("qemu-system-x86_64", m.arguments()...)
	process.Stdout = m.console
	process.Stderr = m.console
	require.NoError(t, process.Start())
	m.process = process
}

// PowerOff cuts the power.
func (m *Machine) PowerOff() {
	if m.process != nil {
		stop(m.process)
		m.process = nil
	}
}

func (m *Machine) arguments() []string {
	arguments := []string{
		"-nodefaults", "-display", "none", "-serial", "stdio",
		// Talos needs x86-64-v2. Newer instructions are slow in an emulator. On a slow computer, the idle services fill one emulated core.
		"-machine", "q35,smm=off", "-accel", "tcg", "-cpu", "Nehalem", "-smp", "2", "-m", "3072",
		"-drive", "if=pflash,format=raw,readonly=on,file=" + firmware + "OVMF_CODE_4M.fd",
		"-drive", "if=pflash,format=raw,file=" + m.variables,
		"-uuid", UUID, "-smbios", "type=1,serial=" + Serial,
		"-device", "virtio-rng-pci",
		"-netdev", "tap,id=network,script=no,downscript=no,ifname=" + tap,
		"-device", "virtio-net-pci,netdev=network,romfile=,mac=" + MAC,
		"-device", "qemu-xhci",
		"-drive", m.Medium.drive(), "-device", "usb-storage,bootindex=1,drive=" + m.Medium.Name,
	}
	for port, disk := range m.Disks {
		// With its own Linux 6.18, Talos 1.14 cannot read the serial number of a SATA disk. Linux 7.3 shows it, so these disks have none.
		device := fmt.Sprintf("ide-hd,bus=ide.%d,drive=%s,model=%s,wwn=%#x,serial=", port, disk.Name, disk.Model, disk.WWN)
		if disk.SolidState {
			device += ",rotation_rate=1"
		}
		if port == 0 {
			device += ",bootindex=0"
		}
		arguments = append(arguments, "-drive", disk.drive(), "-device", device)
	}
	return arguments
}

// run returns the output of a command that must succeed.
func run(t *testing.T, program string, arguments ...string) string {
	t.Helper()
	output, err := exec.Command(program, arguments...).CombinedOutput()
	require.NoError(t, err, "%s: %s", program, output)
	return string(output)
}

func stop(process *exec.Cmd) {
	_ = process.Process.Kill()
	_ = process.Wait()
}
