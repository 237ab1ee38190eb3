package view

import (
	"maps"
	"slices"
	"strings"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// ClusterRow has the upgrades and the last backup of a TalosCluster.
type ClusterRow struct {
	Name     string    `json:"name"`
	Upgrades []Upgrade `json:"upgrades,omitempty"`
	// Backup is nil if the cluster has no backups.
	Backup *Backup `json:"backup,omitempty"`
}

// Upgrade is the last upgrade of Talos or of Kubernetes.
type Upgrade struct {
	Title string `json:"title"`
	Phase string `json:"phase"`
	What  string `json:"what,omitempty"`
	Done  int32  `json:"done"`
	Total int32  `json:"total"`
	// Ended is 0 until the upgrade is complete.
	Ended int64 `json:"ended,omitempty"`
	// Command lets the upgrade continue.
	Command string `json:"command,omitempty"`
}

// Backup is the state of the backups of a cluster's etcd.
type Backup struct {
	// Taken is the time of the newest complete backup, or 0.
	Taken   int64  `json:"taken,omitempty"`
	Problem string `json:"problem,omitempty"`
}

// Operation is an upgrade, reboot, reset or replacement of a machine.
type Operation struct {
	// State is for example "Upgrade to Talos v1.13.9: Draining".
	State   string `json:"state"`
	Message string `json:"message,omitempty"`
	Failed  bool   `json:"failed,omitempty"`
	// Effects are sentences about Units and the cluster.
	Effects []string `json:"effects,omitempty"`
	// Todo is the way that needs no consent.
	Todo string `json:"todo,omitempty"`
	// Command lets an operation continue that has failed or waits for consent.
	Command string `json:"command,omitempty"`
}

func operationOf(operation *frontend.Operation) *Operation {
	row := &Operation{
		State: operation.Title + ": " + string(operation.Step), Message: messageOf(operation.Message), Failed: operation.Failed(),
		Command: operation.Command,
	}
	for _, effect := range operation.Effects {
		row.Effects = append(row.Effects, prose.Sentence(effect))
	}
	if operation.AwaitsConsent {
		row.State = operation.Title + ": Waits for consent"
		row.Todo = operation.Advice
	}
	return row
}

// messageOf returns a message of the server for the page. It gets no full stop, because it may end with a command that users copy.
func messageOf(message string) string {
	return strings.TrimSuffix(prose.Sentence(message), ".")
}

// clusterRows returns the clusters that have an upgrade or backups.
func clusterRows(s *snapshot.Site) []ClusterRow {
	var rows []ClusterRow
	for _, name := range slices.Sorted(maps.Keys(s.TalosClusters)) {
		cluster := s.TalosClusters[name]
		row := ClusterRow{Name: name, Backup: backupOf(cluster)}
		for _, upgrade := range frontend.UpgradesOf(cluster) {
			row.Upgrades = append(row.Upgrades, Upgrade{
				Title: upgrade.Title, Phase: string(upgrade.Phase), What: messageOf(upgrade.Describe(s.Machines[upgrade.MachineName])),
				Done: upgrade.Done, Total: upgrade.Total, Ended: milliseconds(upgrade.CompletedAt), Command: upgrade.Command,
			})
		}
		if row.Upgrades != nil || row.Backup != nil {
			rows = append(rows, row)
		}
	}
	return rows
}

func backupOf(cluster *talos.TalosCluster) *Backup {
	if cluster.Spec.Backup == nil {
		return nil
	}
	backup := &Backup{}
	if status := cluster.Status.Backup; status != nil {
		backup.Taken = milliseconds(status.SucceededAt)
	}
	if failure := frontend.BackupFailure(cluster); failure != nil {
		backup.Problem = messageOf(failure.Message)
	}
	return backup
}
