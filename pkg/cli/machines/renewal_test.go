package machines

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// anotherDisk makes a machine approved, with another disk at /dev/sda since the approval.
func anotherDisk(m *v1alpha1.TalosMachine) {
	plugintest.ApproveAs(m, v1alpha1.RoleWorker)
	m.Status.Approval.InstallDisk = &v1alpha1.MachineDisk{Path: "/dev/sda", SizeBytes: 2e12, Model: "OLD", Serial: "OLD1", WWID: "naa.0"}
}

// sentApprovals lists spec.approved and the resourceVersion of each write.
func sentApprovals(s *plugintest.Session) []string {
	var out []string
	for _, action := range s.Writes() {
		sent := action.(clienttesting.UpdateActionImpl).GetObject().(*v1alpha1.TalosMachine)
		word := "un-approve at "
		if v1alpha1.IsApproved(sent) {
			word = "approve at "
		}
		out = append(out, word+sent.ResourceVersion)
	}
	return out
}

// withResourceVersions makes the store set a new resourceVersion on each write, and fail the writes that a case lists.
func withResourceVersions(s *plugintest.Session, fails map[int]error) {
	writes := 0
	s.Client.PrependReactor("update", "talosmachines", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if plugintest.IsReview(action) {
			return false, nil, nil
		}
		writes++
		if err := fails[writes]; err != nil {
			return true, nil, err
		}
		stored := action.(clienttesting.UpdateAction).GetObject().DeepCopyObject().(*v1alpha1.TalosMachine)
		stored.ResourceVersion = strings.Repeat("9", writes)
		return true, stored, s.Client.Tracker().Update(action.GetResource(), stored, action.GetNamespace())
	})
}

// Req: T-13, T-18
func TestRenewalNeedsItsOwnConfirmation(t *testing.T) {
	const disk = "/dev/sda (4.0 TB ST4000NM, serial ZC1A, wwid naa.1)"
	both := []string{"un-approve at 4711", "approve at 9"}
	for _, test := range []struct {
		name  string
		edit  func(*v1alpha1.TalosMachine)
		args  []string
		input string
		want  []string
		out   string
	}{
		{
			name:  "back in maintenance mode, with a question",
			edit:  plugintest.BackInMaintenance,
			args:  plugintest.ApprovalArgs(),
			input: "y\n",
			want:  both,
			out: "\nThe approval needs a renewal: the machine is back in maintenance mode. This erases " + disk +
				" AGAIN. Renew the approval as worker? [y/N]: ",
		},
		{
			name:  "--yes does not confirm a renewal",
			edit:  plugintest.BackInMaintenance,
			args:  plugintest.ApprovalArgs("--yes"),
			input: "y\n",
			want:  both,
			out:   " AGAIN. Renew",
		},
		{
			name:  "--renew confirms only the renewal",
			edit:  plugintest.BackInMaintenance,
			args:  plugintest.ApprovalArgs("--renew"),
			input: "y\n",
			want:  both,
			out:   "Approve it as worker? This erases " + disk + ".",
		},
		{
			name: "--renew and --yes without a terminal",
			edit: plugintest.BackInMaintenance,
			args: plugintest.ApprovalArgs("--renew", "--yes"),
			want: both,
			out:  "approved as worker\n",
		},
		{
			name: "renewal with a changed value",
			edit: plugintest.BackInMaintenance,
			args: plugintest.ApprovalArgs("--renew", "--yes", "--hostname", "mixer-1"),
			want: both,
			out:  "spec.network.hostname   (unset) -> mixer-1",
		},
		{
			name: "last approval withdrawn",
			edit: func(m *v1alpha1.TalosMachine) { plugintest.BackInMaintenance(m); m.Spec.Approved = ptr.To(false) },
			args: plugintest.ApprovalArgs("--renew", "--yes"),
			want: []string{"approve at 4711"},
			out:  "approved as worker\n",
		},
		{name: "another disk", edit: anotherDisk, args: plugintest.ApprovalArgs(), input: "y\n", want: both,
			out: "The approval needs a renewal: spec.install matches another disk than at the approval"},
		{name: "another disk set by a flag",
			edit: anotherDisk,
			want: []string{"approve at 4711"},
			args: []string{"machine", "approve", plugintest.UUID, "--role", "worker", "--install-disk", "/dev/sdb", "--yes"},
			out:  "spec.install.disk   /dev/sda -> /dev/sdb"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(test.edit), plugintest.PlantCluster())
			withResourceVersions(s, nil)
			s.Input = test.input
			s.NoTerminal = test.input == ""
			s.Run(t, test.args...).WantOK(t)
			assert.Equal(t, test.want, sentApprovals(s), "writes")
			plugintest.WantContains(t, s.Out, test.out)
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
		name       string
		edit       func(*v1alpha1.TalosMachine)
		args       []string
		input      string
		what, todo string
	}{
		{
			name: "only --yes, without a terminal",
			edit: plugintest.BackInMaintenance,
			args: plugintest.ApprovalArgs("--yes"),
			what: "no terminal",
			todo: "--renew --yes",
		},
		{
			name:  "answer no",
			edit:  plugintest.BackInMaintenance,
			args:  plugintest.ApprovalArgs("--yes"),
			input: "n\n",
			what:  "the answer was not yes",
			todo:  "nothing was written",
		},
		{name: "control plane, unverified fingerprint accepted only before",
			edit: asControlPlane,
			args: []string{"machine", "approve", plugintest.UUID, "--role", "controlplane", "--renew", "--yes"},
			what: "spec.trust: Required",
			todo: "console"},
		{name: "control plane, fingerprint only of the last approval", edit: func(m *v1alpha1.TalosMachine) {
			plugintest.BackInMaintenance(m)
			m.Spec.Trust = v1alpha1.NewFingerprintTrust(plugintest.OtherFingerprint)
		},
			args: plugintest.ApprovalArgs("--renew", "--yes"), what: "not the accepted one", todo: "add --fingerprint"},
		{
			name: "machine without an earlier approval",
			edit: func(*v1alpha1.TalosMachine) {},
			args: plugintest.ApprovalArgs("--renew", "--yes"),
			what: "the approval needs no renewal",
			todo: "Remove --renew",
		},
		{
			name: "running machine",
			edit: func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker) },
			args: plugintest.ApprovalArgs("--renew", "--yes"),
			what: "the approval needs no renewal",
			todo: "Remove --renew",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(test.edit), plugintest.PlantCluster())
			s.Input = test.input
			s.NoTerminal = test.input == ""
			s.Run(t, test.args...).WantRefused(t, test.what, test.todo)
		})
	}
}

