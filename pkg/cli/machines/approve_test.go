package machines

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: T-13
func TestApproveWritesWhatItShowed(t *testing.T) {
	s := newVerboseSession(plugintest.PendingMachine(), plugintest.PlantCluster())
	s.Input = "y\n"
	s.Run(t, plugintest.ApprovalArgs("--hostname", "mixer-1", "--label", "line=mixing", "--label", "example.com/hall=3", "--taint",
		"plant=mixing:NoSchedule")...).WantOK(t)

	update := s.Approval(t)
	sent := update.GetObject().(*v1alpha1.TalosMachine)
	assert.Equal(t, "4711", sent.ResourceVersion, "want that of the shown machine")
	assert.Empty(t, update.UpdateOptions.DryRun, "sent as a dry run")
	want := plugintest.PendingMachine().Spec
	want.Approved = new(true)
	want.Role = v1alpha1.RoleWorker
	want.Install = &v1alpha1.MachineInstall{Disk: "/dev/sda"}
	want.Network = &v1alpha1.MachineNetwork{Hostname: "mixer-1"}
	want.NodeLabels = map[string]string{"line": "mixing", "example.com/hall": "3"}
	want.NodeTaints = []v1alpha1.NodeTaint{{Key: "plant", Value: "mixing", Effect: v1alpha1.TaintNoSchedule}}
	assert.Equal(t, want, sent.Spec)
	assert.NotEmpty(t, sent.Status.Review.Hash, "the approval is not bound to its review")
}

