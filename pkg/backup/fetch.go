package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"

	"filippo.io/age"
)

// ReadIdentities reads a file of age-keygen. Its errors contain no part of it.
func ReadIdentities(path string) ([]age.Identity, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	identities, err := age.ParseIdentities(file)
	if err != nil {
		return nil, fmt.Errorf("%s is not an identity file of age-keygen", path)
	}
	return identities, nil
}

// Fetch decrypts a backup, writes its snapshot to w, and returns the checksum of the encrypted file. It verifies that checksum and the
// one of the snapshot. After an error, discard what w has received.
func Fetch(ctx context.Context, target Target, name string, identities []age.Identity, w io.Writer) (checksum string, err error) {
	if _, ok := timeOf(name); !ok {
		return "", fmt.Errorf("%q is not the name of a backup: it must have the form DIRECTORY/TIME%s", name, snapshotSuffix)
	}
	want, err := readChecksum(ctx, target, name)
	if err != nil {
		return "", fmt.Errorf("checksum of backup %s: %w", name, err)
	}
	file, err := target.get(ctx, name)
	if err != nil {
		return "", fmt.Errorf("backup %s: %w", name, err)
	}
	defer file.Close()
	hash := sha256.New()
	plain, err := age.Decrypt(io.TeeReader(file, hash), identities...)
	if err != nil {
		return "", fmt.Errorf("cannot decrypt backup %s: %w", name, err)
	}
	err = Copy(ctx, w, func(_ context.Context, w io.Writer) error {
		_, err := io.Copy(w, plain)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("backup %s: %w", name, err)
	}
	if have := hex.EncodeToString(hash.Sum(nil)); have != want {
		return "", fmt.Errorf("backup %s was changed: its SHA-256 is %s, but should be %q", name, have, want)
	}
	return want, nil
}

func readChecksum(ctx context.Context, target Target, name string) (string, error) {
	file, err := target.get(ctx, name+checksumSuffix)
	if err != nil {
		return "", err
	}
	defer file.Close()
	digits, err := io.ReadAll(io.LimitReader(file, int64(hex.EncodedLen(sha256.Size))))
	return string(digits), err
}
