//go:build extended

package acceptance

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/interop/seaweedfs"
)

const (
	// inSystem begins a command in the server's namespace.
	inSystem = "kubectl -n fieldplane-system "
	server   = "deployment/fieldplane-apiserver"
)

// backups is what the step backup has saved.
type backups struct {
	// ofStore is the name of the store's backup. That of the cluster is in the file etcd.db.
	ofStore string
	// units has the UID of each running Unit by its name.
	units map[string]types.UID
}

// startS3 offers an S3 server to the machines, and writes the files of docs/howto/backup.md.
func (s *site) startS3(t *testing.T) {
	s3 := seaweedfs.Start(t, seaweedfs.Options{FirstPort: 9350, SecretAccessKey: rand.Text(), OtherIPs: []net.IP{s.local}})
	loopback := s3.Address
	s3.Address = forward(t, net.JoinHostPort(s.local.String(), "0"), func() string { return loopback })
	keys := backuptest.NewVolume(t)
	s.writeFile(t, "backup-key.txt", []byte(keys.Identity.String()+"\n"))
	for name, content := range s3.Secret(keys, "plant") {
		s.writeFile(t, "backup-settings/"+name, content)
	}
}

// backUp follows docs/howto/backup.md. A cluster from init needs both backups, because the store is on a control plane.
func (s *site) backUp(t *testing.T) {
	s.backups.units = map[string]types.UID{}
	for _, u := range s.running {
		s.backups.units[u.name] = s.awaitUnit(t, u, "Running").Metadata.UID
	}
	s.run(t, inSystem+"create secret generic fieldplane-backup --from-file=backup-settings")
	s.run(t, inSystem+"patch "+server+" --type=json -p",
		`[{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--store-backup-secret=fieldplane-backup"}]`)
	s.run(t, inSystem+"rollout status "+server+" --timeout="+s.single.String())
	s.backups.ofStore = s.awaitBackup(t, "store-")

	s.run(t, inSystem+"create secret generic plant-backup --from-file=backup-settings")
	s.run(t, inSystem+"label secret plant-backup talos.fieldplane.dev/cluster="+namespace+".plant")
	s.retry(t, "kubectl patch taloscluster plant --type=merge -p",
		`{"spec": {"backup": {"secretRef": {"name": "plant-backup"}, "schedule": "17 * * * *", "keep": 48}}}`)
	s.awaitBackup(t, "cluster-")
	s.retry(t, "kubectl wait taloscluster/plant --for=condition=BackedUp")

	// The scheduled backup lacks this mark, so the step restore shows that the requested one is new.
	s.mark(t, "before-backup")
	requested := strings.TrimSpace(s.run(t, "kubectl fieldplane backup create plant --timeout="+s.single.String()))
	s.run(t, "kubectl fieldplane backup fetch "+requested+" etcd.db --settings=backup-settings --identity=backup-key.txt")
	s.mark(t, "after-backup")
}

// mark creates an object in the etcd of the cluster.
func (s *site) mark(t *testing.T, name string) {
	t.Helper()
	s.run(t, "kubectl create configmap "+name)
	if settings.Simulated() {
		s.simulator.copyEtcd(t)
	}
}

// awaitBackup returns the name of the newest backup with a prefix.
func (s *site) awaitBackup(t *testing.T, prefix string) (name string) {
	t.Helper()
	s.await(t, func() error {
		list, err := s.try(t, "kubectl fieldplane backup list --settings=backup-settings")
		for word := range strings.FieldsSeq(list) {
			if strings.HasPrefix(word, prefix) {
				name = max(name, word)
			}
		}
		if err == nil && name == "" {
			return fmt.Errorf("no backup begins with %s:\n%s", prefix, list)
		}
		return err
	})
	return name
}

