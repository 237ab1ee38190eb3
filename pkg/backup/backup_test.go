package backup_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"log"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const dir = "store-1"

func hour(n int) time.Time { return time.Date(2026, time.March, 1, n, 0, 0, 0, time.UTC) }

// snapshot is longer than a chunk of age, so that a part of it reaches the target before it ends.
func snapshot() []byte { return backuptest.Complete(strings.Repeat("a secret", 20_000)) }

func save(t *testing.T, volume backuptest.Volume, dir string, at time.Time) backup.Backup {
	t.Helper()
	saved, err := backup.Save(t.Context(), volume.Settings(), dir, at, backuptest.Stream(snapshot()))
	require.NoError(t, err)
	return saved
}

// files returns the contents of all files in a volume by name.
func files(t *testing.T, volume backuptest.Volume) map[string]string {
	t.Helper()
	contents := map[string]string{}
	root := os.DirFS(volume.Directory)
	require.NoError(t, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(root, name)
		contents[name] = string(content)
		return err
	}))
	return contents
}

func write(t *testing.T, volume backuptest.Volume, name, content string) {
	t.Helper()
	require.NoError(t, os.WriteFile(filepath.Join(volume.Directory, name), []byte(content), 0o600))
}

// Req: L-07
func TestBackupIsAgeFileWithChecksum(t *testing.T) {
	volume := backuptest.NewVolume(t)
	saved := save(t, volume, dir, hour(12).In(time.FixedZone("", 3600)))

	const name = "store-1/20260301T120000Z.db.age"
	encrypted := files(t, volume)[name]
	checksum := fmt.Sprintf("%x", sha256.Sum256([]byte(encrypted)))
	assert.Equal(t, backup.Backup{Name: name, Time: hour(12), Size: int64(len(encrypted)), Checksum: checksum}, saved)
	assert.Equal(t, checksum+"  20260301T120000Z.db.age\n", files(t, volume)[name+".sha256"])
	assert.Len(t, files(t, volume), 3, "with the origin")

	plain, err := age.Decrypt(strings.NewReader(encrypted), volume.Identity)
	require.NoError(t, err)
	content, err := io.ReadAll(plain)
	require.NoError(t, err)
	assert.Equal(t, snapshot(), content)
	assert.Equal(t, snapshot(), volume.Fetch(t, name))
}

// Req: L-07
func TestTargetNeverHasPlainText(t *testing.T) {
	volume := backuptest.NewVolume(t)
	_, err := backup.Save(t.Context(), volume.Settings(), dir, hour(1), backuptest.Source(func(_ context.Context, w io.Writer) error {
		_, err := w.Write(snapshot())
		require.Len(t, files(t, volume), 1)
		for _, content := range files(t, volume) {
			assert.NotEmpty(t, content, "the snapshot is not streamed")
			assert.NotContains(t, content, "a secret")
		}
		assert.Empty(t, volume.Names(t), "before the snapshot has ended")
		return err
	}))
	require.NoError(t, err)
}

// Req: L-07
func TestCopyVerifiesTheTrailingChecksum(t *testing.T) {
	whole := backuptest.Complete(strings.Repeat("page", 1024))
	for name, c := range map[string]struct {
		data []byte
		want error
	}{
		"whole":                   {whole, nil},
		"cut":                     {whole[:len(whole)-1], backup.ErrIncomplete},
		"damaged":                 {append([]byte{'P'}, whole[1:]...), backup.ErrIncomplete},
		"shorter than a checksum": {whole[:10], backup.ErrIncomplete},
		"only a checksum":         {backuptest.Complete(""), backup.ErrIncomplete},
		"empty":                   {nil, backup.ErrIncomplete},
	} {
		for _, size := range []int{1, 7, 32, 33, 5000} {
			var out bytes.Buffer
			err := backup.Copy(t.Context(), &out, func(_ context.Context, w io.Writer) error {
				for chunk := range slices.Chunk(c.data, size) {
					w.Write(chunk)
				}
				return nil
			})
			assert.Equal(t, c.want, err, "%s, %d bytes at a time", name, size)
			assert.Equal(t, string(c.data), out.String(), "%s, %d bytes at a time", name, size)
		}
	}
}

