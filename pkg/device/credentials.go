package device

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
)

// maxCredential is the maximum size of one file: a Secret has at most 1 MiB.
const maxCredential = 1 << 20

// credentialKey matches valid keys of a Secret. They cannot lead out of the directory.
var credentialKey = regexp.MustCompile(`^[A-Za-z0-9_-][A-Za-z0-9._-]{0,252}$`)

// CredentialFiles is the directory at which a Secret with devices' credentials is mounted: one file per key. Files are not cached, so the
// next connection uses their current content.
type CredentialFiles string

// Read returns the current content of the key's file.
func (dir CredentialFiles) Read(key string) ([]byte, error) {
	if dir == "" {
		return nil, fmt.Errorf("--credentials-dir is not set: %w", fs.ErrNotExist)
	}
	if !credentialKey.MatchString(key) {
		return nil, fmt.Errorf("%q is not a valid key of a Secret", key)
	}
	// OpenRoot does not follow links out of the directory. The links that the kubelet makes stay within it.
	root, err := os.OpenRoot(string(dir))
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	info, err := root.Stat(key)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%q is not a regular file", key)
	}
	file, err := root.Open(key)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	data, err := io.ReadAll(io.LimitReader(file, maxCredential+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxCredential {
		return nil, fmt.Errorf("%q is larger than %d bytes", key, maxCredential)
	}
	return data, nil
}
