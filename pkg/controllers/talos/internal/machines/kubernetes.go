package machines

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/talos/access"
	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
)

// endpointTimeout bounds the check of one endpoint of the Kubernetes API.
const endpointTimeout = 3 * time.Second

// KubernetesDialer is the type of KubernetesAPI.
type KubernetesDialer func(
	ctx context.Context, cluster *v1alpha1.TalosCluster, members []*v1alpha1.TalosMachine, bundle *secrets.Bundle, now time.Time,
) (*rest.Config, error)

// KubernetesAPI returns an administrator's access to the Kubernetes API of a cluster. If the cluster's endpoint does not respond, it tries
// each control plane, because a virtual address moves while a machine reboots. The error has no secrets.
func KubernetesAPI(
	ctx context.Context, cluster *v1alpha1.TalosCluster, members []*v1alpha1.TalosMachine, bundle *secrets.Bundle, now time.Time,
) (*rest.Config, error) {
	config, err := access.RESTConfig(bundle, cluster.Spec.ControlPlaneEndpoint, now)
	if err != nil {
		return nil, errors.New(notice.Redacted(err.Error(), bundle))
	}
	// Switch off the client's rate limit. Callers send only one request at a time.
	config.QPS = -1
	endpoints := []string{config.Host}
	for _, member := range members {
		if member.Spec.Role != v1alpha1.RoleControlPlane {
			continue
		}
		for _, address := range addresses.Of(member) {
			endpoints = append(endpoints, "https://"+netip.AddrPortFrom(address, constants.DefaultControlPlanePort).String())
		}
	}
	for _, endpoint := range endpoints {
		config.Host = endpoint
		if responds(ctx, config) {
			return config, nil
		}
	}
	return nil, errors.New("the Kubernetes API responds neither at spec.controlPlaneEndpoint nor on a control plane")
}

func responds(ctx context.Context, config *rest.Config) bool {
	ctx, cancel := context.WithTimeout(ctx, endpointTimeout)
	defer cancel()
	client, err := discovery.NewDiscoveryClientForConfig(config)
	return err == nil && client.RESTClient().Get().AbsPath("/readyz").MaxRetries(0).Do(ctx).Error() == nil
}