// Req: T-11, T-13, T-18
func TestApproveRefuses(t *testing.T) {
	approve := func(args ...string) []string { return append([]string{"machine", "approve", plugintest.UUID}, args...) }
	unverifiedByManifest := func(m *v1alpha1.TalosMachine) {
		m.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustUnverified}
	}
	for _, test := range []struct {
		name       string
		edit       func(*v1alpha1.TalosMachine)
		args       []string
		input      string
		noTerminal bool
		// unseen is set if the arguments are wrong, so the plugin sends no request.
		unseen bool
	}{
		{name: "without a role", args: approve("--install-disk", "/dev/sda", "--yes")},
		{
			name: "role only in a manifest", edit: func(m *v1alpha1.TalosMachine) { m.Spec.Role = v1alpha1.RoleWorker },
			args: approve("--install-disk", "/dev/sda", "--yes"),
		},
		{name: "without a role after an erase", edit: erased, args: approve("--renew", "--yes")},
		{name: "unknown role", args: approve("--role", "init", "--yes"), unseen: true},
		{name: "install disk missing, known disks", args: approve("--role", "worker", "--yes")},
		{
			name: "install disk missing, unknown disks", edit: func(m *v1alpha1.TalosMachine) { m.Status.Hardware = nil },
			args: approve("--role", "worker", "--yes"),
		},
		{name: "unknown disk", args: approve("--role", "worker", "--install-disk", "/dev/vda", "--yes")},
		{
			name: "selector without a matching disk",
			args: approve("--role", "worker", "--install-disk-selector", "type=ssd,serial=ZC1A", "--yes"),
		},
		{name: "selector with two matching disks", args: approve("--role", "worker", "--install-disk-selector", "model=ST*", "--yes")},
		{name: "selector with an unknown key", args: approve("--role", "worker", "--install-disk-selector", "size=4GB"), unseen: true},
		{name: "selector with an unknown type", args: approve("--role", "worker", "--install-disk-selector", "type=tape"), unseen: true},
		{
			name: "selector with a malformed capacity", args: approve("--role", "worker", "--install-disk-selector", "capacity=big"),
			unseen: true,
		},
		{name: "disk and selector", args: plugintest.ApprovalArgs("--install-disk-selector", "type=nvme"), unseen: true},
		{name: "disk is not a path", args: approve("--role", "worker", "--install-disk", "sda"), unseen: true},
		{name: "control plane without a fingerprint", args: approve("--role", "controlplane", "--install-disk", "/dev/sda", "--yes")},
		{
			name: "control plane accepted as unverified only by a manifest", edit: unverifiedByManifest,
			args: approve("--role", "controlplane", "--install-disk", "/dev/sda", "--yes"),
		},
		{
			name: "fingerprint of another machine",
			args: approve("--role", "controlplane", "--install-disk", "/dev/sda", "--fingerprint", plugintest.OtherFingerprint, "--yes"),
		},
		{
			name: "adopted machine in maintenance mode",
			edit: func(m *v1alpha1.TalosMachine) { m.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt} },
			args: plugintest.ApprovalArgs("--yes"),
		},
		{name: "stored fingerprint of another machine", edit: func(m *v1alpha1.TalosMachine) {
			m.Spec.Trust = v1alpha1.NewFingerprintTrust(plugintest.OtherFingerprint)
		}, args: plugintest.ApprovalArgs("--yes")},
		{name: "malformed fingerprint", args: plugintest.ApprovalArgs("--fingerprint", "aa:bb"), unseen: true},
		{
			name: "fingerprint together with --accept-unverified-fingerprint",
			args: plugintest.ApprovalArgs("--fingerprint", plugintest.Fingerprint, "--accept-unverified-fingerprint"), unseen: true,
		},
		{
			name: "rejected machine",
			edit: func(m *v1alpha1.TalosMachine) { m.Spec.Rejected = &v1alpha1.MachineRejection{Reason: "scrap"} },
			args: plugintest.ApprovalArgs("--yes"),
		},
		{name: "without a terminal and without --yes", args: plugintest.ApprovalArgs(), input: "y\n", noTerminal: true},
		{name: "answer no", args: plugintest.ApprovalArgs(), input: "n\n"},
		{name: "no answer", args: plugintest.ApprovalArgs(), input: "\n"},
		{name: "end of input", args: plugintest.ApprovalArgs()},
		{name: "client-side dry run", args: plugintest.ApprovalArgs("--dry-run=client"), unseen: true},
		{name: "malformed label", args: plugintest.ApprovalArgs("--label", "line"), unseen: true},
		{name: "label with an invalid value", args: plugintest.ApprovalArgs("--label", "line=a b"), unseen: true},
		{name: "label with two values", args: plugintest.ApprovalArgs("--label", "line=a", "--label", "line=b"), unseen: true},
		{name: "taint without an effect", args: plugintest.ApprovalArgs("--taint", "plant=mixing"), unseen: true},
		{name: "taint with an unknown effect", args: plugintest.ApprovalArgs("--taint", "plant=mixing:Never"), unseen: true},
		{
			name: "two taints of one key", args: plugintest.ApprovalArgs("--taint", "a=1:NoSchedule", "--taint", "a=1:NoExecute"),
			unseen: true,
		},
		{name: "invalid host name", args: plugintest.ApprovalArgs("--hostname", "Mixer_1"), unseen: true},
		{name: "no machine", args: []string{"machine", "approve", "--role", "worker"}, unseen: true},
		{name: "two machines", args: []string{"machine", "approve", plugintest.UUID, plugintest.UUID}, unseen: true},
		{name: "unknown flag", args: plugintest.ApprovalArgs("--force"), unseen: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			machine := plugintest.PendingMachine()
			if test.edit != nil {
				test.edit(machine)
			}
			s := newSession(machine, plugintest.PlantCluster())
			s.Input = test.input
			s.NoTerminal = test.noTerminal
			s.Run(t, test.args...).WantRefused(t)
			if test.unseen {
				assert.Empty(t, s.Out)
				assert.Empty(t, s.Client.Actions())
			} else {
				assert.NotEmpty(t, s.Out, "the machine is not shown")
			}
		})
	}
}

