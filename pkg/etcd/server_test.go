package etcd

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/storage/datadir"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

func startServer(t *testing.T, opts Options) *Server {
	t.Helper()
	s, err := Start(deadline(t, time.Minute), opts)
	require.NoError(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		assert.NoError(t, s.Close(ctx))
	})
	return s
}

func putAndGet(t *testing.T, endpoint, value string) {
	t.Helper()
	client := newClient(t, endpoint)
	ctx := deadline(t, time.Minute)
	_, err := client.Put(ctx, "key", value)
	require.NoError(t, err)
	response, err := client.Get(ctx, "key")
	require.NoError(t, err)
	require.Equal(t, value, string(response.Kvs[0].Value))
}

// Req: A-02
func TestDataSurvivesRestart(t *testing.T) {
	t.Parallel()
	dataDir := filepath.Join(t.TempDir(), "store")
	for round := range 3 {
		s := startServer(t, Options{DataDir: dataDir})
		client := newClient(t, s.Endpoint())
		ctx := deadline(t, time.Minute)
		_, err := client.Put(ctx, fmt.Sprintf("round-%d", round), "")
		require.NoError(t, err)
		response, err := client.Get(ctx, "round-", clientv3.WithPrefix(), clientv3.WithCountOnly())
		require.NoError(t, err)
		require.Equal(t, int64(round)+1, response.Count, round)
		require.NoError(t, client.Close())
		require.NoError(t, s.Close(ctx))
		_, open := <-s.Err()
		require.False(t, open, "Close must not report an error of etcd")
	}
}

// Req: A-02
func TestOnlyOwnerCanReachStore(t *testing.T) {
	dataDir := filepath.Join(t.TempDir(), "store")
	makeDir(t, dataDir, 0o755)
	before := listening(t)
	s := startServer(t, Options{DataDir: dataDir})
	putAndGet(t, s.Endpoint(), "value")

	info, err := os.Stat(dataDir)
	require.NoError(t, err)
	assert.EqualValues(t, 0o700, info.Mode().Perm())
	sockets := 0
	require.NoError(t, filepath.WalkDir(dataDir, func(path string, entry fs.DirEntry, err error) error {
		if entry.Type() == fs.ModeSocket {
			sockets++
		}
		return err
	}))
	assert.Equal(t, 2, sockets, "want the client's and the one of /health and /metrics")
	inside := 0
	for socket := range listening(t) {
		switch {
		case strings.Contains(socket, dataDir):
			inside++
		case !before[socket]:
			t.Errorf("the store also listens at %q, outside its data directory", socket)
		}
	}
	assert.Equal(t, sockets, inside)
}

// listening returns this process's TCP sockets in state LISTEN and its named
// unix sockets, including abstract ones.
func listening(t *testing.T) map[string]bool {
	t.Helper()
	mine := map[string]bool{}
	fds, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Skipf("no /proc here: %v", err)
	}
	for _, fd := range fds {
		link, _ := os.Readlink("/proc/self/fd/" + fd.Name())
		if inode, ok := strings.CutPrefix(link, "socket:["); ok {
			mine[strings.TrimSuffix(inode, "]")] = true
		}
	}
	found := map[string]bool{}
	for _, table := range []struct {
		file                string
		inode, state, named int
		listen              string
	}{
		{file: "/proc/self/net/tcp", inode: 9, state: 3, named: 1, listen: "0A"},
		{file: "/proc/self/net/tcp6", inode: 9, state: 3, named: 1, listen: "0A"},
		{file: "/proc/self/net/unix", inode: 6, state: 3, named: 7, listen: "00010000"},
	} {
		data, err := os.ReadFile(table.file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		require.NoError(t, err)
		for _, line := range strings.Split(string(data), "\n")[1:] {
			fields := strings.Fields(line)
			if len(fields) > table.named && mine[fields[table.inode]] && fields[table.state] == table.listen {
				found[table.file+" "+fields[table.named]] = true
			}
		}
	}
	return found
}

