// Package configuration shows a machine's configuration to users, and how it differs from the running one. It removes
// all secrets.
package configuration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// retryAfter is the time in seconds after which a client should repeat the request if the machine did not respond.
const retryAfter = 5

// Reader renders and compares configurations. It returns API errors for the user.
type Reader struct {
	client  typed.TalosV1alpha1Interface
	bundles *bundle.Store
	dial    machine.Factory
}

// NewReader returns a reader that connects to machines with dial.
func NewReader(client typed.TalosV1alpha1Interface, bundles *bundle.Store, dial machine.Factory) *Reader {
	return &Reader{client: client, bundles: bundles, dial: dial}
}

// Rendered returns the configuration that the server would send to the machine now, as redacted YAML. The machine need not be
// approved, so that an approver can check it first.
func (r *Reader) Rendered(ctx context.Context, namespace, name string) ([]byte, error) {
	in, err := r.input(ctx, namespace, name)
	if err != nil {
		return nil, err
	}
	text, err := render.Redacted(in)
	if err != nil {
		return nil, refuse(name, err.Error()) // The error contains no secrets.
	}
	return text, nil
}

// Difference returns the redacted difference between the running configuration and Rendered. It is empty if they are equal. It
// reads from the machine over mutual TLS and checks the machine's UUID.
func (r *Reader) Difference(ctx context.Context, namespace, name string) (string, error) {
	in, err := r.input(ctx, namespace, name)
	if err != nil {
		return "", err
	}
	if sent := in.Machine.Status.Configuration; sent == nil || sent.AppliedAt == nil {
		return "", refuse(name, "the machine has no configuration yet, so there is nothing to compare")
	}
	running, err := r.running(ctx, in.Machine, in.Bundle)
	if err != nil {
		return "", err
	}
	text, err := render.Difference(running, in)
	if err != nil {
		return "", refuse(name, err.Error())
	}
	if kinds := render.UnknownKinds(running); len(kinds) > 0 && text != "" {
		text += fmt.Sprintf("# Not compared and not changed: %s\n", render.Redact(strings.Join(kinds, ", "), in.Bundle))
	}
	return text, nil
}

// input reads all objects from which a machine's configuration is rendered.
func (r *Reader) input(ctx context.Context, namespace, name string) (render.Input, error) {
	var in render.Input
	var err error
	if in.Machine, err = r.client.TalosMachines(namespace).Get(ctx, name, metav1.GetOptions{}); err != nil {
		return in, unavailable(ctx, err, "the machine could not be read")
	}
	clusterName := in.Machine.Spec.ClusterRef.Name
	in.Cluster, err = r.client.TalosClusters(namespace).Get(ctx, clusterName, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return in, refuse(name, fmt.Sprintf("TalosCluster %q does not exist in this namespace", clusterName))
	case err != nil:
		return in, unavailable(ctx, err, "the machine's TalosCluster could not be read")
	case in.Machine.Spec.Role == "":
		// Check this before reading the bundle, because the user can correct it.
		return in, refuse(name, render.ErrRoleNotSet.Error())
	}
	secrets, problem, err := r.bundles.Load(ctx, in.Cluster)
	switch {
	case err != nil:
		return in, unavailable(ctx, err, "the secrets bundle could not be read")
	case problem != nil:
		return in, refuse(name, problem.Reason+": "+problem.Message)
	}
	in.Bundle = secrets
	if in.Secrets, err = r.bundles.Patches(ctx, in.Cluster, in.Machine); err != nil {
		return in, unavailable(ctx, err, "the patches could not be read")
	}
	return in, nil
}

// running reads the running configuration from the first address at which the machine responds.
func (r *Reader) running(ctx context.Context, stored *v1alpha1.TalosMachine, secrets *secrets.Bundle) ([]byte, error) {
	candidates := addresses.Of(stored)
	if len(candidates) == 0 {
		return nil, refuse(stored.Name, "set spec.endpoint: the server does not know the machine's address")
	}
	var failures error
	for i, address := range candidates {
		config, err := r.readAt(ctx, address.String(), len(candidates)-i, stored.Spec.Identity.UUID, secrets)
		if err == nil {
			return config, nil
		}
		failures = errors.Join(failures, err)
	}
	// Redact the errors, because they may contain text from the machine.
	message := render.Redact(failures.Error(), secrets)
	var wrongMachine *machine.OtherMachineError
	switch {
	case errors.As(failures, &wrongMachine):
		return nil, refuse(stored.Name, render.Redact(wrongMachine.Error(), secrets))
	case ctx.Err() != nil:
		return nil, unresponsive(
			apierrors.NewTimeoutError(fmt.Sprintf("the machine did not send its configuration in time: %s", message), retryAfter))
	}
	return nil, unresponsive(apierrors.NewServiceUnavailable(fmt.Sprintf("the machine did not send its configuration: %s", message)))
}

// unresponsive adds the cause by which clients recognize that the machine, not the server, does not respond.
func unresponsive(err *apierrors.StatusError) error {
	err.ErrStatus.Details = cmp.Or(err.ErrStatus.Details, &metav1.StatusDetails{})
	err.ErrStatus.Details.Causes = append(err.ErrStatus.Details.Causes, metav1.StatusCause{Type: v1alpha1.CauseMachineUnresponsive})
	return err
}

// readAt reads the configuration at one address. It divides the remaining time by the number of addresses that are left.
func (r *Reader) readAt(ctx context.Context, address string, remaining int, uuid string, secrets *secrets.Bundle) ([]byte, error) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/time.Duration(remaining))
		defer cancel()
	}
	session, err := machine.Connect(ctx, r.dial, address, uuid, machine.Access{Bundle: secrets, Role: machine.RoleAdmin})
	if err != nil {
		return nil, err
	}
	defer session.Close()
	return session.Configuration(ctx)
}

// refuse returns an error for a problem that the user can solve.
func refuse(name, reason string) error {
	return apierrors.NewConflict(v1alpha1.Resource("talosmachines"), name, errors.New(reason))
}

// unavailable returns the error for a failed API call. It hides errors about the server's own permissions, which the user would
// misunderstand.
func unavailable(ctx context.Context, err error, what string) error {
	switch {
	case ctx.Err() != nil:
		return apierrors.NewTimeoutError(what+" in time", retryAfter)
	case apierrors.IsNotFound(err):
		return err
	}
	return apierrors.NewServiceUnavailable(fmt.Sprintf("%s: %v", what, err))
}
