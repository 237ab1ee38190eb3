package taloscluster

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

const (
	lockedKey = "{slot: 0, tpm: {}, lockToState: true}"
	secondKey = "{slot: 1, static: {passphrase: s3cr3t}}"
	bothKeys  = lockedKey + ", " + secondKey
)

func encryptedVolume(kind, name, keys string) string {
	return fmt.Sprintf(`{apiVersion: v1alpha1, kind: %s, name: %s, encryption: {provider: luks2, keys: [%s]}, `+
		`provisioning: {diskSelector: {match: 'disk.wwid == "data"'}, maxSize: 1GiB}}`, kind, name, keys)
}

func historyWith(keys string) string { return encryptedVolume("UserVolumeConfig", "history", keys) }

// newEncryptedSite starts a site whose worker, machine 2, already runs with a patch.
func newEncryptedSite(t *testing.T, patch string) *site {
	s := newSite(t, 1, 1, newTalos)
	s.connectDisks(2, "system", "data")
	s.patchWorker(patch)
	s.install(2)
	s.start()
	s.pass(time.Minute)
	s.untilUpToDate()
	return s
}

func (s *site) patchWorker(patch string) {
	s.editSpec(2, func(spec *v1alpha1.TalosMachineSpec) { spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: patch}} })
}

func (s *site) rebootWorker() {
	s.pass(time.Minute)
	s.request(2, v1alpha1.OperationReboot)
	s.untilUpToDate()
}

func (s *site) refusalOfReset() string {
	check, err := NewInspector(s.options).CheckRemoval(s.t.Context(), namespace, name(2), v1alpha1.OperationReset)
	require.NoError(s.t, err)
	return strings.Join(v1alpha1.Messages(check.FinalBlockers()), "\n")
}

// Req: L-10
func TestResetLeavesEachKeptVolumeAKey(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ patch, locked string }{
		{historyWith(lockedKey), "u-history"},
		{historyWith(lockedKey + ", {slot: 1, static: {passphrase: s3cr3t}, lockToState: true}"), "u-history"},
		{encryptedVolume("RawVolumeConfig", "osd", lockedKey), "r-osd"},
		{encryptedVolume("SwapVolumeConfig", "swap", lockedKey), "s-swap"},
		{encryptedVolume("VolumeConfig", "IMAGECACHE", lockedKey), "IMAGECACHE"},
		{historyWith(bothKeys) + "\n---\n" + encryptedVolume("RawVolumeConfig", "history", lockedKey), "r-history"},
		{historyWith(bothKeys), ""},
		{encryptedVolume("VolumeConfig", "EPHEMERAL", lockedKey), ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newEncryptedSite(t, c.patch)
			refusal := s.refusalOfReset()
			if c.locked == "" {
				assert.Empty(t, refusal, c.patch)
				return
			}
			assert.Contains(t, refusal, "no key would open "+c.locked+" again")
			assert.NotContains(t, refusal, "s3cr3t")

			// A request from before the volume waits too, also while the configuration cannot be read.
			s.request(2, v1alpha1.OperationReset)
			s.pass(time.Minute)
			s.node(2).Fail(machine.OpConfiguration, nodeerror.NodeError)
			s.pass(5 * time.Minute)
			assert.Equal(t, refusal, s.operation(2).Message)
			assert.Empty(t, s.reboots())
		})
	}
}

// Req: L-10
func TestAdviceOfLockedVolumeAllowsReset(t *testing.T) {
	t.Parallel()
	for _, patch := range []string{historyWith(bothKeys), harmless("10")} {
		synctest.Test(t, func(t *testing.T) {
			s := newEncryptedSite(t, historyWith(lockedKey))
			s.patchWorker(patch)
			s.pass(time.Minute)
			assert.NotEmpty(t, s.refusalOfReset(), "Talos stores a key only at a boot")
			s.rebootWorker()
			assert.Empty(t, s.refusalOfReset())
		})
	}
}

// Req: L-10, L-11
func TestNewKeyOfFailedVolumeDoesNotCount(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newEncryptedSite(t, historyWith(lockedKey))
		s.patchWorker(historyWith(bothKeys))
		s.rebootWorker()
		s.setTalos(2, func(status *machine.Status) { status.VolumeErrors = map[string]string{"u-history": "no disks matched"} })
		assert.Contains(t, s.refusalOfReset(), "with its disk connected")
		s.patchWorker(historyWith(secondKey))
		s.pass(time.Minute)
		assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "it is unknown which keys it has")

		s.patchWorker(harmless("10"))
		s.rebootWorker()
		assert.Empty(t, s.refusalOfReset())
	})
}

// Req: L-11
func TestKeyCountsOnlyWhenTalosHasStoredIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newEncryptedSite(t, historyWith(lockedKey))
		s.patchWorker(historyWith(bothKeys))
		s.pass(time.Minute)
		s.patchWorker(historyWith(secondKey))
		s.pass(time.Minute)
		assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "no key would open the volume", "the reboot is missing")
		assert.Empty(t, s.machine(2).Status.PendingConfigHash)

		s.patchWorker(historyWith(bothKeys))
		s.rebootWorker()
		s.setTalos(2, func(status *machine.Status) { status.FailedKeySlots = map[string][]int{"u-history": {1}} })
		assert.NotEmpty(t, s.refusalOfReset())
		s.label(2, "mixing")
		s.untilUpToDate()
		s.patchWorker(historyWith(secondKey))
		s.pass(time.Minute)
		assert.Contains(t, s.condition(2, v1alpha1.ConditionUpToDate), "Talos has failed to store a key of the volume u-history")
		assert.Empty(t, s.machine(2).Status.PendingConfigHash)

		s.patchWorker(historyWith(lockedKey + ", {slot: 1, nodeID: {}}"))
		s.rebootWorker()
		s.setTalos(2, func(status *machine.Status) { status.FailedKeySlots = nil })
		s.patchWorker(historyWith("{slot: 1, nodeID: {}}"))
		s.rebootWorker()
	})
}