// Req: L-07
func TestFailedSnapshotLeavesNoFile(t *testing.T) {
	for _, streamErr := range []error{nil, io.EOF, io.ErrUnexpectedEOF, context.Canceled} {
		volume := backuptest.NewVolume(t)
		_, err := backup.Save(
			t.Context(),
			volume.Settings(),
			dir,
			hour(1),
			backuptest.Source(func(_ context.Context, w io.Writer) error {
				w.Write(snapshot()[:100_000])
				return streamErr
			}),
		)
		if streamErr == nil {
			streamErr = backup.ErrIncomplete
		}
		assert.Equal(t, streamErr, err)
		assert.Empty(t, files(t, volume))
	}
}

func TestMissingVolumeIsNotCreated(t *testing.T) {
	volume := backuptest.NewVolume(t)
	volume.Directory = filepath.Join(volume.Directory, "unmounted")
	_, err := backup.Save(t.Context(), volume.Settings(), dir, hour(1), backuptest.Stream(snapshot()))
	var failure *backup.TargetError
	require.ErrorAs(t, err, &failure)
	assert.Equal(t, "cannot use the volume: no such file or directory", failure.Summary)
}

// Req: L-07
func TestNamesCannotLeaveTheirDirectory(t *testing.T) {
	volume := backuptest.NewVolume(t)
	for _, dir := range []string{"", "..", "member", "store-1/../..", backup.ClusterDir("a", "b/../store-1", "0")} {
		_, err := backup.Save(t.Context(), volume.Settings(), dir, hour(1), backuptest.Stream(snapshot()))
		assert.ErrorContains(t, err, "is not a name for a backup", dir)
		_, err = backup.Fetch(t.Context(), volume.Settings().Target, dir+"/20260301T010000Z.db.age", nil, io.Discard)
		assert.ErrorContains(t, err, "is not the name of a backup", dir)
	}
}

// Req: L-07
func TestPruneDeletesOnlyOwnOlderBackups(t *testing.T) {
	volume := backuptest.NewVolume(t)
	own := backup.ClusterDir("site-a", "plant", "0123456789")
	for _, other := range []string{
		backup.StoreDir("1"), backup.ClusterDir("site-b", "plant", "0123456789"), backup.ClusterDir("site-a", "plant", "abcdef01"),
		backup.ClusterDir("site-a", "plant-01234567", "0123456789"),
	} {
		save(t, volume, other, hour(1))
	}
	save(t, volume, own, hour(4))
	save(t, volume, own, hour(23)) // from a wrong clock
	write(t, volume, own+"/before-the-upgrade.db.age", "")
	write(t, volume, own+"/20260301T010000Z.db.age.copy", "")
	write(t, volume, own+"/20260301T050000Z.db.age", "has no checksum, and must not count")
	newest := save(t, volume, own, hour(6))
	want := slices.Sorted(maps.Keys(files(t, volume)))

	write(t, volume, own+"/.123.db.age.partial", "")
	write(t, volume, own+"/20260301T010000Z.db.age", "")
	save(t, volume, own, hour(2))
	save(t, volume, own, hour(3))
	require.NoError(t, backup.Prune(t.Context(), volume.Settings().Target, own, newest.Time, 2))

	assert.Equal(t, want, slices.Sorted(maps.Keys(files(t, volume))))
}

// Sources lose their data at random, while the clock jumps.
//
// Req: L-07, R-07
func TestBackupsFromBeforeALossStay(t *testing.T) {
	const keep = 2
	for seed := range uint64(testkit.Cases(3, 30)) {
		random := rand.New(rand.NewPCG(seed, 0))
		volume := backuptest.NewVolume(t)
		origin := backup.Origin{Position: 1000}
		now := hour(0)
		var protected []string
		for step := range 12 {
			switch random.IntN(8) {
			case 0:
				origin.ID = fmt.Sprint("restore-", step)
				protected = volume.Names(t)
			case 1:
				origin.Position--
				protected = volume.Names(t)
			default:
				origin.Position += random.Uint64N(3)
			}
			now = now.Add(time.Second).AddDate(random.IntN(5)-1, 0, 0)
			source := func(_ context.Context, w io.Writer) (backup.Origin, error) {
				_, err := w.Write(backuptest.Complete("data"))
				return origin, err
			}
			_, err := backup.Take(t.Context(), volume.Settings(), dir, now, keep, source)
			require.NoError(t, err)
			require.Subset(t, volume.Names(t), protected, "seed %d", seed)
		}
		require.NoError(t, backup.Prune(t.Context(), volume.Settings().Target, dir, now.AddDate(100, 0, 0), keep))
		assert.Subset(t, volume.Names(t), protected, "seed %d", seed)
		assert.LessOrEqual(t, len(volume.Names(t)), len(protected)+keep, "seed %d", seed)
	}
}