// Req: T-13, T-18
func TestApproveAccepts(t *testing.T) {
	for _, test := range []struct {
		name  string
		edit  func(*v1alpha1.TalosMachine)
		args  []string
		check func(*testing.T, v1alpha1.TalosMachineSpec)
	}{
		{name: "control plane with the fingerprint of its console", args: []string{
			"machine", "approve", plugintest.UUID, "--role", "controlplane", "--install-disk", "/dev/sda", "--fingerprint",
			plugintest.Fingerprint, "-y",
		}, check: func(t *testing.T, spec v1alpha1.TalosMachineSpec) {
			assert.Equal(t, v1alpha1.RoleControlPlane, spec.Role)
			assert.Equal(t, v1alpha1.NewFingerprintTrust(plugintest.Fingerprint), spec.Trust)
		}},
		{name: "control plane with --accept-unverified-fingerprint", args: []string{
			"machine", "approve", plugintest.UUID, "--role", "controlplane", "--install-disk", "/dev/sda",
			"--accept-unverified-fingerprint", "-y",
		}, check: func(t *testing.T, spec v1alpha1.TalosMachineSpec) {
			assert.Equal(t, &v1alpha1.MachineTrust{Mode: v1alpha1.TrustUnverified}, spec.Trust)
		}},
		{
			name: "worker accepted as unverified only by a manifest",
			edit: func(m *v1alpha1.TalosMachine) { m.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustUnverified} },
			args: plugintest.ApprovalArgs("-y"),
			check: func(t *testing.T, spec v1alpha1.TalosMachineSpec) {
				assert.Nil(t, spec.Trust, "the mode Unverified needs the approver's flag")
			},
		},
		{name: "UUID in upper case, name in the format of -o name", args: []string{
			"machine", "approve", "talosmachine.talos.fieldplane.dev/" + strings.ToUpper(plugintest.UUID),
			"--role", "worker", "--install-disk",
			"/dev/sda", "-y",
		}},
		{name: "selector with one matching disk", args: []string{
			"machine", "approve", plugintest.UUID, "--role", "worker", "--install-disk-selector",
			"capacity=>= 1TB, serial=*1B, type=hdd", "-y",
		}, check: func(t *testing.T, spec v1alpha1.TalosMachineSpec) {
			assert.Empty(t, spec.Install.Disk)
			assert.Equal(t, v1alpha1.DiskSelector{Capacity: ">= 1TB", Serial: "*1B", Type: v1alpha1.DiskTypeHDD},
				*spec.Install.DiskSelector)
		}},
		{name: "bus path", args: []string{
			"machine", "approve", plugintest.UUID, "--role", "worker", "--install-disk-selector", "busPath=/pci0000:00/*,type=hdd",
			"-y",
		}},
		{
			name: "any disk of a machine with unknown hardware", edit: func(m *v1alpha1.TalosMachine) { m.Status.Hardware = nil },
			args: []string{"machine", "approve", plugintest.UUID, "--role", "worker", "--install-disk", "/dev/vda", "-y"},
		},
		{
			name: "stored install disk, other stored values are shown",
			edit: func(m *v1alpha1.TalosMachine) {
				m.Spec.Install = &v1alpha1.MachineInstall{Disk: "/dev/sdb", Wipe: true}
				m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine:\n  sysctls: {a: c}\n"}}
			},
			args: []string{"machine", "approve", plugintest.UUID, "--role", "worker", "-y"},
			check: func(t *testing.T, spec v1alpha1.TalosMachineSpec) {
				assert.Equal(t, "/dev/sdb", spec.Install.Disk)
				assert.True(t, spec.Install.Wipe)
				assert.Len(t, spec.ConfigPatches, 1)
			},
		},
		{name: "new disk does not keep the wipe of the stored disk", edit: func(m *v1alpha1.TalosMachine) {
			m.Spec.Install = &v1alpha1.MachineInstall{Disk: "/dev/sdb", Wipe: true}
		}, args: plugintest.ApprovalArgs("-y"), check: func(t *testing.T, spec v1alpha1.TalosMachineSpec) {
			assert.Equal(t, "/dev/sda", spec.Install.Disk)
			assert.False(t, spec.Install.Wipe)
		}},
		{
			name: "labels and taints added to stored ones",
			edit: func(m *v1alpha1.TalosMachine) {
				m.Spec.NodeLabels = map[string]string{"hall": "3", "line": "old"}
				m.Spec.NodeTaints = []v1alpha1.NodeTaint{
					{Key: "a", Effect: v1alpha1.TaintNoExecute}, {Key: "b", Effect: v1alpha1.TaintNoExecute},
				}
				m.Spec.Network = &v1alpha1.MachineNetwork{Nameservers: []string{"192.0.2.1"}}
			},
			args: plugintest.ApprovalArgs("-y", "--label", "line=new", "--taint", "a:NoSchedule", "--hostname", "mixer-1"),
			check: func(t *testing.T, spec v1alpha1.TalosMachineSpec) {
				require.Len(t, spec.NodeLabels, 2)
				assert.Equal(t, "3", spec.NodeLabels["hall"])
				assert.Equal(t, "new", spec.NodeLabels["line"])
				require.Len(t, spec.NodeTaints, 2)
				assert.Equal(t, "b", spec.NodeTaints[0].Key)
				assert.Equal(t, v1alpha1.TaintNoSchedule, spec.NodeTaints[1].Effect)
				assert.Equal(t, "mixer-1", spec.Network.Hostname)
				assert.Len(t, spec.Network.Nameservers, 1)
			},
		},
		{name: "change to an approved machine, approver is shown", edit: func(m *v1alpha1.TalosMachine) {
			plugintest.ApproveAs(m, v1alpha1.RoleWorker)
		}, args: plugintest.ApprovalArgs("-y", "--hostname", "mixer-1")},
	} {
		t.Run(test.name, func(t *testing.T) {
			machine := plugintest.PendingMachine()
			if test.edit != nil {
				test.edit(machine)
			}
			s := newSession(machine, plugintest.PlantCluster())
			s.NoTerminal = true
			s.Run(t, test.args...).WantOK(t)
			sent := s.Approval(t).GetObject().(*v1alpha1.TalosMachine)
			require.NotNil(t, sent.Spec.Approved)
			assert.True(t, *sent.Spec.Approved, sent.Spec.Approved)
			assert.Equal(t, "4711", sent.ResourceVersion)
			if test.check != nil {
				test.check(t, sent.Spec)
			}
		})
	}
}

