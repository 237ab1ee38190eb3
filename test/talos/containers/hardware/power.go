package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"syscall"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// partitionLabels name the partitions that are directories here.
var partitionLabels = []string{constants.EphemeralPartitionLabel, constants.StatePartitionLabel}

// reboot stops the pods and services as a reboot does, and then Talos ends. In a container, Talos refuses the call Reboot, but it shuts
// down at a signal. The program in the directory runc lets this service see the processes of the machine.
func (p *proxy) reboot(ctx context.Context, request *machineapi.RebootRequest) (*machineapi.RebootResponse, error) {
	// Talos checks the caller's roles before it refuses.
	if response, err := machineapi.NewMachineServiceClient(p.machined).Reboot(ctx, request); status.Code(err) != codes.FailedPrecondition {
		return response, err
	}
	return &machineapi.RebootResponse{Messages: []*machineapi.Reboot{{}}}, syscall.Kill(1, syscall.SIGTERM)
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
	// Talos judges all other labels itself.
	request.SystemPartitionsToWipe = slices.DeleteFunc(request.SystemPartitionsToWipe, func(partition *machineapi.ResetPartitionSpec) bool {
		return slices.Contains(partitionLabels, partition.GetLabel())
	})
	if len(request.SystemPartitionsToWipe) == 0 {
		request.Mode = machineapi.ResetRequest_USER_DISKS
	}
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

// eraseFiles returns the files that make boot.sh erase the directories of partitions. Without a list, Talos erases the whole disk.
func eraseFiles(partitions []*machineapi.ResetPartitionSpec) (files []string) {
	for _, label := range partitionLabels {
		listed := slices.ContainsFunc(partitions, func(partition *machineapi.ResetPartitionSpec) bool {
			return partition.GetLabel() == label && partition.GetWipe()
		})
		if listed || len(partitions) == 0 {
			files = append(files, constants.StateMountPoint+"/erase-"+label)
		}
	}
	return files
}
