package app

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/etcd"
)

func newRestoreCommand(clock clock.PassiveClock) *cobra.Command {
	var (
		flags    storeFlags
		from     backupFlags
		setAside bool
		bump     uint64
	)
	command := &cobra.Command{
		Use:   "restore FILE|NAME",
		Short: "Restore the embedded store of a stopped server from a snapshot or a backup",
		Long: "Creates the embedded store from a snapshot and marks it as restored. " +
			"At its next start, the server first holds every active Unit.\n" +
			"Pending commands and approvals are invalidated. If the command fails, the existing store does not change.\n" +
			"A non-empty journal is kept. Otherwise the command restores FILE" + journalSuffix +
			", or the journal backups.\n" +
			"With --identity and either --settings or --volume, it fetches the backup NAME and decrypts it into a temporary file.",
		Args:         cobra.ExactArgs(1),
		SilenceUsage: true,
		RunE: func(command *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(command.Context(), flags.timeout)
			defer cancel()
			out := command.OutOrStdout()
			if from.selected() && !backup.IsOfStore(args[0]) {
				return fmt.Errorf("%q is not a backup of the store: choose a name from kubectl fieldplane backup list that begins with %s",
					args[0], backup.StoreDir(""))
			}
			file, remove, err := from.fetchIfBackup(ctx, args[0], out)
			if err != nil {
				return err
			}
			defer remove()
			restored, err := etcd.Restore(ctx, etcd.RestoreOptions{
				Snapshot:     file,
				DataDir:      flags.dataDir,
				SetAside:     setAside,
				RevisionBump: bump,
				Prefix:       flags.prefix,
				Mark:         newMark(clock),
			})
			if err != nil {
				return err
			}
			fmt.Fprintf(out, "Restored %s\n", describeSnapshot(args[0], restored.Snapshot))
			fmt.Fprintf(out, "The store in %s continues at revision %d and is marked as restored.\n", flags.dataDir, restored.Revision)
			if restored.SetAside != "" {
				fmt.Fprintf(out, "The old store is in %s. Delete it when you no longer need it.\n", restored.SetAside)
			}
			if err := flags.restoreJournal(ctx, &from, args[0], clock.Now(), out); err != nil {
				return fmt.Errorf("the store is restored, but not the journal: %w. Try snapshot restore-journal", err)
			}
			return nil
		},
	}
	flags.journal.addDatabaseFlags(command.Flags())
	flags.addDataDir(command.Flags())
	flags.addPrefix(command.Flags())
	flags.addTimeout(command.Flags())
	from.add(command.Flags())
	command.Flags().BoolVar(&setAside, "set-aside", false,
		"If the directory already contains a store, rename it instead of returning an error.")
	command.Flags().Uint64Var(&bump, "bump-revision", etcd.DefaultRevisionBump,
		"Number of revisions to skip after that of the snapshot. It must be greater than the number of writes since the snapshot.")
	return command
}

func newMarkCommand(clock clock.PassiveClock) *cobra.Command {
	var flags storeFlags
	command := &cobra.Command{
		Use:   "mark",
		Short: "Mark an external etcd cluster as restored, before you start the servers again",
		Args:  cobra.NoArgs, SilenceUsage: true,
		RunE: func(command *cobra.Command, _ []string) error {
			if len(flags.endpoints.Servers) == 0 {
				return errors.New("set --etcd-servers to the etcd cluster. For the embedded store, snapshot restore sets the mark")
			}
			ctx, cancel := context.WithTimeout(command.Context(), flags.timeout)
			defer cancel()
			client, err := flags.endpoints.Dial()
			if err != nil {
				return err
			}
			defer client.Close()
			mark, err := etcd.NewMarks(client, flags.prefix).Set(ctx, newMark(clock))
			if err != nil {
				return err
			}
			fmt.Fprintf(command.OutOrStdout(), "Marked as restored at revision %d (%s)\n", mark.Revision, mark.ID)
			if !flags.journal.hasDatabase() {
				return nil
			}
			settings, err := flags.journal.database("")
			if err != nil {
				return err
			}
			return adoptJournalRecords(ctx, settings, mark.RestoredAt)
		},
	}
	flags.journal.addDatabaseFlags(command.Flags())
	flags.addEndpoints(command.Flags())
	flags.addPrefix(command.Flags())
	command.Flags().DurationVar(&flags.timeout, "timeout", 30*time.Second, "Maximum duration of the command.")
	return command
}

// newMark returns the value of the etcd key that marks a store as restored. A server that finds this key knows that the objects are
// outdated, and first holds every active Unit.
func newMark(clock clock.PassiveClock) etcd.Mark {
	return etcd.Mark{ID: string(uuid.NewUUID()), RestoredAt: clock.Now().UTC()}
}
