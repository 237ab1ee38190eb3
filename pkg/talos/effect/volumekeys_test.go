package effect

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Req: L-11
func TestChangeOfVolumeKeysKeepsOneKey(t *testing.T) {
	const (
		oldKey = "{slot: 0, static: {passphrase: s3cr3t-a}}"
		newKey = "{slot: 1, static: {passphrase: s3cr3t-b}}"
		tpm    = "{slot: 0, tpm: {}}"
		disk   = "provisioning: {diskSelector: {match: '!system_disk'}, maxSize: 1GiB}, "
		keys   = "encryption: {provider: luks2, keys: [%s]}"
	)
	changes := map[string]struct {
		running, desired string
		keepsKey         bool
	}{
		"added key":           {oldKey, oldKey + ", " + newKey, true},
		"removed key":         {oldKey + ", " + newKey, newKey, true},
		"one of two replaced": {oldKey + ", " + newKey, tpm + ", " + newKey, true},
		"other order":         {oldKey + ", " + newKey, newKey + ", " + oldKey, true},
		"options of the TPM":  {tpm, "{slot: 0, tpm: {options: {pcrs: [0, 7]}}}", true},
		"explicit default":    {tpm, "{slot: 0, tpm: {}, lockToState: false}", true},

		"other passphrase":   {oldKey, "{slot: 0, static: {passphrase: s3cr3t-b}}", false},
		"both steps at once": {oldKey, newKey, false},
		"other slot":         {oldKey, "{slot: 1, static: {passphrase: s3cr3t-a}}", false},
		"exchanged slots": {
			oldKey + ", " + newKey, "{slot: 0, static: {passphrase: s3cr3t-b}}, {slot: 1, static: {passphrase: s3cr3t-a}}", false,
		},
		"other type":           {tpm, "{slot: 0, nodeID: {}}", false},
		"type that hides TPM":  {tpm, "{slot: 0, tpm: {}, nodeID: {}}", false},
		"other server":         {"{slot: 0, kms: {endpoint: 'https://a'}}", "{slot: 0, kms: {endpoint: 'https://b'}}", false},
		"locked to STATE":      {tpm, "{slot: 0, tpm: {}, lockToState: true}", false},
		"no longer locked key": {"{slot: 0, tpm: {}, lockToState: true}", tpm, false},
	}
	bundle := newBundle(t)
	for volume, tc := range map[string]struct {
		patch    string
		isSystem bool
	}{
		"user":        {patch: document("UserVolumeConfig", "name: data, "+disk+keys)},
		"raw":         {patch: document("RawVolumeConfig", "name: data, "+disk+keys)},
		"swap":        {patch: document("SwapVolumeConfig", "name: data, "+disk+keys)},
		"image cache": {patch: document("VolumeConfig", "name: IMAGECACHE, "+keys)},
		"EPHEMERAL":   {patch: document("VolumeConfig", "name: EPHEMERAL, "+keys), isSystem: true},
		"ETCD":        {patch: document("VolumeConfig", "name: ETCD, "+disk+keys), isSystem: true},
	} {
		// This volume keeps its key, which does not help the other one.
		other := document("UserVolumeConfig", "name: other, "+disk+fmt.Sprintf(keys, oldKey))
		configWith := func(keys string) []byte {
			return configOf(t, bundle, "worker", fmt.Sprintf(tc.patch, keys), other)
		}
		for name, change := range changes {
			found := mustCompare(t, configWith(change.running), configWith(change.desired), false)
			want := kinds.Refused
			if change.keepsKey && !tc.isSystem {
				want = kinds.NeedsReboot
			}
			assert.Equal(t, want, found.Class, "%s: %s", volume, name)
			assert.NotContains(t, fmt.Sprint(found), "s3cr3t")
			if !change.keepsKey && !tc.isSystem {
				assert.Contains(t, found.Changes[0].Fix, "another slot", "%s: %s", volume, name)
			}
		}
	}

	legacy := func(key string) []byte {
		return configOf(t, bundle, "worker", "machine: {systemDiskEncryption: {ephemeral: {provider: luks2, keys: ["+key+"]}}}")
	}
	assert.Equal(t, kinds.Refused, mustCompare(t, legacy(oldKey), legacy(newKey), false).Class)
}

// A new kind of volume needs keyFields in the table, and a prefix in render.VolumeID.
func TestEachKindWithKeysIsProtected(t *testing.T) {
	ids := map[string]bool{}
	for _, entry := range kinds.Entries() {
		if kinds.Of(entry.Kind, "data", "encryption.keys[].static.passphrase").Decisions().Values != kinds.Secret {
			continue
		}
		assert.Equal(t, kinds.LosesVolumeKeys, kinds.Of(entry.Kind, "data", "encryption.keys[].slot").Decisions().Rules[0].When, entry.Kind)
		id := render.VolumeID(entry.Kind, "data")
		assert.False(t, ids[id], entry.Kind)
		ids[id] = true
	}
	assert.NotEmpty(t, ids)
}

// Req: L-11
func TestNewTPMKeyNeedsReboot(t *testing.T) {
	const (
		passphrase = "{slot: 0, static: {passphrase: s3cr3t}}"
		tpm        = "{slot: 1, tpm: {}}"
	)
	bundle := newBundle(t)
	for kind, withoutTPM := range map[string]kinds.Class{
		"UserVolumeConfig": kinds.Live, "RawVolumeConfig": kinds.Live, "SwapVolumeConfig": kinds.NeedsReboot,
	} {
		with := func(keys string) string {
			return document(kind, "name: data, provisioning: {diskSelector: {match: '!system_disk'}, maxSize: 1GiB}, "+
				"encryption: {provider: luks2, keys: ["+keys+"]}")
		}
		// The TPM key of this volume does not concern the new one.
		other := volume("other", ", encryption: {provider: luks2, keys: ["+tpm+"]}")
		for _, tc := range []struct {
			running, desired string
			want             kinds.Class
		}{
			{"", with(tpm), kinds.NeedsReboot},
			{"", with(passphrase + ", " + tpm), kinds.NeedsReboot},
			{with(passphrase), with(passphrase + ", " + tpm), kinds.NeedsReboot},
			{"", with(passphrase), withoutTPM},
			{"", with("{slot: 0, tpm: {}, nodeID: {}}"), withoutTPM},
		} {
			running := configOf(t, bundle, "worker", other, tc.running)
			found := mustCompare(t, running, configOf(t, bundle, "worker", other, tc.desired), false)
			assert.Equal(t, tc.want, found.Class, tc.desired)
		}
	}
}
