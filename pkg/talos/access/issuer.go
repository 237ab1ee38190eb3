package access

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
)

// eventTimeout limits the time for which a caller waits for the Event.
const eventTimeout = 5 * time.Second

// Request is a request for a certificate. Admission has checked the permissions.
type Request struct {
	Namespace string
	Cluster   string
	// Subresource is v1alpha1.SubresourceKubeconfig or v1alpha1.SubresourceTalosconfig.
	Subresource string
	Key         crypto.PublicKey
	Subject     Subject
	Lifetime    time.Duration
	DryRun      bool
}

// Issuer signs the certificates of users. It returns API errors for the user.
type Issuer struct {
	Client  typed.TalosV1alpha1Interface
	Bundles *bundle.Store
	Events  corev1client.EventsGetter
	// EventSource is the component that Events name.
	EventSource string
	Clock       clock.PassiveClock
}

// Issue returns a certificate with the CA and the endpoints of the cluster. It records the certificate in the log and in an Event, because
// it cannot be revoked. A dry run returns no certificate.
func (i *Issuer) Issue(ctx context.Context, request Request) (v1alpha1.AccessRequestStatus, error) {
	var status v1alpha1.AccessRequestStatus
	cluster, err := i.Client.TalosClusters(request.Namespace).Get(ctx, request.Cluster, metav1.GetOptions{})
	if err != nil {
		return status, err
	}
	loaded, problem, err := i.Bundles.Load(ctx, cluster)
	switch {
	case err != nil:
		// Do not pass the error on as it is: users would take a Forbidden for the server as one about their own permissions.
		return status, apierrors.NewServiceUnavailable(fmt.Sprintf("the secrets bundle could not be read: %v", err))
	case problem != nil:
		return status, refuse(cluster, errors.New(problem.Reason+": "+problem.Message))
	}
	authority, endpoints, err := i.target(ctx, request.Subresource, cluster, loaded)
	if err != nil {
		return status, err
	}
	status.CertificateAuthority = string(authority.PEM())
	status.Endpoints = endpoints
	if request.DryRun {
		return status, nil
	}

	certificate, err := authority.Sign(request.Key, request.Subject, i.Clock.Now(), request.Lifetime)
	if err != nil {
		return status, refuse(cluster, err)
	}
	status.Certificate = string(CertificatePEM(certificate))
	i.record(ctx, cluster, request, certificate.SerialNumber.Text(16), certificate.NotAfter)
	return status, nil
}

// target returns the CA and the endpoints of the API that a subresource is for.
func (i *Issuer) target(
	ctx context.Context, subresource string, cluster *v1alpha1.TalosCluster, loaded *secrets.Bundle,
) (*Authority, []string, error) {
	newAuthority := KubernetesCA
	endpoints := []string{cluster.Spec.ControlPlaneEndpoint}
	if subresource == v1alpha1.SubresourceTalosconfig {
		machines, err := i.Client.TalosMachines(cluster.Namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, nil, err
		}
		newAuthority = TalosCA
		endpoints = controlPlaneAddresses(cluster, machines.Items)
	}
	authority, err := newAuthority(loaded)
	if err != nil {
		return nil, nil, refuse(cluster, err)
	}
	return authority, endpoints, nil
}

// controlPlaneAddresses returns the addresses of the approved control planes that have their configuration.
func controlPlaneAddresses(cluster *v1alpha1.TalosCluster, machines []v1alpha1.TalosMachine) []string {
	var out []string
	for i := range machines {
		machine := &machines[i]
		isControlPlane := machine.Spec.ClusterRef.Name == cluster.Name && machine.Spec.Role == v1alpha1.RoleControlPlane
		inService := v1alpha1.IsApproved(machine) && v1alpha1.IsConfigured(machine)
		if !isControlPlane || !inService {
			continue
		}
		for _, address := range addresses.Of(machine) {
			out = append(out, address.String())
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func (i *Issuer) record(ctx context.Context, cluster *v1alpha1.TalosCluster, request Request, serial string, end time.Time) {
	logger := klog.FromContext(ctx).WithValues("cluster", klog.KObj(cluster))
	logger.Info("Certificate issued", "for", request.Subresource, "user", request.Subject.Name, "groups", request.Subject.Groups,
		"serial", serial, "until", end)

	// Create the Event directly, because each certificate needs its own, and a recorder would merge or drop similar Events.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), eventTimeout)
	defer cancel()
	now := metav1.NewTime(i.Clock.Now())
	_, err := i.Events.Events(cluster.Namespace).Create(ctx, &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Name: "certificate." + serial},
		InvolvedObject: corev1.ObjectReference{
			APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: "TalosCluster",
			Namespace: cluster.Namespace, Name: cluster.Name, UID: cluster.UID,
		},
		Source: corev1.EventSource{Component: i.EventSource},
		Type:   corev1.EventTypeNormal,
		Reason: v1alpha1.ReasonCertificateIssued,
		Message: fmt.Sprintf("%s for user %q with groups %q until %s, serial number %s",
			request.Subresource, request.Subject.Name, request.Subject.Groups, end.Format(time.RFC3339), serial),
		FirstTimestamp: now,
		LastTimestamp:  now,
		Count:          1,
	}, metav1.CreateOptions{})
	if err != nil {
		logger.Error(err, "The certificate has no Event", "serial", serial)
	}
}

// refuse returns an error for a problem that an administrator can solve.
func refuse(cluster *v1alpha1.TalosCluster, reason error) error {
	return apierrors.NewConflict(v1alpha1.Resource("talosclusters"), cluster.Name, reason)
}
