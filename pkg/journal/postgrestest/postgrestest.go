// Package postgrestest runs Debian's PostgreSQL and PgBouncer for tests.
package postgrestest

import (
	"bytes"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Server is a PostgreSQL that listens only on a socket in its own directory.
type Server struct {
	binDir, dir string
	// account is nil unless the test runs as root, which PostgreSQL refuses.
	account   *syscall.Credential
	process   *exec.Cmd
	databases atomic.Int64
}

// Start starts a server, and stops it at the end of the test.
func Start(t testing.TB) *Server {
	t.Helper()
	s := newServer(t)
	s.run(t, "initdb", "--pgdata=data", "--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C", "--no-sync")
	// Only the user postgres needs no password.
	rules := "local all,replication postgres trust\nlocal all all scram-sha-256\n"
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "data", "pg_hba.conf"), []byte(rules), 0o600))
	s.Start(t)
	return s
}

// StartStandby starts a standby that replicates this server.
func (s *Server) StartStandby(t testing.TB) *Server {
	t.Helper()
	standby := newServer(t)
	standby.run(t, "pg_basebackup", "--pgdata=data", "--host="+s.dir, "--username=postgres", "--write-recovery-conf",
		"--checkpoint=fast", "--no-sync")
	standby.Start(t)
	return standby
}

// Promote makes a standby the primary. It first waits until it has all data of the previous primary.
func (s *Server) Promote(t testing.TB, previous *Server) {
	t.Helper()
	position := previous.SQL(t, "SELECT pg_current_wal_flush_lsn()")
	testkit.Eventually(t, "the standby has all data", func() bool {
		return s.SQL(t, "SELECT pg_last_wal_replay_lsn() >= '"+position+"'") == "t"
	})
	require.Equal(t, "t", s.SQL(t, "SELECT pg_promote()"))
}

// Demote restarts a primary as a standby that receives nothing.
func (s *Server) Demote(t testing.TB) {
	t.Helper()
	s.Stop(t)
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "data", "standby.signal"), nil, 0o644))
	s.Start(t)
}

// Host returns the directory of the server's socket.
func (s *Server) Host() string { return s.dir }

// SQL runs a statement as the user postgres, and returns its result.
func (s *Server) SQL(t testing.TB, statement string) string {
	t.Helper()
	output, err := s.command("psql", "--no-psqlrc", "--no-align", "--tuples-only", "--host="+s.dir, "--username=postgres",
		"--command="+statement).CombinedOutput()
	require.NoError(t, err, "%s", output)
	return strings.TrimSpace(string(output))
}

// StartPooler starts PgBouncer in transaction mode for all databases of this server, and returns the directory of its socket.
func (s *Server) StartPooler(t testing.TB) (host string) {
	t.Helper()
	pooler := newServer(t)
	// With round robin, consecutive transactions of a client use different connections.
	settings := fmt.Sprintf(`[databases]
* = host=%s user=postgres
[pgbouncer]
unix_socket_dir = %s
listen_port = 5432
auth_type = any
pool_mode = transaction
default_pool_size = 3
server_round_robin = 1
server_login_retry = 1
`, s.dir, pooler.dir)
	// PgBouncer may run as another user.
	require.NoError(t, os.WriteFile(filepath.Join(pooler.dir, "pgbouncer.ini"), []byte(settings), 0o644))
	pooler.binDir = "/usr/sbin"
	pooler.process = pooler.command("pgbouncer", "pgbouncer.ini")
	if err := pooler.process.Start(); err != nil {
		pooler.process = nil
		require.NoError(t, err, "PgBouncer is missing: run hack/prerequisites.sh extended")
	}
	s.waitUntilReady(t, pooler.dir)
	return pooler.dir
}

