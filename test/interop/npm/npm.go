// Package npm installs npm packages for interoperability tests.
package npm

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// Install installs the packages of the directory's package-lock.json, unless they are already installed. It does not
// run install scripts.
func Install(directory string) error {
	lock, err := os.Open(filepath.Join(directory, "package-lock.json"))
	if err != nil {
		return err
	}
	defer lock.Close()
	// Tests of several packages call this at the same time, and npm ci first deletes what another test already uses.
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	want, err := io.ReadAll(lock)
	if err != nil {
		return err
	}
	mark := filepath.Join(directory, "node_modules", ".installed")
	if have, err := os.ReadFile(mark); err == nil && bytes.Equal(have, want) {
		return nil
	}
	command := exec.Command("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")
	command.Dir = directory
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("npm ci in %s: %w\n%s", directory, err, output)
	}
	return os.WriteFile(mark, want, 0o644)
}
