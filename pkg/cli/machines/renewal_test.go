package machines

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// anotherDisk makes a machine approved, with another disk at /dev/sda since the approval.
func anotherDisk(m *v1alpha1.TalosMachine) {
	plugintest.ApproveAs(m, v1alpha1.RoleWorker)
	m.Status.Approval.InstallDisk = &v1alpha1.MachineDisk{Path: "/dev/sda", SizeBytes: 2e12, Model: "OLD", Serial: "OLD1", WWID: "naa.0"}
}

// erased makes a machine erased, with a manifest that has set spec.approved again.
func erased(m *v1alpha1.TalosMachine) {
	plugintest.ApproveAs(m, v1alpha1.RoleWorker)
	m.Status.Approval = nil
	plugintest.WithCondition(v1alpha1.ConditionApprovalLapsed, "the machine was erased")(m)
}

// Req: T-13, T-18
func TestRenewalNeedsItsOwnConfirmation(t *testing.T) {
	wiped := func(m *v1alpha1.TalosMachine) {
		plugintest.BackInMaintenance(m)
		meta.FindStatusCondition(m.Status.Conditions, v1alpha1.ConditionBackInMaintenance).Message += ". " + v1alpha1.HowToRenew
	}
	for _, test := range []struct {
		name  string
		edit  func(*v1alpha1.TalosMachine)
		args  []string
		input string
	}{
		{name: "back in maintenance mode, with a question", edit: wiped, args: plugintest.ApprovalArgs(), input: "y\n"},
		{name: "--yes does not confirm a renewal", edit: wiped, args: plugintest.ApprovalArgs("--yes"), input: "y\n"},
		{name: "--renew confirms only the renewal", edit: wiped, args: plugintest.ApprovalArgs("--renew"), input: "y\n"},
		{name: "--renew and --yes without a terminal", edit: wiped, args: plugintest.ApprovalArgs("--renew", "--yes")},
		{
			name: "renewal with a changed value", edit: plugintest.BackInMaintenance,
			args: plugintest.ApprovalArgs("--renew", "--yes", "--hostname", "mixer-1"),
		},
		{
			name: "last approval withdrawn",
			edit: func(m *v1alpha1.TalosMachine) { plugintest.BackInMaintenance(m); m.Spec.Approved = new(false) },
			args: plugintest.ApprovalArgs("--renew", "--yes"),
		},
		{name: "another disk", edit: anotherDisk, args: plugintest.ApprovalArgs(), input: "y\n"},
		{
			name: "another disk set by a flag", edit: anotherDisk,
			args: []string{"machine", "approve", plugintest.UUID, "--role", "worker", "--install-disk", "/dev/sdb", "--yes"},
		},
		{name: "erased machine with an unchanged spec", edit: erased, args: plugintest.ApprovalArgs("--yes")},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(test.edit), plugintest.PlantCluster())
			s.Input = test.input
			s.NoTerminal = test.input == ""
			s.Run(t, test.args...).WantOK(t)
			sent := s.Approval(t).GetObject().(*v1alpha1.TalosMachine)
			assert.True(t, v1alpha1.SpecApproves(sent))
			assert.NotEmpty(t, sent.Status.Review.Hash)
		})
	}
}

// Req: T-13, T-18
func TestApprovalIsNotRenewed(t *testing.T) {
	asControlPlane := func(m *v1alpha1.TalosMachine) {
		plugintest.BackInMaintenance(m)
		m.Spec.Role = v1alpha1.RoleControlPlane
		m.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustUnverified}
	}
	for _, test := range []struct {
		name  string
		edit  func(*v1alpha1.TalosMachine)
		args  []string
		input string
	}{
		{name: "only --yes, without a terminal", edit: plugintest.BackInMaintenance, args: plugintest.ApprovalArgs("--yes")},
		{name: "answer no", edit: plugintest.BackInMaintenance, args: plugintest.ApprovalArgs("--yes"), input: "n\n"},
		{
			name: "control plane, unverified fingerprint accepted only before", edit: asControlPlane,
			args: []string{"machine", "approve", plugintest.UUID, "--role", "controlplane", "--renew", "--yes"},
		},
		{name: "control plane, fingerprint only of the last approval", edit: func(m *v1alpha1.TalosMachine) {
			plugintest.BackInMaintenance(m)
			m.Spec.Trust = v1alpha1.NewFingerprintTrust(plugintest.OtherFingerprint)
		}, args: plugintest.ApprovalArgs("--renew", "--yes")},
		{
			name: "machine without an earlier approval", edit: func(*v1alpha1.TalosMachine) {},
			args: plugintest.ApprovalArgs("--renew", "--yes"),
		},
		{
			name: "running machine", edit: func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker) },
			args: plugintest.ApprovalArgs("--renew", "--yes"),
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(test.edit), plugintest.PlantCluster())
			s.Input = test.input
			s.NoTerminal = test.input == ""
			s.Run(t, test.args...).WantRefused(t)
		})
	}
}

