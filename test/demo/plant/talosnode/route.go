package talosnode

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"time"

	talosx509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// router forwards calls to the nodes that their metadata name, as apid does for talosctl --nodes.
type router struct {
	node *Node
}

// route is the destination of a call. Without targets, the node itself responds.
type route struct {
	targets []string
	// labelled is true for the metadata "nodes". Each reply then names its node, and the error of a node is a reply too.
	labelled bool
}

func (r *router) routeOf(ctx context.Context, method string) (route, error) {
	one := metadata.ValueFromIncomingContext(ctx, "node")
	if len(one) > 1 {
		return route{}, status.Error(codes.InvalidArgument, "node metadata must be single-valued")
	}

	out := route{targets: one}
	if many := metadata.ValueFromIncomingContext(ctx, "nodes"); len(many) > 0 {
		out = route{targets: many, labelled: true}
	}

	// Only control planes have the key of the CA, so workers do not forward.
	forwards := r.node.identity.Load().own.signs()

	switch {
	case len(out.targets) == 0, !forwards && len(out.targets) == 1 && r.node.options.Trustd.isCalled(r.node, out.targets[0]):
		return route{}, nil
	case out.labelled && !strings.HasPrefix(method, machineService):
		return route{}, status.Errorf(codes.InvalidArgument, "one-2-many proxying is not supported for method %s", method)
	case !forwards:
		return route{}, status.Error(codes.PermissionDenied, "no request forwarding")
	}

	for _, target := range out.targets {
		if _, _, err := net.SplitHostPort(target); err == nil || target == "" {
			return route{}, status.Errorf(codes.Internal, "invalid target %q", target)
		}
	}

	return out, nil
}

func (r *router) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, local grpc.UnaryHandler) (any, error) {
	route, err := r.routeOf(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}

	if len(route.targets) == 0 {
		return local(ctx, req)
	}

	_, responseType, err := typesOf(info.FullMethod)
	if err != nil {
		return nil, err
	}

	merged := responseType.New().Interface()

	for _, target := range route.targets {
		response := responseType.New()

		err := r.forward(ctx, target, info.FullMethod, req, responseType, func(reply proto.Message) error {
			response = reply.ProtoReflect()

			return nil
		})
		if !route.labelled {
			return response.Interface(), err
		}

		replies := response.Mutable(response.Descriptor().Fields().ByNumber(1)).List()
		if replies.Len() == 0 {
			replies.AppendMutable()
		}

		label(replies.Get(0).Message(), target, err)
		proto.Merge(merged, response.Interface())
	}

	return merged, nil
}

// stream forwards a call with one request and a stream of replies.
func (r *router) stream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, local grpc.StreamHandler) error {
	route, err := r.routeOf(stream.Context(), info.FullMethod)
	if err != nil {
		return err
	}

	if len(route.targets) == 0 || info.IsClientStream {
		return local(server, stream)
	}

	requestType, replyType, err := typesOf(info.FullMethod)
	if err != nil {
		return err
	}

	req := requestType.New().Interface()
	if err := stream.RecvMsg(req); err != nil {
		return err
	}

	if !route.labelled {
		return r.forward(stream.Context(), route.targets[0], info.FullMethod, req, replyType, func(reply proto.Message) error {
			return stream.SendMsg(reply)
		})
	}

	for _, target := range route.targets {
		send := func(reply proto.Message, failure error) error {
			label(reply.ProtoReflect(), target, failure)

			return stream.SendMsg(reply)
		}

		err := r.forward(stream.Context(), target, info.FullMethod, req, replyType, func(reply proto.Message) error {
			return send(reply, nil)
		})
		if err != nil {
			if err := send(replyType.New().Interface(), err); err != nil {
				return err
			}
		}
	}

	return nil
}

// forward calls a method on another node over a real connection, so that the faults of that node apply.
func (r *router) forward(
	ctx context.Context, target, method string, req any, replyType protoreflect.MessageType, receive func(proto.Message) error,
) error {
	address, ok := r.node.options.Trustd.resolve(target)
	if !ok {
		return status.Errorf(codes.Unavailable, "connection error: dial tcp %s:50000: no route to host", target)
	}

	config, err := r.clientConfig(clientCertificateOrg(ctx))
	if err != nil {
		return err
	}

	conn, err := grpc.NewClient("passthrough:///"+address.String(), grpc.WithNoProxy(),
		grpc.WithTransportCredentials(credentials.NewTLS(config)))
	if err != nil {
		return err
	}
	defer conn.Close()

	call, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		return err
	}

	if err := call.SendMsg(req); err != nil {
		return err
	}

	for {
		reply := replyType.New().Interface()
		if err := call.RecvMsg(reply); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}

		if err := receive(reply); err != nil {
			return err
		}
	}
}

// clientConfig returns credentials with the roles of the caller.
func (r *router) clientConfig(roles []string) (*tls.Config, error) {
	own := r.node.identity.Load().own

	ca, err := talosx509.NewCertificateAuthorityFromCertificateAndKey(own.issuing)
	if err != nil {
		return nil, err
	}

	pair, err := talosx509.NewKeyPair(ca,
		talosx509.Organization(roles...),
		talosx509.NotAfter(time.Now().Add(time.Hour)),
		talosx509.ExtKeyUsage([]x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}),
	)
	if err != nil {
		return nil, err
	}

	return &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: own.pool(), Certificates: []tls.Certificate{*pair.Certificate}}, nil
}

// label writes the node and its error into a reply, if the reply has a field for them.
func label(reply protoreflect.Message, target string, err error) {
	origin := &common.Metadata{Hostname: target}
	if err != nil {
		origin.Error = err.Error()
		origin.Status = status.Convert(err).Proto()
	}

	if field := reply.Descriptor().Fields().ByName("metadata"); field != nil {
		reply.Set(field, protoreflect.ValueOfMessage(origin.ProtoReflect()))
	}
}

// typesOf returns the types of the messages of a method, such as /machine.MachineService/Version.
func typesOf(method string) (request, response protoreflect.MessageType, err error) {
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(method[1:], "/", ".")))
	if err != nil {
		return nil, nil, err
	}

	descriptor := found.(protoreflect.MethodDescriptor)

	request, err = protoregistry.GlobalTypes.FindMessageByName(descriptor.Input().FullName())
	if err != nil {
		return nil, nil, err
	}

	response, err = protoregistry.GlobalTypes.FindMessageByName(descriptor.Output().FullName())

	return request, response, err
}
