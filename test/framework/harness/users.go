package harness

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
)

// Editor returns the client of a user who has only the roles fieldplane-edit and fieldplane-view in some namespaces.
func (e *Env) Editor(t testing.TB, namespaces ...string) versioned.Interface {
	t.Helper()
	user := "editor." + namespaces[0]
	for _, namespace := range namespaces {
		e.allowEdits(t, user, namespace)
	}
	return e.As(t, user)
}

// allowEdits binds the roles of an editor, and waits until they apply.
func (e *Env) allowEdits(t testing.TB, user, namespace string) {
	t.Helper()
	for _, role := range []string{"fieldplane-view", "fieldplane-edit"} {
		_, err := e.Host().RbacV1().RoleBindings(namespace).Create(t.Context(), &rbacv1.RoleBinding{
			ObjectMeta: metav1.ObjectMeta{Name: role},
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
			Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: user}},
		}, metav1.CreateOptions{})
		require.NoError(t, err, "bind role %s", role)
	}
	client := e.As(t, user)
	trial := &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{GenerateName: "trial-"}}
	dryRun := metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}
	Within(20*time.Second).NoError(t, func() error {
		_, err := client.PhysicalV1alpha1().Units(namespace).Create(t.Context(), trial, dryRun)
		return err
	})
}

// Unlock lets a user edit a Unit in every state, for longer than any test runs. The user "" is the administrator.
func (e *Env) Unlock(t testing.TB, namespace, unit, user string) {
	t.Helper()
	_, err := e.Admin(t).PhysicalV1alpha1().Units(namespace).Override(t.Context(), unit, &v1alpha1.OverrideRequest{
		Spec: v1alpha1.OverrideRequestSpec{
			Type: v1alpha1.OverrideUnlock, Subject: user, Duration: &metav1.Duration{Duration: time.Hour}, Reason: "a test",
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err, "unlock Unit %s", unit)
}

// Plugin returns a kubectl-fieldplane command that runs as the administrator.
func (e *Env) Plugin(ctx context.Context, namespace string, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, filepath.Join(e.BinDir, "kubectl-fieldplane"), args...)
	command.Args = append(command.Args, "-n", namespace)
	command.Env = append(os.Environ(), "KUBECONFIG="+e.Cluster.Kubeconfig())
	return command
}