// Req
func TestSecondProcessCannotUseDataDirectory(t *testing.T) {
	t.Parallel()
	dataDir := filepath.Join(t.TempDir(), "store")
	first := startChild(t, dataDir, nil)
	old := newClient(t, first.endpoint)
	_, err := old.Put(deadline(t, time.Minute), "key", "before")
	require.NoError(t, err)

	_, err = Start(deadline(t, time.Minute), Options{DataDir: dataDir})

	var inUse *DataDirInUseError
	require.ErrorAs(t, err, &inUse)
	for _, part := range []string{fmt.Sprintf("pid %d on host ", first.cmd.Process.Pid), dataDir, "--data-dir"} {
		assert.ErrorContains(t, err, part)
	}
	// Use a new connection, because an existing one would survive the loss of the
	// socket.
	putAndGet(t, first.endpoint, "after")
	_, err = old.Put(deadline(t, time.Minute), "key", "after")
	require.NoError(t, err)

	first.stop(t)
	putAndGet(t, startServer(t, Options{DataDir: dataDir}).Endpoint(), "next")
}

// Req: A-02
func TestDataDirectoryCanHaveLongPath(t *testing.T) {
	temp := filepath.Join(t.TempDir(), "tmp")
	makeDir(t, temp, 0o700)
	t.Setenv("TMPDIR", temp)
	dataDir := filepath.Join(t.TempDir(), strings.Repeat("a-long-name/", 12), "store")
	require.Greater(t, len(filepath.Join(dataDir, clientSocket)), maxSocketPath, "the path of the test is too short")

	s := startServer(t, Options{DataDir: dataDir})

	putAndGet(t, s.Endpoint(), "value")
	info, err := os.Stat(filepath.Join(dataDir, clientSocket))
	require.NoError(t, err, "the socket is not in the data directory")
	assert.Equal(t, fs.ModeSocket, info.Mode().Type(), "the socket is not in the data directory")
	left, err := os.ReadDir(temp)
	require.NoError(t, err)
	assert.Empty(t, left)
}

// Req: A-02
func TestUnexpectedEndIsReported(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		end  func(s *Server)
	}{
		{name: "listener closed", end: func(s *Server) { s.etcd.Clients[0].Close(); s.etcd.Clients[1].Close() }},
		{name: "raft loop stopped", end: func(s *Server) { s.etcd.Server.HardStop() }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := startServer(t, Options{DataDir: filepath.Join(t.TempDir(), "store")})
			tc.end(s)
			require.Error(t, testkit.Receive(t, time.Minute, s.Err(), "an error of the store"))
		})
	}
}

// Req: A-02
func TestCloseDoesNotWaitForWatches(t *testing.T) {
	t.Parallel()
	s := startServer(t, Options{DataDir: filepath.Join(t.TempDir(), "store")})
	watch := newClient(t, s.Endpoint()).Watch(deadline(t, time.Minute), "key", clientv3.WithCreatedNotify())
	require.True(t, (<-watch).Created, "the watch was not created")
	begin := time.Now()
	require.NoError(t, s.Close(deadline(t, time.Minute)))
	assert.LessOrEqual(t, time.Since(begin), 30*time.Second)
}

// Req: A-02
func TestLockOfEarlierVersionsIsRespected(t *testing.T) {
	t.Parallel()
	dataDir := t.TempDir()
	file, err := os.Create(filepath.Join(dataDir, lockFile))
	require.NoError(t, err)
	defer file.Close()
	flock := func(how int) error { return syscall.Flock(int(file.Fd()), how|syscall.LOCK_NB) }
	require.NoError(t, flock(syscall.LOCK_EX))
	inUse := &DataDirInUseError{DataDir: dataDir, Holder: "another process"}
	_, err = lockDataDir(dataDir)
	assert.Equal(t, inUse, err)
	assert.Equal(t, inUse, checkNotInUse(dataDir))

	require.NoError(t, flock(syscall.LOCK_UN))
	lock, err := lockDataDir(dataDir)
	require.NoError(t, err)
	assert.ErrorIs(t, flock(syscall.LOCK_EX), syscall.EWOULDBLOCK)
	require.NoError(t, unlockDataDir(lock))
	assert.NoError(t, flock(syscall.LOCK_EX))
}