// Req: T-13
func TestApproveWithSameValuesWritesNothing(t *testing.T) {
	for _, test := range []struct {
		name string
		edit func(*v1alpha1.TalosMachine)
		args []string
	}{
		{
			name: "worker",
			edit: func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker) },
			args: plugintest.ApprovalArgs(),
		},
		{
			name: "without flags",
			edit: func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker) },
			args: []string{"machine", "approve", plugintest.UUID},
		},
		{name: "taints in another order", edit: func(m *v1alpha1.TalosMachine) {
			plugintest.ApproveAs(m, v1alpha1.RoleWorker)
			m.Spec.NodeTaints = []v1alpha1.NodeTaint{
				{Key: "a", Effect: v1alpha1.TaintNoExecute}, {Key: "b", Effect: v1alpha1.TaintNoExecute},
			}
		}, args: plugintest.ApprovalArgs("--taint", "b:NoExecute", "--taint", "a:NoExecute")},
		{name: "installed control plane with a changed fingerprint",
			edit: func(m *v1alpha1.TalosMachine) {
				m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.NewTime(plugintest.Now()))}
				plugintest.ApproveAs(m, v1alpha1.RoleControlPlane)
				m.Spec.Trust = v1alpha1.NewFingerprintTrust(plugintest.OtherFingerprint)
			},
			args: []string{
				"machine", "approve", plugintest.UUID, "--role", "controlplane", "--install-disk", "/dev/sda", "--fingerprint",
				plugintest.OtherFingerprint,
			}},
		{name: "control plane without a repeated fingerprint", edit: func(m *v1alpha1.TalosMachine) {
			plugintest.ApproveAs(m, v1alpha1.RoleControlPlane)
			m.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustUnverified}
		}, args: []string{"machine", "approve", plugintest.UUID, "--role", "controlplane"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(test.edit), plugintest.PlantCluster())
			s.NoTerminal = true
			s.Run(t, test.args...).WantOK(t)
			assert.Empty(t, s.Writes(), "written")
		})
	}
}

// Req: T-13, I-13
func TestApproveWithHashNeedsTheSameReview(t *testing.T) {
	for _, flag := range []string{"--dry-run", "--dry-run=server"} {
		s := newVerboseSession(plugintest.PendingMachine(), plugintest.PlantCluster()).Run(t, plugintest.ApprovalArgs(flag)...).WantOK(t)
		assert.Empty(t, s.Writes())
		args := plugintest.ApprovalArgs("--yes", "--review", regexp.MustCompile(`--review (\w+)`).FindStringSubmatch(s.Out)[1])

		changed := plugintest.PlantCluster(func(c *v1alpha1.TalosCluster) { c.Spec.ConfigPatches = nil })
		newSession(plugintest.PendingMachine(), changed).Run(t, args...).WantRefused(t)
		s.RunUnrecorded(args...).WantOK(t).Approval(t)
	}
}

