package plugintest

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render/rendertest"
)

func ApproveAs(m *v1alpha1.TalosMachine, role v1alpha1.MachineRole) {
	m.Spec.Approved = new(true)
	m.Spec.Role = role
	m.Spec.Install = &v1alpha1.MachineInstall{Disk: "/dev/sda"}
	m.Status.Phase = v1alpha1.MachineApproved
	m.Status.Approval = &v1alpha1.MachineApproval{User: "alice", ApprovedAt: metav1.NewTime(Now().Add(-time.Hour))}
}

// Sweep returns a search that began and ended so many seconds after Now. It is still running if ended is 0.
func Sweep(began, ended int) *v1alpha1.DiscoveryStatus {
	at := func(seconds int) *metav1.Time {
		return new(metav1.NewTime(Now().Add(time.Duration(seconds) * time.Second)))
	}
	out := &v1alpha1.DiscoveryStatus{RequestedAt: at(0), StartedAt: at(began), Candidates: 254}
	if ended != 0 {
		out.CompletedAt = at(ended)
	}
	return out
}

// Bundle returns the same secrets each time, because new ones take a second.
var Bundle = sync.OnceValues(rendertest.GenerateBundle)

func BundleForTests(t *testing.T) []byte {
	t.Helper()
	content, err := Bundle()
	require.NoError(t, err)
	return content
}

func BundleFile(t *testing.T, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secrets.yaml")
	require.NoError(t, os.WriteFile(path, content, 0o600))
	return path
}

const SecondUUID = "5d5d5544-004d-4b10-8056-b4c04f4a3134"

// Site has two namespaces with waiting and approved machines, and machines without a usable identity.
func Site() []runtime.Object {
	ago := func(d time.Duration) *metav1.Time { return new(metav1.NewTime(Now().Add(-d))) }
	return []runtime.Object{
		PendingMachine(),
		PendingMachine(func(m *v1alpha1.TalosMachine) {
			m.Namespace = "site-b"
			m.Name = SecondUUID
			m.Spec.ClusterRef.Name = "filling"
			m.Spec.Endpoint = "198.51.100.7"
			m.Spec.Identity.Serial = ""
			m.Status.ObservedEndpoint = "198.51.100.9"
			m.Status.Hardware = nil
			m.CreationTimestamp = metav1.NewTime(Now().Add(-26 * time.Hour))
		}),
		PendingMachine(func(m *v1alpha1.TalosMachine) {
			m.Name = "6e6e5544-004d-4b10-8056-b4c04f4a3135"
			ApproveAs(m, v1alpha1.RoleWorker)
		}),
		PlantCluster(func(c *v1alpha1.TalosCluster) {
			c.Status.Discovery = &v1alpha1.DiscoveryStatus{
				Weak: []v1alpha1.WeakCandidate{{
					Address:      "192.0.2.20",
					Missing:      []string{"serial"},
					Manufacturer: "QEMU",
					Hint:         "qm set ID --smbios1 serial=S",
					SeenAt:       ago(10 * time.Minute),
				}},
				Collisions: []v1alpha1.IdentityCollision{
					{
						Address:     "192.0.2.21",
						Identity:    v1alpha1.MachineIdentity{UUID: UUID, Serial: "OTHER"},
						MachineName: UUID,
						Message:     "the machine at 192.0.2.21 has the UUID of machine " + UUID,
						SeenAt:      ago(2 * time.Hour),
					},
					{
						Address:     "192.0.2.22",
						Identity:    v1alpha1.MachineIdentity{UUID: "7f7f", Serial: "7MK1J33"},
						MachineName: UUID,
						Reason:      v1alpha1.FindingSharesHardware,
						Message:     "same serial as " + UUID,
					},
				},
			}
		}),
	}
}

const (
	UUID             = "4c4c4544-004d-4b10-8056-b4c04f4a3133"
	Fingerprint      = "xA9a1t2dMxB0NJ0qH1pDzilWbA3+DK/DjVbFaJBYheE="
	OtherFingerprint = "rMWhs9V9Y30sbs9W5KNCgVRReKGrfvV0FwMtqEX4OW8="
)

func Now() time.Time { return time.Date(2026, 11, 29, 12, 0, 0, 0, time.UTC) }

