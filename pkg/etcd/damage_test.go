package etcd

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

const (
	databaseFile = "member/snap/db"
	sampleKeys   = 150
)

// storeFiles has the content of each file of a store, by its path in the data directory.
type storeFiles map[string][]byte

func readStore(t *testing.T, dir string) storeFiles {
	t.Helper()
	files := storeFiles{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), memberDir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[path], err = os.ReadFile(filepath.Join(dir, path))
		}
		return err
	}))
	return files
}

// write returns a new data directory with these files.
func (f storeFiles) write(t *testing.T) string {
	t.Helper()
	tree := fstest.MapFS{}
	for path, data := range f {
		tree[path] = &fstest.MapFile{Data: data}
	}
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, tree))
	return dir
}

func (f storeFiles) named(suffix string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f)), func(path string) bool { return !strings.HasSuffix(path, suffix) })
}

func (f storeFiles) with(path string, data []byte) storeFiles {
	changed := maps.Clone(f)
	changed[path] = data
	return changed
}

func (f storeFiles) without(part string) storeFiles {
	changed := maps.Clone(f)
	maps.DeleteFunc(changed, func(path string, _ []byte) bool { return strings.Contains(path, part) })
	return changed
}

func (f storeFiles) overwritten(path string, offset int, data []byte) storeFiles {
	changed := bytes.Clone(f[path])
	copy(changed[offset:], data)
	return f.with(path, changed)
}

// useStore starts a store, expects a number of keys, adds some, and closes it. It returns the error of the start.
func useStore(t *testing.T, dir string, want, add int) error {
	t.Helper()
	ctx := deadline(t, time.Minute)
	s, err := start(ctx, Options{DataDir: dir}, hurry)
	if err != nil {
		return err
	}
	defer func() { require.NoError(t, s.Close(ctx)) }()
	client := newClient(t, s.Endpoint())
	defer client.Close()
	for i := range add {
		_, err := client.Put(ctx, fmt.Sprintf("key-%d", want+i), strings.Repeat("v", 500))
		require.NoError(t, err)
	}
	response, err := client.Get(ctx, "key-", clientv3.WithPrefix())
	require.NoError(t, err)
	assert.Equal(t, want, len(response.Kvs)-add)
	return nil
}

// refused reports whether a store is refused. If so, it must be unchanged. Otherwise it must be complete and accept writes.
func refused(t *testing.T, files storeFiles) bool {
	t.Helper()
	dir := files.write(t)
	err := useStore(t, dir, sampleKeys, 1)
	if err == nil {
		return false
	}
	var damaged *DamagedError
	require.ErrorAs(t, err, &damaged, "the error must name the file and the command")
	assert.ErrorContains(t, err, "damaged: member/", "the error must name the file and the command")
	assert.ErrorContains(t, err, "snapshot restore FILE --data-dir=", "the error must name the file and the command")
	assert.True(t, maps.EqualFunc(files, readStore(t, dir), bytes.Equal), "the refused store was changed")
	return true
}

// Req: A-02
func TestDamagedStoreIsRefusedUnchanged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, useStore(t, dir, 0, 1))
	recent := readStore(t, dir)
	require.NoError(t, useStore(t, dir, 1, sampleKeys-1))
	store := readStore(t, dir)
	// bbolt extends its file by 16 MiB, which would be slow to copy.
	recent[databaseFile] = recent[databaseFile][:1<<20]
	store[databaseFile] = store[databaseFile][:1<<20]
	logs := store.named(".wal")
	require.GreaterOrEqual(t, len(logs), 3)
	lastLog := logs[len(logs)-1]
	// Records are aligned to 8 bytes, and begin with their length.
	logEnd := (len(bytes.TrimRight(store[lastLog], "\x00")) + 7) / 8 * 8
	tornRecord := []byte{0, 8, 0, 0, 0, 0, 0, 0, 8, 2, 16}

	for _, tc := range []struct {
		name    string
		files   storeFiles
		refused bool
	}{
		{"no log", store.without("/wal/"), true},
		{"no log in a recent store", recent.without("/wal/"), true},
		{"no last log", store.without(lastLog), true},
		{"gap in the log", store.without(logs[1]), true},
		{"empty log", recent.with(logs[0], nil), true},
		{"short log", store.with(lastLog, store[lastLog][:logEnd/2]), true},
		{"changed log", store.overwritten(logs[1], 5000, []byte("something else")), true},
		{"old log", recent.with(databaseFile, store[databaseFile]), true},
		{"no folder snap", store.without("/snap/"), true},
		{"no database", store.without(databaseFile), true},
		{"no database in a recent store", recent.without(databaseFile), true},
		{"empty database", store.with(databaseFile, nil), true},
		{"short database", store.with(databaseFile, store[databaseFile][:5*os.Getpagesize()]), true},
		{"old database", store.with(databaseFile, recent[databaseFile]), true},
		{"intact", store, false},
		{"no raft snapshots", store.without(".snap"), false},
		{"crash during a write", store.overwritten(lastLog, logEnd, tornRecord), false},
		{"copied into a new store", store.with(filepath.Join(memberDir, creatingFile), nil), false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			assert.Equal(t, tc.refused, refused(t, tc.files))
		})
	}

	// Some of this damage hits unused bytes, so both results are right.
	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	for _, path := range store.named("") {
		t.Run("without "+path, func(t *testing.T) { refused(t, store.without(path)) })
		used := len(bytes.TrimRight(store[path], "\x00"))
		for range 1 + used/(16<<10) {
			block := make([]byte, os.Getpagesize())
			offset := random.IntN(used + 1)
			blockOffset := offset - offset%len(block)
			t.Run(fmt.Sprint(path, " at ", offset), func(t *testing.T) {
				refused(t, store.with(path, store[path][:offset]))
				refused(t, store.overwritten(path, blockOffset, block))
				_, _ = source.Read(block)
				refused(t, store.overwritten(path, blockOffset, block))
			})
		}
	}
}

// TestAcknowledgedWritesSurviveKill covers the time after the creation.
//
// Req: A-02
func TestStoreStartsAfterKillDuringCreation(t *testing.T) {
	t.Parallel()
	for _, path := range []string{lockFile, memberDir, "member/snap", databaseFile, "member/wal*", "member/wal", "member/wal/*.tmp"} {
		t.Run(path, func(t *testing.T) {
			dir := t.TempDir()
			server := &child{cmd: exec.Command(os.Args[0])}
			server.cmd.Env = append(os.Environ(), childDataDir+"="+dir)
			_, err := server.cmd.StdinPipe()
			require.NoError(t, err)
			require.NoError(t, server.cmd.Start())
			defer server.kill()
			testkit.Within(time.Minute).Every(100*time.Microsecond).For(t, path, func() bool {
				found, _ := fs.Glob(os.DirFS(dir), path)
				return len(found) > 0
			})
			server.kill()
			startChild(t, dir, nil).kill()
			require.NoError(t, useStore(t, dir, 0, 1))
		})
	}
}
