// Package postgrestest runs Debian's PostgreSQL for tests.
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
	s.run(t, "initdb", "--pgdata=data", "--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C", "--no-sync")
	s.Start(t)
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
	s.process = s.command("postgres", "-D", "data", "-k", s.dir, "-c", "listen_addresses=", "-c", "fsync=off")
	require.NoError(t, s.process.Start())
	testkit.Eventually(t, "PostgreSQL accepts connections", func() bool {
		return s.command("pg_isready", "--host="+s.dir, "--username=postgres").Run() == nil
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
