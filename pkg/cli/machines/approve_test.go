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
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

func machinesResource() (r metav1.GroupVersionResource) {
	return metav1.GroupVersionResource{Group: v1alpha1.GroupName, Version: "v1alpha1", Resource: "talosmachines"}
}

// Req: T-13
func TestApproveWritesWhatItShowed(t *testing.T) {
	s := newSession(plugintest.PendingMachine(), plugintest.PlantCluster())
	s.Input = "y\n"
	s.Run(t, plugintest.ApprovalArgs("--hostname", "mixer-1", "--label", "line=mixing", "--label", "example.com/hall=3", "--taint",
		"plant=mixing:NoSchedule")...).WantOK(t)
	plugintest.WantText(t, s.Out, `Machine:        4c4c4544-004d-4b10-8056-b4c04f4a3133
Namespace:      site-a
Cluster:        plant
Approval:       none: the machine waits and is unchanged
Address:        192.0.2.10
Manufacturer:   Dell Inc.
Product:        PowerEdge R650
Serial:         7MK1J33
MACs:           b4:45:06:aa:00:01, b4:45:06:aa:00:02
Fingerprint:    xA9a1t2dMxB0NJ0qH1pDzilWbA3+DK/DjVbFaJBYheE=
                (read over the network: compare it with the machine's console)
First seen:     5m ago

Links:
  NAME   MAC                 CABLE   DRIVER
  eno1   b4:45:06:aa:00:01   yes     tg3
  eno2   b4:45:06:aa:00:02   no      tg3

Disks (* is where Talos would be installed):
    PATH           SIZE     TYPE   MODEL      SERIAL
    /dev/nvme0n1   960 GB   nvme   PM9A3      S64G
  * /dev/sda       4.0 TB   hdd    ST4000NM   ZC1A
    /dev/sdb       4.0 TB   hdd    ST4000NM   ZC1B

The machine gets:
  Sent to:      192.0.2.10
  Disk:         /dev/sda (4.0 TB ST4000NM, serial ZC1A, wwid naa.1) is erased
  Installer:    `+render.DefaultInstaller("v1.13")+`
  Kubernetes:   v1.36.2
  Joins:        https://192.0.2.5:6443

Settings:
  spec.install.disk: /dev/sda
  spec.network.hostname: mixer-1
  spec.nodeLabels[example.com/hall]: 3
  spec.nodeLabels[line]: mixing
  spec.nodeTaints[0].effect: NoSchedule
  spec.nodeTaints[0].key: plant
  spec.nodeTaints[0].value: mixing
  spec.role: worker
  cluster spec.discovery.cidrs[0]: 192.0.2.0/24
  cluster spec.secretsRef.name: plant-secrets
  cluster spec.versionContract: v1.13

Patch cluster spec.configPatches[0]:
  machine.sysctls.a: b

Approve it as worker? This erases /dev/sda (4.0 TB ST4000NM, serial ZC1A, wwid naa.1). [y/N]: `+
		`talosmachine.talos.fieldplane.dev/4c4c4544-004d-4b10-8056-b4c04f4a3133 approved as worker
Follow it with: kubectl -n site-a get talosmachine 4c4c4544-004d-4b10-8056-b4c04f4a3133 --watch

The worker waits for a control plane, and cluster plant has none.
Approve a machine with --role controlplane.
`)

	update := s.Approval(t)
	sent := update.GetObject().(*v1alpha1.TalosMachine)
	assert.Equal(t, "4711", sent.ResourceVersion, "want that of the shown machine")
	assert.Empty(t, update.UpdateOptions.DryRun, "sent as a dry run")
	want := plugintest.PendingMachine().Spec
	want.Approved = ptr.To(true)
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
	const disks = "The machine reports:\n" +
		"  /dev/nvme0n1   960 GB   nvme   PM9A3      S64G\n" +
		"  /dev/sda       4.0 TB   hdd    ST4000NM   ZC1A\n" +
		"  /dev/sdb       4.0 TB   hdd    ST4000NM   ZC1B\n"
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
		what, todo string
		// unseen is set if the arguments are wrong, so the plugin sends no request.
		unseen bool
	}{
		{name: "without a role", args: approve("--install-disk", "/dev/sda", "--yes"), what: "the role is missing", todo: "--role worker"},
		{name: "role only in a manifest", edit: func(m *v1alpha1.TalosMachine) { m.Spec.Role = v1alpha1.RoleWorker },
			args: approve("--install-disk", "/dev/sda", "--yes"), what: "the role is missing", todo: "--role worker"},
		{
			name:   "unknown role",
			args:   approve("--role", "init", "--yes"),
			what:   `--role "init" is not a role`,
			todo:   "--role worker",
			unseen: true,
		},
		{
			name: "install disk missing, known disks",
			args: approve("--role", "worker", "--yes"),
			what: "spec.install: Required",
			todo: disks,
		},
		{name: "install disk missing, unknown disks", edit: func(m *v1alpha1.TalosMachine) { m.Status.Hardware = nil },
			args: approve("--role", "worker", "--yes"), what: "spec.install: Required", todo: "not known"},
		{
			name: "unknown disk",
			args: approve("--role", "worker", "--install-disk", "/dev/vda", "--yes"),
			what: "spec.install matches 0 disks",
			todo: disks,
		},
		{
			name: "selector without a matching disk",
			args: approve("--role", "worker", "--install-disk-selector", "type=ssd,serial=ZC1A", "--yes"),
			what: "spec.install matches 0 disks",
			todo: disks,
		},
		{name: "selector with two matching disks", args: approve("--role", "worker", "--install-disk-selector", "model=ST*", "--yes"),
			what: "spec.install matches 2 disks", todo: disks},
		{
			name:   "selector with an unknown key",
			args:   approve("--role", "worker", "--install-disk-selector", "size=4GB"),
			what:   `"size" is none of`,
			todo:   "type=ssd",
			unseen: true,
		},
		{
			name:   "selector with an unknown type",
			args:   approve("--role", "worker", "--install-disk-selector", "type=tape"),
			what:   `type "tape"`,
			todo:   "type=ssd",
			unseen: true,
		},
		{
			name:   "selector with a malformed capacity",
			args:   approve("--role", "worker", "--install-disk-selector", "capacity=big"),
			what:   `capacity "big"`,
			todo:   "KEY=VALUE",
			unseen: true,
		},
		{
			name:   "disk and selector",
			args:   plugintest.ApprovalArgs("--install-disk-selector", "type=nvme"),
			what:   "cannot be used together",
			todo:   "one of them",
			unseen: true,
		},
		{
			name:   "disk is not a path",
			args:   approve("--role", "worker", "--install-disk", "sda"),
			what:   `"sda" is not the path`,
			todo:   "/dev/sda",
			unseen: true,
		},
		{name: "control plane without a fingerprint", args: approve("--role", "controlplane", "--install-disk", "/dev/sda", "--yes"),
			what: "spec.trust: Required", todo: "console"},
		{
			name: "control plane accepted as unverified only by a manifest",
			edit: unverifiedByManifest,
			args: approve("--role", "controlplane", "--install-disk", "/dev/sda", "--yes"),
			what: "spec.trust: Required",
			todo: "--accept-unverified-fingerprint",
		},
		{
			name: "fingerprint of another machine",
			args: approve("--role", "controlplane", "--install-disk", "/dev/sda", "--fingerprint", plugintest.OtherFingerprint, "--yes"),
			what: "DO NOT APPROVE: the certificate at 192.0.2.10 has the fingerprint " + plugintest.Fingerprint,
			todo: "Another machine may answer",
		},
		{
			name: "adopted machine in maintenance mode",
			edit: func(m *v1alpha1.TalosMachine) { m.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt} },
			args: plugintest.ApprovalArgs("--yes"),
			what: "spec.trust.mode is Adopt",
			todo: "add --fingerprint",
		},
		{
			name: "stored fingerprint of another machine",
			edit: func(m *v1alpha1.TalosMachine) {
				m.Spec.Trust = v1alpha1.NewFingerprintTrust(plugintest.OtherFingerprint)
			},
			args: plugintest.ApprovalArgs("--yes"),
			what: "DO NOT APPROVE",
			todo: "Another machine",
		},
		{
			name:   "malformed fingerprint",
			args:   plugintest.ApprovalArgs("--fingerprint", "aa:bb"),
			what:   "not the base64 form of a SHA-256",
			todo:   "console",
			unseen: true,
		},
		{
			name:   "fingerprint together with --accept-unverified-fingerprint",
			args:   plugintest.ApprovalArgs("--fingerprint", plugintest.Fingerprint, "--accept-unverified-fingerprint"),
			what:   "cannot be used together",
			todo:   "Remove --accept-unverified-fingerprint",
			unseen: true,
		},
		{
			name: "rejected machine",
			edit: func(m *v1alpha1.TalosMachine) { m.Spec.Rejected = &v1alpha1.MachineRejection{Reason: "scrap"} },
			args: plugintest.ApprovalArgs("--yes"),
			what: "while spec.rejected is set",
			todo: "kubectl fieldplane -n site-a machine withdraw " + plugintest.UUID,
		},
		{
			name:       "without a terminal and without --yes",
			args:       plugintest.ApprovalArgs(),
			input:      "y\n",
			noTerminal: true,
			what:       "no terminal",
			todo:       "--yes",
		},
		{name: "answer no", args: plugintest.ApprovalArgs(), input: "n\n", what: "the answer was not yes", todo: "nothing was written"},
		{name: "no answer", args: plugintest.ApprovalArgs(), input: "\n", what: "the answer was not yes", todo: "nothing was written"},
		{name: "end of input", args: plugintest.ApprovalArgs(), what: "the answer was not yes", todo: "nothing was written"},
		{
			name:   "client-side dry run",
			args:   plugintest.ApprovalArgs("--dry-run=client"),
			what:   "--dry-run=client is not supported",
			todo:   "--dry-run=server",
			unseen: true,
		},
		{
			name:   "malformed label",
			args:   plugintest.ApprovalArgs("--label", "line"),
			what:   `--label "line"`,
			todo:   "KEY=VALUE",
			unseen: true,
		},
		{
			name:   "label with an invalid value",
			args:   plugintest.ApprovalArgs("--label", "line=a b"),
			what:   `--label "line=a b"`,
			todo:   "KEY=VALUE",
			unseen: true,
		},
		{
			name:   "label with two values",
			args:   plugintest.ApprovalArgs("--label", "line=a", "--label", "line=b"),
			what:   "given twice",
			todo:   "KEY=VALUE",
			unseen: true,
		},
		{
			name:   "taint without an effect",
			args:   plugintest.ApprovalArgs("--taint", "plant=mixing"),
			what:   `--taint "plant=mixing"`,
			todo:   "NoSchedule",
			unseen: true,
		},
		{
			name:   "taint with an unknown effect",
			args:   plugintest.ApprovalArgs("--taint", "plant=mixing:Never"),
			what:   "none of NoSchedule",
			todo:   "NoSchedule",
			unseen: true,
		},
		{
			name:   "two taints of one key",
			args:   plugintest.ApprovalArgs("--taint", "a=1:NoSchedule", "--taint", "a=1:NoExecute"),
			what:   "one taint for each key",
			todo:   "NoSchedule",
			unseen: true,
		},
		{
			name:   "invalid host name",
			args:   plugintest.ApprovalArgs("--hostname", "Mixer_1"),
			what:   `--hostname "Mixer_1"`,
			todo:   "lower-case",
			unseen: true,
		},
		{
			name:   "no machine",
			args:   []string{"machine", "approve", "--role", "worker"},
			what:   "the machine is missing",
			todo:   "machine approve NAME",
			unseen: true,
		},
		{
			name:   "two machines",
			args:   []string{"machine", "approve", plugintest.UUID, plugintest.UUID},
			what:   "takes one machine, not 2 arguments",
			todo:   "machine approve NAME",
			unseen: true,
		},
		{
			name:   "unknown flag",
			args:   plugintest.ApprovalArgs("--force"),
			what:   "unknown flag: --force",
			todo:   "kubectl fieldplane machine approve --help",
			unseen: true,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			machine := plugintest.PendingMachine()
			if test.edit != nil {
				test.edit(machine)
			}
			s := newSession(machine, plugintest.PlantCluster())
			s.Input = test.input
			s.NoTerminal = test.noTerminal
			s.Run(t, test.args...)
			s.WantRefused(t, test.what, test.todo)
			if test.unseen {
				assert.Empty(t, s.Out)
				assert.Empty(t, s.Client.Actions())
			} else {
				plugintest.WantContains(t, s.Out, "Serial:", "7MK1J33", "192.0.2.10")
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
		out   string
	}{
		{name: "control plane with the fingerprint of its console",
			args: []string{
				"machine", "approve", plugintest.UUID, "--role", "controlplane", "--install-disk", "/dev/sda", "--fingerprint",
				plugintest.Fingerprint, "-y",
			},
			check: func(t *testing.T, spec v1alpha1.TalosMachineSpec) {
				assert.Equal(t, v1alpha1.RoleControlPlane, spec.Role)
				assert.Equal(t, v1alpha1.NewFingerprintTrust(plugintest.Fingerprint), spec.Trust)
			}},
		{name: "control plane with --accept-unverified-fingerprint",
			args: []string{
				"machine", "approve", plugintest.UUID, "--role", "controlplane", "--install-disk", "/dev/sda",
				"--accept-unverified-fingerprint", "-y",
			},
			check: func(t *testing.T, spec v1alpha1.TalosMachineSpec) {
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
		{name: "UUID in upper case, name in the format of -o name",
			args: []string{
				"machine", "approve", "talosmachine.talos.fieldplane.dev/" + strings.ToUpper(plugintest.UUID),
				"--role", "worker", "--install-disk",
				"/dev/sda", "-y",
			}},
		{name: "selector with one matching disk",
			args: []string{
				"machine", "approve", plugintest.UUID, "--role", "worker", "--install-disk-selector",
				"capacity=>= 1TB, serial=*1B, type=hdd", "-y",
			},
			check: func(t *testing.T, spec v1alpha1.TalosMachineSpec) {
				assert.Empty(t, spec.Install.Disk)
				assert.Equal(t, v1alpha1.DiskSelector{Capacity: ">= 1TB", Serial: "*1B", Type: v1alpha1.DiskTypeHDD},
					*spec.Install.DiskSelector)
			}, out: "  * /dev/sdb"},
		{
			name: "bus path",
			args: []string{
				"machine", "approve", plugintest.UUID, "--role", "worker", "--install-disk-selector", "busPath=/pci0000:00/*,type=hdd",
				"-y",
			},
			out: "  * /dev/sdb",
		},
		{name: "any disk of a machine with unknown hardware",
			edit: func(m *v1alpha1.TalosMachine) { m.Status.Hardware = nil },
			args: []string{"machine", "approve", plugintest.UUID, "--role", "worker", "--install-disk", "/dev/vda", "-y"},
			out:  "Disks: unknown"},
		{name: "stored install disk, other stored values are shown",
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
			out: "  spec.install.disk: /dev/sdb\n  spec.install.wipe: true\n"},
		{name: "new disk does not keep the wipe of the stored disk", edit: func(m *v1alpha1.TalosMachine) {
			m.Spec.Install = &v1alpha1.MachineInstall{Disk: "/dev/sdb", Wipe: true}
		}, args: plugintest.ApprovalArgs("-y"),
			check: func(t *testing.T, spec v1alpha1.TalosMachineSpec) {
				assert.Equal(t, "/dev/sda", spec.Install.Disk)
				assert.False(t, spec.Install.Wipe)
			}},
		{name: "labels and taints added to stored ones", edit: func(m *v1alpha1.TalosMachine) {
			m.Spec.NodeLabels = map[string]string{"hall": "3", "line": "old"}
			m.Spec.NodeTaints = []v1alpha1.NodeTaint{
				{Key: "a", Effect: v1alpha1.TaintNoExecute}, {Key: "b", Effect: v1alpha1.TaintNoExecute},
			}
			m.Spec.Network = &v1alpha1.MachineNetwork{Nameservers: []string{"192.0.2.1"}}
		}, args: plugintest.ApprovalArgs("-y", "--label", "line=new", "--taint", "a:NoSchedule", "--hostname", "mixer-1"),
			check: func(t *testing.T, spec v1alpha1.TalosMachineSpec) {
				require.Len(t, spec.NodeLabels, 2)
				assert.Equal(t, "3", spec.NodeLabels["hall"])
				assert.Equal(t, "new", spec.NodeLabels["line"])
				require.Len(t, spec.NodeTaints, 2)
				assert.Equal(t, "b", spec.NodeTaints[0].Key)
				assert.Equal(t, v1alpha1.TaintNoSchedule, spec.NodeTaints[1].Effect)
				assert.Equal(t, "mixer-1", spec.Network.Hostname)
				assert.Len(t, spec.Network.Nameservers, 1)
			}},
		{name: "change to an approved machine, approver is shown", edit: func(m *v1alpha1.TalosMachine) {
			plugintest.ApproveAs(m, v1alpha1.RoleWorker)
		}, args: plugintest.ApprovalArgs("-y", "--hostname", "mixer-1"), out: "approved as worker by alice, 60m ago"},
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
			plugintest.WantContains(t, s.Out, test.out, "approved as")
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
		{name: "taints in another order", edit: func(m *v1alpha1.TalosMachine) {
			plugintest.ApproveAs(m, v1alpha1.RoleWorker)
			m.Spec.NodeTaints = []v1alpha1.NodeTaint{
				{Key: "a", Effect: v1alpha1.TaintNoExecute}, {Key: "b", Effect: v1alpha1.TaintNoExecute},
			}
		}, args: plugintest.ApprovalArgs("--taint", "b:NoExecute", "--taint", "a:NoExecute")},
		{name: "installed control plane with a changed fingerprint",
			edit: func(m *v1alpha1.TalosMachine) {
				m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: ptr.To(metav1.NewTime(plugintest.Now()))}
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
			plugintest.WantContains(t, s.Out, "is already approved with these values. Nothing to do.")
			assert.Empty(t, s.Writes(), "written")
		})
	}
}

// Req: T-13, I-13
func TestApproveWithHashNeedsTheSameReview(t *testing.T) {
	for _, flag := range []string{"--dry-run", "--dry-run=server"} {
		s := newSession(plugintest.PendingMachine(), plugintest.PlantCluster()).Run(t, plugintest.ApprovalArgs(flag)...).WantOK(t)
		assert.Empty(t, s.Writes())
		plugintest.WantContains(t, s.Out, "machine.sysctls.a: b", "approved as worker (server dry run: nothing was stored)")
		args := plugintest.ApprovalArgs("--yes", "--review", regexp.MustCompile(`--review (\w+)`).FindStringSubmatch(s.Out)[1])

		changed := plugintest.PlantCluster(func(c *v1alpha1.TalosCluster) { c.Spec.ConfigPatches = nil })
		newSession(plugintest.PendingMachine(), changed).Run(t, args...).WantRefused(t, "or its cluster changed", "again")
		s.Run(t, args...).WantOK(t).Approval(t)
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
	s := newSession(machine, plugintest.PlantCluster()).Run(t, plugintest.ApprovalArgs("--dry-run")...).WantOK(t)
	plugintest.WantContains(t, s.Out, `
Patch machine spec.configPatches[0]:
  [Manifest] cluster.inlineManifests[0].name: x
  [Manifest] cluster.inlineManifests[0].contents:
    | # a\rkind: Role\x1b[2K
    | Warning: none
`, "  machine.sysctls.a is removed\n", "Patch machine spec.configPatches[2], from key registry of Secret logins:\n",
		"Read each setting with the mark Manifest.")
}

// Req: T-13
func TestApproveShowsServerErrors(t *testing.T) {
	resource := machinesResource()
	group := v1alpha1.Resource(resource.Resource)
	refusedFor := func(cause metav1.CauseType) error {
		refusal := apierrors.NewForbidden(group, plugintest.UUID, errors.New("refused"))
		refusal.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: cause}}
		return refusal
	}
	for _, test := range []struct {
		name       string
		answer     error
		what, todo string
	}{
		{"conflict", apierrors.NewConflict(group, plugintest.UUID, errors.New("modified")),
			"changed after it was shown; nothing was written", "Run the command again"},
		{
			"cluster changed seconds ago",
			&apierrors.StatusError{ErrStatus: metav1.Status{
				Code: 409, Reason: metav1.StatusReasonConflict, Message: `TalosCluster "plant" was changed in the last seconds`,
				Details: &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: v1alpha1.CauseClusterChanged}}},
			}},
			`TalosCluster "plant" was changed in the last seconds`, "check the TalosCluster",
		},
		{
			"missing verb, message of the server",
			apierrors.NewForbidden(group, plugintest.UUID,
				errors.New(`needs the verb approve on talosmachines/approval to set spec.approved to true`)),
			"needs the verb approve on talosmachines/approval to set spec.approved to true",
			"kubectl auth can-i approve talosmachines.talos.fieldplane.dev/" + plugintest.UUID + " --subresource=approval -n site-a",
		},
		{
			"invalid value",
			apierrors.NewInvalid(v1alpha1.SchemeGroupVersion.WithKind("TalosMachine").GroupKind(), plugintest.UUID, field.ErrorList{
				field.Invalid(field.NewPath("spec", "nodeLabels"), "x", "is bad"),
			}),
			"spec.nodeLabels", "Nothing was written",
		},
		{"machine being deleted", refusedFor(v1alpha1.CauseMachineTerminating), "refused", "discovery finds it again"},
		{"shared hardware", refusedFor(v1alpha1.CauseSharedHardware), "refused", "--accept-shared-hardware"},
		{"deleted machine", apierrors.NewNotFound(group, plugintest.UUID),
			"there is no machine " + plugintest.UUID + " in namespace site-a", "get talosmachines -A"},
		{"no server behind the aggregator", apierrors.NewServiceUnavailable("no endpoints"), "no endpoints",
			"It is unknown whether the change was stored"},
		{"no response", errors.New("i/o timeout"), "i/o timeout", "It is unknown whether the change was stored"},
	} {
		for _, dryRun := range []string{"none", "server"} {
			t.Run(test.name+", dry run "+dryRun, func(t *testing.T) {
				s := newSession(plugintest.PendingMachine(), plugintest.PlantCluster()).AnswerApproval(test.answer)
				s.Run(t, plugintest.ApprovalArgs("--yes", "--dry-run="+dryRun)...)
				s.WantRefused(t, test.what, test.todo)
			})
		}
	}
}

