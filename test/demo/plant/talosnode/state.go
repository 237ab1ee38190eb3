package talosnode

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	cosiserver "github.com/cosi-project/runtime/pkg/state/protobuf/server"
	talosmeta "github.com/siderolabs/talos/pkg/machinery/meta"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// updateStateLocked lets the services advance, and publishes the node's resources.
func (n *Node) updateStateLocked() error {
	if n.system.store == nil {
		store, err := newStore(n.running)
		if err != nil {
			return err
		}

		n.system.store = store
	}

	n.advanceLocked()
	n.announceLocked()
	n.kubelet.wake()

	resources, err := n.resourcesLocked()
	if err != nil {
		return err
	}

	if err := n.system.store.publish(resources); err != nil {
		return err
	}

	return n.serveStateLocked(&n.system.store.state)
}

// serveStateLocked gives clients the state of a new boot, once it is complete.
func (n *Node) serveStateLocked(st *state.State) error {
	if n.states.inner.Load() == st {
		return nil
	}

	rule, err := n.accessRule(*st)
	if err != nil {
		return err
	}

	n.states.inner.Store(st)
	n.states.served.Store(cosiserver.NewState(state.Filter(*st, rule)))

	return nil
}

func (n *Node) updateState() error {
	n.mu.Lock()
	defer n.mu.Unlock()

	return n.updateStateLocked()
}

func (n *Node) resourcesLocked() ([]resource.Resource, error) {
	var out []resource.Resource

	hw := n.hardware

	if !hw.NoSMBIOS {
		system := hardware.NewSystemInformation(hardware.SystemInformationID)
		system.TypedSpec().UUID = hw.UUID
		system.TypedSpec().SerialNumber = hw.Serial
		system.TypedSpec().Manufacturer = hw.Manufacturer
		system.TypedSpec().ProductName = hw.Product

		if hw.MetaUUID != "" {
			system.TypedSpec().UUID = hw.MetaUUID
		}

		out = append(out, system)
	}

	if hw.MetaUUID != "" {
		key := runtime.NewMetaKey(runtime.NamespaceName, runtime.MetaKeyTagToID(talosmeta.UUIDOverride))
		key.TypedSpec().Value = hw.MetaUUID
		out = append(out, key)
	}

	for i, l := range hw.Links {
		link := network.NewLinkStatus(network.NamespaceName, l.Name)
		link.TypedSpec().Index = uint32(i + 1)
		link.TypedSpec().Type = nethelpers.LinkEther
		link.TypedSpec().Driver = l.Driver
		link.TypedSpec().LinkState = true

		if l.Virtual {
			link.TypedSpec().Kind = "dummy"
		}

		if l.MAC != "" {
			mac, err := net.ParseMAC(l.MAC)
			if err != nil {
				return nil, err
			}

			link.TypedSpec().PermanentAddr = nethelpers.HardwareAddr(mac)
			link.TypedSpec().HardwareAddr = nethelpers.HardwareAddr(mac)
		}

		out = append(out, link)
	}

	out = append(out, n.diskResourcesLocked()...)
	out = append(out, n.clockResourcesLocked()...)
	out = append(out, n.serviceResourcesLocked()...)

	machineStatus := runtime.NewMachineStatus()
	*machineStatus.TypedSpec() = n.machineStatusLocked()

	hostname := network.NewHostnameStatus(network.NamespaceName, network.HostnameID)
	hostname.TypedSpec().Hostname, hostname.TypedSpec().Domainname, _ = strings.Cut(n.fullHostnameLocked(), ".")

	own := n.address.AddrPort().Addr().Unmap()
	addresses := network.NewNodeAddress(network.NamespaceName, network.NodeAddressCurrentID)
	addresses.TypedSpec().Addresses = []netip.Prefix{netip.PrefixFrom(own, own.BitLen())}

	out = append(out, machineStatus, hostname, addresses)
	out = append(out, n.releaseResourcesLocked()...)

	if n.fault == FaultTakeover {
		return out, nil // the other machine has no configuration
	}

	out = append(out, n.installResourcesLocked()...)
	out = append(out, n.volumeResourcesLocked()...)
	out = append(out, n.etcdResourcesLocked()...)

	pods, err := n.podResourcesLocked()
	if err != nil {
		return nil, err
	}

	out = append(out, n.system.plane.resources...)
	out = append(out, pods...)
	out = append(out, n.kubernetesResourcesLocked()...)

	if n.active.Provider != nil {
		machineType := talosconfig.NewMachineType()
		machineType.SetMachineType(n.active.Machine().Type())

		nodeName := k8s.NewNodename(k8s.NamespaceName, k8s.NodenameID)
		nodeName.TypedSpec().Nodename = n.nodeNameLocked()

		out = append(out, talosconfig.NewMachineConfig(n.active.Provider), machineType, nodeName, authorityOf(n.active).resource())
		out = append(out, n.membersLocked()...)
	}

	if saved := n.system.saved && n.persistent.Provider != nil; saved && n.running.since(10) {
		out = append(out, talosconfig.NewMachineConfigWithID(n.persistent.Provider, talosconfig.PersistentID))
	}

	if n.hasNodeLocked() {
		node := k8s.NewNodeStatus(k8s.NamespaceName, n.system.kubelet.nodeName)
		node.TypedSpec().Nodename = n.system.kubelet.nodeName
		node.TypedSpec().NodeReady = !n.kubeletFailsLocked()
		out = append(out, node)
	}

	return out, nil
}

