package app

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/pflag"

	"github.com/fieldplane/fieldplane/pkg/backup"
)

// backupFlags are the flags with which a restore command reads an encrypted backup from S3 or from a volume. If none of them is set, the
// argument of the command is a local file that "snapshot save" has written.
type backupFlags struct{ settings, volume, identity string }

func (f *backupFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.settings, "settings", "", "Directory with a file for each key of the Secret, for a backup in S3.")
	flags.StringVar(&f.volume, "volume", "", "Path to the backup volume.")
	flags.StringVar(&f.identity, "identity", "", "Path to an age private key, for a backup.")
}

// selected reports whether the flags select a backup instead of a file.
func (f *backupFlags) selected() bool { return *f != backupFlags{} }

// findJournals returns the files or backups of the journal that belong to ofStore, a snapshot file or a backup of the store.
func (f *backupFlags) findJournals(ctx context.Context, ofStore string) ([]string, error) {
	if !f.selected() {
		if !exists(ofStore + journalSuffix) {
			return nil, nil
		}
		return []string{ofStore + journalSuffix}, nil
	}
	target, err := backup.Open(f.settings, f.volume)
	if err != nil {
		return nil, err
	}
	return backup.OfJournal(ctx, target, ofStore)
}

// fetchIfBackup returns the path of a local, unencrypted snapshot. If name is a backup, it is decrypted into a temporary file, which
// remove deletes. If name is already a local file, remove does nothing.
func (f *backupFlags) fetchIfBackup(ctx context.Context, name string, out io.Writer) (file string, remove func(), err error) {
	if !f.selected() {
		return name, func() {}, nil
	}
	target, err := backup.Open(f.settings, f.volume)
	if err != nil {
		return "", nil, err
	}
	identities, err := backup.ReadIdentities(f.identity)
	if err != nil {
		return "", nil, fmt.Errorf("--identity: %w", err)
	}
	plain, err := os.CreateTemp("", "fieldplane-*.db")
	if err != nil {
		return "", nil, fmt.Errorf("the decrypted snapshot needs a temporary directory: %w", err)
	}
	defer plain.Close()
	remove = func() { os.Remove(plain.Name()) }
	checksum, err := backup.Fetch(ctx, target, name, identities, plain)
	if err != nil {
		remove()
		return "", nil, err
	}
	fmt.Fprintf(out, "Fetched %s with the SHA-256 %s\n", name, checksum)
	return plain.Name(), remove, nil
}