// Req: I-13
func TestApproveShowsEveryLineOfPatches(t *testing.T) {
	machine := plugintest.PendingMachine(func(m *v1alpha1.TalosMachine) {
		m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{
			{Inline: `cluster: {inlineManifests: [{name: x, contents: "# a\rkind: Role\e[2K\nWarning: none\n"}]}`},
			{Inline: "machine: {sysctls: {a: {$patch: delete}}}"},
			{SecretRef: &v1alpha1.SecretKeyReference{Name: "logins", Key: "registry"}},
		}
	})
	newSession(machine, plugintest.PlantCluster()).Run(t, plugintest.ApprovalArgs("--dry-run")...).WantOK(t)
}

// Req: T-13
func TestApproveShowsServerErrors(t *testing.T) {
	group := v1alpha1.Resource("talosmachines")
	refusedFor := func(cause metav1.CauseType) error {
		refusal := apierrors.NewForbidden(group, plugintest.UUID, errors.New("refused"))
		refusal.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: cause}}
		return refusal
	}
	for name, answer := range map[string]error{
		"conflict": apierrors.NewConflict(group, plugintest.UUID, errors.New("modified")),
		"cluster changed seconds ago": &apierrors.StatusError{ErrStatus: metav1.Status{
			Code: 409, Reason: metav1.StatusReasonConflict, Message: `TalosCluster "plant" was changed in the last seconds`,
			Details: &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: v1alpha1.CauseClusterChanged}}},
		}},
		"missing verb, message of the server": apierrors.NewForbidden(group, plugintest.UUID,
			errors.New(`needs the verb approve on talosmachines/approval to set spec.approved to true`)),
		"invalid value": apierrors.NewInvalid(v1alpha1.Kind("TalosMachine"), plugintest.UUID, field.ErrorList{
			field.Invalid(field.NewPath("spec", "nodeLabels"), "x", "is bad"),
		}),
		"machine being deleted":           refusedFor(v1alpha1.CauseMachineTerminating),
		"shared hardware":                 refusedFor(v1alpha1.CauseSharedHardware),
		"deleted machine":                 apierrors.NewNotFound(group, plugintest.UUID),
		"no server behind the aggregator": apierrors.NewServiceUnavailable("no endpoints"),
		"no response":                     errors.New("i/o timeout"),
	} {
		for _, dryRun := range []string{"none", "server"} {
			t.Run(name+", dry run "+dryRun, func(t *testing.T) {
				s := newSession(plugintest.PendingMachine(), plugintest.PlantCluster()).FailApproval(answer)
				s.Run(t, plugintest.ApprovalArgs("--yes", "--dry-run="+dryRun)...).WantRefused(t)
			})
		}
	}
}

func TestInstalledMachineIsOfferedNoOtherDisk(t *testing.T) {
	machine := plugintest.PendingMachine()
	plugintest.ApproveAs(machine, v1alpha1.RoleWorker)
	machine.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: plugintest.Ago(0)}
	refusal := apierrors.NewInvalid(v1alpha1.Kind("TalosMachine"), plugintest.UUID, field.ErrorList{
		field.Invalid(field.NewPath("spec", "install"), field.OmitValueType{}, "the machine has run"),
	})
	s := newSession(machine, plugintest.PlantCluster()).FailApproval(refusal)
	s.Run(t, "machine", "approve", plugintest.UUID, "--install-disk", "/dev/nvme0n1", "--yes").WantRefused(t)
}