// Req: T-05, T-18
func TestOnlyApproverAcceptsSharedHardware(t *testing.T) {
	shares := plugintest.WithCondition(v1alpha1.ConditionSharesHardware, "same serial as machine "+plugintest.SecondUUID)
	for _, test := range []struct {
		name    string
		edit    func(*v1alpha1.TalosMachine)
		args    []string
		refused bool
		want    bool
	}{
		{name: "without the flag", edit: shares, args: plugintest.ApprovalArgs("--yes"), refused: true},
		{
			name: "accepted only by a manifest", edit: func(m *v1alpha1.TalosMachine) { shares(m); m.Spec.AcceptSharedHardware = true },
			args: plugintest.ApprovalArgs("--yes"), refused: true,
		},
		{
			name: "approved machine with newly shared hardware, no other change",
			edit: func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker); shares(m) },
			args: plugintest.ApprovalArgs("--yes"), refused: true,
		},
		{name: "with the flag", edit: shares, args: plugintest.ApprovalArgs("--yes", "--accept-shared-hardware"), want: true},
		{name: "kept for an approved machine", edit: func(m *v1alpha1.TalosMachine) {
			plugintest.ApproveAs(m, v1alpha1.RoleWorker)
			shares(m)
			m.Spec.AcceptSharedHardware = true
		}, args: plugintest.ApprovalArgs("--yes", "--hostname", "mixer-1"), want: true},
		{
			name: "accepted by a manifest, no shared hardware", edit: func(m *v1alpha1.TalosMachine) { m.Spec.AcceptSharedHardware = true },
			args: plugintest.ApprovalArgs("--yes"),
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(test.edit), plugintest.PlantCluster()).Run(t, test.args...)
			if test.refused {
				s.WantRefused(t)
				return
			}
			s.WantOK(t)
			assert.Equal(t, test.want, s.Approval(t).GetObject().(*v1alpha1.TalosMachine).Spec.AcceptSharedHardware)
		})
	}
}

// Req: T-18
func TestDryRunShowsDiskThatWouldBeErased(t *testing.T) {
	for _, test := range []struct {
		name string
		edit func(*v1alpha1.TalosMachine)
		args []string
	}{
		{
			"disk that matches a selector", func(*v1alpha1.TalosMachine) {},
			[]string{"machine", "approve", plugintest.UUID, "--role", "worker", "--install-disk-selector", "type=nvme", "--dry-run"},
		},
		{
			"disk of a machine with unknown disks", func(m *v1alpha1.TalosMachine) { m.Status.Hardware = nil },
			plugintest.ApprovalArgs("--dry-run"),
		},
		{"renewed approval", plugintest.BackInMaintenance, plugintest.ApprovalArgs("--dry-run")},
		{"no disk of an installed machine", func(m *v1alpha1.TalosMachine) {
			plugintest.BackInMaintenance(m)
			m.Status.Conditions = nil
		}, plugintest.ApprovalArgs("--dry-run", "--hostname", "mixer-1")},
		{"new disk instead of the approved one", anotherDisk, plugintest.ApprovalArgs("--dry-run")},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newVerboseSession(plugintest.PendingMachine(test.edit), plugintest.PlantCluster())
			s.NoTerminal = true
			s.Run(t, test.args...).WantOK(t)
			assert.Empty(t, s.Writes())
		})
	}
}

// Req: T-13
func TestApproverSeesClusterConfiguration(t *testing.T) {
	cluster := plugintest.PlantCluster(func(c *v1alpha1.TalosCluster) { c.Spec.InstallImage = "factory.example.com/installer:v1.13.9" })
	newVerboseSession(plugintest.PendingMachine(func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker) }), cluster).
		Run(t, plugintest.ApprovalArgs("--hostname", "mixer-1", "--yes")...).WantOK(t)
}

// Req: T-18a
func TestApprovalOfInstalledMachineErasesNoDisk(t *testing.T) {
	s := newSession(plugintest.PendingMachine(plugintest.BackInMaintenance, func(m *v1alpha1.TalosMachine) { m.Status.Conditions = nil }),
		plugintest.PlantCluster())
	s.Input = "y\n"
	s.Run(t, plugintest.ApprovalArgs("--hostname", "mixer-1")...).WantOK(t)
	s.Approval(t)
	assert.Contains(t, s.Out+s.ErrOut, "This keeps the installed Talos.")
}

// Req: L-13
func TestAdoptedMachineNeedsNoInstallDisk(t *testing.T) {
	s := newSession(plugintest.PendingMachine(plugintest.BackInMaintenance, func(m *v1alpha1.TalosMachine) {
		m.Status.Conditions = nil
		m.Spec.Install = nil
		m.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt}
	}), plugintest.PlantCluster())
	s.RunUnrecorded("machine", "approve", plugintest.UUID, "--role", "worker", "--label", "line=mixing", "--yes").WantOK(t)
}
