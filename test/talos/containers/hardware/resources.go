package main

import (
	"context"
	"os"
	"strings"

	cosiapi "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"google.golang.org/grpc"
)

// missingResources returns the resources that Talos does not create in a container.
func missingResources() ([]*cosiapi.Resource, error) {
	uuid, err := readDMI("product_uuid")
	if err != nil {
		return nil, err
	}
	serial, err := readDMI("product_serial")
	if err != nil {
		return nil, err
	}
	system := hardware.NewSystemInformation(hardware.SystemInformationID)
	*system.TypedSpec() = hardware.SystemInformationSpec{
		Manufacturer: "Example", ProductName: "Container", UUID: uuid, SerialNumber: serial,
	}
	disk := block.NewDisk(block.NamespaceName, "sda")
	*disk.TypedSpec() = block.DiskSpec{DevPath: "/dev/sda", Size: 512e9, Serial: "DISK-" + serial, Transport: "sata"}

	var all []*cosiapi.Resource
	for _, r := range []resource.Resource{system, disk} {
		message, err := toMessage(r)
		if err != nil {
			return nil, err
		}
		all = append(all, message)
	}
	return all, nil
}

func readDMI(name string) (string, error) {
	text, err := os.ReadFile("/dmi/" + name)
	return strings.TrimSpace(string(text)), err
}

func (p *proxy) get(ctx context.Context, request *cosiapi.GetRequest) (*cosiapi.GetResponse, error) {
	for _, r := range p.supplied {
		if r.GetMetadata().GetType() == request.GetType() && r.GetMetadata().GetId() == request.GetId() {
			return &cosiapi.GetResponse{Resource: r}, nil
		}
	}
	response, err := cosiapi.NewStateClient(p.machined).Get(ctx, request)
	if err != nil {
		return nil, err
	}
	response.Resource, err = withPhysicalLink(response.GetResource())
	return response, err
}

func (p *proxy) list(ctx context.Context, apid grpc.ServerStream) error {
	var request cosiapi.ListRequest
	if err := apid.RecvMsg(&request); err != nil {
		return err
	}
	for _, r := range p.supplied {
		if r.GetMetadata().GetType() == request.GetType() {
			return apid.SendMsg(&cosiapi.ListResponse{Resource: r})
		}
	}
	machined, err := cosiapi.NewStateClient(p.machined).List(ctx, &request)
	if err != nil {
		return err
	}
	for {
		response, err := machined.Recv()
		if err != nil {
			return ignoreEOF(err)
		}
		if response.Resource, err = withPhysicalLink(response.GetResource()); err != nil {
			return err
		}
		if err := apid.SendMsg(response); err != nil {
			return err
		}
	}
}

// withPhysicalLink turns the status of eth0, which is a veth, into that of a network card. It returns other resources unchanged.
func withPhysicalLink(message *cosiapi.Resource) (*cosiapi.Resource, error) {
	if message.GetMetadata().GetType() != network.LinkStatusType || message.GetMetadata().GetId() != "eth0" {
		return message, nil
	}
	link, err := fromMessage[*network.LinkStatus](message)
	if err != nil {
		return nil, err
	}
	link.TypedSpec().Kind = ""
	link.TypedSpec().PermanentAddr = link.TypedSpec().HardwareAddr
	return toMessage(link)
}

func toMessage(r resource.Resource) (*cosiapi.Resource, error) {
	wrapped, err := protobuf.FromResource(r)
	if err != nil {
		return nil, err
	}
	return wrapped.Marshal()
}

func fromMessage[T resource.Resource](message *cosiapi.Resource) (T, error) {
	var none T
	wrapped, err := protobuf.Unmarshal(message)
	if err != nil {
		return none, err
	}
	r, err := protobuf.UnmarshalResource(wrapped)
	if err != nil {
		return none, err
	}
	return r.(T), nil
}
