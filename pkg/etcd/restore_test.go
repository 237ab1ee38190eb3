package etcd

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

const objects = "/fieldplane"

func restoreOf(snapshot, dataDir string) RestoreOptions {
	return RestoreOptions{Snapshot: snapshot, DataDir: dataDir, Prefix: objects, Mark: Mark{ID: "restore-1", RestoredAt: noon}}
}

// snapshotOf returns a snapshot of a store that contains key=value. The store continued to write after the snapshot.
func snapshotOf(t *testing.T) (path string, info SnapshotInfo) {
	t.Helper()
	s := startServer(t, Options{DataDir: filepath.Join(t.TempDir(), "store")})
	putAndGet(t, s.Endpoint(), "value")
	path = filepath.Join(t.TempDir(), "snapshot.db")
	info, err := SaveSnapshot(deadline(t, time.Minute), s.Snapshot, path)
	require.NoError(t, err)
	require.NoError(t, s.Close(deadline(t, time.Minute)))
	return path, info
}

func copyOf(t *testing.T, path string, change func([]byte) []byte) string {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	changed := filepath.Join(t.TempDir(), "changed.db")
	require.NoError(t, os.WriteFile(changed, change(data), 0o600))
	return changed
}

// tree returns the sizes of all files below a directory.
func tree(t *testing.T, dir string) map[string]int64 {
	t.Helper()
	files := map[string]int64{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if entry.Type().IsRegular() {
			files[path] = info.Size()
		} else {
			files[path] = -1
		}
		return err
	}))
	return files
}

// Req: A-02
func TestRestoredStoreHasContentsAndHigherRevision(t *testing.T) {
	t.Parallel()
	dataDir := filepath.Join(t.TempDir(), "store")
	s := startServer(t, Options{DataDir: dataDir})
	client := newClient(t, s.Endpoint())
	ctx := deadline(t, time.Minute)
	before, err := client.Put(ctx, "/fieldplane/kept", "as of the snapshot")
	require.NoError(t, err)
	_, err = client.Put(ctx, "/fieldplane/deleted later", "")
	require.NoError(t, err)

	// Another process takes the snapshot through the socket.
	endpoint, running, closed := RunningStore(dataDir)
	defer closed()
	require.True(t, running, "the running server is not detected")
	path := filepath.Join(t.TempDir(), "snapshot.db")
	saved, err := SaveSnapshot(ctx, StreamFrom(newClient(t, endpoint)), path)
	require.NoError(t, err)
	assert.Equal(t, before.Header.Revision+1, saved.Revision)
	assert.Equal(t, 2, saved.Keys)
	assert.Len(t, saved.SHA256, 64)

	_, err = client.Put(ctx, "/fieldplane/kept", "changed")
	require.NoError(t, err)
	_, err = client.Delete(ctx, "/fieldplane/deleted later")
	require.NoError(t, err)
	last, err := client.Put(ctx, "/fieldplane/made later", "")
	require.NoError(t, err)
	require.NoError(t, client.Close())
	require.NoError(t, s.Close(ctx))
	_, running, _ = RunningStore(dataDir)
	assert.False(t, running, "a stopped server counts as running")

	opts := restoreOf(path, dataDir)
	opts.SetAside = true
	restored, err := Restore(ctx, opts)
	require.NoError(t, err)
	assert.Greater(t, restored.Revision, last.Header.Revision)
	assert.Equal(t, saved, restored.Snapshot)
	assert.Equal(t, filepath.Join(dataDir, "member.20260301T120000Z"), restored.SetAside)
	_, err = os.Stat(filepath.Join(restored.SetAside, "wal"))
	assert.NoError(t, err)
	info, err := os.Stat(dataDir)
	require.NoError(t, err)
	assert.EqualValues(t, 0o700, info.Mode().Perm())

	s = startServer(t, Options{DataDir: dataDir})
	client = newClient(t, s.Endpoint())
	got, err := client.Get(ctx, "/fieldplane/", clientv3.WithPrefix())
	require.NoError(t, err)
	var held []string
	for _, kv := range got.Kvs {
		held = append(held, string(kv.Key)+"="+string(kv.Value))
	}
	assert.Equal(t, []string{"/fieldplane/deleted later=", "/fieldplane/kept=as of the snapshot"}, held)
	assert.GreaterOrEqual(t, got.Header.Revision, restored.Revision)

	t.Run("old watches must start again", func(t *testing.T) {
		for _, from := range []int64{before.Header.Revision, last.Header.Revision, last.Header.Revision + 1} {
			response, open := <-client.Watch(deadline(t, time.Minute), "/fieldplane/", clientv3.WithPrefix(), clientv3.WithRev(from))
			assert.True(t, open, "from %d", from)
			assert.ErrorIs(t, response.Err(), rpctypes.ErrCompacted, "from %d", from)
		}
	})
	t.Run("mark stays until it is removed", func(t *testing.T) {
		marks := NewMarks(client, objects)
		mark, err := marks.Read(ctx)
		require.NoError(t, err)
		require.NotNil(t, mark)
		require.Equal(t, "restore-1", mark.ID)
		require.True(t, mark.RestoredAt.Equal(noon), mark)
		require.Equal(t, restored.Revision, mark.Revision)
		for _, kv := range got.Kvs {
			assert.Less(t, kv.ModRevision, mark.Revision, "%s has revision %d, and the mark has %d", kv.Key, kv.ModRevision, mark.Revision)
		}
		require.NoError(t, marks.Remove(ctx, *mark))
		last, err := marks.LastID(ctx)
		require.NoError(t, err)
		assert.Equal(t, "restore-1", last)
		mark, err = marks.Read(ctx)
		require.NoError(t, err)
		assert.Nil(t, mark)
	})
	t.Run("restored store can be restored again", func(t *testing.T) {
		opts := restoreOf(path, filepath.Join(t.TempDir(), "again"))
		opts.RevisionBump = 1
		again, err := Restore(ctx, opts)
		require.NoError(t, err)
		assert.Greater(t, again.Revision, saved.Revision)
		assert.Empty(t, again.SetAside)
	})
}

