package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"sync"
	"time"

	"filippo.io/age"

	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// errSnapshotFailed is the error that the upload reads from its pipe after the snapshot has failed. The snapshot's own error is not passed
// on, because it could be io.ErrUnexpectedEOF. The upload to S3 treats that error as a normal end, and would store a truncated file.
var errSnapshotFailed = errors.New("the snapshot failed")

// Take saves a backup, and deletes all but the newest keep backups. Backups from before data loss or a restore are never deleted: see
// origin.go. If only the deletion fails, Take returns both the backup and an error.
func Take(ctx context.Context, settings Settings, dir string, now time.Time, keep int, source Source) (*Backup, error) {
	saved, err := Save(ctx, settings, dir, now, source)
	if _, ofTarget := errors.AsType[*TargetError](err); ofTarget {
		// Prune even after this failure: the target may be full, and a user who lowers keep must be able to free space.
		_ = Prune(ctx, settings.Target, dir, now, keep)
	}
	if err != nil {
		return nil, err
	}
	if err := Prune(ctx, settings.Target, dir, now, keep); err != nil {
		return &saved, fmt.Errorf("cannot delete old backups: %w", err)
	}
	return &saved, nil
}

// Save encrypts a snapshot and stores it in a directory of the target. The backup appears only if the snapshot is complete. Save holds only
// a part of it in memory, and writes no plain text. It returns either a *TargetError or an error of the snapshot.
func Save(ctx context.Context, settings Settings, dir string, now time.Time, source Source) (Backup, error) {
	name := nameOf(dir, now)
	at, ok := timeOf(name)
	if !ok {
		return Backup{}, fmt.Errorf("%q is not a name for a backup", name)
	}
	// Two goroutines work at the ends of a pipe:
	//
	//	this one:    source → encryption → pipe (and the hash and size of the encrypted file)
	//	the upload:  pipe → target
	//
	// A failure on either side closes the pipe, and so ends the other side.
	snapshotCtx, cancel := context.WithCancel(ctx)
	defer cancel()

	reader, writer := io.Pipe()
	var (
		upload    sync.WaitGroup
		targetErr error
	)
	upload.Go(func() {
		if caught := panics.Try(func() { targetErr = settings.Target.put(ctx, name, reader) }); caught != nil {
			targetErr = &TargetError{Summary: "the client of the target failed", Cause: caught}
		}
		reader.Close()
		cancel()
	})
	hash := sha256.New()
	var size counter
	var origin Origin
	snapshot := func(ctx context.Context, w io.Writer) (err error) {
		origin, err = source(ctx, w)
		return err
	}
	snapshotErr := func() error {
		// After an error or a panic, make the upload fail. After a success this has no effect, because the writer is already closed.
		defer writer.CloseWithError(errSnapshotFailed)
		if err := encrypt(snapshotCtx, io.MultiWriter(writer, hash, &size), settings.Recipients, snapshot); err != nil {
			return err
		}
		return writer.Close()
	}()
	upload.Wait()
	// One failure usually gives both sides an error. Report the side that has caused it.
	switch {
	case targetErr != nil && !errors.Is(targetErr, errSnapshotFailed):
		return Backup{}, targetErr
	case snapshotErr != nil:
		return Backup{}, snapshotErr
	}

	checksum := hex.EncodeToString(hash.Sum(nil))
	// Writing the checksum file completes the backup, and Prune may then delete older ones. So call noteOrigin first, which protects them
	// if data was lost since.
	err := noteOrigin(ctx, settings.Target, dir, origin)
	if err == nil {
		err = settings.Target.put(ctx, name+checksumSuffix, strings.NewReader(checksum+"  "+path.Base(name)+"\n"))
	}
	if err != nil {
		// Remove the snapshot, so that retries do not pile up files. If this fails too, a later Prune removes it.
		_ = settings.Target.remove(ctx, name)
		return Backup{}, err
	}
	return Backup{Name: name, Time: at, Size: int64(size), Checksum: checksum}, nil
}

func encrypt(ctx context.Context, w io.Writer, recipients []age.Recipient, snapshot Snapshot) error {
	plain, err := age.Encrypt(w, recipients...)
	if err != nil {
		return err
	}
	if err := Copy(ctx, plain, snapshot); err != nil {
		return err
	}
	return plain.Close()
}

// counter counts the bytes that are written to it.
type counter int64

func (c *counter) Write(data []byte) (int, error) {
	*c += counter(len(data))
	return len(data), nil
}
