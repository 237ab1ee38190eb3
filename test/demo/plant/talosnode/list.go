package talosnode

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
)

// List lists only etcd's data directory, which is empty on a control plane without an etcd.
func (a *apidAPI) List(req *machineapi.ListRequest, stream grpc.ServerStreamingServer[machineapi.FileInfo]) error {
	root := strings.TrimSuffix(req.GetRoot(), "/")

	entries := a.node.etcdData()
	if root != constants.EtcdDataPath || len(entries) == 0 {
		return &fs.PathError{Op: "lstat", Path: root, Err: syscall.ENOENT}
	}

	var failed error

	for _, name := range entries {
		failed = errors.Join(failed, stream.Send(&machineapi.FileInfo{
			Name: strings.TrimSuffix(root+"/"+name, "/."), RelativeName: name, IsDir: true, Mode: uint32(fs.ModeDir | 0o700),
		}))
	}

	return failed
}

// etcdData returns the entries of etcd's data directory, including the directory itself. It returns nil if the
// directory does not exist, as on a worker, during the installation and early in the boot.
func (n *Node) etcdData() []string {
	n.mu.Lock()
	defer n.mu.Unlock()

	switch {
	case !n.system.booted || n.controlPlaneLocked("") != nil:
		return nil
	case n.options.Trustd.isMember(n):
		return []string{".", "member"}
	default:
		return []string{"."}
	}
}