// Req: T-13
func TestFailedRenewalIsReported(t *testing.T) {
	conflict := apierrors.NewConflict(v1alpha1.Resource("talosmachines"), plugintest.UUID, errors.New("modified"))
	for _, test := range []struct {
		name  string
		fails map[int]error
		// changes edits the machine between the two writes.
		changes func(*v1alpha1.TalosMachine)
		want    []string
		what    string
	}{
		{
			name:    "status changed by a controller",
			fails:   map[int]error{2: conflict},
			changes: func(m *v1alpha1.TalosMachine) { m.Status.Phase = v1alpha1.MachinePending },
			want:    []string{"un-approve at 4711", "approve at 9", "approve at 9"},
		},
		{
			name:    "spec changed by another user",
			fails:   map[int]error{2: conflict},
			changes: func(m *v1alpha1.TalosMachine) { m.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: "machine: {}"}} },
			want:    []string{"un-approve at 4711", "approve at 9"},
			what:    "was withdrawn, but the new one failed: machine " + plugintest.UUID + " or its cluster changed",
		},
		{
			name:    "response from other hardware",
			fails:   map[int]error{2: conflict},
			changes: func(m *v1alpha1.TalosMachine) { m.Status.Hardware.Fingerprint = plugintest.OtherFingerprint },
			want:    []string{"un-approve at 4711", "approve at 9"},
			what:    "changed after it was shown",
		},
		{
			name:  "permission withdrawn",
			fails: map[int]error{2: apierrors.NewForbidden(v1alpha1.Resource("talosmachines"), plugintest.UUID, errors.New("no"))},
			want:  []string{"un-approve at 4711", "approve at 9"},
			what:  "was withdrawn, but the new one failed: the server refuses",
		},
		{
			name:  "first write fails",
			fails: map[int]error{1: conflict},
			want:  []string{"un-approve at 4711"},
			what:  "changed after it was shown; nothing was written",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(plugintest.BackInMaintenance), plugintest.PlantCluster())
			withResourceVersions(s, test.fails)
			gets := 0
			s.Client.PrependReactor("get", "talosmachines", func(action clienttesting.Action) (bool, runtime.Object, error) {
				if gets++; gets == 1 || test.changes == nil {
					return false, nil, nil
				}
				stored, err := s.Client.Tracker().Get(action.GetResource(), "site-a", plugintest.UUID)
				test.changes(stored.(*v1alpha1.TalosMachine))
				return true, stored, err
			})
			s.Run(t, plugintest.ApprovalArgs("--renew", "--yes")...)
			assert.Equal(t, test.want, sentApprovals(s), "writes")
			if test.what == "" {
				s.WantOK(t)
				return
			}
			s.Client.ClearActions()
			s.WantRefused(t, test.what, "Run the command again")
		})
	}
}

