package talosrules

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

const (
	machineUUID = "4c4c4544-0042-3510-8051-b4c04f4b4c32"
	firstMAC    = "b4:45:06:aa:00:02"
	secondMAC   = "b4:45:06:aa:00:03"
)

// check expects exactly one error for wantField, with the message in the golden file. If wantField is empty, it expects no error.
func check(t *testing.T, errs field.ErrorList, wantField string) {
	t.Helper()
	if wantField == "" {
		assert.Empty(t, errs, "refused")
		return
	}
	require.Len(t, errs, 1)
	assert.Equal(t, wantField, errs[0].Field)
	golden.Record(t, errs[0].Error())
}

func cluster() *talos.TalosCluster {
	return &talos.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Name: "c1", Namespace: "site-a"},
		Spec: talos.TalosClusterSpec{
			ControlPlaneEndpoint: "https://192.0.2.1:6443",
			SecretsRef:           talos.SecretReference{Name: "c1-bundle"},
			VersionContract:      "v1.13",
			KubernetesVersion:    "v1.36.2",
		},
	}
}

func pending() *talos.TalosMachine {
	return &talos.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Name: machineUUID, Namespace: "site-a"},
		Spec: talos.TalosMachineSpec{
			ClusterRef: talos.ClusterReference{Name: "c1"},
			Identity:   talos.MachineIdentity{UUID: machineUUID, Serial: "BKC5P2", MACAddresses: []string{firstMAC, secondMAC}},
			Endpoint:   "192.0.2.1",
		},
	}
}

func approved() *talos.TalosMachine {
	machine := pending()
	machine.Spec.Approved = new(true)
	machine.Spec.Role = talos.RoleWorker
	machine.Spec.Install = &talos.MachineInstall{Disk: "/dev/sda"}
	return machine
}

// checkMachine validates the machine both as a new and as a changed one.
func checkMachine(t *testing.T, machine *talos.TalosMachine, wantField string) {
	t.Helper()
	check(t, ValidateTalosMachine(machine), wantField)
	assert.ElementsMatch(t, ValidateTalosMachine(machine), ValidateTalosMachineUpdate(machine, pending()))
}

// Req: A-04
func TestClusters(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*talos.TalosClusterSpec)
		field  string
	}{
		{"whole", func(*talos.TalosClusterSpec) {}, ""},
		{"endpoint by name without a port", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "https://api.plant.example" }, ""},
		{"IPv6 endpoint", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "https://[2001:db8::1]:6443" }, ""},
		{
			"endpoint with http", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "http://192.0.2.1:6443" },
			"spec.controlPlaneEndpoint",
		},
		{
			"endpoint without a scheme", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "192.0.2.1:6443" },
			"spec.controlPlaneEndpoint",
		},
		{
			"endpoint with a path", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "https://192.0.2.1:6443/" },
			"spec.controlPlaneEndpoint",
		},
		{
			"endpoint with a query", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "https://192.0.2.1?" },
			"spec.controlPlaneEndpoint",
		},
		{
			"endpoint with a password", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "https://u:p@192.0.2.1" },
			"spec.controlPlaneEndpoint",
		},
		{"endpoint without a host", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "https://" }, "spec.controlPlaneEndpoint"},
		{
			"endpoint with an empty port", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "https://a:" },
			"spec.controlPlaneEndpoint",
		},
		{"endpoint with port 0", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "https://a:0" }, "spec.controlPlaneEndpoint"},
		{
			"endpoint with an invalid address", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "https://192.0.2.256" },
			"spec.controlPlaneEndpoint",
		},
		{
			"unspecified address as endpoint", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "https://0.0.0.0:6443" },
			"spec.controlPlaneEndpoint",
		},
		{
			"endpoint in capitals", func(s *talos.TalosClusterSpec) { s.ControlPlaneEndpoint = "https://API.example" },
			"spec.controlPlaneEndpoint",
		},
		{"Talos version with a patch number", func(s *talos.TalosClusterSpec) { s.VersionContract = "v1.13.9" }, ""},
		{"Talos prerelease", func(s *talos.TalosClusterSpec) { s.VersionContract = "v1.14.0-alpha.1" }, ""},
		{"Talos version without v", func(s *talos.TalosClusterSpec) { s.VersionContract = "1.13" }, "spec.versionContract"},
		{"Talos v2", func(s *talos.TalosClusterSpec) { s.VersionContract = "v2.0" }, "spec.versionContract"},
		{"Talos version with a line break", func(s *talos.TalosClusterSpec) { s.VersionContract = "v1.13.9\n" }, "spec.versionContract"},
		{
			"Kubernetes version without a patch number", func(s *talos.TalosClusterSpec) { s.KubernetesVersion = "v1.36" },
			"spec.kubernetesVersion",
		},
		{"latest as Kubernetes version", func(s *talos.TalosClusterSpec) { s.KubernetesVersion = "latest" }, "spec.kubernetesVersion"},
		{"installer image", func(s *talos.TalosClusterSpec) { s.InstallImage = "factory.talos.dev:443/metal-installer/3765:v1.13.9" }, ""},
		{"installer image by digest", func(s *talos.TalosClusterSpec) {
			s.InstallImage = "ghcr.io/siderolabs/installer@sha256:" + strings.Repeat("0", 64)
		}, ""},
		{"image with a space", func(s *talos.TalosClusterSpec) { s.InstallImage = "ghcr.io/siderolabs/installer v1" }, "spec.installImage"},
		{
			"image as a URL", func(s *talos.TalosClusterSpec) { s.InstallImage = "https://ghcr.io/siderolabs/installer?x" },
			"spec.installImage",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := cluster()
			tc.change(&c.Spec)
			check(t, ValidateTalosCluster(c), tc.field)
			assert.ElementsMatch(t, ValidateTalosCluster(c), ValidateTalosClusterUpdate(c, cluster()))
		})
	}
}

