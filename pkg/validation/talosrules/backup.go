package talosrules

import (
	"k8s.io/apimachinery/pkg/util/validation/field"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/backup/schedule"
)

func validateBackup(backup *talos.ClusterBackup, path *field.Path) field.ErrorList {
	if backup == nil || backup.Schedule == "" {
		return nil // The generated validation reports an empty schedule.
	}
	if _, err := schedule.Parse(backup.Schedule); err != nil {
		return field.ErrorList{field.Invalid(path.Child("schedule"), backup.Schedule, err.Error())}
	}
	return nil
}