// Req: A-02
func TestStartEndsWithContextIfDatabaseIsLocked(t *testing.T) {
	t.Parallel()
	dataDir := filepath.Join(t.TempDir(), "store")
	require.NoError(t, startServer(t, Options{DataDir: dataDir}).Close(t.Context()))
	database, err := os.Open(filepath.Join(dataDir, databaseFile))
	require.NoError(t, err)
	defer database.Close()
	require.NoError(t, syscall.Flock(int(database.Fd()), syscall.LOCK_EX|syscall.LOCK_NB))

	_, err = Start(deadline(t, time.Second), Options{DataDir: dataDir})
	require.ErrorIs(t, err, context.DeadlineExceeded)

	require.NoError(t, database.Close())
	for ctx := deadline(t, time.Minute); ; {
		s, err := Start(ctx, Options{DataDir: dataDir})
		if _, ok := errors.AsType[*DataDirInUseError](err); ok {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		require.NoError(t, err)
		require.NoError(t, s.Close(ctx))
		return
	}
}

// Req: A-02
func TestRestartRecoversSpaceOfFullStore(t *testing.T) {
	t.Parallel()
	opts := Options{DataDir: filepath.Join(t.TempDir(), "store"), QuotaBytes: 1 << 20}
	s := startServer(t, opts)
	require.NoError(t, s.Check())
	client := newClient(t, s.Endpoint())
	ctx := deadline(t, time.Minute)
	value := strings.Repeat("v", 128<<10)
	var err error
	for i := 0; i < 100 && err == nil; i++ {
		// Write only one key, so that the history fills the store.
		_, err = client.Put(ctx, "key", value)
		// etcd compares its quota with the size at the last commit, and a fast machine can finish all writes before the next one.
		s.etcd.Server.Backend().ForceCommit()
	}
	require.ErrorIs(t, err, rpctypes.ErrNoSpace)
	for s.Check() == nil && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	require.ErrorContains(t, s.Check(), "quota of 1048576 bytes", "the check does not report the quota")
	require.NoError(t, client.Close())
	require.NoError(t, s.Close(ctx))

	s = startServer(t, opts)
	require.NoError(t, s.Check())
	putAndGet(t, s.Endpoint(), "there is room")
}

// Req: A-02
func TestSnapshotContainsStoreAndChecksum(t *testing.T) {
	t.Parallel()
	s := startServer(t, Options{DataDir: filepath.Join(t.TempDir(), "store")})
	putAndGet(t, s.Endpoint(), "value-in-the-snapshot")
	var out bytes.Buffer
	require.NoError(t, s.Snapshot(deadline(t, time.Minute), &out))
	require.Greater(t, out.Len(), sha256.Size)
	data := out.Bytes()[:out.Len()-sha256.Size]
	sum := out.Bytes()[out.Len()-sha256.Size:]
	checksum := sha256.Sum256(data)
	assert.Equal(t, sum, checksum[:], "the checksum does not match")
	assert.True(t, bytes.Contains(data, []byte("value-in-the-snapshot")), "a written value is missing")
}

// Req: I-15. A start reads these writes into memory.
func TestStartReplaysFewWrites(t *testing.T) {
	t.Parallel()
	dataDir := filepath.Join(t.TempDir(), "store")
	ctx := deadline(t, time.Minute)
	s, err := start(ctx, Options{DataDir: dataDir}, func(cfg *embed.Config) { cfg.UnsafeNoFsync = true })
	require.NoError(t, err)
	client := newClient(t, s.Endpoint())
	for range 1637 {
		_, err := client.Put(ctx, "key", "value")
		require.NoError(t, err)
	}
	require.NoError(t, client.Close())
	require.NoError(t, s.Close(ctx))

	first, last, err := readWAL(datadir.ToWALDir(dataDir))
	require.NoError(t, err)
	assert.LessOrEqual(t, last-first, uint64(200))
}