// Req: T-16
func TestClusterNameFitsIntoLabel(t *testing.T) {
	for _, tc := range []struct {
		name, namespace string
		field           string
	}{
		{"c1", "site-a", ""},
		{strings.Repeat("c", 56), "site-a", ""},
		{strings.Repeat("c", 57), "site-a", "metadata.name"},
		{"c", strings.Repeat("n", 63), "metadata.name"},
		{"C1", "site-a", "metadata.name"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := cluster()
			c.Name = tc.name
			c.Namespace = tc.namespace
			check(t, ValidateTalosCluster(c), tc.field)
			check(t, ValidateTalosClusterUpdate(c, c), "")
		})
	}
}

// Req: T-05
func TestIdentity(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*talos.TalosMachine)
		field  string
	}{
		{"strong", func(*talos.TalosMachine) {}, ""},
		{
			"weak identity, registered manually",
			func(m *talos.TalosMachine) { m.Spec.Identity = talos.MachineIdentity{UUID: machineUUID} }, "",
		},
		{"name that is not the UUID", func(m *talos.TalosMachine) { m.Name = "rack-3" }, "metadata.name"},
		{"UUID missing", func(m *talos.TalosMachine) { m.Spec.Identity.UUID = "" }, "spec.identity.uuid"},
		{"UUID in capitals", func(m *talos.TalosMachine) {
			m.Name = strings.ToUpper(machineUUID)
			m.Spec.Identity.UUID = strings.ToUpper(machineUUID)
		}, "spec.identity.uuid"},
		{"identity that is not a UUID", func(m *talos.TalosMachine) {
			m.Name = "my-machine"
			m.Spec.Identity.UUID = "my-machine"
		}, "spec.identity.uuid"},
		{"UUID with a line break", func(m *talos.TalosMachine) { m.Spec.Identity.UUID += "\n" }, "spec.identity.uuid"},
		{"serial number with outer spaces", func(m *talos.TalosMachine) { m.Spec.Identity.Serial = " x " }, "spec.identity.serial"},
		{"serial number with inner spaces", func(m *talos.TalosMachine) { m.Spec.Identity.Serial = "VMware-56 4d" }, ""},
		{
			"serial number with a terminal sequence", func(m *talos.TalosMachine) { m.Spec.Identity.Serial = "a\x1b[2Jb" },
			"spec.identity.serial",
		},
		{
			"serial number with a direction override", func(m *talos.TalosMachine) { m.Spec.Identity.Serial = "a\u202eb" },
			"spec.identity.serial",
		},
		{
			"MAC address in capitals", func(m *talos.TalosMachine) { m.Spec.Identity.MACAddresses = []string{"B4:45:06:AA:00:02"} },
			"spec.identity.macAddresses[0]",
		},
		{
			"MAC address with hyphens", func(m *talos.TalosMachine) { m.Spec.Identity.MACAddresses = []string{"b4-45-06-aa-00-02"} },
			"spec.identity.macAddresses[0]",
		},
		{
			"MAC address of eight bytes",
			func(m *talos.TalosMachine) { m.Spec.Identity.MACAddresses = []string{"b4:45:06:aa:00:02:00:01"} },
			"spec.identity.macAddresses[0]",
		},
		{
			"MAC address of zeros", func(m *talos.TalosMachine) { m.Spec.Identity.MACAddresses = []string{"00:00:00:00:00:00"} },
			"spec.identity.macAddresses[0]",
		},
		{
			"multicast MAC address", func(m *talos.TalosMachine) { m.Spec.Identity.MACAddresses = []string{"01:00:5e:00:00:01"} },
			"spec.identity.macAddresses[0]",
		},
		{
			"locally administered MAC address",
			func(m *talos.TalosMachine) { m.Spec.Identity.MACAddresses = []string{"52:54:00:00:00:01"} }, "",
		},
		{
			"unsorted MAC addresses", func(m *talos.TalosMachine) { m.Spec.Identity.MACAddresses = []string{secondMAC, firstMAC} },
			"spec.identity.macAddresses",
		},
		{
			"duplicate MAC address", func(m *talos.TalosMachine) { m.Spec.Identity.MACAddresses = []string{firstMAC, firstMAC} },
			"spec.identity.macAddresses[1]",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			machine := pending()
			tc.change(machine)
			check(t, ValidateTalosMachine(machine), tc.field)
			check(t, ValidateTalosMachineUpdate(machine, machine), "") // identity cannot change
		})
	}
}

