package station

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/stationname"
)

const (
	// label has the name of the station on each of its objects.
	label = "fieldplane.dev/station"
	// expiresAnnotation has the end of the token in RFC 3339. It is on the RoleBinding.
	expiresAnnotation = "fieldplane.dev/token-expires"
	// tokenLifetime is what enrol asks for. The kube-apiserver may grant less.
	tokenLifetime = 10 * 365 * 24 * time.Hour
	// manageObjects is the permission that enrol and revoke need, for error messages.
	manageObjects = "to manage Secrets, ServiceAccounts and RoleBindings"
)

// checkMayBind asks the cluster whether the user may give a role to a station. RBAC refuses that unless the user has all its permissions.
func checkMayBind(ctx context.Context, t frontend.Target, name string, r role) error {
	// Even a dry run needs a name that is not in use.
	binding := newBinding(metav1.ObjectMeta{Namespace: t.Namespace, GenerateName: stationname.Prefix}, name, r)
	_, err := t.RoleBindings.RoleBindings(t.Namespace).Create(ctx, binding, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	return err
}

func newBinding(meta metav1.ObjectMeta, name string, r role) *rbacv1.RoleBinding {
	return &rbacv1.RoleBinding{
		ObjectMeta: meta,
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: r.clusterRole},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: meta.Namespace, Name: r.account(name)}},
	}
}

// create creates the objects of a station, and returns its token. The Secret owns the other two.
func create(ctx context.Context, t frontend.Target, name string, r role) (*authenticationv1.TokenRequestStatus, error) {
	meta := metav1.ObjectMeta{Namespace: t.Namespace, Name: stationname.Prefix + name, Labels: map[string]string{label: name}}
	secret, err := t.Secrets.Secrets(t.Namespace).Create(ctx, &corev1.Secret{ObjectMeta: meta}, metav1.CreateOptions{})
	if err != nil {
		return nil, err
	}
	meta.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Secret", Name: secret.Name, UID: secret.UID}}
	accounts := t.ServiceAccounts.ServiceAccounts(t.Namespace)
	account := &corev1.ServiceAccount{ObjectMeta: meta, AutomountServiceAccountToken: new(false)}
	account.Name = r.account(name)
	if _, err := accounts.Create(ctx, account, metav1.CreateOptions{}); err != nil {
		return nil, err
	}
	token, err := accounts.CreateToken(ctx, account.Name, &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
		ExpirationSeconds: new(int64(tokenLifetime.Seconds())),
		BoundObjectRef:    &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Secret", Name: secret.Name, UID: secret.UID},
	}}, metav1.CreateOptions{})
	if err != nil {
		return nil, err
	}
	meta.Annotations = map[string]string{expiresAnnotation: token.Status.ExpirationTimestamp.UTC().Format(time.RFC3339)}
	_, err = t.RoleBindings.RoleBindings(t.Namespace).Create(ctx, newBinding(meta, name, r), metav1.CreateOptions{})
	return &token.Status, err
}

// remove deletes the objects of a station, and reports whether it had one.
func remove(ctx context.Context, t frontend.Target, name string) (bool, error) {
	objectName := stationname.Prefix + name
	existed, err := removeObject(ctx, t.Secrets.Secrets(t.Namespace), "Secret", objectName, name)
	for _, r := range roles {
		hadAccount, accountErr := removeObject(ctx, t.ServiceAccounts.ServiceAccounts(t.Namespace), "ServiceAccount", r.account(name), name)
		existed = existed || hadAccount
		err = cmp.Or(err, accountErr)
	}
	hadBinding, bindingErr := removeObject(ctx, t.RoleBindings.RoleBindings(t.Namespace), "RoleBinding", objectName, name)
	return existed || hadBinding, cmp.Or(err, bindingErr)
}

// deleter is the part of a generated client that removeObject needs.
type deleter[T metav1.Object] interface {
	Get(context.Context, string, metav1.GetOptions) (T, error)
	Delete(context.Context, string, metav1.DeleteOptions) error
}

// removeObject deletes an object of a station. It leaves an object alone that only has the same name.
func removeObject[T metav1.Object](ctx context.Context, objects deleter[T], kind, name, station string) (bool, error) {
	object, err := objects.Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return false, nil
	case err != nil:
		return false, err
	case object.GetLabels()[label] != station:
		return false, frontend.NewError(fmt.Sprintf("%s %s does not belong to a station", kind, object.GetName()), "Choose another name.")
	}
	err = objects.Delete(ctx, object.GetName(), *metav1.NewPreconditionDeleteOptions(string(object.GetUID())))
	if apierrors.IsNotFound(err) {
		return true, nil // The garbage collector was faster.
	}
	return true, err
}

// explain adds advice to an error of the cluster.
func explain(err error, operation, needs string) error {
	if _, hasAdvice := errors.AsType[*frontend.Error](err); hasAdvice {
		return err
	}
	return frontend.Explain(err, operation, needs)
}