// Req: L-07
func TestFetchRefusesChangedBackups(t *testing.T) {
	for name, c := range map[string]struct {
		change func(file string) string
		want   string
	}{
		"cut":      {func(file string) string { return file[:len(file)/2] }, "backup store-1/"},
		"extended": {func(file string) string { return file + "more" }, "backup store-1/"},
		"damaged":  {func(file string) string { return file[:1000] + "damage" + file[1006:] }, "failed to decrypt"},
	} {
		volume := backuptest.NewVolume(t)
		saved := save(t, volume, dir, hour(1))
		write(t, volume, saved.Name, c.change(files(t, volume)[saved.Name]))
		_, err := backup.Fetch(t.Context(), volume.Settings().Target, saved.Name, volume.Identities(), io.Discard)
		assert.ErrorContains(t, err, c.want, name)
	}

	volume := backuptest.NewVolume(t)
	first := save(t, volume, dir, hour(1))
	second := save(t, volume, dir, hour(2))
	write(t, volume, second.Name, files(t, volume)[first.Name])
	_, err := backup.Fetch(t.Context(), volume.Settings().Target, second.Name, volume.Identities(), io.Discard)
	assert.ErrorContains(t, err, "was changed")
	_, err = backup.Fetch(t.Context(), volume.Settings().Target, first.Name, backuptest.NewVolume(t).Identities(), io.Discard)
	assert.ErrorContains(t, err, "cannot decrypt")
}

func s3Secret(t *testing.T, target string) map[string][]byte {
	data := backuptest.NewVolume(t).Secret()
	data[backup.KeyTarget] = []byte(target + "\n")
	data[backup.KeyAccessKeyID] = []byte("hidden-id\n")
	data[backup.KeySecretAccessKey] = []byte("hidden-key\n")
	return data
}

// Req: L-07
func TestIncompleteSettingsAreRefusedWithoutValues(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "ambient")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "ambient")
	for _, c := range [][2]string{
		{backup.KeyRecipients, ""},
		{backup.KeyRecipients, "age1hidden"},
		{backup.KeyRecipients, backuptest.NewVolume(t).Identity.String()},
		{backup.KeyTarget, ""},
		{backup.KeyTarget, "volume"},
		{backup.KeyTarget, "/var/lib/hidden"},
		{backup.KeyTarget, "file:///hidden"},
		{backup.KeyTarget, "https://hidden.example"},
		{backup.KeyTarget, "https:///hidden"},
		{backup.KeyTarget, "https://user:hidden@s3.example/bucket"},
		{backup.KeyTarget, "https://s3.example/bucket/hidden%FF"},
		{backup.KeyTarget, "https://hidden.storage.googleapis.com/bucket"},
		{backup.KeyRegion, "hidden\nhidden"},
		{backup.KeyAccessKeyID, "hidden\nhidden"},
		{backup.KeyAccessKeyID, ""},
		{backup.KeySecretAccessKey, ""},
		{backup.KeyCA, "hidden"},
	} {
		data := s3Secret(t, "https://s3.example/bucket")
		data[c[0]] = []byte(c[1])
		_, err := backup.ParseSettings(data, "")
		require.ErrorContains(t, err, fmt.Sprintf("key %q", c[0]), c[1])
		assert.NotRegexp(t, "hidden|AGE-SECRET", err.Error())
	}
}

// Req: L-07
func TestS3ServerMustBeTrusted(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<Error><Code>AccessDenied</Code><Message>%s</Message></Error>", r.Header.Get("Authorization"))
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	target := server.URL + "/bucket/prefix"
	summary := func(ca []byte) string {
		data := s3Secret(t, target)
		data[backup.KeyCA] = ca
		settings, err := backup.ParseSettings(data, "")
		require.NoError(t, err)
		// The failure of the target also ends a snapshot that waits.
		_, err = backup.Save(t.Context(), settings, dir, hour(1), backuptest.Source(func(ctx context.Context, _ io.Writer) error {
			<-ctx.Done()
			return ctx.Err()
		}))
		var failure *backup.TargetError
		require.ErrorAs(t, err, &failure)
		return failure.Summary
	}

	assert.Contains(t, summary(nil), "the certificate of the S3 server is not trusted")
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	assert.Equal(t, "the S3 server responds with status 403, AccessDenied", summary(ca))
	target = strings.Replace(target, "127.0.0.1", "localhost", 1)
	assert.Contains(t, summary(ca), "subjectAltName")
}
