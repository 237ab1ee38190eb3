//go:build extended

package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

const (
	lockedKey    = "{slot: 0, static: {passphrase: the-old-passphrase}, lockToState: true}"
	newKey       = "{slot: 1, static: {passphrase: the-new-passphrase}}"
	locksVolumes = "no key would open u-history again"
)

// encryptedWorker has the disk role history, and a patch in a Secret.
type encryptedWorker struct {
	*site
	page page
}

func encryption(kind, name string, keys ...string) string {
	return fmt.Sprintf("{apiVersion: v1alpha1, kind: %s, name: %s, encryption: {provider: luks2, keys: [%s]}}",
		kind, name, strings.Join(keys, ", "))
}

func historyWith(keys ...string) string { return encryption("UserVolumeConfig", "history", keys...) }

// newEncryptedWorker returns a worker that waits for its approval, beside a running control plane.
func newEncryptedWorker(t *testing.T) *encryptedWorker {
	return newEncryptedWorkerWith(t, "v1.14.1", talosnode.Build{Schematic: schematic})
}

func newEncryptedWorkerWith(t *testing.T, talos string, build talosnode.Build) *encryptedWorker {
	s := newEmptySite(t)
	options := talosnode.Options{TalosVersion: talos, Build: build, Trustd: &talosnode.Trustd{}}
	addresses := []string{s.startMachine("control", options)}
	options.Hardware.Disks = []talosnode.Disk{{Path: "/dev/sdb", SizeBytes: 4e12, WWID: "naa.5000c500a1", Transport: "sata"}}
	addresses = append(addresses, s.startMachine("worker", options))
	t.Cleanup(s.explain)
	s.createCluster(options.TalosVersion, addresses)
	s.approve("control")
	s.waitForReady("control")
	s.waitFor(stepLimit, "worker", "listed", func(m *v1alpha1.TalosMachine) bool { return m.Status.Hardware != nil })

	w := &encryptedWorker{site: s, page: page{site: s, machine: "worker"}}
	_, err := env.Host().CoreV1().Secrets(installation.Namespace).Create(s.Context(), w.secretWith("machine: {}"), metav1.CreateOptions{})
	require.NoError(t, err)
	w.patchSpec(`"configPatches": [{"secretRef": {"name": "` + s.namespace + `-keys", "key": "keys"}}]`)
	w.addRole()
	return w
}

func (w *encryptedWorker) secretWith(patch string) *corev1.Secret {
	labels := map[string]string{bundle.ClusterLabel: w.namespace + "." + clusterName}
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: w.namespace + "-keys", Labels: labels}, Data: map[string][]byte{"keys": []byte(patch)},
	}
}

func (w *encryptedWorker) patchSpec(fields string) {
	_, err := w.machines.Patch(w.Context(), w.uuid("worker"), types.MergePatchType, []byte(`{"spec": {`+fields+`}}`), metav1.PatchOptions{})
	require.NoError(w, err)
}

func (w *encryptedWorker) addRole() {
	w.patchSpec(`"diskRoles": [{"role": "history", "diskSelector": {"wwid": "naa.5000c500a1"}}]`)
}

// setPatch edits the Secret. It also edits the cluster, so that the server reads the Secret at once.
func (w *encryptedWorker) setPatch(patch string) {
	_, err := env.Host().CoreV1().Secrets(installation.Namespace).Update(w.Context(), w.secretWith(patch), metav1.UpdateOptions{})
	require.NoError(w, err)
	w.retry(func() error {
		cluster, err := w.clusters.Get(w.Context(), clusterName, metav1.GetOptions{})
		if err == nil {
			slices.Reverse(cluster.Spec.Discovery.Addresses)
			_, err = w.clusters.Update(w.Context(), cluster, metav1.UpdateOptions{})
		}
		return err
	})
}

func (w *encryptedWorker) plugin(verb string, flags ...string) (string, error) {
	return w.page.execute("kubectl fieldplane -n site-a machine "+verb+" "+pageMachine, flags...)
}

func (w *encryptedWorker) tryApproval() (string, error) {
	return w.plugin("approve", "--role=worker", "--install-disk="+installDisk, "--hostname="+w.nodeName("worker"), "--yes")
}

func (w *encryptedWorker) install() {
	_, err := w.tryApproval()
	require.NoError(w, err)
	w.waitForReady("worker")
}

