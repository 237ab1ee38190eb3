//go:build extended

package backup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talosv1alpha1 "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
	"github.com/fieldplane/fieldplane/test/interop/talosctl"
)

const (
	firstAddress  = "127.0.63.10"
	secondAddress = "127.0.63.11"

	// The names of backups on the pages.
	exampleOfCluster = "cluster-site-a.plant-3f2a9c1d/20260301T121700Z.db.age"
	exampleOfStore   = "store-4c1f6a0e-8d55-4b7c-9a41-0f6f2b7d3e19/20260301T121700Z.db.age"
)

// terminal is the shell of an administrator.
type terminal struct {
	t    *testing.T
	home string
	env  []string
}

func (s terminal) try(script string) (string, error) {
	command := exec.CommandContext(s.t.Context(), "sh", "-ec", script)
	command.Dir = s.home
	command.Env = s.env
	output, err := command.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s\n%s: %w", script, output, err)
	}
	return string(output), err
}

func (s terminal) run(script string) string {
	s.t.Helper()
	output, err := s.try(script)
	require.NoError(s.t, err)
	return output
}

// retry repeats a script until it succeeds.
func (s terminal) retry(script string) {
	s.t.Helper()
	testkit.Within(patience).Every(time.Second).NoError(s.t, func() error {
		_, err := s.try(script)
		return err
	})
}

// block returns the first block of a page that matches a pattern. The pairs replace values of the example.
func block(page docs.Page, pattern string, pairs ...string) string {
	pairs = append(pairs, "192.0.2.10", firstAddress, "192.0.2.11 192.0.2.12", secondAddress)
	return strings.NewReplacer(pairs...).Replace(page.Block(pattern))
}

