package backup

import (
	"context"
	"fmt"
	"io"
	"strings"
)

// Only the newest backups of a directory are retained. That is dangerous after data loss: the scheduled backups of the nearly empty
// database would replace the good backups one by one. This file detects such a loss, and protects the earlier backups.
//
// Each directory has a file named origin-POSITION_ID, which describes the database at the newest backup. For example, after origin-900_a, a
// backup with position 950 and ID a is normal. Position 20 or ID b means that the database was lost or restored. The values are in the name
// of the file, because the server may have the permission to list files, but not to read them.

// Origin identifies the history of the database from which a snapshot was taken.
type Origin struct {
	// ID changes when the data is lost or restored. It is empty if the source has no such value.
	ID string
	// Position is a counter that never decreases in normal operation. It is 0 if the source has no such counter.
	Position uint64
}

// continues reports whether the database has developed from an earlier origin without a loss or a restore.
func (o Origin) continues(earlier Origin) bool {
	return o.ID == earlier.ID && o.Position >= earlier.Position
}

// Source writes a Snapshot and returns its origin. It must read the origin after the snapshot. Otherwise a loss between the two steps
// would label the damaged data with the origin of the good data.
type Source = func(ctx context.Context, w io.Writer) (Origin, error)

// noteOrigin replaces the origin file of a directory. After a loss or a restore, it first protects all existing backups from deletion.
func noteOrigin(ctx context.Context, target Target, dir string, origin Origin) error {
	files, err := target.list(ctx, dir)
	if err != nil {
		return err
	}
	format := dir + "/origin-%d_%s"
	// There can be several origin files if an earlier call failed before it had removed the old one.
	var originFiles []string
	historyBroken := false
	for name := range files {
		var earlier Origin
		// Ignore the error, because Sscanf also fails for an empty ID. The position is enough to recognize an origin file.
		if parsedFields, _ := fmt.Sscanf(name, format, &earlier.Position, &earlier.ID); parsedFields == 0 {
			continue
		}
		originFiles = append(originFiles, name)
		if !origin.continues(earlier) {
			historyBroken = true
		}
	}
	historyUnknown := len(originFiles) == 0
	if historyBroken || historyUnknown {
		if err := protectBackups(ctx, target, backupsIn(files)); err != nil {
			return err
		}
	}

	current := fmt.Sprintf(format, origin.Position, origin.ID)
	if err := target.put(ctx, current, strings.NewReader("the origin of the newest backup\n")); err != nil {
		return err
	}
	for _, name := range originFiles {
		if name == current {
			continue
		}
		if err := target.remove(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// protectBackups puts a .keep file beside each backup, so that Prune never deletes the backup.
func protectBackups(ctx context.Context, target Target, backups []Backup) error {
	for _, backup := range backups {
		if err := target.put(ctx, backup.Name+keepSuffix, strings.NewReader("from before a loss or a restore\n")); err != nil {
			return err
		}
	}
	return nil
}
