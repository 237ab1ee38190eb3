// Package backups has the commands that read backups. They need neither a cluster nor a server.
package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/atomicfile"
)

const long = `Create, list and fetch backups. list and fetch also read the backups of fieldplane's store, and need neither a cluster nor
a server.

For backups in S3, --settings names a directory with a file for each key of the Secret: target, accessKeyID, secretAccessKey, and if
necessary region and ca.crt. For backups on a volume, --volume names the directory with its files, or with a copy of them.`

const listExample = `  # List the backups on a volume
  kubectl fieldplane backup list --volume /mnt/backup`

const fetchExample = `  # Verify and decrypt one of them
  kubectl fieldplane backup fetch cluster-site-a.plant-3f2a9c1d/20260301T121700Z.db.age etcd.db --volume /mnt/backup --identity key.txt`

// source has the flags that select the target.
type source struct {
	settings, volume string
	timeout          time.Duration
}

func (s *source) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.settings, "settings", "", "Directory with the S3 target settings")
	cmd.Flags().StringVar(&s.volume, "volume", "", "Path to the backup volume")
	cmd.Flags().DurationVar(&s.timeout, "timeout", time.Hour, "Maximum duration of the command")
}

// use calls a function with the target.
func (s *source) use(cmd *cobra.Command, call func(context.Context, backup.Target) error) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), s.timeout)
	defer cancel()
	target, err := backup.Open(s.settings, s.volume)
	if err == nil {
		err = call(ctx, target)
	}
	if err != nil {
		return &frontend.Error{Problem: frontend.Clean(err.Error()), Advice: "See " + cmd.Parent().CommandPath() + " --help", Cause: err}
	}
	return nil
}

// NewCommand returns the command backup.
func NewCommand(env connection.Environment) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "backup",
		Short:   "Create, list and fetch backups",
		Long:    long,
		Example: listExample + "\n\n" + fetchExample,
	}
	cmd.AddCommand(newListCommand(env), newFetchCommand(env))
	return cmd
}

func newListCommand(env connection.Environment) *cobra.Command {
	var from source
	var output terminal.Output
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the complete backups in a target",
		Example: listExample,
		Args:    connection.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return from.use(cmd, func(ctx context.Context, target backup.Target) error {
				backups, err := backup.List(ctx, target)
				switch {
				case err != nil:
					return err
				case output.Structured():
					return output.Print(env.Out, listOf(backups))
				case len(backups) == 0:
					return errors.New("the target has no backups")
				}
				table := &terminal.Table{Header: terminal.Columns("NAME", "TIME", "BYTES")}
				for _, b := range backups {
					table.Add(terminal.Cells(b.Name, b.Time.Format(time.RFC3339), strconv.FormatInt(b.Size, 10))...)
				}
				env.PrintTable(table, terminal.WithHeaders)
				return nil
			})
		},
	}
	from.addFlags(cmd)
	output.AddFlag(cmd)
	return cmd
}

// listOf returns the backups for -o.
func listOf(backups []backup.Backup) any {
	var items []map[string]any
	for _, b := range backups {
		items = append(items, map[string]any{"name": b.Name, "time": b.Time, "sizeBytes": b.Size})
	}
	return terminal.List(items)
}

func newFetchCommand(env connection.Environment) *cobra.Command {
	var (
		from     source
		identity string
	)
	cmd := &cobra.Command{
		Use:   "fetch NAME FILE --identity KEY",
		Short: "Verify and decrypt a backup into a new file",
		Long: "Verify and decrypt a backup into a new file. The file appears only if the snapshot is complete.\n\n" +
			"It contains all etcd data, so only you can read it. Delete it after the restore.",
		Example: fetchExample,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 || identity == "" {
				return frontend.NewError("fetch needs the name of a backup, a new file and --identity", "See "+cmd.CommandPath()+" --help")
			}
			return from.use(cmd, func(ctx context.Context, target backup.Target) error {
				identities, err := backup.ReadIdentities(identity)
				if err != nil {
					return fmt.Errorf("--identity: %w", err)
				}
				progress := env.NewProgress()
				checksum, err := fetch(ctx, target, args[0], identities, args[1], &byteCounter{progress: progress})
				progress.End()
				if err == nil {
					fmt.Fprintf(env.Out, "Saved the complete snapshot in %s.\nThe backup has the SHA-256 %s\n", args[1], checksum)
				}
				return err
			})
		},
	}
	from.addFlags(cmd)
	cmd.Flags().StringVar(&identity, "identity", "", "Path to an age private key")
	return cmd
}

// byteCounter shows how much was written.
type byteCounter struct {
	progress *terminal.Progress
	bytes    int64
}

func (c *byteCounter) Write(data []byte) (int, error) {
	c.bytes += int64(len(data))
	c.progress.Show(fmt.Sprintf("%d MB fetched", c.bytes/1e6))
	return len(data), nil
}

// fetch writes the snapshot of a backup to a new file, and returns the checksum of the backup.
func fetch(
	ctx context.Context, target backup.Target, name string, identities []age.Identity, path string, counter io.Writer,
) (checksum string, err error) {
	if _, err := os.Lstat(path); err == nil {
		return "", fmt.Errorf("%s already exists: choose another file", path)
	}
	options := atomicfile.Options{Pattern: filepath.Base(path) + ".*.partial", SyncFile: true}
	err = atomicfile.Write(path, options, func(file *os.File) (err error) {
		checksum, err = backup.Fetch(ctx, target, name, identities, io.MultiWriter(file, counter))
		return err
	})
	return checksum, err
}