// The cases cover each role with each field that an approval needs.
//
// Req: T-11, T-13, T-18
func TestApproval(t *testing.T) {
	fingerprint := base64.StdEncoding.EncodeToString(make([]byte, 32))
	for _, tc := range []struct {
		name   string
		change func(*talos.TalosMachineSpec)
		field  string
	}{
		{"worker", func(*talos.TalosMachineSpec) {}, ""},
		{"worker with a disk selector", func(s *talos.TalosMachineSpec) {
			s.Install = &talos.MachineInstall{DiskSelector: &talos.DiskSelector{Serial: "x"}}
		}, ""},
		{"role missing", func(s *talos.TalosMachineSpec) { s.Role = "" }, "spec.role"},
		{"disk missing", func(s *talos.TalosMachineSpec) { s.Install = nil }, "spec.install"},
		{"rejected", func(s *talos.TalosMachineSpec) { s.Rejected = &talos.MachineRejection{Reason: "spare"} }, "spec.approved"},
		{"control plane without a fingerprint", func(s *talos.TalosMachineSpec) { s.Role = talos.RoleControlPlane }, "spec.trust"},
		{"control plane with a fingerprint", func(s *talos.TalosMachineSpec) {
			s.Role = talos.RoleControlPlane
			s.Trust = talos.NewFingerprintTrust(fingerprint)
		}, ""},
		{"control plane with unverified fingerprint", func(s *talos.TalosMachineSpec) {
			s.Role = talos.RoleControlPlane
			s.Trust = &talos.MachineTrust{Mode: talos.TrustUnverified}
		}, ""},
		{"worker with a fingerprint", trust(talos.TrustFingerprint, fingerprint), ""},
		{"fingerprint in hexadecimal", trust(talos.TrustFingerprint, strings.Repeat("ab", 32)), "spec.trust.fingerprint"},
		{"short fingerprint", trust(talos.TrustFingerprint, "YWJj"), "spec.trust.fingerprint"},
		{"mode Fingerprint without one", trust(talos.TrustFingerprint, ""), "spec.trust.fingerprint"},
		{"mode Unverified with a fingerprint", trust(talos.TrustUnverified, fingerprint), "spec.trust.fingerprint"},
		{"mode Adopt with a fingerprint", trust(talos.TrustAdopt, fingerprint), "spec.trust.fingerprint"},
		{"mode Adopt", trust(talos.TrustAdopt, ""), ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			machine := approved()
			tc.change(&machine.Spec)
			checkMachine(t, machine, tc.field)

			// An incomplete machine is valid as long as it is not approved.
			if tc.field != "spec.trust.fingerprint" {
				for _, not := range []*bool{nil, new(false)} {
					machine.Spec.Approved = not
					checkMachine(t, machine, "")
				}
			}
		})
	}
	t.Run("all missing fields are reported at once", func(t *testing.T) {
		machine := pending()
		machine.Spec.Approved = new(true)
		machine.Spec.Rejected = &talos.MachineRejection{Reason: "spare"}
		assert.Len(t, ValidateTalosMachine(machine), 3)
	})
}