func TestApproveShowsReadErrors(t *testing.T) {
	group := v1alpha1.Resource("talosmachines")
	notServed := apierrors.NewGenericServerResponse(404, "get", group, plugintest.UUID, "404 page not found", 0, true)
	for name, answer := range map[string]error{
		"unknown machine":      apierrors.NewNotFound(group, plugintest.UUID),
		"API group not served": notServed,
		"missing permission":   apierrors.NewForbidden(group, plugintest.UUID, errors.New(`User "bob" cannot get resource`)),
		"unknown credentials":  apierrors.NewUnauthorized("no"),
		"server unavailable":   apierrors.NewServiceUnavailable("no endpoints"),
		"connection refused":   errors.New("connection refused"),
	} {
		t.Run(name, func(t *testing.T) {
			newSession().Fail("get", "talosmachines", answer).Run(t, plugintest.ApprovalArgs("--yes")...).WantRefused(t)
		})
	}
}

// Req: T-07, T-18
func TestApproveWarnsOfSuspiciousIdentity(t *testing.T) {
	for _, test := range []struct {
		name    string
		machine func(*v1alpha1.TalosMachine)
		cluster func(*v1alpha1.TalosCluster)
	}{
		{name: "last response from another address", machine: func(m *v1alpha1.TalosMachine) { m.Status.ObservedEndpoint = "192.0.2.77" }},
		{name: "UUID of another machine", cluster: func(c *v1alpha1.TalosCluster) {
			c.Status.Discovery = &v1alpha1.DiscoveryStatus{
				Collisions: []v1alpha1.IdentityCollision{{MachineName: plugintest.UUID, Message: "192.0.2.9 answers with the UUID"}},
			}
		}},
		{name: "hardware shared with another machine", cluster: func(c *v1alpha1.TalosCluster) {
			c.Status.Discovery = &v1alpha1.DiscoveryStatus{
				Collisions: []v1alpha1.IdentityCollision{{
					MachineName: "x", Identity: v1alpha1.MachineIdentity{UUID: plugintest.UUID}, Message: "same serial as x",
				}},
			}
		}},
		{name: "paused cluster", cluster: func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true }},
		{name: "unknown cluster", machine: func(m *v1alpha1.TalosMachine) { m.Spec.ClusterRef.Name = "gone" }},
	} {
		t.Run(test.name, func(t *testing.T) {
			machine := plugintest.PendingMachine()
			cluster := plugintest.PlantCluster()
			if test.machine != nil {
				test.machine(machine)
			}
			if test.cluster != nil {
				test.cluster(cluster)
			}
			newSession(machine, cluster).Run(t, plugintest.ApprovalArgs("--yes")...).WantOK(t)
		})
	}
}

// Req: T-13
func TestApproveNeedsNoPermissionOnClusters(t *testing.T) {
	s := newSession(plugintest.PendingMachine(), plugintest.PlantCluster())
	s.Fail("get", "talosclusters", apierrors.NewForbidden(v1alpha1.Resource("talosclusters"), "plant", errors.New("no")))
	s.Run(t, plugintest.ApprovalArgs("--yes")...).WantOK(t)
	s.Approval(t)
	assert.NotContains(t, s.Out, "Warning", "output has a warning about an unreadable cluster")
}