func PendingMachine(edits ...func(*v1alpha1.TalosMachine)) *v1alpha1.TalosMachine {
	machine := &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "site-a", Name: UUID, ResourceVersion: "4711", CreationTimestamp: metav1.NewTime(Now().Add(-5 * time.Minute)),
			ManagedFields: []metav1.ManagedFieldsEntry{{Manager: "fieldplane"}},
		},
		Spec: v1alpha1.TalosMachineSpec{
			ClusterRef: v1alpha1.ClusterReference{Name: "plant"},
			Identity: v1alpha1.MachineIdentity{
				UUID: UUID, Serial: "7MK1J33", MACAddresses: []string{"b4:45:06:aa:00:01", "b4:45:06:aa:00:02"},
			},
			Endpoint: "192.0.2.10",
			Approved: new(false),
		},
		Status: v1alpha1.TalosMachineStatus{
			Phase:            v1alpha1.MachinePending,
			ObservedEndpoint: "192.0.2.10",
			Hardware: &v1alpha1.MachineHardware{
				Manufacturer: "Dell Inc.", Product: "PowerEdge R650", Fingerprint: Fingerprint,
				BootMedium: &v1alpha1.BootMedium{TalosVersion: "v1.14.1", Platform: "metal", SecureBoot: new(false)},
				Disks: []v1alpha1.MachineDisk{
					{Path: "/dev/nvme0n1", SizeBytes: 960e9, Model: "PM9A3", Serial: "S64G", WWID: "eui.1", Transport: "nvme"},
					{
						Path:       "/dev/sda",
						SizeBytes:  4e12,
						Model:      "ST4000NM",
						Serial:     "ZC1A",
						WWID:       "naa.1",
						Transport:  "sata",
						Rotational: true,
					},
					{
						Path:       "/dev/sdb",
						SizeBytes:  4e12,
						Model:      "ST4000NM",
						Serial:     "ZC1B",
						WWID:       "naa.2",
						Transport:  "sata",
						Rotational: true,
						BusPath:    "/pci0000:00/ata2",
					},
				},
				Links: []v1alpha1.MachineLink{
					{Name: "eno1", PermanentMAC: "b4:45:06:aa:00:01", Driver: "tg3", Up: true},
					{Name: "eno2", PermanentMAC: "b4:45:06:aa:00:02", Driver: "tg3"},
				},
			},
		},
	}
	for _, edit := range edits {
		edit(machine)
	}
	return machine
}

func PlantCluster(edits ...func(*v1alpha1.TalosCluster)) *v1alpha1.TalosCluster {
	cluster := &v1alpha1.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "site-a", Name: "plant", ManagedFields: []metav1.ManagedFieldsEntry{
				{Manager: "kubectl", Time: new(metav1.NewTime(Now().Add(-8 * time.Minute)))},
				{Manager: "fieldplane", Subresource: "status", Time: new(metav1.NewTime(Now()))},
			},
		},
		Spec: v1alpha1.TalosClusterSpec{
			ControlPlaneEndpoint: "https://192.0.2.5:6443", KubernetesVersion: "v1.36.2", VersionContract: "v1.13",
			SecretsRef:    v1alpha1.SecretReference{Name: "plant-secrets"},
			ConfigPatches: []v1alpha1.ConfigPatch{{Inline: "machine: {sysctls: {a: b}}"}},
			Discovery:     v1alpha1.TalosDiscovery{Cidrs: []string{"192.0.2.0/24"}},
		},
	}
	for _, edit := range edits {
		edit(cluster)
	}
	return cluster
}

// BackupName is the name of the backup that BackedUp shows.
const BackupName = "cluster-site-a.plant-3f2a9c1d-requested/20261129T120000Z.db.age"

// BackedUp gives a cluster the backup that was requested now.
func BackedUp(c *v1alpha1.TalosCluster) {
	c.Status.Backup = &v1alpha1.BackupStatus{Name: BackupName, SucceededAt: Ago(0)}
}

// ThenMachine changes the first machine at the next pause.
func (s *Session) ThenMachine(t *testing.T, edit func(*v1alpha1.TalosMachine)) *Session {
	s.Steps = append(s.Steps, func() { s.editMachine(t, edit) })
	return s
}