// Req: T-14
func TestMachineEndpoint(t *testing.T) {
	for endpoint, valid := range map[string]bool{
		"":                    true,
		"192.0.2.1":           true,
		"127.0.50.1":          true,
		"192.0.2.1:50000":     false,
		"[2001:db8::1]:50000": false,
		"2001:db8::1":         false,
		"fe80::1%eth0":        false,
		"::ffff:192.0.2.1":    false,
		"0.0.0.0":             false,
		"224.0.0.1":           false,
		"255.255.255.255":     false,
		"node-1":              false,
		"192.0.2":             false,
		"192.0.2.01":          false,
		"192.0.2.0/24":        false,
	} {
		t.Run(endpoint, func(t *testing.T) {
			machine := pending()
			machine.Spec.Endpoint = endpoint
			want := ""
			if !valid {
				want = "spec.endpoint"
			}
			checkMachine(t, machine, want)
		})
	}
}

// Req: A-04, T-13
func TestLabelsTaintsDisksAndNetwork(t *testing.T) {
	link := func(change func(*talos.MachineLinkConfig)) func(*talos.TalosMachineSpec) {
		return func(s *talos.TalosMachineSpec) {
			l := talos.MachineLinkConfig{PermanentMAC: firstMAC, Addresses: []string{"10.1.2.3/24"}, Gateway: "10.1.2.1"}
			change(&l)
			s.Network = &talos.MachineNetwork{Links: []talos.MachineLinkConfig{l}}
		}
	}
	network := func(n talos.MachineNetwork) func(*talos.TalosMachineSpec) {
		return func(s *talos.TalosMachineSpec) { s.Network = &n }
	}
	disk := func(path string) func(*talos.TalosMachineSpec) {
		return func(s *talos.TalosMachineSpec) { s.Install = &talos.MachineInstall{Disk: path} }
	}
	selector := func(d talos.DiskSelector) func(*talos.TalosMachineSpec) {
		return func(s *talos.TalosMachineSpec) { s.Install = &talos.MachineInstall{DiskSelector: &d} }
	}
	role := func(r talos.DiskRole) func(*talos.TalosMachineSpec) {
		return func(s *talos.TalosMachineSpec) { r.Role = "data"; s.DiskRoles = []talos.DiskRole{r} }
	}
	nvme := talos.DiskSelector{Type: talos.DiskTypeNVMe}

	for _, tc := range []struct {
		name   string
		change func(*talos.TalosMachineSpec)
		field  string
	}{
		{"labels", func(s *talos.TalosMachineSpec) {
			s.NodeLabels = map[string]string{"zone": "a", "topology.kubernetes.io/zone": "b"}
		}, ""},
		{"invalid label", func(s *talos.TalosMachineSpec) { s.NodeLabels = map[string]string{"a/b/c": "x"} }, "spec.nodeLabels"},
		{"role label on a worker", func(s *talos.TalosMachineSpec) {
			s.NodeLabels = map[string]string{"node-role.kubernetes.io/edge": ""}
		}, "spec.nodeLabels[node-role.kubernetes.io/edge]"},
		{"role label on a machine without a role", func(s *talos.TalosMachineSpec) {
			s.Approved = nil
			s.Role = ""
			s.NodeLabels = map[string]string{"node-role.kubernetes.io/edge": ""}
		}, ""},
		{"taint", func(s *talos.TalosMachineSpec) {
			s.NodeTaints = []talos.NodeTaint{{Key: "plant.example/edge", Value: "a", Effect: talos.TaintNoSchedule}}
		}, ""},
		{
			"invalid key of a taint", func(s *talos.TalosMachineSpec) { s.NodeTaints = []talos.NodeTaint{{Key: "a b"}} },
			"spec.nodeTaints[0].key",
		},
		{
			"invalid value of a taint", func(s *talos.TalosMachineSpec) { s.NodeTaints = []talos.NodeTaint{{Key: "a", Value: "x:y"}} },
			"spec.nodeTaints[0].value",
		},
		{"two taints with the same key", func(s *talos.TalosMachineSpec) {
			s.NodeTaints = []talos.NodeTaint{{Key: "a", Effect: talos.TaintNoSchedule}, {Key: "a", Effect: talos.TaintNoExecute}}
		}, "spec.nodeTaints[1].key"},
		{"disk path", disk("/dev/disk/by-id/ata-1"), ""},
		{"disk name without /dev", disk("sda"), "spec.install.disk"},
		{"disk path with a wildcard", disk("/dev/sd*"), "spec.install.disk"},
		{"neither disk nor selector", func(s *talos.TalosMachineSpec) { s.Install = &talos.MachineInstall{Wipe: true} }, "spec.install"},
		{"disk and selector", func(s *talos.TalosMachineSpec) {
			s.Install = &talos.MachineInstall{Disk: "/dev/sda", DiskSelector: &nvme}
		}, "spec.install.disk"},
		{"empty selector", selector(talos.DiskSelector{}), "spec.install.diskSelector"},
		{"capacity", selector(talos.DiskSelector{Capacity: "4GB"}), ""},
		{"capacity with an operator", selector(talos.DiskSelector{Capacity: ">= 1.5TiB"}), ""},
		{"capacity in words", selector(talos.DiskSelector{Capacity: "large"}), "spec.install.diskSelector.capacity"},
		{"capacity with an unknown operator", selector(talos.DiskSelector{Capacity: "!= 4GB"}), "spec.install.diskSelector.capacity"},
		{"disk role", role(talos.DiskRole{DiskSelector: nvme, MinSize: "10GiB", MaxSize: "100GiB"}), ""},
		{"disk role with equal sizes", role(talos.DiskRole{DiskSelector: nvme, MinSize: "1GiB", MaxSize: "1024MiB"}), ""},
		{"disk role without a selector", role(talos.DiskRole{}), "spec.diskRoles[0].diskSelector"},
		{"disk role with an invalid size", role(talos.DiskRole{DiskSelector: nvme, MinSize: "some"}), "spec.diskRoles[0].minSize"},
		{"disk role with size 0", role(talos.DiskRole{DiskSelector: nvme, MaxSize: "0"}), "spec.diskRoles[0].maxSize"},
		{
			"disk role with minSize above maxSize", role(talos.DiskRole{DiskSelector: nvme, MinSize: "1GiB", MaxSize: "1GB"}),
			"spec.diskRoles[0].maxSize",
		},
		{"network", network(talos.MachineNetwork{
			Hostname:    "w1.plant.example",
			Nameservers: []string{"192.0.2.53", "2001:db8::53"},
			TimeServers: []string{"time.plant.example", "192.0.2.123"},
		}), ""},
		{"host name in capitals", network(talos.MachineNetwork{Hostname: "W1"}), "spec.network.hostname"},
		{
			"name server by name", network(talos.MachineNetwork{Nameservers: []string{"192.0.2.53", "dns.example"}}),
			"spec.network.nameservers[1]",
		},
		{"invalid time server", network(talos.MachineNetwork{TimeServers: []string{"a b"}}), "spec.network.timeServers[0]"},
		{"link", link(func(*talos.MachineLinkConfig) {}), ""},
		{"link with DHCP", link(func(l *talos.MachineLinkConfig) {
			l.Addresses = nil
			l.Gateway = ""
		}), ""},
		{"link with IPv4 and IPv6", link(func(l *talos.MachineLinkConfig) {
			l.Addresses = []string{"10.1.2.3/24", "2001:db8::3/64"}
			l.Gateway = "2001:db8::1"
		}), ""},
		{
			"link with a MAC address in capitals", link(func(l *talos.MachineLinkConfig) { l.PermanentMAC = "B4:45:06:AA:00:02" }),
			"spec.network.links[0].permanentMAC",
		},
		{
			"address without a prefix length", link(func(l *talos.MachineLinkConfig) { l.Addresses = []string{"10.1.2.3"} }),
			"spec.network.links[0].addresses[0]",
		},
		{
			"multicast address", link(func(l *talos.MachineLinkConfig) { l.Addresses = []string{"10.1.2.3/24", "224.0.0.1/24"} }),
			"spec.network.links[0].addresses[1]",
		},
		{"gateway by name", link(func(l *talos.MachineLinkConfig) { l.Gateway = "gw" }), "spec.network.links[0].gateway"},
		{"gateway with DHCP", link(func(l *talos.MachineLinkConfig) { l.Addresses = nil }), "spec.network.links[0].gateway"},
		{
			"gateway of another address family", link(func(l *talos.MachineLinkConfig) { l.Gateway = "2001:db8::1" }),
			"spec.network.links[0].gateway",
		},
		{
			"gateway that is the machine itself", link(func(l *talos.MachineLinkConfig) { l.Gateway = "10.1.2.3" }),
			"spec.network.links[0].gateway",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			machine := approved()
			tc.change(&machine.Spec)
			checkMachine(t, machine, tc.field)
		})
	}
}

