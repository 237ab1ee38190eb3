package console

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Req: U-03, T-18, I-13
func TestPageApprovesOnlyTheMachineThatItShows(t *testing.T) {
	shown := plugintest.PendingMachine()
	approval := Approval{
		Machine:     shown.Name,
		Role:        talos.RoleControlPlane,
		Disk:        "/dev/sda",
		Hostname:    "control-1",
		Fingerprint: plugintest.Fingerprint[:8],
	}
	before := plugintest.NewSession(nil, shown, plugintest.PlantCluster())
	review, err := approve(t.Context(), frontend.Target{Client: before.Client, Namespace: "site-a"}, approval)
	require.NoError(t, err)
	assert.Empty(t, before.Writes(), "approved without a review")
	assert.Equal(t, []talos.ReviewedSetting{{Path: "machine.sysctls.a", Value: "b"}}, review.Patches[0].Settings)
	approval.Review = review.Hash

	for name, test := range map[string]struct {
		edit    func(*Approval)
		stored  func(*talos.TalosMachine)
		problem string
	}{
		"approved":               {},
		"without a fingerprint":  {edit: func(a *Approval) { a.Fingerprint = "" }, problem: "first 8 characters"},
		"with a short one":       {edit: func(a *Approval) { a.Fingerprint = a.Fingerprint[:7] }, problem: "first 8 characters"},
		"with that of another":   {edit: func(a *Approval) { a.Fingerprint = plugintest.OtherFingerprint }, problem: "DO NOT APPROVE"},
		"without a role":         {edit: func(a *Approval) { a.Role = "" }, problem: "the role is missing"},
		"with another disk":      {edit: func(a *Approval) { a.Disk = "/dev/sdz" }, problem: "changed after it was shown"},
		"with another host name": {edit: func(a *Approval) { a.Hostname = "other" }, problem: "changed after it was shown"},
		"with an unknown role":   {edit: func(a *Approval) { a.Role = "boss" }, problem: "is not a role"},
		"with a wrong host name": {edit: func(a *Approval) { a.Hostname = "Mixer 1" }, problem: "is not a host name"},
		"with a wrong disk":      {edit: func(a *Approval) { a.Disk = "sda" }, problem: "is not the path of a disk"},
		"after another one came": {
			stored: func(m *talos.TalosMachine) { m.Spec.Identity.Serial = "OTHER" }, problem: "changed after it was shown",
		},
		"after a disk came": {
			stored: func(m *talos.TalosMachine) { m.Status.Hardware.Disks[0].Serial = "OTHER" }, problem: "changed after it was shown",
		},
		"after its status changed": {stored: func(m *talos.TalosMachine) {
			m.ResourceVersion = "4712"
			m.Status.Conditions = []metav1.Condition{{Type: "Ready"}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			stored := shown.DeepCopy()
			asked := approval
			if test.stored != nil {
				test.stored(stored)
			}
			if test.edit != nil {
				test.edit(&asked)
			}
			s := plugintest.NewSession(nil, stored, plugintest.PlantCluster())
			_, err := approve(t.Context(), frontend.Target{Client: s.Client, Namespace: "site-a"}, asked)
			if test.problem != "" {
				assert.ErrorContains(t, err, test.problem)
				assert.Empty(t, s.Writes())
				return
			}
			require.NoError(t, err)
			spec := s.Approval(t).Object.(*talos.TalosMachine).Spec
			assert.True(t, *spec.Approved, spec)
			assert.Equal(t, talos.RoleControlPlane, spec.Role)
			assert.Equal(t, talos.NewFingerprintTrust(plugintest.Fingerprint), spec.Trust)
			assert.Equal(t, "/dev/sda", spec.Install.Disk)
		})
	}
}

// Req: U-03, T-18
func TestWorkerNeedsNoFingerprint(t *testing.T) {
	machine := plugintest.PendingMachine()
	s := plugintest.NewSession(nil, machine, plugintest.PlantCluster())
	target := frontend.Target{Client: s.Client, Namespace: "site-a"}
	approval := Approval{Machine: machine.Name, Role: talos.RoleWorker, Disk: "/dev/sda", Fingerprint: plugintest.OtherFingerprint}
	_, err := approve(t.Context(), target, approval)
	require.ErrorContains(t, err, "DO NOT APPROVE")

	approval.Fingerprint = ""
	review, err := approve(t.Context(), target, approval)
	require.NoError(t, err)
	approval.Review = review.Hash
	_, err = approve(t.Context(), target, approval)
	require.NoError(t, err)
	assert.Nil(t, s.Approval(t).Object.(*talos.TalosMachine).Spec.Trust, "no user has verified the fingerprint")
}

// Req: U-03
func TestApprovalKeepsWhatIsDeclared(t *testing.T) {
	for name, install := range map[string]*talos.MachineInstall{
		"path":     {Disk: "/dev/nvme0n1", Wipe: true},
		"selector": {DiskSelector: &talos.DiskSelector{Serial: "S64G"}, Wipe: true},
	} {
		for _, trust := range []*talos.MachineTrust{talos.NewFingerprintTrust(plugintest.Fingerprint), {Mode: talos.TrustUnverified}} {
			machine := plugintest.PendingMachine()
			machine.Spec.Role, machine.Spec.Install, machine.Spec.Trust = talos.RoleWorker, install, trust
			machine.Spec.Network = &talos.MachineNetwork{Hostname: "mixer-1"}
			machine.Spec.AcceptSharedHardware = true
			approved := func(disk string) talos.TalosMachineSpec {
				s := plugintest.NewSession(nil, machine, plugintest.PlantCluster())
				target := frontend.Target{Client: s.Client, Namespace: "site-a"}
				approval := Approval{
					Machine: machine.Name, Role: talos.RoleWorker, Disk: disk, Hostname: "mixer-1", Fingerprint: plugintest.Fingerprint[:8],
					AcceptShared: true, KeepUnverified: trust.Mode == talos.TrustUnverified,
				}
				review, err := approve(t.Context(), target, approval)
				require.NoError(t, err)
				approval.Review = review.Hash
				_, err = approve(t.Context(), target, approval)
				require.NoError(t, err)
				return s.Approval(t).Object.(*talos.TalosMachine).Spec
			}
			want := machine.Spec
			want.Approved = new(true)
			assert.Equal(t, want, approved("/dev/nvme0n1"), name)
			want.Install = &talos.MachineInstall{Disk: "/dev/sda"}
			assert.Equal(t, want, approved("/dev/sda"), name)
		}
	}
}

// Req: U-03
func TestPageApprovesWithdrawnMachineAsItIs(t *testing.T) {
	for name, trust := range map[string]*talos.MachineTrust{
		"fingerprint": talos.NewFingerprintTrust(plugintest.OtherFingerprint), "unverified": {Mode: talos.TrustUnverified},
	} {
		stored := plugintest.PendingMachine()
		stored.Spec.Role = talos.RoleControlPlane
		stored.Spec.Install = &talos.MachineInstall{Disk: "/dev/sda"}
		stored.Spec.Trust = trust
		stored.Status.Configuration = &talos.MachineConfiguration{AppliedAt: plugintest.Ago(time.Hour)}
		s := plugintest.NewSession(nil, stored, plugintest.PlantCluster())
		target := frontend.Target{Client: s.Client, Namespace: "site-a"}
		review, err := approve(t.Context(), target, Approval{Machine: stored.Name})
		require.NoError(t, err, name)
		_, err = approve(t.Context(), target, Approval{Machine: stored.Name, Review: review.Hash})
		require.NoError(t, err, name)

		approved, err := frontend.GetMachine(t.Context(), target, stored.Name)
		require.NoError(t, err)
		stored.Spec.Approved = new(true)
		assert.Equal(t, stored.Spec, approved.Spec, name)
	}
}

// Req: U-03
func TestPageWithdrawsRejection(t *testing.T) {
	stored := plugintest.PendingMachine()
	stored.Spec.Rejected = &talos.MachineRejection{Reason: "scrap"}
	target := frontend.Target{Client: plugintest.NewSession(nil, stored).Client, Namespace: "site-a"}
	require.NoError(t, withdrawRejection(t.Context(), target, stored.Name))
	machine, err := frontend.GetMachine(t.Context(), target, stored.Name)
	require.NoError(t, err)
	assert.Nil(t, machine.Spec.Rejected)
}
