package provider

import (
	"cmp"
	"path"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// mount maps a path inside a container to a path on the host. Processes share the
// host's file system, so the provider rewrites paths instead of mounting volumes.
type mount struct {
	containerPath string
	hostPath      string
}

// mountsOf returns a container's mounts. volumeDir returns the directory of a
// volume.
func mountsOf(container *corev1.Container, volumeDir func(name string) string, lookup func(string) (string, bool)) []mount {
	var mounts []mount
	for _, m := range container.VolumeMounts {
		host := volumeDir(m.Name)
		switch {
		case m.SubPath != "":
			host = filepath.Join(host, filepath.FromSlash(m.SubPath))
		case m.SubPathExpr != "":
			host = filepath.Join(host, filepath.FromSlash(expand(m.SubPathExpr, lookup)))
		}
		mounts = append(mounts, mount{containerPath: path.Clean(m.MountPath), hostPath: host})
	}
	// Sort longer paths first, so that a nested mount has precedence.
	slices.SortStableFunc(mounts, func(a, b mount) int { return cmp.Compare(len(b.containerPath), len(a.containerPath)) })
	return mounts
}

const (
	// beforePath contains the characters that can precede a path inside an argument.
	beforePath = "=,:;@ \t\n\"'("
	// afterPath contains the characters that can follow a mount path.
	afterPath = "/,:; \t\n\"')"
)

// rewrite replaces mounted paths in an argument or environment value by their paths
// on the host.
func rewrite(s string, mounts []mount) string {
	var out strings.Builder
	for i := 0; i < len(s); {
		matched := false
		if s[i] == '/' && (i == 0 || strings.IndexByte(beforePath, s[i-1]) >= 0) {
			for _, m := range mounts {
				rest, found := strings.CutPrefix(s[i:], m.containerPath)
				if found && (rest == "" || strings.IndexByte(afterPath, rest[0]) >= 0) {
					out.WriteString(m.hostPath)
					i += len(m.containerPath)
					matched = true
					break
				}
			}
		}
		if !matched {
			out.WriteByte(s[i])
			i++
		}
	}
	return out.String()
}
