package main

import (
	"context"
	"errors"
	"os"
	"slices"

	cosiapi "github.com/cosi-project/runtime/api/v1alpha1"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// reboot starts Talos's own reboot sequence. In a container, Talos refuses the call Reboot, but it reboots to apply a configuration.
func (p *proxy) reboot(ctx context.Context, request *machineapi.RebootRequest) (*machineapi.RebootResponse, error) {
	machined := machineapi.NewMachineServiceClient(p.machined)
	// Talos checks the caller's roles before it refuses.
	if response, err := machined.Reboot(ctx, request); status.Code(err) != codes.FailedPrecondition {
		return response, err
	}
	ctx = metadata.NewOutgoingContext(ctx, metadata.Pairs(constants.APIAuthzRoleMetadataKey, string(role.Admin)))
	next, err := p.nextConfiguration(ctx)
	if err != nil {
		return nil, err
	}
	_, err = machined.ApplyConfiguration(ctx, &machineapi.ApplyConfigurationRequest{
		Data: next, Mode: machineapi.ApplyConfigurationRequest_REBOOT,
	})
	return &machineapi.RebootResponse{Messages: []*machineapi.Reboot{{}}}, err
}

// nextConfiguration returns the configuration that the next boot would use.
func (p *proxy) nextConfiguration(ctx context.Context) ([]byte, error) {
	request := &cosiapi.GetRequest{Namespace: config.NamespaceName, Type: config.MachineConfigType, Id: config.PersistentID}
	response, err := p.get(ctx, request)
	if status.Code(err) == codes.NotFound {
		// The machine has received no configuration since its boot.
		request.Id = config.ActiveID
		response, err = p.get(ctx, request)
	}
	if err != nil {
		return nil, err
	}
	next, err := fromMessage[*config.MachineConfig](response.GetResource())
	if err != nil {
		return nil, err
	}
	return next.Provider().Bytes()
}

// reset starts Talos's own reset sequence. In a container, that stops all services, but it has no partitions to erase.
func (p *proxy) reset(ctx context.Context, request *machineapi.ResetRequest) (*machineapi.ResetResponse, error) {
	// The files come first, because the sequence also stops this service.
	files := eraseFiles(request.GetSystemPartitionsToWipe())
	for _, file := range files {
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			return nil, err
		}
	}
	request.Mode = machineapi.ResetRequest_USER_DISKS
	request.SystemPartitionsToWipe = nil
	response, err := machineapi.NewMachineServiceClient(p.machined).Reset(context.WithoutCancel(ctx), request)
	if err == nil {
		return response, nil
	}
	for _, file := range files {
		if removeErr := os.Remove(file); removeErr != nil {
			return nil, errors.Join(err, removeErr)
		}
	}
	return nil, err
}

// eraseFiles returns the files that make boot.sh erase the folders of partitions. Without a list, Talos erases the whole disk.
func eraseFiles(partitions []*machineapi.ResetPartitionSpec) (files []string) {
	for _, label := range []string{constants.EphemeralPartitionLabel, constants.StatePartitionLabel} {
		listed := slices.ContainsFunc(partitions, func(partition *machineapi.ResetPartitionSpec) bool {
			return partition.GetLabel() == label && partition.GetWipe()
		})
		if listed || len(partitions) == 0 {
			files = append(files, constants.StateMountPoint+"/erase-"+label)
		}
	}
	return files
}