// Req: T-05, T-18
func TestOnlyApproverAcceptsSharedHardware(t *testing.T) {
	shares := plugintest.WithCondition(v1alpha1.ConditionSharesHardware, "same serial as machine "+plugintest.SecondUUID)
	for _, test := range []struct {
		name string
		edit func(*v1alpha1.TalosMachine)
		args []string
		what string
		want bool
	}{
		{
			name: "without the flag",
			edit: shares,
			args: plugintest.ApprovalArgs("--yes"),
			what: "shares hardware with another machine: same serial as machine " + plugintest.SecondUUID,
		},
		{
			name: "accepted only by a manifest",
			edit: func(m *v1alpha1.TalosMachine) { shares(m); m.Spec.AcceptSharedHardware = true },
			args: plugintest.ApprovalArgs("--yes"),
			what: "shares hardware with another",
		},
		{
			name: "approved machine with newly shared hardware, no other change",
			edit: func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker); shares(m) },
			args: plugintest.ApprovalArgs("--yes"),
			what: "shares hardware with another",
		},
		{name: "with the flag", edit: shares, args: plugintest.ApprovalArgs("--yes", "--accept-shared-hardware"), want: true},
		{name: "kept for an approved machine", edit: func(m *v1alpha1.TalosMachine) {
			plugintest.ApproveAs(m, v1alpha1.RoleWorker)
			shares(m)
			m.Spec.AcceptSharedHardware = true
		}, args: plugintest.ApprovalArgs("--yes", "--hostname", "mixer-1"), want: true},
		{
			name: "accepted by a manifest, no shared hardware",
			edit: func(m *v1alpha1.TalosMachine) { m.Spec.AcceptSharedHardware = true },
			args: plugintest.ApprovalArgs("--yes"),
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(test.edit), plugintest.PlantCluster()).Run(t, test.args...)
			if test.what != "" {
				s.WantRefused(t, test.what, "--accept-shared-hardware")
				return
			}
			s.WantOK(t)
			assert.Equal(t, test.want, s.Approval(t).GetObject().(*v1alpha1.TalosMachine).Spec.AcceptSharedHardware)
			if test.want {
				assert.Contains(t, s.Out,
					"Warning: hardware is shared: same serial as machine "+plugintest.SecondUUID, "output does not name the other machine")
			}
		})
	}
}

// Req: T-18
func TestDryRunShowsDiskThatWouldBeErased(t *testing.T) {
	for _, test := range []struct {
		name string
		edit func(*v1alpha1.TalosMachine)
		args []string
		out  []string
	}{
		{
			"disk that matches a selector", func(*v1alpha1.TalosMachine) {},
			[]string{"machine", "approve", plugintest.UUID, "--role", "worker", "--install-disk-selector", "type=nvme", "--dry-run"},
			[]string{"/dev/nvme0n1 (960 GB PM9A3, serial S64G, wwid eui.1) is erased\n"},
		},
		{
			"disk of a machine with unknown disks", func(m *v1alpha1.TalosMachine) { m.Status.Hardware = nil },
			plugintest.ApprovalArgs("--dry-run"),
			[]string{"the one that spec.install selects is erased\n", "spec.install.disk: /dev/sda\n"},
		},
		{"renewed approval", plugintest.BackInMaintenance, plugintest.ApprovalArgs("--dry-run"),
			[]string{"needs a renewal: the machine is back in maintenance mode.\n", "serial ZC1A, wwid naa.1) is erased\n"}},
		{"no disk of an installed machine", func(m *v1alpha1.TalosMachine) {
			plugintest.BackInMaintenance(m)
			m.Status.Conditions = nil
		}, plugintest.ApprovalArgs("--dry-run", "--hostname", "mixer-1"),
			[]string{"none is erased, the machine is already installed\n"}},
		{"new disk instead of the approved one", anotherDisk, plugintest.ApprovalArgs("--dry-run"),
			[]string{"serial ZC1A, wwid naa.1) is erased\n"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSession(plugintest.PendingMachine(test.edit), plugintest.PlantCluster())
			s.NoTerminal = true
			s.Run(t, test.args...).WantOK(t)
			assert.Empty(t, s.Writes())
			plugintest.WantContains(t, s.Out, test.out...)
		})
	}
}

// Req: T-13
func TestApproverSeesClusterConfiguration(t *testing.T) {
	cluster := plugintest.PlantCluster(func(c *v1alpha1.TalosCluster) { c.Spec.InstallImage = "factory.example.com/installer:v1.13.9" })
	s := newSession(plugintest.PendingMachine(func(m *v1alpha1.TalosMachine) { plugintest.ApproveAs(m, v1alpha1.RoleWorker) }), cluster).
		Run(t, plugintest.ApprovalArgs("--hostname", "mixer-1", "--yes")...).WantOK(t)
	plugintest.WantContains(t, s.Out, "https://192.0.2.5:6443", "v1.36.2", "factory.example.com/installer:v1.13.9", "machine.sysctls.a: b")
}

// Req: T-18a
func TestApprovalOfInstalledMachineErasesNoDisk(t *testing.T) {
	s := newSession(plugintest.PendingMachine(plugintest.BackInMaintenance, func(m *v1alpha1.TalosMachine) { m.Status.Conditions = nil }),
		plugintest.PlantCluster())
	s.Input = "y\n"
	s.Run(t, plugintest.ApprovalArgs("--hostname", "mixer-1")...).WantOK(t)
	s.Approval(t)
	plugintest.WantContains(t, s.Out,
		"The machine is already installed. It gets the changes, and no disk is erased. Approve it as worker? [y/N]: ")
	assert.NotContains(t, s.Out, "is lost", "output announces a wipe, want none")
}
