package machines

import (
	"errors"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

func newBackupSession() *plugintest.Session {
	root := plugintest.Root(func(env connection.Environment) []*cobra.Command {
		return []*cobra.Command{NewBackupCreateCommand(env)}
	})
	return plugintest.NewSession(root, plugintest.PlantCluster())
}

// backupFailed lets an attempt fail that began some time ago. Another attempt has begun with the request.
func backupFailed(ago time.Duration) func(*v1alpha1.TalosCluster) {
	return func(c *v1alpha1.TalosCluster) {
		c.Status.Backup = &v1alpha1.BackupStatus{
			Name: "previous", SucceededAt: plugintest.Ago(time.Hour), FailedAt: plugintest.Ago(ago), AttemptedAt: plugintest.Ago(0),
		}
		c.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionBackedUp, Status: metav1.ConditionFalse, Message: "no space"}}
	}
}

// Req: L-07
func TestBackupIgnoresEarlierResults(t *testing.T) {
	s := newBackupSession().ThenCluster(t, backupFailed(time.Second)).ThenCluster(t, plugintest.BackedUp)
	s.Run(t, "create", "plant").WantOK(t)
	assert.Equal(t, plugintest.BackupName+"\n", s.Out)
	assert.Len(t, s.Writes(), 1)
}

// Req: L-07
func TestBackupWithoutResultFails(t *testing.T) {
	for name, change := range map[string]func(*v1alpha1.TalosCluster){
		"failure":        backupFailed(0),
		"timeout":        backupFailed(time.Second),
		"status removed": func(c *v1alpha1.TalosCluster) { c.Status.Backup = nil },
	} {
		t.Run(name, func(t *testing.T) {
			s := newBackupSession().ThenCluster(t, change).Run(t, "create", "plant", "--timeout=1m")
			assert.NotZero(t, s.Code)
			assert.Empty(t, s.Out)
		})
	}
}

func TestRefusedBackupNamesTheRole(t *testing.T) {
	s := newBackupSession()
	s.Fail("create", "talosclusters",
		apierrors.NewForbidden(v1alpha1.Resource("talosclusters/backup"), "plant", errors.New("no permission")))
	s.Run(t, "create", "plant")
}

func TestConflictShowsOnlyItsCause(t *testing.T) {
	conflict := apierrors.NewConflict(v1alpha1.Resource("talosclusters"), "plant", errors.New("set spec.backup first"))
	newBackupSession().Fail("create", "talosclusters", conflict).Run(t, "create", "plant")
}
