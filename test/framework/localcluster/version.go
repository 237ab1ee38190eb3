package localcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// versionFile has the version of Kubernetes that has last used the data, such as "1.34". test/build.sh reads it too.
const versionFile = "kubernetes-version"

// recordVersion stores the version of Kubernetes beside the data. It refuses a downgrade, because an older Kubernetes drops the fields
// that it does not know.
func (c *Cluster) recordVersion(ctx context.Context) (err error) {
	if c.version, err = minorVersion(ctx, filepath.Join(c.options.BinDir, "kube-apiserver")); err != nil {
		return err
	}
	file := c.path(versionFile)
	if err := refuseDowngrade(file, c.version); err != nil {
		return err
	}
	// A crash must not leave an empty file.
	if err := os.WriteFile(file+".new", []byte(c.version.String()+"\n"), 0o600); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

// minorVersion returns the version of a Kubernetes binary, without its patch number.
func minorVersion(ctx context.Context, program string) (*version.Version, error) {
	output, err := exec.CommandContext(ctx, program, "--version").Output()
	if err != nil {
		return nil, fmt.Errorf("%s --version: %w (make build builds it)", program, err)
	}
	full, err := version.ParseGeneric(strings.TrimSpace(strings.TrimPrefix(string(output), "Kubernetes ")))
	if err != nil {
		return nil, fmt.Errorf("%s --version: %w", program, err)
	}
	return version.MajorMinor(full.Major(), full.Minor()), nil
}

func refuseDowngrade(file string, next *version.Version) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	last, err := version.ParseGeneric(strings.TrimSpace(string(text)))
	if err != nil {
		return fmt.Errorf("%s must have a version such as %s: %w", file, next, err)
	}
	if next.LessThan(last) {
		return fmt.Errorf("the data in %s needs Kubernetes %s or later, not %s: use a newer one (make build), or start with new data",
			filepath.Dir(file), last, next)
	}
	return nil
}
