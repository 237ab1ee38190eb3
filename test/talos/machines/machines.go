// Package machines provides the machines of tests that run against both simulated and real Talos. Without flags, it starts simulated
// machines. With -machines, it returns these machines, which must be in maintenance mode. The tests erase them.
package machines

import (
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

// Feature is something that hardware and virtual machines have, but that Talos in a container may lack.
type Feature string

// The features.
const (
	// Disks are needed to install and upgrade Talos.
	Disks Feature = "disks"
	// Reboot means that a machine returns with its configuration and data after a reboot, and without the erased partitions after a reset.
	Reboot Feature = "reboot"
	// Clock means that Talos sets the clock from a time server.
	Clock Feature = "clock"
)

// Settings describe the machines of a test run.
type Settings struct {
	// Addresses are those of real machines. Without them, the machines are simulated.
	Addresses []netip.Addr
	// KubernetesVersion starts with "v".
	KubernetesVersion string
	// InstallDisk is the path of the disk for Talos on every machine.
	InstallDisk string

	without []Feature
	patches Patches
	// previousPatch replaces the patches in the format of Talos 1.13.
	previousPatch []byte
}

// AddFlags returns settings that are complete when the flags are parsed.
func AddFlags(flags *flag.FlagSet) *Settings {
	s := &Settings{KubernetesVersion: "v" + constants.DefaultKubernetesVersion}
	flags.Func("machines", "IP `addresses` of machines in maintenance mode, separated by commas. They will be erased.", s.setAddresses)
	flags.Func("patch", "`file` with a patch of Talos's configuration that every machine needs", readInto(&s.patches.All))
	flags.Func("control-plane-patch", "`file` with a patch that only control planes need", readInto(&s.patches.ControlPlane))
	flags.Func("patch-1.13", "`file` that replaces both patches in the format of Talos 1.13", readInto(&s.previousPatch))
	flags.Func("kubernetes-version", "`version` of Kubernetes to install (default "+s.KubernetesVersion+")", s.setKubernetesVersion)
	flags.StringVar(&s.InstallDisk, "install-disk", "/dev/sda", "`path` of the disk for Talos on every machine")
	flags.Func("without", "`features` that the machines lack, separated by commas: disks, reboot, clock", s.setWithout)
	return s
}

func (s *Settings) setAddresses(list string) error {
	for text := range strings.SplitSeq(list, ",") {
		address, err := netip.ParseAddr(text)
		if err != nil {
			return err
		}
		if slices.Contains(s.Addresses, address) {
			return fmt.Errorf("%s is named twice", address)
		}
		s.Addresses = append(s.Addresses, address)
	}
	return nil
}

func readInto(content *[]byte) func(path string) error {
	return func(path string) (err error) {
		*content, err = os.ReadFile(path)
		return err
	}
}

func (s *Settings) setKubernetesVersion(version string) error {
	s.KubernetesVersion = "v" + strings.TrimPrefix(version, "v")
	return nil
}

func (s *Settings) setWithout(list string) error {
	for name := range strings.SplitSeq(list, ",") {
		if !slices.Contains([]Feature{Disks, Reboot, Clock}, Feature(name)) {
			return errors.New("unknown feature " + strconv.Quote(name))
		}
		s.without = append(s.without, Feature(name))
	}
	return nil
}

// Simulated reports whether the machines are simulated.
func (s *Settings) Simulated() bool { return len(s.Addresses) == 0 }

// Has reports whether the machines have a feature.
func (s *Settings) Has(feature Feature) bool { return !slices.Contains(s.without, feature) }

// Machine is a machine whose Talos API is on port 50000.
type Machine struct {
	Address netip.Addr
	// Node is nil for a real machine.
	Node *talosnode.Node
}

// Simulation describes the machines that are started if no flag names real ones.
type Simulation struct {
	// First is the loopback address of the first machine. The others follow it. No other package may use these addresses.
	First netip.Addr
	Count int
	// Options are those of all machines. Start sets their names, addresses, hardware and Trustd.
	Options talosnode.Options
}

// Start returns all real machines, or else starts simulated ones. stop ends the simulated machines.
func (s *Settings) Start(simulation Simulation) (all []Machine, stop func(), err error) {
	var nodes []*talosnode.Node
	stop = func() {
		for _, node := range nodes {
			node.Close()
		}
	}
	if !s.Simulated() {
		for _, address := range s.Addresses {
			all = append(all, Machine{Address: address})
		}
		return all, stop, nil
	}

	options := simulation.Options
	options.Trustd = &talosnode.Trustd{}
	address := simulation.First
	for i := range simulation.Count {
		options.Name = fmt.Sprint("machine-", i+1)
		options.Address = netip.AddrPortFrom(address, constants.ApidPort).String()
		options.Hardware = hardware(address, s.InstallDisk)
		node, err := talosnode.Start(options)
		if err != nil {
			stop()
			return nil, nil, err
		}
		nodes = append(nodes, node)
		all = append(all, Machine{Address: address, Node: node})
		address = address.Next()
	}
	return all, stop, nil
}

// hardware returns hardware whose identity follows from an IPv4 address.
func hardware(address netip.Addr, disk string) talosnode.Hardware {
	ip := address.As4()
	id := fmt.Sprintf("%x", ip)
	return talosnode.Hardware{
		UUID: "9b1f6d52-43c7-4e8a-b0d5-0000" + id, Serial: "BOX" + id, Manufacturer: "Example", Product: "Box",
		Links: []talosnode.Link{{Name: "eth0", MAC: fmt.Sprintf("c4:00:ae:%02x:%02x:%02x", ip[1], ip[2], ip[3]), Driver: "igb"}},
		Disks: []talosnode.Disk{{Path: disk, SizeBytes: 512e9, WWID: "naa.5000c500" + id, Transport: "sata"}},
	}
}
