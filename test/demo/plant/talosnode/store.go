package talosnode

import (
	"context"
	"reflect"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/registry"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/resources/config"
	etcdresource "github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"
	timeresource "github.com/siderolabs/talos/pkg/machinery/resources/time"
	"github.com/siderolabs/talos/pkg/machinery/resources/v1alpha1"
)

// store has the resources of one boot. As in Talos, the version of a resource begins at 1 and rises with each change of its spec.
type store struct {
	state     state.State
	published map[resourceKey]resource.Resource
}

type resourceKey struct{ namespace, kind, id string }

func keyOf(r resource.Resource) resourceKey {
	return resourceKey{namespace: r.Metadata().Namespace(), kind: r.Metadata().Type(), id: r.Metadata().ID()}
}

// newStore knows only the types of the release. Clients may not read others.
func newStore(talos release) (*store, error) {
	ctx := context.Background()
	st := state.WrapCore(inmem.NewState())

	namespaces := registry.NewNamespaceRegistry(st)
	if err := namespaces.RegisterDefault(ctx); err != nil {
		return nil, err
	}

	for _, ns := range []resource.Namespace{
		hardware.NamespaceName, network.NamespaceName, runtime.NamespaceName, talosconfig.NamespaceName, k8s.NamespaceName,
		cluster.NamespaceName, k8s.ControlPlaneNamespaceName, secrets.NamespaceName, etcdresource.NamespaceName,
	} {
		if err := namespaces.Register(ctx, ns, "Talos "+ns); err != nil {
			return nil, err
		}
	}

	types := registry.NewResourceRegistry(st)
	if err := types.RegisterDefault(ctx); err != nil {
		return nil, err
	}

	known := []meta.ResourceWithRD{
		&hardware.SystemInformation{}, &network.LinkStatus{}, &network.LinkSpec{}, &network.HostnameStatus{}, &network.NodeAddress{},
		&network.TimeServerStatus{}, &timeresource.Status{}, &block.Disk{}, &block.SystemDisk{}, &block.DiscoveredVolume{},
		&runtime.ExtensionStatus{}, &runtime.SecurityState{}, &runtime.MachineStatus{}, &runtime.Version{}, &runtime.MetaKey{},
		&k8s.StaticPodStatus{}, &k8s.StaticPod{}, &k8s.KubeletSpec{}, &k8s.Manifest{}, &k8s.Nodename{}, &k8s.NodeStatus{},
		&k8s.APIServerConfig{}, &k8s.ControllerManagerConfig{}, &k8s.SchedulerConfig{}, &k8s.ConfigStatus{}, &k8s.SecretsStatus{},
		&cluster.Member{}, &talosconfig.MachineType{}, &talosconfig.MachineConfig{}, &secrets.OSRoot{}, &v1alpha1.Service{},
		&runtime.PlatformMetadata{}, &block.VolumeStatus{}, &block.MountStatus{},
	}
	if talos.since(14) {
		known = append(known, &runtime.ImageFactorySchematic{}, &runtime.UnattendedInstallStatus{}, &runtime.BootID{})
	}

	if talos.since(15) {
		known = append(known, &etcdresource.Config{}, &etcdresource.Spec{}, &etcdresource.ServiceSpec{})
	}

	for _, r := range known {
		if err := types.Register(ctx, r); err != nil {
			return nil, err
		}
	}

	return &store{state: st, published: map[resourceKey]resource.Resource{}}, nil
}

// versionOf returns the version that a resource gets when it is published.
func (s *store) versionOf(r resource.Resource) string {
	previous, exists := s.published[keyOf(r)]

	switch {
	case !exists:
		return "1"
	case reflect.DeepEqual(previous.Spec(), r.Spec()):
		return previous.Metadata().Version().String()
	default:
		return previous.Metadata().Version().Next().String()
	}
}

// publish creates or updates the resources in their order, and then removes all others.
func (s *store) publish(resources []resource.Resource) error {
	listed := map[resourceKey]bool{}

	for _, r := range resources {
		listed[keyOf(r)] = true

		if err := s.put(r); err != nil {
			return err
		}
	}

	for key, r := range s.published {
		if listed[key] {
			continue
		}

		if err := s.state.Destroy(context.Background(), r.Metadata()); err != nil {
			return err
		}

		delete(s.published, key)
	}

	return nil
}

func (s *store) put(r resource.Resource) (err error) {
	switch previous, exists := s.published[keyOf(r)]; {
	case !exists:
		err = s.state.Create(context.Background(), r)
	case reflect.DeepEqual(previous.Spec(), r.Spec()):
		return nil
	default:
		r.Metadata().SetVersion(previous.Metadata().Version())
		err = s.state.Update(context.Background(), r)
	}

	if err == nil {
		s.published[keyOf(r)] = r
	}

	return err
}
