// Hardware is an extension service of Talos that supplies what a container lacks: a UUID, a disk, a physical link, reboot and reset.
// It is a proxy between apid and machined, so Talos itself still handles TLS, roles and all other calls.
package main

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"os"
	"slices"

	cosiapi "github.com/cosi-project/runtime/api/v1alpha1"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// socket is what apid sees in place of the socket of machined. The program in the directory runc arranges that.
const socket = "/system/run/hardware/machine.sock"

func main() {
	log.Fatal(serve())
}

func serve() error {
	supplied, err := missingResources()
	if err != nil {
		return err
	}
	machined, err := grpc.NewClient("unix://"+constants.MachineSocketPath, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.ForceCodec(codec{}), grpc.MaxCallRecvMsgSize(constants.GRPCMaxMessageSize)))
	if err != nil {
		return err
	}
	if err := os.RemoveAll(socket); err != nil {
		return err
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	if err := os.Chown(socket, constants.ApidUserID, constants.ApidUserID); err != nil {
		return err
	}
	p := &proxy{machined: machined, supplied: supplied}
	return grpc.NewServer(grpc.ForceServerCodec(codec{}), grpc.MaxRecvMsgSize(constants.GRPCMaxMessageSize),
		grpc.UnknownServiceHandler(p.handle)).Serve(listener)
}

type proxy struct {
	machined *grpc.ClientConn
	supplied []*cosiapi.Resource
}

func (p *proxy) handle(_ any, apid grpc.ServerStream) error {
	// The metadata has the roles of the caller.
	md, _ := metadata.FromIncomingContext(apid.Context())
	ctx := metadata.NewOutgoingContext(apid.Context(), md)
	switch method, _ := grpc.MethodFromServerStream(apid); method {
	case cosiapi.State_Get_FullMethodName:
		return answer(ctx, apid, p.get)
	case cosiapi.State_List_FullMethodName:
		return p.list(ctx, apid)
	case machineapi.MachineService_Reboot_FullMethodName:
		return answer(ctx, apid, p.reboot)
	case machineapi.MachineService_Reset_FullMethodName:
		return answer(ctx, apid, p.reset)
	default:
		return p.forward(ctx, method, apid)
	}
}

// answer serves a call that has one request and one response.
func answer[Request, Response any](ctx context.Context, apid grpc.ServerStream, f func(context.Context, *Request) (Response, error)) error {
	var request Request
	if err := apid.RecvMsg(&request); err != nil {
		return err
	}
	response, err := f(ctx, &request)
	if err != nil {
		return err
	}
	return apid.SendMsg(response)
}

func (p *proxy) forward(ctx context.Context, method string, apid grpc.ServerStream) error {
	machined, err := p.machined.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return err
	}
	// Both streams end when this function returns, and the goroutine with them. An error ends the other direction too.
	go func() {
		if copyMessages(machined.SendMsg, apid.RecvMsg) == nil {
			_ = machined.CloseSend()
		}
	}()
	return copyMessages(apid.SendMsg, machined.RecvMsg)
}

func copyMessages(send, receive func(any) error) error {
	for {
		var message encoded
		if err := receive(&message); err != nil {
			return ignoreEOF(err)
		}
		if err := send(&message); err != nil {
			return err
		}
	}
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// encoded is a message that passes without being decoded.
type encoded []byte

// codec handles encoded messages and those of protobuf.
type codec struct{}

func (codec) Name() string { return "proto" }

func (codec) Marshal(v any) ([]byte, error) {
	if message, ok := v.(*encoded); ok {
		return *message, nil
	}
	return proto.Marshal(v.(proto.Message))
}

func (codec) Unmarshal(data []byte, v any) error {
	if message, ok := v.(*encoded); ok {
		*message = slices.Clone(data)
		return nil
	}
	return proto.Unmarshal(data, v.(proto.Message))
}