// Req: A-02
func TestRemoveKeepsNewerMark(t *testing.T) {
	t.Parallel()
	s := startServer(t, Options{DataDir: filepath.Join(t.TempDir(), "store")})
	client := newClient(t, s.Endpoint())
	ctx := deadline(t, time.Minute)
	marks := NewMarks(client, objects)
	first, err := marks.Set(ctx, Mark{ID: "first", RestoredAt: noon})
	require.NoError(t, err)
	_, err = marks.Set(ctx, Mark{ID: "second", RestoredAt: noon})
	require.NoError(t, err)
	assert.Error(t, marks.Remove(ctx, first), "the first mark was removed, and the second with it")
	mark, err := marks.Read(ctx)
	require.NoError(t, err)
	require.NotNil(t, mark)
	assert.Equal(t, "second", mark.ID)
	// Other prefixes in the same etcd have their own mark.
	mark, err = NewMarks(client, "/other").Read(ctx)
	require.NoError(t, err)
	assert.Nil(t, mark)
	// An unreadable mark also means that the store was restored.
	_, err = client.Put(ctx, "/fieldplane.restored", "yes")
	require.NoError(t, err)
	mark, err = marks.Read(ctx)
	require.NoError(t, err)
	require.NotNil(t, mark)
	assert.NotEmpty(t, mark.ID)
	assert.NotZero(t, mark.Revision)
}

// Req: A-02
func TestInvalidSnapshotsAreRefused(t *testing.T) {
	t.Parallel()
	good, _ := snapshotOf(t)
	dataDir := filepath.Join(t.TempDir(), "store")
	s := startServer(t, Options{DataDir: dataDir})
	putAndGet(t, s.Endpoint(), "value")
	require.NoError(t, s.Close(deadline(t, time.Minute)))
	before := tree(t, dataDir)
	for name, broken := range map[string]string{
		"truncated":           copyOf(t, good, func(b []byte) []byte { return b[:len(b)-1000] }),
		"truncated at a page": copyOf(t, good, func(b []byte) []byte { return b[:len(b)/2/4096*4096+sha256.Size] }),
		"checksum missing":    copyOf(t, good, func(b []byte) []byte { return b[:len(b)-sha256.Size] }),
		"one bit changed":     copyOf(t, good, func(b []byte) []byte { b[len(b)/2] ^= 1; return b }),
		"checksum changed":    copyOf(t, good, func(b []byte) []byte { b[len(b)-1] ^= 1; return b }),
		"empty":               copyOf(t, good, func([]byte) []byte { return nil }),
		"only a checksum":     copyOf(t, good, func(b []byte) []byte { return b[:sha256.Size] }),
		"another file": copyOf(t, good, func([]byte) []byte {
			text := []byte(strings.Repeat("x", 4096))
			sum := sha256.Sum256(text)
			return append(text, sum[:]...)
		}),
		"directory": t.TempDir(),
		"absent":    filepath.Join(t.TempDir(), "absent.db"),
	} {
		t.Run(name, func(t *testing.T) {
			info, err := CheckSnapshot(broken)
			assert.Error(t, err, "have %+v, want the snapshot refused", info)
			absent := filepath.Join(t.TempDir(), "store")
			_, err = Restore(deadline(t, time.Minute), restoreOf(broken, absent))
			assert.Error(t, err, "the snapshot was restored, want an error")
			_, err = os.Lstat(absent)
			assert.ErrorIs(t, err, fs.ErrNotExist, "the directory was created")

			// An existing store stays unchanged, even with SetAside.
			opts := restoreOf(broken, dataDir)
			opts.SetAside = true
			_, err = Restore(deadline(t, time.Minute), opts)
			assert.Error(t, err, "the snapshot was restored over a store, want an error")
			assert.Equal(t, fmt.Sprint(before), fmt.Sprint(tree(t, dataDir)))
		})
	}
}