func TestSizes(t *testing.T) {
	for text, want := range map[string]float64{
		"1":      1,
		"1B":     1,
		"1kB":    1000,
		"1 KB":   1000,
		"1KiB":   1024,
		"2Mi":    2 << 20,
		"1.5gib": 1.5 * (1 << 30),
		"4GB":    4e9,
		"1TB":    1e12,
		"1PiB":   1 << 50,
		"3M":     3e6,
	} {
		have, ok := parseSize(text)
		require.True(t, ok, "%q", text)
		assert.Equal(t, want, have, "%q", text)
	}
	for _, text := range []string{"", "GB", "-1GB", "1 0GB", "1XB", "1GiBB", "1e3", "1iB", "1GB\n", " 1GB"} {
		have, ok := parseSize(text)
		assert.False(t, ok, "%q: have %v", text, have)
	}
}

func TestErrorsOfMapsHaveStableOrder(t *testing.T) {
	machine := approved()
	machine.Spec.NodeLabels = map[string]string{
		"a b": "", "c d": "", "node-role.kubernetes.io/x": "", "node-restriction.kubernetes.io/y": "", "e f": "",
	}
	first := ValidateTalosMachine(machine).ToAggregate().Error()
	for range 50 {
		require.Equal(t, first, ValidateTalosMachine(machine).ToAggregate().Error())
	}
}

func TestStatus(t *testing.T) {
	good := []metav1.Condition{{Type: "Rendered", Status: metav1.ConditionTrue, Reason: "Rendered", LastTransitionTime: metav1.Now()}}
	bad := []metav1.Condition{{Type: "Rendered", Status: metav1.ConditionTrue, Reason: "not a reason", LastTransitionTime: metav1.Now()}}
	for _, tc := range []struct {
		conditions []metav1.Condition
		field      string
	}{{nil, ""}, {good, ""}, {bad, "status.conditions[0].reason"}} {
		check(t, ValidateTalosClusterStatusUpdate(&talos.TalosCluster{Status: talos.TalosClusterStatus{Conditions: tc.conditions}}, nil),
			tc.field)
		check(t, ValidateTalosMachineStatusUpdate(&talos.TalosMachine{Status: talos.TalosMachineStatus{Conditions: tc.conditions}}, nil),
			tc.field)
	}
}

func trust(mode talos.TrustMode, fingerprint string) func(*talos.TalosMachineSpec) {
	return func(s *talos.TalosMachineSpec) { s.Trust = &talos.MachineTrust{Mode: mode, Fingerprint: fingerprint} }
}