func (s *Session) editMachine(t *testing.T, edit func(*v1alpha1.TalosMachine)) {
	t.Helper()
	machines := v1alpha1.SchemeGroupVersion.WithResource("talosmachines")
	stored, err := s.Client.Tracker().Get(machines, "site-a", UUID)
	require.NoError(t, err)
	machine := stored.DeepCopyObject().(*v1alpha1.TalosMachine)
	edit(machine)
	require.NoError(t, s.Client.Tracker().Update(machines, machine, "site-a"))
}

// ThenCluster changes the cluster plant at the next pause.
func (s *Session) ThenCluster(t *testing.T, edit func(*v1alpha1.TalosCluster)) *Session {
	s.Steps = append(s.Steps, func() {
		t.Helper()
		clusters := v1alpha1.SchemeGroupVersion.WithResource("talosclusters")
		stored, err := s.Client.Tracker().Get(clusters, "site-a", "plant")
		require.NoError(t, err)
		cluster := stored.DeepCopyObject().(*v1alpha1.TalosCluster)
		edit(cluster)
		require.NoError(t, s.Client.Tracker().Update(clusters, cluster, "site-a"))
	})
	return s
}

// Approval returns the only write.
func (s *Session) Approval(t *testing.T) clienttesting.UpdateActionImpl {
	t.Helper()
	writes := s.Writes()
	require.Len(t, writes, 1, "want one write, have %v\n%s%s", writes, s.Out, s.ErrOut)
	update, ok := writes[0].(clienttesting.UpdateActionImpl)
	require.True(t, ok)
	require.Equal(t, "approval", update.Subresource)
	require.Equal(t, "talosmachines", update.Resource.Resource)
	require.Equal(t, "site-a", update.Namespace)
	return update
}

// FailApproval makes the server fail approvals with an error.
func (s *Session) FailApproval(err error) *Session {
	s.Client.PrependReactor("update", "talosmachines", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return action.GetSubresource() == "approval", nil, err
	})
	return s
}

// ApprovalArgs returns a complete command that approves a worker, with additional arguments.
func ApprovalArgs(more ...string) []string {
	return append([]string{"machine", "approve", UUID, "--role", "worker", "--install-disk", "/dev/sda"}, more...)
}

const WaitingHash = "5f2b7c"

// WaitingForReboot makes a machine wait for a reboot.
func WaitingForReboot(m *v1alpha1.TalosMachine) {
	ApproveAs(m, v1alpha1.RoleWorker)
	m.Status.Phase = v1alpha1.MachineRunning
	m.Status.NodeName = "mixer-1"
	m.Status.PendingConfigHash = WaitingHash
	WithCondition(v1alpha1.ConditionRebootRequired, "machine.install.extraKernelArgs changes")(m)
	m.Status.Conditions[len(m.Status.Conditions)-1].LastTransitionTime = *Ago(7 * time.Minute)
}

// Rebooted makes a machine run the configuration that has waited.
func Rebooted(m *v1alpha1.TalosMachine) {
	m.Status.ConfigHash = WaitingHash
	m.Status.PendingConfigHash = ""
	m.Status.Operation = nil
}

// WithBlocker gives a machine a blocker of its configuration.
func WithBlocker(reason, message string) func(*v1alpha1.TalosMachine) {
	return func(m *v1alpha1.TalosMachine) {
		m.Status.Blockers = append(m.Status.Blockers, v1alpha1.Blocker{Reason: reason, Message: message})
	}
}

func RejectedMachine(m *v1alpha1.TalosMachine) {
	m.Spec.Rejected = &v1alpha1.MachineRejection{Reason: "scrap"}
	m.Status.Phase = v1alpha1.MachineRejected
}

func WithCondition(kind, message string) func(*v1alpha1.TalosMachine) {
	return func(m *v1alpha1.TalosMachine) {
		m.Status.Conditions = append(m.Status.Conditions, metav1.Condition{Type: kind, Status: metav1.ConditionTrue, Message: message})
	}
}

// BackInMaintenance puts a configured machine back into maintenance mode.
func BackInMaintenance(m *v1alpha1.TalosMachine) {
	ApproveAs(m, v1alpha1.RoleWorker)
	m.Status.Phase = v1alpha1.MachineRunning
	m.Status.Configuration = &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.NewTime(Now()))}
	WithCondition(v1alpha1.ConditionBackInMaintenance, "it was wiped")(m)
}
