package app

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/etcd"
)

// newMigrateCommand returns the command that copies the embedded store to an external etcd.
func newMigrateCommand(clock clock.PassiveClock) *cobra.Command {
	var flags storeFlags
	command := &cobra.Command{
		Use:   "migrate",
		Short: "Copy the embedded store of a stopped server to an external etcd cluster",
		Long: "Copies all objects from --data-dir to --etcd-servers, and the journal to its new database.\n" +
			"The embedded store does not change. If the command is interrupted, run it again.\n" +
			"Then start the server with the same --etcd-servers. From then on, no server accepts the embedded store.",
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		RunE: func(command *cobra.Command, _ []string) error {
			if len(flags.endpoints.Servers) == 0 {
				return errors.New("set --etcd-servers to the etcd cluster that gets the objects")
			}
			ctx, cancel := context.WithTimeout(command.Context(), flags.timeout)
			defer cancel()
			migrated, err := flags.migrate(ctx, clock.Now())
			if err == nil {
				fmt.Fprintf(command.OutOrStdout(),
					"Copied %d objects (%d KiB). Now start the server with --etcd-servers\n", migrated.Keys, (migrated.Bytes+1023)/1024)
			}
			return err
		},
	}
	flags.addDataDir(command.Flags())
	flags.addEndpoints(command.Flags())
	flags.journal.addDatabaseFlags(command.Flags())
	flags.addPrefix(command.Flags())
	flags.addTimeout(command.Flags())
	return command
}

func (f *storeFlags) migrate(ctx context.Context, now time.Time) (migrated etcd.Migrated, err error) {
	store, stop, err := f.open(ctx)
	if err != nil {
		return migrated, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	// Copy the journal first, so that the user can run the command again if this step fails. A completed copy of the store cannot be
	// repeated.
	if err := f.migrateJournal(ctx, now); err != nil {
		return migrated, fmt.Errorf("copy the journal: %w", err)
	}
	from, err := etcd.Endpoints{Servers: []string{store.Endpoint()}}.Dial()
	if err != nil {
		return migrated, err
	}
	defer from.Close()
	to, err := f.endpoints.Dial()
	if err != nil {
		return migrated, err
	}
	defer to.Close()
	return etcd.Migrate(ctx, from, to, f.prefix)
}
