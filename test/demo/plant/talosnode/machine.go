package talosnode

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/types/known/emptypb"
)

// maintenanceServer returns a server that requires no client certificate.
func (n *Node) maintenanceServer() *server {
	config := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{"h2"},
		SessionTicketsDisabled: true,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return n.currentLeaf(), nil
		},
	}

	return n.newServer(config, &maintenanceAPI{node: n}, n.maintenancePolicy)
}

// apidServerLocked returns a server that requires a client certificate of the
// cluster.
func (n *Node) apidServerLocked(cfg configuration) (*server, error) {
	identity, err := n.issueLocked(cfg)
	if err != nil {
		return nil, err
	}

	n.identity.Store(identity)

	config := &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: n.apidTLS}
	router := &router{node: n}

	s := n.newServer(config, &apidAPI{node: n}, apidPolicy,
		grpc.ChainUnaryInterceptor(router.unary), grpc.ChainStreamInterceptor(router.stream))

	timeapi.RegisterTimeServiceServer(s.grpc, &timeAPI{node: n})

	if n.running.since(13) {
		machineapi.RegisterImageServiceServer(s.grpc, &imageAPI{node: n})
		machineapi.RegisterLifecycleServiceServer(s.grpc, &lifecycleAPI{node: n})
	}

	return s, nil
}

// The prefixes of the methods of the two services.
const (
	machineService = "/machine.MachineService/"
	stateService   = "/cosi.resource.State/"
)

// policy returns an error if a client may not call a method.
type policy func(ctx context.Context, method string) error

// newServer returns a server. Interceptors in the options run before the check of the policy.
func (n *Node) newServer(config *tls.Config, api machineapi.MachineServiceServer, allowed policy, options ...grpc.ServerOption) *server {
	admit := func(ctx context.Context, method string) error {
		if name, ok := strings.CutPrefix(method, "/machine."); ok {
			n.record.addCall(strings.TrimPrefix(name, "MachineService/"))
			n.delay()
		}

		return allowed(ctx, method)
	}

	s := grpc.NewServer(append(options,
		grpc.Creds(credentials.NewTLS(config)),
		grpc.InTapHandle(func(ctx context.Context, info *tap.Info) (context.Context, error) {
			// This runs before the server reads the request.
			if info.FullMethodName == machineapi.MachineService_ApplyConfiguration_FullMethodName && n.Fault() == FaultLateTakeover {
				return nil, status.Error(codes.Unavailable, errors.Join(errConnectionLost, n.Inject(FaultTakeover)).Error())
			}

			return ctx, nil
		}),
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			if err := admit(ctx, info.FullMethod); err != nil {
				return nil, err
			}

			return n.change(ctx, req, handler)
		}),
		grpc.ChainStreamInterceptor(func(api any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			if err := admit(stream.Context(), info.FullMethod); err != nil {
				return err
			}

			return handler(api, stream)
		}),
	)...)

	machineapi.RegisterMachineServiceServer(s, api)
	cosiv1alpha1.RegisterStateServer(s, &n.states)

	address := n.address // the caller holds the lock, except during the start

	return &server{grpc: s, queue: newConnQueue(&address)}
}

func (n *Node) maintenancePolicy(_ context.Context, method string) error {
	switch {
	case method == machineapi.MachineService_ApplyConfiguration_FullMethodName:
		return nil
	case n.release().since(13) || strings.HasPrefix(method, stateService):
		return authorize(role.MakeSet(role.Reader), method)
	default:
		return status.Error(codes.Unimplemented, "API is not implemented in maintenance mode")
	}
}

func apidPolicy(ctx context.Context, method string) error { return authorize(rolesOf(ctx), method) }

// authorize requires one of the roles that may call a method.
func authorize(roles role.Set, method string) error {
	allowed := role.MakeSet(role.Admin)

	switch method {
	case machineService + "Version", machineService + "List", stateService + "Get", stateService + "List", stateService + "Watch",
		machineService + "ServiceList", machineService + "Logs", machineService + "Containers", machineService + "Processes",
		timeapi.TimeService_Time_FullMethodName:
		allowed = role.MakeSet(role.Admin, role.Operator, role.Reader)
	case machineService + "EtcdMemberList", machineService + "EtcdStatus":
		allowed = role.MakeSet(role.Admin, role.Operator, role.Reader, role.EtcdBackup)
	case machineService + "EtcdSnapshot":
		allowed = role.MakeSet(role.Admin, role.Operator, role.EtcdBackup)
	case machineService + "Reboot", machineService + "ServiceRestart", machineService + "ImagePull",
		machineapi.ImageService_Pull_FullMethodName:
		allowed = role.MakeSet(role.Admin, role.Operator)
	}

	if !roles.IncludesAny(allowed) {
		return status.Error(codes.PermissionDenied, "not authorized")
	}

	return nil
}