// newServer prepares the directory and the account of a server, and stops it at the end of the test.
func newServer(t testing.TB) *Server {
	t.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	require.NotEmpty(t, found, "PostgreSQL is missing: run hack/prerequisites.sh extended")
	// Other users cannot enter t.TempDir, and its path may be too long for a socket.
	dir, err := os.MkdirTemp("/tmp", "postgres")
	require.NoError(t, err)
	s := &Server{binDir: filepath.Dir(found[len(found)-1]), dir: dir}
	t.Cleanup(func() {
		s.Stop(t)
		require.NoError(t, os.RemoveAll(dir))
	})
	if os.Getuid() == 0 {
		nobody, err := user.Lookup("nobody")
		require.NoError(t, err)
		uid, _ := strconv.Atoi(nobody.Uid)
		gid, _ := strconv.Atoi(nobody.Gid)
		s.account = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		require.NoError(t, os.Chown(dir, uid, gid))
	}
	return s
}

// NewDatabase creates an empty database, and returns its URL.
func (s *Server) NewDatabase(t testing.TB) string {
	t.Helper()
	name := fmt.Sprint("journal", s.databases.Add(1))
	s.run(t, "createdb", "--host="+s.dir, "--username=postgres", name)
	return "postgres://postgres@/" + name + "?host=" + url.QueryEscape(s.dir)
}

// Dump returns the tables and rows of the database at a URL as SQL.
func (s *Server) Dump(t testing.TB, database string) []byte {
	t.Helper()
	statements, err := s.command("pg_dump", "--no-owner", database).Output()
	require.NoError(t, err)
	return statements
}

// Load creates a database from the result of Dump, and returns its URL.
func (s *Server) Load(t testing.TB, statements []byte) string {
	t.Helper()
	database := s.NewDatabase(t)
	psql := s.command("psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1", database)
	psql.Stdin = bytes.NewReader(statements)
	output, err := psql.CombinedOutput()
	require.NoError(t, err, "%s", output)
	return database
}

// Start starts a stopped server again.
func (s *Server) Start(t testing.TB) {
	t.Helper()
	// A pooler keeps connections to each database.
	s.process = s.command("postgres", "-D", "data", "-k", s.dir, "-c", "listen_addresses=", "-c", "fsync=off", "-c", "max_connections=200")
	require.NoError(t, s.process.Start())
	s.waitUntilReady(t, s.dir)
}

func (s *Server) waitUntilReady(t testing.TB, host string) {
	t.Helper()
	testkit.Eventually(t, "PostgreSQL accepts connections", func() bool {
		return s.command("pg_isready", "--host="+host, "--username=postgres").Run() == nil
	})
}

// Stop ends the server at once, as a crash would.
func (s *Server) Stop(t testing.TB) {
	t.Helper()
	if s.process == nil {
		return
	}
	s.Thaw(t)
	require.NoError(t, s.process.Process.Signal(syscall.SIGQUIT))
	_ = s.process.Wait()
	s.process = nil
}

// Freeze lets all connections hang until Thaw.
func (s *Server) Freeze(t testing.TB) { s.signalAll(t, syscall.SIGSTOP) }

// Thaw ends Freeze.
func (s *Server) Thaw(t testing.TB) { s.signalAll(t, syscall.SIGCONT) }

// signalAll signals the server and its children. Each of them has its own process group.
func (s *Server) signalAll(t testing.TB, signal syscall.Signal) {
	t.Helper()
	require.NoError(t, s.process.Process.Signal(signal))
	files, _ := filepath.Glob("/proc/[0-9]*/status")
	for _, file := range files {
		status, _ := os.ReadFile(file)
		if strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", s.process.Process.Pid)) {
			child, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			// The child may have ended.
			_ = syscall.Kill(child, signal)
		}
	}
}

func (s *Server) command(program string, args ...string) *exec.Cmd {
	command := exec.Command(filepath.Join(s.binDir, program), args...)
	command.Dir = s.dir
	command.SysProcAttr = &syscall.SysProcAttr{Credential: s.account}
	return command
}

func (s *Server) run(t testing.TB, program string, args ...string) {
	t.Helper()
	output, err := s.command(program, args...).CombinedOutput()
	require.NoError(t, err, "%s: %s", program, output)
}