func TestApproveShowsReadErrors(t *testing.T) {
	resource := machinesResource()
	group := v1alpha1.Resource(resource.Resource)
	notServed := apierrors.NewGenericServerResponse(404, "get", group, plugintest.UUID, "404 page not found", 0, true)
	for _, test := range []struct {
		name       string
		answer     error
		what, todo string
	}{
		{"unknown machine", apierrors.NewNotFound(group, plugintest.UUID),
			"there is no machine " + plugintest.UUID + " in namespace site-a", "kubectl get talosmachines -A"},
		{"API group not served", notServed, "does not serve the API group talos.fieldplane.dev",
			"kubectl get apiservice v1alpha1.talos.fieldplane.dev"},
		{"missing permission", apierrors.NewForbidden(group, plugintest.UUID, errors.New(`User "bob" cannot get resource`)),
			`User "bob" cannot get resource`, "get and list on talosmachines"},
		{"unknown credentials", apierrors.NewUnauthorized("no"), "does not know you", "kubectl auth whoami"},
		{"server unavailable", apierrors.NewServiceUnavailable("no endpoints"), "no endpoints", "kubectl get apiservice"},
		{"connection refused", errors.New("connection refused"), "connection refused", "kubectl version"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession()
			s.Client.PrependReactor("get", "talosmachines", func(clienttesting.Action) (bool, runtime.Object, error) {
				return true, nil, test.answer
			})
			s.Run(t, plugintest.ApprovalArgs("--yes")...)
			s.WantRefused(t, test.what, test.todo)
		})
	}
}

