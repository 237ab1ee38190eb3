package app

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/etcd"
)

const defaultDataDir = "/var/lib/fieldplane"

// newSnapshotCommand returns the command that saves and restores the store.
func newSnapshotCommand(clock clock.PassiveClock) *cobra.Command {
	command := &cobra.Command{
		Use:   "snapshot",
		Short: "Save, check and restore the store and the journal",
		Args:  cobra.NoArgs,
		RunE:  func(command *cobra.Command, _ []string) error { return command.Help() },
	}
	command.AddCommand(
		newSaveCommand(),
		newCheckCommand(),
		newRestoreCommand(clock),
		newRestoreJournalCommand(clock),
		newMarkCommand(clock),
	)
	return command
}

func newSaveCommand() *cobra.Command {
	var (
		flags   storeFlags
		offline bool
	)
	command := &cobra.Command{
		Use:   "save FILE",
		Short: "Save a snapshot of the store of a running or stopped server",
		Long: "Saves a snapshot to FILE, which must not exist. If FILE is -, the command writes the snapshot to stdout.\n" +
			"Otherwise it also saves the journal, to FILE" + journalSuffix + ".\n" +
			"The snapshot is not encrypted. For regular backups, start the server with --store-backup-secret.",
		Args:         cobra.ExactArgs(1),
		SilenceUsage: true,
		RunE: func(command *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(command.Context(), flags.timeout)
			defer cancel()
			stream, closeStream, err := flags.stream(ctx, offline)
			if err != nil {
				return err
			}
			out := command.OutOrStdout()
			saveErr := save(ctx, stream, args[0], out)
			if err := errors.Join(saveErr, closeStream()); err != nil {
				return err
			}
			// Skip the journal for the standard output, because the journal needs a second file.
			if args[0] == "-" {
				return nil
			}
			if err := flags.saveJournal(ctx, args[0]+journalSuffix, out); err != nil {
				return fmt.Errorf("the store is saved, but not the journal: %w", err)
			}
			return nil
		},
	}
	flags.journal.addDatabaseFlags(command.Flags())
	flags.addDataDir(command.Flags())
	flags.addEndpoints(command.Flags())
	flags.addTimeout(command.Flags())
	command.Flags().BoolVar(&offline, "offline", false,
		"Read the data directory of a stopped server. The server cannot start while the command runs.")
	return command
}

// stream returns the source of a snapshot, and a function that closes it. The source is an external etcd cluster, the embedded etcd of a
// running server, or, if offline is true, the data directory of a stopped server.
func (f *storeFlags) stream(ctx context.Context, offline bool) (etcd.Stream, func() error, error) {
	if len(f.endpoints.Servers) > 0 {
		if offline {
			return nil, nil, errors.New("--offline is only for the embedded etcd: remove it, or remove --etcd-servers")
		}
		return dialSnapshotStream(f.endpoints, func() {})
	}
	if !offline {
		endpoint, running, releaseEndpoint := etcd.RunningStore(f.dataDir)
		if !running {
			return nil, nil, fmt.Errorf(
				"no server is running with --data-dir %q: set its directory, or add --offline if the server is stopped", f.dataDir)
		}
		return dialSnapshotStream(etcd.Endpoints{Servers: []string{endpoint}}, releaseEndpoint)
	}
	store, stop, err := f.open(ctx)
	if err != nil {
		return nil, nil, err
	}
	return store.Snapshot, stop, nil
}

// dialSnapshotStream connects to a running etcd. The returned function closes the connection, and then calls afterClose.
func dialSnapshotStream(endpoints etcd.Endpoints, afterClose func()) (etcd.Stream, func() error, error) {
	client, err := endpoints.Dial()
	if err != nil {
		return nil, nil, err
	}
	closeStream := func() error {
		defer afterClose()
		return client.Close()
	}
	return etcd.StreamFrom(client), closeStream, nil
}

func save(ctx context.Context, stream etcd.Stream, file string, out io.Writer) error {
	if file == "-" {
		return backup.Copy(ctx, out, stream)
	}
	info, err := etcd.SaveSnapshot(ctx, stream, file)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Saved %s\n", describeSnapshot(file, info))
	return nil
}

func describeSnapshot(file string, info etcd.SnapshotInfo) string {
	return fmt.Sprintf("%s: %d keys as of revision %d, %d bytes, SHA-256 %s", file, info.Keys, info.Revision, info.Size, info.SHA256)
}

func newCheckCommand() *cobra.Command {
	return &cobra.Command{
		Use:          "check FILE",
		Short:        "Check that a snapshot is complete, and show its contents",
		Args:         cobra.ExactArgs(1),
		SilenceUsage: true,
		RunE: func(command *cobra.Command, args []string) error {
			info, err := etcd.CheckSnapshot(args[0])
			if err != nil {
				return err
			}
			fmt.Fprintf(command.OutOrStdout(), "Complete: %s\n", describeSnapshot(args[0], info))
			if !exists(args[0] + journalSuffix) {
				return nil
			}
			// readJournalFile verifies the checksum before it calls the function, so the function only reports the success.
			return readJournalFile(command.Context(), args[0]+journalSuffix, func(io.Reader) error {
				fmt.Fprintf(command.OutOrStdout(), "Complete: %s\n", args[0]+journalSuffix)
				return nil
			})
		},
	}
}
