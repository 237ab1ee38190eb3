package etcd

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.uber.org/zap"

	"github.com/fieldplane/fieldplane/pkg/util/atomicfile"
)

// diskSector is the sector size: the size of a database is a multiple of it. The checksum follows the database.
const diskSector = 512

// SnapshotInfo describes a snapshot file.
type SnapshotInfo struct {
	// Revision is the revision of the store.
	Revision int64
	// Keys is the number of keys in the store.
	Keys int
	// Size is the size of the file in bytes. SHA256 is the hash of the database in hexadecimal.
	Size   int64
	SHA256 string
}

// Stream writes a snapshot, followed by its SHA-256.
type Stream func(ctx context.Context, w io.Writer) error

// StreamFrom returns a Stream that reads the snapshot from the first endpoint of the client that responds.
func StreamFrom(client *clientv3.Client) Stream {
	return func(ctx context.Context, w io.Writer) error {
		response, err := client.SnapshotWithVersion(ctx)
		if err != nil {
			return fmt.Errorf("snapshot: %w", err)
		}
		defer response.Snapshot.Close()
		if _, err := io.Copy(w, response.Snapshot); err != nil {
			return fmt.Errorf("snapshot: %w", err)
		}
		return nil
	}
}

// SaveSnapshot writes a snapshot to a new file. The file appears only after the snapshot is complete, synced to the disk and
// verified by CheckSnapshot.
func SaveSnapshot(ctx context.Context, stream Stream, path string) (info SnapshotInfo, err error) {
	options := atomicfile.Options{Pattern: "." + filepath.Base(path) + ".*.partial", SyncFile: true, SyncDir: true}
	err = atomicfile.Write(path, options, func(file *os.File) (err error) {
		if err := stream(ctx, file); err != nil {
			return err
		}
		if info, err = CheckSnapshot(file.Name()); err != nil {
			return err
		}
		if _, err := os.Lstat(path); err == nil {
			return fmt.Errorf("%s already exists: choose another file", path)
		}
		return nil
	})
	return info, err
}

// CheckSnapshot verifies the format, the checksum and the database of a snapshot file.
func CheckSnapshot(path string) (SnapshotInfo, error) {
	file, err := os.Open(path)
	if err != nil {
		return SnapshotInfo{}, err
	}
	defer file.Close()
	stat, err := file.Stat()
	if err != nil {
		return SnapshotInfo{}, err
	}
	database := stat.Size() - sha256.Size
	hasWholeSectors := database > 0 && database%diskSector == 0
	if !stat.Mode().IsRegular() || !hasWholeSectors {
		return SnapshotInfo{}, fmt.Errorf("%s is not a complete snapshot: a snapshot ends with its checksum", path)
	}
	hash := sha256.New()
	if _, err := io.CopyN(hash, file, database); err != nil {
		return SnapshotInfo{}, err
	}
	want, err := io.ReadAll(file)
	if err != nil {
		return SnapshotInfo{}, err
	}
	if have := hash.Sum(nil); !bytes.Equal(have, want) {
		return SnapshotInfo{}, fmt.Errorf("%s is damaged: its SHA-256 is %x, but should be %x", path, have, want)
	}
	status, err := snapshot.NewV3(zap.NewNop()).Status(path)
	if err != nil {
		return SnapshotInfo{}, fmt.Errorf("%s is not a snapshot of an etcd: %w", path, err)
	}
	return SnapshotInfo{Revision: status.Revision, Keys: status.TotalKey, Size: stat.Size(), SHA256: hex.EncodeToString(want)}, nil
}