// accessRule returns the access rules for resources: all clients may read types that are not sensitive, only
// administrators may read sensitive types, and no client may write.
func (n *Node) accessRule(st state.State) (state.FilteringRule, error) {
	definitions, err := safe.StateListAll[*meta.ResourceDefinition](context.Background(), st)
	if err != nil {
		return nil, err
	}

	sensitive := make(map[resource.Type]bool)
	for definition := range definitions.All() {
		sensitive[definition.TypedSpec().Type] = definition.TypedSpec().Sensitivity == meta.Sensitive
	}

	return func(ctx context.Context, access state.Access) error {
		n.delay()

		isSensitive, known := sensitive[access.ResourceType]

		switch {
		case !access.Verb.Readonly():
			return status.Error(codes.PermissionDenied, "not authorized")
		case !known:
			return status.Errorf(codes.PermissionDenied, "resource type %q is not supported", access.ResourceType)
		case isSensitive && !rolesOf(ctx).Includes(role.Admin):
			return status.Error(codes.PermissionDenied, "not authorized")
		}

		if access.ResourceType == hardware.SystemInformationType && access.Verb != state.Watch {
			n.recordIdentityRead(ctx, st)
		}

		return nil
	}, nil
}

func (n *Node) recordIdentityRead(ctx context.Context, st state.State) {
	r, err := st.Get(ctx, resource.NewMetadata(hardware.NamespaceName, hardware.SystemInformationType, hardware.SystemInformationID,
		resource.VersionUndefined))
	if err != nil {
		return
	}

	spec := r.(*hardware.SystemInformation).TypedSpec()
	entry := HandedOut{At: time.Now(), UUID: spec.UUID, Serial: spec.SerialNumber}

	if p, ok := peer.FromContext(ctx); ok {
		entry.Peer = p.Addr.String()
	}

	n.record.addIdentity(entry)
}

// stateSwitch is a COSI state service whose state is replaced at each boot.
type stateSwitch struct {
	cosiv1alpha1.UnimplementedStateServer

	// inner is the state for the node itself. served is the filtered state for clients.
	inner  atomic.Pointer[state.State]
	served atomic.Pointer[cosiserver.State]
	// absent is the number of further readings that find no system information.
	absent atomic.Int64
	// refresh updates the state.
	refresh func() error
}

// current returns the state for a reading of a type. Types that depend on other nodes need an update first.
func (s *stateSwitch) current(resourceType string) (*cosiserver.State, error) {
	if resourceType == cluster.MemberType || resourceType == runtime.MachineStatusType {
		if err := s.refresh(); err != nil {
			return nil, err
		}
	}

	return s.served.Load(), nil
}

func (s *stateSwitch) Get(ctx context.Context, req *cosiv1alpha1.GetRequest) (*cosiv1alpha1.GetResponse, error) {
	if req.GetType() == hardware.SystemInformationType && s.absent.Load() > 0 && s.absent.Add(-1) >= 0 {
		return nil, status.Error(codes.NotFound, "resource doesn't exist")
	}

	served, err := s.current(req.GetType())
	if err != nil {
		return nil, err
	}

	return served.Get(ctx, req)
}

func (s *stateSwitch) List(req *cosiv1alpha1.ListRequest, srv cosiv1alpha1.State_ListServer) error {
	served, err := s.current(req.GetType())
	if err != nil {
		return err
	}

	return served.List(req, srv)
}

func (s *stateSwitch) Create(ctx context.Context, req *cosiv1alpha1.CreateRequest) (*cosiv1alpha1.CreateResponse, error) {
	return s.served.Load().Create(ctx, req)
}

func (s *stateSwitch) Update(ctx context.Context, req *cosiv1alpha1.UpdateRequest) (*cosiv1alpha1.UpdateResponse, error) {
	return s.served.Load().Update(ctx, req)
}

func (s *stateSwitch) Destroy(ctx context.Context, req *cosiv1alpha1.DestroyRequest) (*cosiv1alpha1.DestroyResponse, error) {
	return s.served.Load().Destroy(ctx, req)
}

func (s *stateSwitch) Watch(req *cosiv1alpha1.WatchRequest, srv cosiv1alpha1.State_WatchServer) error {
	return s.served.Load().Watch(req, srv)
}
