package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/apiserver"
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

// storeFlags select the store. They have the same names as the server's flags.
type storeFlags struct {
	dataDir   string
	endpoints etcd.Endpoints
	prefix    string
	journal   JournalOptions
	timeout   time.Duration
}

func (f *storeFlags) addDataDir(flags *pflag.FlagSet) {
	flags.StringVar(&f.dataDir, "data-dir", defaultDataDir, "Directory of the embedded etcd.")
}

func (f *storeFlags) addEndpoints(flags *pflag.FlagSet) {
	flags.StringSliceVar(&f.endpoints.Servers, "etcd-servers", nil, "Addresses of an external etcd cluster.")
	flags.StringVar(&f.endpoints.TrustedCAFile, "etcd-cafile", "", "CA of the etcd servers' certificates.")
	flags.StringVar(&f.endpoints.CertFile, "etcd-certfile", "", "Client certificate for etcd.")
	flags.StringVar(&f.endpoints.KeyFile, "etcd-keyfile", "", "Key of the client certificate.")
}

func (f *storeFlags) addPrefix(flags *pflag.FlagSet) {
	flags.StringVar(&f.prefix, "etcd-prefix", apiserver.EtcdPrefix, "Prefix of the server's keys. Must be the same as for the server.")
}

func (f *storeFlags) addTimeout(flags *pflag.FlagSet) {
	flags.DurationVar(&f.timeout, "timeout", 10*time.Minute, "Maximum duration of the command.")
}

func newSaveCommand() *cobra.Command {
	var (
		flags   storeFlags
		offline bool
	)
	command := &cobra.Command{
		Use:   "save FILE",
		Short: "Save a snapshot of the store of a running or stopped server",
		Long: "Saves a snapshot to FILE, which must not exist. If FILE is -, the command writes the snapshot to the standard output.\n" +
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

// open opens the embedded store of a stopped server. It returns a function that closes it.
func (f *storeFlags) open(ctx context.Context) (*etcd.Server, func() error, error) {
	// Check that a store exists, because etcd.Start would create a new one.
	if _, err := os.Stat(filepath.Join(f.dataDir, "member")); err != nil {
		return nil, nil, fmt.Errorf("--data-dir %q contains no store: %w", f.dataDir, err)
	}
	store, err := etcd.Start(ctx, etcd.Options{DataDir: f.dataDir})
	if err != nil {
		return nil, nil, err
	}
	return store, func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
		defer cancel()
		return store.Close(ctx)
	}, nil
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
			"Pending commands and approvals become void. If the command fails, the existing store does not change.\n" +
			"A journal that has records stays. Otherwise the command restores FILE" + journalSuffix +
			", or the backups of the journal.\n" +
			"With --identity and either --settings or --volume, it fetches the backup NAME and decrypts it into a temporary file.",
		Args:         cobra.ExactArgs(1),
		SilenceUsage: true,
		RunE: func(command *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(command.Context(), flags.timeout)
			defer cancel()
			out := command.OutOrStdout()
			if from.selected() && !backup.IsOfStore(args[0]) {
				return fmt.Errorf("%q is not a backup of the store: choose a name from kubectl fieldplane backup list that begins with %s",
					args[0], backup.StoreFolder(""))
			}
			file, remove, err := from.snapshotFile(ctx, args[0], out)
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
			return keepJournal(ctx, settings, mark.RestoredAt)
		},
	}
	flags.journal.addDatabaseFlags(command.Flags())
	flags.addEndpoints(command.Flags())
	flags.addPrefix(command.Flags())
	command.Flags().DurationVar(&flags.timeout, "timeout", 30*time.Second, "Maximum duration of the command.")
	return command
}

func newMark(clock clock.PassiveClock) etcd.Mark {
	return etcd.Mark{ID: string(uuid.NewUUID()), RestoredAt: clock.Now().UTC()}
}