// Req: T-07, T-18
func TestApproveWarnsOfDoubtfulIdentity(t *testing.T) {
	for _, test := range []struct {
		name    string
		machine func(*v1alpha1.TalosMachine)
		cluster func(*v1alpha1.TalosCluster)
		want    string
	}{
		{name: "last response from another address", machine: func(m *v1alpha1.TalosMachine) { m.Status.ObservedEndpoint = "192.0.2.77" },
			want: "Warning: the machine last answered at 192.0.2.77. Its configuration is sent only to spec.endpoint, 192.0.2.10."},
		{name: "UUID of another machine", cluster: func(c *v1alpha1.TalosCluster) {
			c.Status.Discovery = &v1alpha1.DiscoveryStatus{
				Collisions: []v1alpha1.IdentityCollision{{MachineName: plugintest.UUID, Message: "192.0.2.9 answers with the UUID"}},
			}
		}, want: "Warning: identity in doubt: 192.0.2.9 answers with the UUID"},
		{name: "hardware shared with another machine", cluster: func(c *v1alpha1.TalosCluster) {
			c.Status.Discovery = &v1alpha1.DiscoveryStatus{
				Collisions: []v1alpha1.IdentityCollision{{
					MachineName: "x", Identity: v1alpha1.MachineIdentity{UUID: plugintest.UUID}, Message: "same serial as x",
				}},
			}
		}, want: "Warning: identity in doubt: same serial as x"},
		{
			name:    "paused cluster",
			cluster: func(c *v1alpha1.TalosCluster) { c.Spec.Paused = true },
			want:    "Warning: TalosCluster plant is paused",
		},
		{
			name:    "unknown cluster",
			machine: func(m *v1alpha1.TalosMachine) { m.Spec.ClusterRef.Name = "gone" },
			want:    "Warning: TalosCluster gone does not exist in namespace site-a.",
		},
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
			s := newSession(machine, cluster).Run(t, plugintest.ApprovalArgs("--yes")...).WantOK(t)
			plugintest.WantContains(t, s.Out, test.want)
		})
	}
}

