//go:build extended

// Package baremachine tests the plugin's command init with simulated machines. It uses the addresses 127.0.125.0/24.
package baremachine

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

const firstUUID = "4c4c4544-004d-4b10-8056-b4c04f4a3101"

func startMachine(t *testing.T, address, uuid string, trustd *talosnode.Trustd) *talosnode.Node {
	t.Helper()
	number := uuid[len(uuid)-2:]
	node, err := talosnode.Start(talosnode.Options{
		Name: address, Address: address + ":50000", Trustd: trustd,
		Hardware: talosnode.Hardware{
			UUID: uuid, Serial: "SERIAL" + number, Manufacturer: "Example", Product: "Box",
			Links: []talosnode.Link{{Name: "eth0", MAC: "b4:45:06:00:00:" + number}},
			Disks: []talosnode.Disk{
				{Path: "/dev/sda", SizeBytes: 128e9, Serial: "A" + number, Transport: "sata"},
				{Path: "/dev/sdb", SizeBytes: 512e9, Serial: "B" + number, Transport: "sata"},
			},
		},
	})
	require.NoError(t, err)
	t.Cleanup(node.Close)
	return node
}

func binDir(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../../../_local/bin")
	require.NoError(t, err)
	require.FileExists(t, filepath.Join(dir, "kubectl-fieldplane"), "run make build first")
	return dir
}

// shell returns a command that runs in the home directory of a user without a kubeconfig.
func shell(t *testing.T, home, script string) *exec.Cmd {
	t.Helper()
	command := exec.CommandContext(t.Context(), "sh", "-ec", script)
	command.Dir = home
	command.Env = []string{"HOME=" + home, "PATH=" + strings.Join([]string{binDir(t), os.Getenv("PATH")}, ":")}
	return command
}