// TestBackUpAndRestoreAsDocumented runs both pages. The restores run while the server is killed.
//
// Req: L-07
func TestBackUpAndRestoreAsDocumented(t *testing.T) {
	t.Parallel()
	s3 := startS3(t, 9340)
	env, err := harness.Start(harness.Options{})
	require.NoError(t, err)
	t.Cleanup(func() {
		env.Stop()
		if t.Failed() {
			t.Log("the logs are in", env.Dir)
			return
		}
		os.RemoveAll(env.Dir)
	})
	offline := terminal{t: t, home: t.TempDir()}
	offline.env = []string{"HOME=" + offline.home, "PATH=" + env.BinDir + ":" + filepath.Dir(talosctl.Path(t)) + ":" + os.Getenv("PATH")}
	online := offline
	online.env = append([]string{"KUBECONFIG=" + env.Cluster.Kubeconfig()}, offline.env...)

	first, second := startCluster(online)
	first.SetEtcdSnapshot(snapshotWithMark(t, "the data of Kubernetes"))
	require.NoError(t, first.Inject(talosnode.FaultCutSnapshot))
	units := env.Admin(t).PhysicalV1alpha1().Units("site-a")
	unit, err := units.Create(t.Context(), &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixing"}}, metav1.CreateOptions{})
	require.NoError(t, err)

	// Back up
	backup := docs.Open(t, "../../../docs/howto/backup.md")
	require.NoError(t, os.WriteFile(filepath.Join(offline.home, "company-ca.crt"), s3.CA, 0o600))
	offline.run(block(backup, "age-keygen"))
	offline.run(block(backup, "> backup-settings/target", "https://s3.example.com", "https://"+s3.Address))
	online.run(block(backup, "patch taloscluster", "10m", patience.String()))
	cluster, err := env.Admin(t).TalosV1alpha1().TalosClusters("site-a").Get(t.Context(), "plant", metav1.GetOptions{})
	require.NoError(t, err)
	require.True(t, meta.IsStatusConditionTrue(cluster.Status.Conditions, talosv1alpha1.ConditionBackedUp))
	ofCluster := cluster.Status.Backup.Name
	assert.Positive(t, first.Calls("EtcdSnapshot"), "the control plane with the cut snapshot was not asked")
	require.NoError(t, first.Heal())
	assert.Regexp(t, `(?m)^cluster-site-a\.plant-\w+-requested/\w+\.db\.age$`, online.run(block(backup, "backup create")))

	online.run(block(backup, "create secret generic fieldplane-backup "))
	env.Installation.Kill()
	require.NoError(t, env.Installation.StartServer(t.Context(), "--store-backup-secret=fieldplane-backup"))
	online.retry(strings.TrimSpace(block(backup, "get configmap")) + " | grep succeededAt")
	status, err := env.Host().CoreV1().ConfigMaps(installation.Namespace).Get(t.Context(), "fieldplane-store-backup", metav1.GetOptions{})
	require.NoError(t, err)
	ofStore := status.Data["name"]

	env.Installation.Kill()
	require.NoError(t, os.RemoveAll(env.Installation.DataDir()))

	// Restore the cluster
	restore := docs.Open(t, "../../../docs/howto/restore-a-cluster.md")
	assert.Subset(t, strings.Fields(offline.run(block(restore, "backup list"))), []string{ofCluster, ofStore})
	assert.Contains(t, offline.run(block(restore, "backup fetch", exampleOfCluster, ofCluster)), cluster.Status.Backup.Checksum)
	offline.run(block(restore, "gen config"))
	offline.env = append(offline.env, "TALOSCONFIG=talosconfig")
	offline.run(block(restore, " reset "))
	for _, node := range []*talosnode.Node{first, second} {
		harness.Within(patience).For(t, "a control plane without etcd", func() bool {
			return node.EtcdSnapshot() == nil && node.Stage() == talosnode.StageRunning
		})
	}
	offline.retry(block(restore, "--recover-from"))
	offline.retry(block(restore, "etcd status"))
	harness.Within(patience).For(t, "two members", func() bool { return len(second.EtcdMembers()) == 2 })
	assert.Equal(t, "the data of Kubernetes", markIn(t, second.EtcdSnapshot()))

	// Restore the store
	online.run(block(backup, "create secret generic fieldplane-restore"))
	var job batchv1.Job
	require.NoError(t, yaml.UnmarshalStrict([]byte(block(backup, "kind: Job", exampleOfStore, ofStore)), &job))
	offline.run("mkdir mounted; cp backup-settings/* backup-key.txt mounted")
	mounts := strings.NewReplacer("/var/lib/fieldplane/store", env.Installation.DataDir(), "/restore", "mounted")
	offline.run("fieldplane-apiserver " + mounts.Replace(strings.Join(job.Spec.Template.Spec.Containers[0].Args, " ")))
	require.NoError(t, env.Installation.StartServer(t.Context()))
	require.NoError(t, env.Installation.WaitAvailable(t.Context()))
	restored, err := units.Get(t.Context(), "mixing", metav1.GetOptions{})
	require.NoError(t, err)
	assert.Equal(t, unit.UID, restored.UID)

	// Read a backup with other tools
	for _, suffix := range []string{"", ".sha256"} {
		require.NoError(t, os.WriteFile(filepath.Join(offline.home, "20260301T121700Z.db.age"+suffix),
			[]byte(strings.ReplaceAll(s3.download(t, "plant/"+ofStore+suffix), filepath.Base(ofStore), "20260301T121700Z.db.age")), 0o600))
	}
	offline.run(block(backup, "age --decrypt") + "fieldplane-apiserver snapshot check snapshot.db")
}

// startCluster creates the TalosCluster site-a/plant with two control planes. etcd has a partition. The bundle is in secrets.yaml.
func startCluster(admin terminal) (first, second *talosnode.Node) {
	t := admin.t
	trustd := &talosnode.Trustd{}
	var nodes []*talosnode.Node
	for i, address := range []string{firstAddress, secondAddress} {
		node, err := talosnode.Start(talosnode.Options{
			Name: address, Address: address + ":50000", Trustd: trustd,
			Hardware: talosnode.Hardware{
				UUID: fmt.Sprintf("7c9e6679-7425-40de-944b-e07fc1f90ae%d", i), Serial: fmt.Sprintf("S64KNX%d", i),
				Links: []talosnode.Link{{Name: "eth0", MAC: fmt.Sprintf("c4:00:ad:77:63:0%d", i)}},
				Disks: []talosnode.Disk{{Path: "/dev/sda", SizeBytes: 64e9, Serial: fmt.Sprintf("DISK%d", i)}},
			},
		})
		require.NoError(t, err)
		t.Cleanup(node.Close)
		nodes = append(nodes, node)
	}
	admin.run(fmt.Sprintf(`kubectl create namespace site-a
talosctl gen secrets
kubectl -n fieldplane-system create secret generic plant-bundle --from-file=bundle=secrets.yaml
kubectl -n fieldplane-system label secret plant-bundle talos.fieldplane.dev/cluster=site-a.plant
kubectl apply -f - <<EOF
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosCluster
metadata: {namespace: site-a, name: plant}
spec:
  controlPlaneEndpoint: https://%[1]s:6443
  secretsRef: {name: plant-bundle}
  versionContract: v1.14
  configPatches:
  - inline: "apiVersion: v1alpha1\nkind: VolumeConfig\nname: ETCD\nprovisioning: {maxSize: 8GiB}"
  kubernetesVersion: v1.36.0
  discovery: {addresses: [%[1]s, %[2]s]}
EOF`, firstAddress, secondAddress))
	for _, node := range nodes {
		admin.retry("kubectl fieldplane machine approve " + node.Hardware().UUID +
			" -n site-a --yes --role controlplane --install-disk /dev/sda --fingerprint " + node.Fingerprint())
	}
	harness.Within(patience).For(t, "two members", func() bool { return len(nodes[0].EtcdMembers()) == 2 })
	return nodes[0], nodes[1]
}

// useEtcd runs a real etcd while a function uses it.
func useEtcd(t *testing.T, dataDir string, use func(*etcd.Server, *etcd.Marks)) {
	server, err := etcd.Start(t.Context(), etcd.Options{DataDir: dataDir})
	require.NoError(t, err)
	defer server.Close(t.Context())
	client, err := etcd.Endpoints{Servers: []string{server.Endpoint()}}.Dial()
	require.NoError(t, err)
	defer client.Close()
	use(server, etcd.NewMarks(client, "/registry"))
}

// snapshotWithMark returns the snapshot of a real etcd that has one key.
func snapshotWithMark(t *testing.T, id string) []byte {
	var snapshot strings.Builder
	useEtcd(t, filepath.Join(t.TempDir(), "etcd"), func(server *etcd.Server, marks *etcd.Marks) {
		_, err := marks.Set(t.Context(), etcd.Mark{ID: id})
		require.NoError(t, err)
		require.NoError(t, server.Snapshot(t.Context(), &snapshot))
	})
	return []byte(snapshot.String())
}

// markIn restores a snapshot into a real etcd, and reads the key of snapshotWithMark.
func markIn(t *testing.T, snapshot []byte) (id string) {
	file := filepath.Join(t.TempDir(), "etcd.db")
	require.NoError(t, os.WriteFile(file, snapshot, 0o600))
	dataDir := filepath.Join(t.TempDir(), "etcd")
	_, err := etcd.Restore(t.Context(), etcd.RestoreOptions{Snapshot: file, DataDir: dataDir, Prefix: "/other"})
	require.NoError(t, err)
	useEtcd(t, dataDir, func(_ *etcd.Server, marks *etcd.Marks) {
		mark, err := marks.Read(t.Context())
		require.NoError(t, err)
		require.NotNil(t, mark)
		id = mark.ID
	})
	return id
}