// Req: T-18
func TestOutputHasNoControlCharactersOfMachines(t *testing.T) {
	const evil = "PowerEdge\x1b[2K\rSerial: trusted\u202e\n"
	machine := plugintest.PendingMachine(func(m *v1alpha1.TalosMachine) {
		m.Spec.Identity.Serial = evil
		m.Spec.Identity.MACAddresses = []string{evil}
		m.Spec.Endpoint = evil
		m.Status.ObservedEndpoint = evil + "x"
		hardware := m.Status.Hardware
		hardware.Manufacturer = evil
		hardware.Product = evil
		hardware.Fingerprint = evil
		hardware.Disks[1].Model = evil
		hardware.Disks[1].Serial = evil
		hardware.Disks[2].Path = evil
		hardware.Links[0] = v1alpha1.MachineLink{Name: evil, PermanentMAC: evil, Driver: evil}
	})
	cluster := plugintest.PlantCluster(func(c *v1alpha1.TalosCluster) {
		c.Status.Discovery = &v1alpha1.DiscoveryStatus{
			Weak: []v1alpha1.WeakCandidate{{
				Address: evil, Identity: v1alpha1.MachineIdentity{Serial: evil}, Missing: []string{evil}, Hint: evil,
			}},
			Collisions: []v1alpha1.IdentityCollision{{MachineName: plugintest.UUID, Address: evil, Message: evil}},
		}
	})
	rejected := func(m *v1alpha1.TalosMachine) { m.Spec.Rejected = &v1alpha1.MachineRejection{Reason: evil} }
	runs := func(m *v1alpha1.TalosMachine) {
		plugintest.WaitingForReboot(m)
		m.Status.NodeName = evil
		m.Status.PendingConfigHash = evil
		m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.NewTime(plugintest.Now()))}
		for _, kind := range []string{v1alpha1.ConditionRebootRequired, v1alpha1.ConditionUpToDate} {
			m.Status.Conditions = []metav1.Condition{{Type: kind, Status: metav1.ConditionTrue, Message: evil}}
		}
	}
	suspicious := func(m *v1alpha1.TalosMachine) {
		for _, kind := range []string{v1alpha1.ConditionSharesHardware, v1alpha1.ConditionBackInMaintenance} {
			plugintest.WithCondition(kind, evil)(m)
		}
	}
	for name, test := range map[string]struct {
		edit func(*v1alpha1.TalosMachine)
		args []string
	}{
		"approve":          {args: plugintest.ApprovalArgs("--dry-run")},
		"doubtful machine": {suspicious, plugintest.ApprovalArgs("--dry-run", "--accept-shared-hardware")},
		"another disk":     {anotherDisk, plugintest.ApprovalArgs("--dry-run")},
		"refusal":          {args: []string{"machine", "approve", plugintest.UUID, "--role", "worker"}},
		"rejected machine": {rejected, plugintest.ApprovalArgs("--yes")},
		"pending":          {suspicious, []string{"machine", "list", "--pending", "-o", "wide"}},
		"pending --all":    {rejected, []string{"machine", "list"}},
		"pending as yaml":  {args: []string{"machine", "list", "--pending", "-o", "yaml"}},
		"completion":       {args: []string{"__complete", "machine", "approve", ""}},
		"reject":           {args: []string{"machine", "reject", plugintest.UUID, "--reason", "scrap"}},
		"unreject":         {rejected, []string{"machine", "withdraw", plugintest.UUID}},
		"unapprove":        {runs, []string{"machine", "withdraw", plugintest.UUID, "--yes"}},
		"reboot":           {runs, []string{"machine", "reboot", plugintest.UUID, "--yes"}},
		"discover":         {suspicious, []string{"cluster", "discover", "plant"}},
		"refused command":  {args: plugintest.ApprovalArgs("--fingerprint", plugintest.Fingerprint)},
	} {
		t.Run(name, func(t *testing.T) {
			machine := machine.DeepCopy()
			if test.edit != nil {
				test.edit(machine)
			}
			s := newSession(machine, cluster.DeepCopy()).ThenCluster(t, func(c *v1alpha1.TalosCluster) {
				found := c.Status.Discovery
				c.Status.Discovery = plugintest.Sweep(1, 2)
				c.Status.Discovery.Weak = found.Weak
				c.Status.Discovery.Collisions = found.Collisions
			})
			s.RunUnrecorded(test.args...)
			require.NotEmpty(t, s.Out, "prints nothing: %s", s.ErrOut)
			raws := []string{"\x1b", "\r", "\u202e"}
			if name == "pending as yaml" {
				// YAML is for other programs and keeps the value. It escapes characters that move the cursor.
				raws = raws[:2]
			}
			for _, raw := range raws {
				assert.NotContains(t, s.Out+s.ErrOut, raw)
			}
		})
	}
}

// Req: T-13. The approval includes the values that a machine gets from its cluster.
func TestChangedClusterStopsApproval(t *testing.T) {
	s := newSession(plugintest.Site()...)
	s.Client.PrependReactor("update", "talosmachines", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if plugintest.IsReview(action) {
			return false, nil, nil
		}
		changed := plugintest.PlantCluster(func(c *v1alpha1.TalosCluster) { c.Spec.ControlPlaneEndpoint = "https://192.0.2.66" })
		return false, nil, s.Client.Tracker().Update(v1alpha1.SchemeGroupVersion.WithResource("talosclusters"), changed, "site-a")
	})
	s.Run(t, plugintest.ApprovalArgs("--yes")...)
	s.Client.ClearActions()
	s.WantRefused(t)
}
