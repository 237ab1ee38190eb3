package etcd

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
)

const (
	clientSocket = "client.sock"
	// httpSocket serves etcd's /health and /metrics. With a separate socket, gRPC
	// needs no multiplexer, and slow HTTP clients cannot block it
	// (etcd-io/etcd#15402).
	httpSocket = "http.sock"

	// maxSocketPath is the maximum length of sun_path in sockaddr_un on Linux, without
	// the terminating zero.
	maxSocketPath = 107
)

// socketDir is a path of the data directory that is short enough for a socket address.
type socketDir struct {
	path string
	// held keeps /proc/self/fd/N open. It is nil if the path of the data directory itself
	// is short enough.
	held *os.File
}

// openSocketDir returns the socketDir of a data directory. The sockets are always in the
// data directory. If its path is too long, openSocketDir uses a descriptor of this
// process, which leaves no files behind when the process is killed.
func openSocketDir(dataDir string) (*socketDir, error) {
	if len(filepath.Join(dataDir, clientSocket)) <= maxSocketPath {
		return &socketDir{path: dataDir}, nil
	}
	held, err := os.Open(dataDir)
	if err != nil {
		return nil, fmt.Errorf("--data-dir %q: %w", dataDir, err)
	}
	short := fmt.Sprintf("/proc/self/fd/%d", held.Fd())
	if _, err := os.Stat(short); err != nil {
		held.Close()
		return nil, fmt.Errorf("--data-dir %q: the path is %d bytes too long for unix sockets: choose a shorter one",
			dataDir, len(filepath.Join(dataDir, clientSocket))-maxSocketPath)
	}
	return &socketDir{path: short, held: held}, nil
}

func (d *socketDir) join(name string) string { return filepath.Join(d.path, name) }

func (d *socketDir) close() {
	if d.held != nil {
		d.held.Close()
	}
}

// RunningStore returns the address of the embedded store that uses a data directory, for clients in other processes. running is
// false if no server listens. Call release after closing the client.
func RunningStore(dataDir string) (endpoint string, running bool, release func()) {
	dir, err := openSocketDir(dataDir)
	if err != nil {
		return "", false, func() {}
	}
	conn, err := net.Dial("unix", dir.join(clientSocket))
	if err != nil {
		dir.close()
		return "", false, func() {}
	}
	conn.Close()
	return "unix://" + dir.join(clientSocket), true, dir.close
}