// reboot applies the change that the machine is about to get.
func (w *encryptedWorker) reboot() {
	pending := w.waitFor(stepLimit, "worker", "waiting for a reboot", func(m *v1alpha1.TalosMachine) bool {
		return m.Status.PendingConfigHash != ""
	}).Status.PendingConfigHash
	_, err := w.plugin("reboot", "--yes")
	require.NoError(w, err)
	w.waitFor(stepLimit, "worker", "rebooted", func(m *v1alpha1.TalosMachine) bool {
		return m.Status.ConfigHash == pending && m.Status.Operation == nil
	})
	w.waitForReady("worker")
}

func (w *encryptedWorker) expectRefusedChange(cause string) {
	w.waitFor(stepLimit, "worker", "refused with "+cause, func(m *v1alpha1.TalosMachine) bool {
		upToDate := meta.FindStatusCondition(m.Status.Conditions, v1alpha1.ConditionUpToDate)
		return upToDate != nil && upToDate.Reason == v1alpha1.ReasonChangeRefused && strings.Contains(upToDate.Message, cause)
	})
}

// expectRefusedReset checks the preview of the plugin, and a request without the plugin.
func (w *encryptedWorker) expectRefusedReset() {
	output, err := w.plugin("erase", "--dry-run")
	require.Error(w, err)
	assert.Contains(w, output, locksVolumes)

	uuid := w.uuid("worker")
	request := &v1alpha1.RemovalRequest{ObjectMeta: metav1.ObjectMeta{Name: uuid}, Spec: v1alpha1.RemovalRequestSpec{Confirm: uuid}}
	_, err = w.machines.RequestReset(w.Context(), uuid, request, metav1.CreateOptions{})
	require.ErrorContains(w, err, locksVolumes)
}

func (w *encryptedWorker) erase() {
	_, err := w.plugin("erase", "--wait", "--confirm="+w.uuid("worker"))
	require.NoError(w, err)
	_, err = w.page.execute("kubectl fieldplane -n site-a cluster discover " + clusterName)
	require.NoError(w, err)
	w.waitFor(stepLimit, "worker", "listed", func(m *v1alpha1.TalosMachine) bool { return m.Status.Hardware.BootMedium != nil })
}

// Req: L-10, L-11, L-13
func TestNewKeyOpensVolumeAfterReset(t *testing.T) {
	t.Parallel()
	w := newEncryptedWorker(t)
	node := w.nodes["worker"]

	w.setPatch(historyWith(lockedKey) + "\n---\n" + encryption("VolumeConfig", "STATE", newKey))
	output, err := w.tryApproval()
	require.Error(t, err)
	assert.Contains(t, output, "STATE must not have a static key")
	assert.Empty(t, node.Formatted())

	state := "\n---\n" + encryption("VolumeConfig", "STATE", "{slot: 0, nodeID: {}}")
	w.setPatch(historyWith(lockedKey) + state)
	w.install()
	require.Equal(t, []int{0}, node.OpenKeySlots("u-history"))
	w.expectRefusedReset()
	w.setPatch(historyWith(newKey) + state)
	w.expectRefusedChange("no key would open the volume")

	// Talos cannot store this key, because the image is not signed.
	const tpmKey = "{slot: 1, tpm: {}}"
	w.setPatch(historyWith(lockedKey, tpmKey) + state)
	w.reboot()
	w.expectRefusedReset()
	w.setPatch(historyWith(tpmKey) + state)
	w.expectRefusedChange("Talos has failed to store a key")

	w.setPatch(w.readPage("harden-a-machine.md").Block("^kind: UserVolumeConfig") + state)
	w.reboot()
	require.Equal(t, []int{0, 1}, node.OpenKeySlots("u-history"))
	w.setPatch(historyWith(newKey) + state)
	w.reboot()
	require.Equal(t, []int{1}, node.OpenKeySlots("u-history"))

	formatted := node.Formatted()
	w.erase()
	w.install()
	assert.Equal(t, []int{1}, node.OpenKeySlots("u-history"))
	assert.Equal(t, formatted, node.Formatted())
}

// Req: L-10
func TestRemovedVolumeIsLostWithReset(t *testing.T) {
	t.Parallel()
	w := newEncryptedWorker(t)
	w.setPatch(historyWith(lockedKey))
	w.install()
	w.expectRefusedReset()

	w.setPatch("machine: {}")
	w.expectRefusedChange("encryption.provider")
	w.patchSpec(`"diskRoles": null`)
	w.reboot()
	w.erase()

	w.setPatch(historyWith(lockedKey))
	w.addRole()
	w.install()
	w.waitFor(stepLimit, "worker", "without its volume", func(m *v1alpha1.TalosMachine) bool {
		return strings.Contains(strings.Join(v1alpha1.Messages(m.Status.Warnings), "\n"), "encryption key rejected")
	})
}
