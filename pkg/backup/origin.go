package backup

import (
	"context"
	"fmt"
	"io"
	"strings"
)

// After a loss of data, new backups of the nearly empty store must not displace the good ones. So each folder notes the origin of its
// newest backup. If the next backup does not continue that history, all earlier backups are protected from deletion.

// Origin identifies the history that a snapshot belongs to. A loss or a restore changes the ID, or lowers the position. No clock is
// involved.
type Origin struct {
	ID       string
	Position uint64
}

// Source writes a Snapshot and returns its origin. It must read the origin after the snapshot. Otherwise a loss between the two steps
// would label the damaged data with the origin of the good data.
type Source = func(ctx context.Context, w io.Writer) (Origin, error)

// noteOrigin stores the origin of a new backup. Unless it continues the previous origin, it first marks all backups as kept. The origin is
// the name of a file, because the server may have no permission to read files.
func noteOrigin(ctx context.Context, target Target, folder string, origin Origin) error {
	files, err := target.list(ctx, folder)
	if err != nil {
		return err
	}
	// The file is named origin-POSITION_ID.
	format := folder + "/origin-%d_%s"
	var previous []string
	lost := false
	for name := range files {
		var known Origin
		if count, _ := fmt.Sscanf(name, format, &known.Position, &known.ID); count > 0 {
			previous = append(previous, name)
			otherHistory := known.ID != origin.ID || known.Position > origin.Position
			lost = lost || otherHistory
		}
	}
	// Without an origin file, the history of the existing backups is unknown, so protect them too.
	if lost || len(previous) == 0 {
		for _, backup := range backupsIn(files) {
			if err := target.put(ctx, backup.Name+keepSuffix, strings.NewReader("from before a loss or a restore\n")); err != nil {
				return err
			}
		}
	}
	current := fmt.Sprintf(format, origin.Position, origin.ID)
	err = target.put(ctx, current, strings.NewReader("the origin of the newest backup\n"))
	for _, name := range previous {
		if err == nil && name != current {
			err = target.remove(ctx, name)
		}
	}
	return err
}