// Req: T-13
func TestApproveNeedsNoRightOnClusters(t *testing.T) {
	s := newSession(plugintest.PendingMachine(), plugintest.PlantCluster())
	s.Client.PrependReactor("get", "talosclusters", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(v1alpha1.Resource("talosclusters"), "plant", errors.New("no"))
	})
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
		m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: ptr.To(metav1.NewTime(plugintest.Now()))}
		for _, kind := range []string{v1alpha1.ConditionRebootRequired, v1alpha1.ConditionUpToDate} {
			m.Status.Conditions = []metav1.Condition{{Type: kind, Status: metav1.ConditionTrue, Message: evil}}
		}
	}
	doubtful := func(m *v1alpha1.TalosMachine) {
		for _, kind := range []string{v1alpha1.ConditionSharesHardware, v1alpha1.ConditionBackInMaintenance} {
			plugintest.WithCondition(kind, evil)(m)
		}
	}
	for name, test := range map[string]struct {
		edit func(*v1alpha1.TalosMachine)
		args []string
	}{
		"approve":          {args: plugintest.ApprovalArgs("--dry-run")},
		"doubtful machine": {doubtful, plugintest.ApprovalArgs("--dry-run", "--accept-shared-hardware")},
		"another disk":     {anotherDisk, plugintest.ApprovalArgs("--dry-run")},
		"refusal":          {args: []string{"machine", "approve", plugintest.UUID, "--role", "worker"}},
		"rejected machine": {rejected, plugintest.ApprovalArgs("--yes")},
		"pending":          {doubtful, []string{"machine", "list", "--pending", "-o", "wide"}},
		"pending --all":    {rejected, []string{"machine", "list"}},
		"pending as yaml":  {args: []string{"machine", "list", "--pending", "-o", "yaml"}},
		"completion":       {args: []string{"__complete", "machine", "approve", ""}},
		"reject":           {args: []string{"machine", "reject", plugintest.UUID, "--reason", "scrap"}},
		"unreject":         {rejected, []string{"machine", "withdraw", plugintest.UUID}},
		"unapprove":        {runs, []string{"machine", "withdraw", plugintest.UUID, "--yes"}},
		"reboot":           {runs, []string{"machine", "reboot", plugintest.UUID, "--yes"}},
		"discover":         {doubtful, []string{"cluster", "discover", "plant"}},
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
			s.Run(t, test.args...)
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
	s.WantRefused(t, "or its cluster changed after it was shown; nothing was written", "Run the command again")
}
