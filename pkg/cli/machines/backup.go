package machines

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const backupLong = `Back up a TalosCluster's etcd now, and print the backup name.

The server sends it to the target of spec.backup, and keeps the last 3 on-demand backups in a separate directory. They never
replace scheduled ones.`

const backupExample = `  # Back up a cluster before an upgrade
  kubectl fieldplane backup create plant`

// backupTimeout is longer than one attempt of the server.
const backupTimeout = 35 * time.Minute

// backupCommand is one run of the command.
type backupCommand struct {
	clusterCommand

	timeout time.Duration
	output  resultOutput
}

// NewBackupCreateCommand returns the command create, which belongs below the command backup.
func NewBackupCreateCommand(env connection.Environment) *cobra.Command {
	command := &backupCommand{clusterCommand: clusterCommand{Environment: env}}
	cmd := &cobra.Command{
		Use:     "create CLUSTER",
		Short:   "Back up a cluster's etcd now",
		Long:    backupLong,
		Example: backupExample,
	}
	check := func() error { return checkTimeout(command.timeout, "Use a time such as 10m.") }
	command.bind(cmd, "backup create", check, command.run)
	cmd.Flags().DurationVar(&command.timeout, "timeout", backupTimeout, "Time to wait for the backup")
	command.output.AddFlag(cmd)
	return cmd
}

func (b *backupCommand) run(ctx context.Context) error {
	b.output.reserve(&b.Terminal)
	clusters := b.Client.TalosV1alpha1().TalosClusters(b.Namespace)
	answer, err := clusters.RequestBackup(ctx, b.cluster, &v1alpha1.BackupRequest{}, metav1.CreateOptions{})
	if err != nil {
		return frontend.MachineRequest{
			Operation: "request the backup", Namespace: b.Namespace, Cluster: b.cluster, Writes: true,
			Permission: frontend.OperatorPermission("create", "talosclusters", "backup"),
		}.Explain(err)
	}
	cluster, err := b.follow(ctx, answer.Status.RequestedAt)
	if err != nil {
		return err
	}
	saved := cluster.Status.Backup
	fmt.Fprintln(b.Out, frontend.Clean(saved.Name))
	fmt.Fprintf(b.ErrOut, "The backup has %d bytes and the SHA-256 %s\n", saved.SizeBytes, frontend.Clean(saved.Checksum))
	if result := backupCondition(cluster); result.Reason == v1alpha1.ReasonRetentionFailed {
		b.Warn("the server cannot delete old backups. %s", b.seeCondition())
	}
	return b.output.print(saved)
}

// follow returns the cluster when it has a backup that began after the request.
func (b *backupCommand) follow(ctx context.Context, requested *metav1.Time) (*v1alpha1.TalosCluster, error) {
	progressLine := b.NewProgress()
	defer progressLine.End()
	afterRequest := func(at *metav1.Time) bool { return at != nil && !at.Before(requested) }
	for deadline := b.Clock.Now().Add(b.timeout); b.Clock.Now().Before(deadline); {
		if err := b.Pause(ctx, frontend.PollInterval); err != nil {
			return nil, err
		}
		cluster, err := pollCluster(ctx, b.Target, b.cluster)
		switch {
		case frontend.Retriable(err):
			// Keep waiting: the server has stored the request, and continues with it after a restart.
			progressLine.Show("no response from the server; retrying")
		case err != nil:
			return nil, frontend.MachineRequest{Operation: "read the cluster", Namespace: b.Namespace, Cluster: b.cluster}.Explain(err)
		case cluster.Status.Backup == nil:
			return nil, frontend.NewError(fmt.Sprintf("spec.backup of TalosCluster %s/%s was removed", b.Namespace, b.cluster),
				"Set it again, and run the command again.")
		case afterRequest(cluster.Status.Backup.SucceededAt):
			return cluster, nil
		case afterRequest(cluster.Status.Backup.FailedAt):
			return nil, frontend.NewError("the backup failed: "+frontend.Clean(backupCondition(cluster).Message),
				"The server tries again until it succeeds. "+b.seeCondition())
		case afterRequest(cluster.Status.Backup.AttemptedAt):
			progressLine.Show("backup in progress")
		default:
			progressLine.Show("waiting for the backup to begin")
		}
	}
	return nil, frontend.NewError(fmt.Sprintf("the backup did not finish within %s", b.timeout), "The server continues. "+b.seeCondition())
}

func (b *backupCommand) seeCondition() string {
	return fmt.Sprintf("See the condition BackedUp: kubectl -n %s describe taloscluster %s", b.Namespace, b.cluster)
}

// backupCondition returns the condition BackedUp, or an empty one.
func backupCondition(cluster *v1alpha1.TalosCluster) metav1.Condition {
	return ptr.Deref(meta.FindStatusCondition(cluster.Status.Conditions, v1alpha1.ConditionBackedUp), metav1.Condition{})
}