func rolesOf(ctx context.Context) role.Set {
	if cert := clientCertificateOrg(ctx); cert != nil {
		set, _ := role.Parse(cert)

		return set
	}

	return role.MakeSet()
}

func clientCertificateOrg(ctx context.Context) []string {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}

	info, ok := p.AuthInfo.(credentials.TLSInfo)
	if !ok || len(info.State.VerifiedChains) == 0 {
		return nil
	}

	return info.State.VerifiedChains[0][0].Subject.Organization
}

// maintenanceAPI is the machine API of a node without a configuration.
type maintenanceAPI struct {
	machineapi.UnimplementedMachineServiceServer

	node *Node
}

func (a *maintenanceAPI) Version(context.Context, *emptypb.Empty) (*machineapi.VersionResponse, error) {
	return a.node.version(), nil
}

func (a *maintenanceAPI) ApplyConfiguration(
	ctx context.Context, req *machineapi.ApplyConfigurationRequest,
) (*machineapi.ApplyConfigurationResponse, error) {
	return a.node.apply(ctx, req, false)
}

type apidAPI struct {
	machineapi.UnimplementedMachineServiceServer

	node *Node
}

func (a *apidAPI) Version(context.Context, *emptypb.Empty) (*machineapi.VersionResponse, error) {
	response := a.node.version()
	response.Messages[0].Features = &machineapi.FeaturesInfo{Rbac: true}

	return response, nil
}

func (a *apidAPI) ApplyConfiguration(
	ctx context.Context, req *machineapi.ApplyConfigurationRequest,
) (*machineapi.ApplyConfigurationResponse, error) {
	return a.node.apply(ctx, req, true)
}

func (a *apidAPI) Bootstrap(_ context.Context, req *machineapi.BootstrapRequest) (*machineapi.BootstrapResponse, error) {
	if err := a.node.bootstrap(req.GetRecoverEtcd()); err != nil {
		return nil, err
	}

	return &machineapi.BootstrapResponse{Messages: []*machineapi.Bootstrap{{}}}, nil
}

func (a *apidAPI) EtcdMemberList(_ context.Context, req *machineapi.EtcdMemberListRequest) (*machineapi.EtcdMemberListResponse, error) {
	members, err := a.node.etcdMembers(req.GetQueryLocal())
	if err != nil {
		return nil, err
	}

	return &machineapi.EtcdMemberListResponse{Messages: []*machineapi.EtcdMembers{members}}, nil
}

func (a *apidAPI) EtcdStatus(context.Context, *emptypb.Empty) (*machineapi.EtcdStatusResponse, error) {
	member, err := a.node.etcdStatus()
	if err != nil {
		return nil, err
	}

	return &machineapi.EtcdStatusResponse{Messages: []*machineapi.EtcdStatus{{MemberStatus: member}}}, nil
}

func (a *apidAPI) Reboot(_ context.Context, req *machineapi.RebootRequest) (*machineapi.RebootResponse, error) {
	a.node.reboot(req.GetMode())

	return &machineapi.RebootResponse{Messages: []*machineapi.Reboot{{ActorId: a.node.Name()}}}, nil
}

func (a *apidAPI) Reset(_ context.Context, req *machineapi.ResetRequest) (*machineapi.ResetResponse, error) {
	if err := a.node.reset(req); err != nil {
		return nil, err
	}

	return &machineapi.ResetResponse{Messages: []*machineapi.Reset{{ActorId: a.node.Name()}}}, nil
}

func (n *Node) version() *machineapi.VersionResponse {
	return &machineapi.VersionResponse{Messages: []*machineapi.Version{{
		Version:  &machineapi.VersionInfo{Tag: n.TalosVersion(), Os: "linux", Arch: "amd64"},
		Platform: &machineapi.PlatformInfo{Name: n.options.Platform, Mode: "metal"},
	}}}
}