// restore follows docs/howto/restore-a-cluster.md, which uses talosctl: fieldplane runs on the etcd that is lost.
func (s *site) restore(t *testing.T) {
	for _, u := range s.running {
		s.hold(t, u)
	}
	s.eraseEtcd(t)
	if settings.Simulated() {
		s.simulator.restoreEtcd(t, s.path("etcd.db"))
	}
	first := s.controlPlanes[0]
	s.retry(t, talosctlOn(first)+"bootstrap --recover-from=etcd.db")
	s.expectEtcdMembers(t)
	if settings.Simulated() {
		s.simulator.expectEtcdFrom(t, s.path("etcd.db"))
	}

	marks := s.retry(t, "kubectl get configmaps -o name")
	require.Contains(t, marks, "before-backup", "etcd does not have the data of the backup")
	require.NotContains(t, marks, "after-backup", "etcd was not replaced")
	if s.worker != nil {
		// Its watches may miss changes.
		s.run(t, talosctlOn(s.worker)+"reboot --wait=false")
	}
	s.restoreStore(t)

	// The Units were running at the time of the backup, but only a user may start them.
	for _, u := range s.running {
		assert.Equal(t, s.backups.units[u.name], s.awaitUnit(t, u, "Held").Metadata.UID, u.name)
		u.expectUnchanged(t)
		s.drive(t, u, "restart")
	}
}

// eraseEtcd returns when all control planes have started again without etcd and without the store.
func (s *site) eraseEtcd(t *testing.T) {
	const readBootID = "read /proc/sys/kernel/random/boot_id"
	boots := map[*machine]string{}
	for _, m := range s.controlPlanes {
		boots[m] = s.retry(t, talosctlOn(m)+readBootID)
	}
	for _, m := range s.controlPlanes {
		if settings.Simulated() {
			// It stays down until all are erased. Its reboot can be faster than talosctl, so it could join the old etcd again.
			require.NoError(t, m.Node.Inject(talosnode.FaultLost))
		}
		s.run(t, talosctlOn(m)+"reset --graceful=false --reboot --system-labels-to-wipe=EPHEMERAL --wait=false")
	}
	for _, m := range s.controlPlanes {
		if settings.Simulated() {
			require.NoError(t, m.Node.Heal())
		}
		s.await(t, func() error {
			boot, err := s.try(t, talosctlOn(m)+readBootID)
			if err == nil && boot == boots[m] {
				return fmt.Errorf("%s has not rebooted", m.hostname)
			}
			return err
		})
	}
}

// restoreStore runs the Job of docs/howto/backup.md.
func (s *site) restoreStore(t *testing.T) {
	s.retry(t, inSystem+"scale "+server+" --replicas=0")
	s.await(t, func() error {
		pods, err := s.try(t, inSystem+"get pods -o name -l app.kubernetes.io/name=fieldplane-apiserver")
		if err == nil && pods != "" {
			return errors.New("the server still has a pod")
		}
		return err
	})

	found := regexp.MustCompile("(?s)```yaml\n(apiVersion: batch/v1\n.*?)```").FindStringSubmatch(readPage(t, "howto/backup.md"))
	require.NotNil(t, found, "backup.md has no Job")
	image := s.retry(t, inSystem+"get "+server+" -o jsonpath={.spec.template.spec.containers[0].image}")
	job := regexp.MustCompile(`image: \S+`).ReplaceAllLiteralString(found[1], "image: "+image)
	job = regexp.MustCompile(`store-\S+\.db\.age`).ReplaceAllLiteralString(job, s.backups.ofStore)
	s.writeFile(t, "restore.yaml", []byte(job))

	s.run(t, inSystem+"create secret generic fieldplane-restore --from-file=backup-settings --from-file=backup-key.txt")
	s.run(t, "kubectl apply -f restore.yaml")
	if _, err := s.try(t, inSystem+"wait job/fieldplane-restore --for=condition=Complete --timeout="+s.single.String()); err != nil {
		t.Fatalf("%v\n%s", err, s.run(t, inSystem+"logs job/fieldplane-restore"))
	}
	s.run(t, inSystem+"delete job/fieldplane-restore secret/fieldplane-restore")
	s.run(t, inSystem+"scale "+server+" --replicas=1")
}