// Req
func TestRestoreRefusesUsedDirectories(t *testing.T) {
	t.Parallel()
	snapshot, _ := snapshotOf(t)
	for _, tc := range []struct {
		name     string
		setAside bool
		fill     func(t *testing.T, dataDir string)
		says     []string
	}{
		{name: "directory with a store", fill: aStore, says: []string{"already contains a store", "--set-aside"}},
		{name: "directory with other files", fill: otherFiles, says: []string{"contains other files", "thesis.txt"}},
		{
			name:     "directory with other files and SetAside",
			setAside: true,
			fill:     otherFiles,
			says:     []string{"contains other files", "thesis.txt"},
		},
		{name: "directory of a running server", setAside: true, fill: func(t *testing.T, dataDir string) {
			startChild(t, dataDir, nil)
		}, says: []string{"is in use by pid", "stop that server first"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dataDir := filepath.Join(t.TempDir(), "store")
			tc.fill(t, dataDir)
			before := tree(t, dataDir)
			opts := restoreOf(snapshot, dataDir)
			opts.SetAside = tc.setAside
			_, err := Restore(deadline(t, time.Minute), opts)
			for _, text := range tc.says {
				assert.ErrorContains(t, err, text)
			}
			assert.Equal(t, fmt.Sprint(before), fmt.Sprint(tree(t, dataDir)))
		})
	}
}

func aStore(t *testing.T, dataDir string) {
	t.Helper()
	s := startServer(t, Options{DataDir: dataDir})
	putAndGet(t, s.Endpoint(), "value")
	require.NoError(t, s.Close(deadline(t, time.Minute)))
}

func otherFiles(t *testing.T, dataDir string) {
	t.Helper()
	makeDir(t, dataDir, 0o755)
	require.NoError(t, os.WriteFile(filepath.Join(dataDir, "thesis.txt"), []byte("my only copy"), 0o600))
}

// Req: A-02. After a power failure between the two renamings there is no store. A start must not create an empty one.
func TestStartAfterInterruptedRestoreFails(t *testing.T) {
	t.Parallel()
	snapshot, _ := snapshotOf(t)
	dataDir := filepath.Join(t.TempDir(), "store")
	aStore(t, dataDir)
	aside := filepath.Join(dataDir, "member.20260101T000000Z")
	require.NoError(t, os.Rename(filepath.Join(dataDir, memberDir), aside))
	makeDir(t, filepath.Join(dataDir, stagingDir), 0o700)

	_, err := Start(deadline(t, time.Minute), Options{DataDir: dataDir})
	require.ErrorContains(t, err, "a restore was interrupted")
	t.Run("repeated restore", func(t *testing.T) {
		_, err := Restore(deadline(t, time.Minute), restoreOf(snapshot, dataDir))
		require.NoError(t, err)
		putAndGet(t, startServer(t, Options{DataDir: dataDir}).Endpoint(), "value")
		_, err = os.Stat(aside)
		assert.NoError(t, err)
	})
}

// Req: A-02
func TestSnapshotNeverReplacesFile(t *testing.T) {
	t.Parallel()
	path, _ := snapshotOf(t)
	before, err := os.ReadFile(path)
	require.NoError(t, err)
	s := startServer(t, Options{DataDir: filepath.Join(t.TempDir(), "store")})
	_, err = SaveSnapshot(deadline(t, time.Minute), s.Snapshot, path)
	assert.ErrorContains(t, err, "already exists")
	after, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, string(before), string(after), "the file was replaced")

	// An interrupted snapshot leaves no files behind.
	dir := t.TempDir()
	ended, end := context.WithCancel(t.Context())
	end()
	_, err = SaveSnapshot(ended, s.Snapshot, filepath.Join(dir, "snapshot.db"))
	assert.Error(t, err, "the snapshot was saved after its timeout")
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Empty(t, left)
}
