package machine

import (
	"context"
	"errors"
	"fmt"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// dedicatedPartitions returns the system volumes that a reset must erase separately. By default they are directories in the data partition
// EPHEMERAL, and are erased with it. Talos refuses a reset that names an unknown volume, and up to 1.13 also one that names a directory.
func (s *session) dedicatedPartitions(ctx context.Context) ([]string, error) {
	var labels []string
	for _, label := range []string{
		constants.EtcdDataVolumeID, constants.CRIContainerdVolumeID, constants.KubeletDataVolumeID, constants.LogVolumeID,
	} {
		volume, err := s.partition(ctx, label)
		switch {
		case err != nil:
			return nil, s.readError(ctx, OpReset, err)
		case volume == nil:
		case volume.Location != "":
			labels = append(labels, label)
		// The partition has no location. Wait while the node still searches for it. In other phases it was not found, so skip it.
		case volume.Phase == block.VolumePhaseWaiting:
			return nil, s.failure(OpReset, nodeerror.Busy, "the node still searches for the partition "+label)
		}
	}
	return labels, nil
}

// checkEtcdMount returns an error if etcd has a partition that is not mounted. Its empty mount point would look like a new etcd.
func (s *session) checkEtcdMount(ctx context.Context) error {
	volume, err := s.partition(ctx, constants.EtcdDataVolumeID)
	if volume == nil {
		return err
	}
	_, err = safe.StateGetByID[*block.MountStatus](ctx, s.cosi, constants.EtcdDataVolumeID)
	if state.IsNotFoundError(err) {
		return errors.New("the node has not mounted the partition ETCD")
	}
	return err
}

// readVolumes adds the problems of volumes to a status. It ignores a failed read, because a data disk must not make a node unhealthy.
func (s *session) readVolumes(ctx context.Context, status *Status) {
	if security, err := safe.StateGetByID[*runtime.SecurityState](ctx, s.cosi, runtime.SecurityStateID); err == nil {
		status.LacksTPMPolicy = security.TypedSpec().PCRSigningKeyFingerprint == ""
	}
	volumes, err := safe.StateListAll[*block.VolumeStatus](ctx, s.cosi)
	if err != nil {
		return
	}
	for volume := range volumes.All() {
		id := apid.Clean(volume.Metadata().ID())
		if spec := volume.TypedSpec(); spec.Phase == block.VolumePhaseFailed {
			if status.VolumeErrors == nil {
				status.VolumeErrors = map[string]string{}
			}
			status.VolumeErrors[id] = apid.Clean(spec.ErrorMessage)
		}
		for _, failure := range volume.TypedSpec().EncryptionFailedSyncs {
			var action string
			var slot int
			if _, err := fmt.Sscanf(failure, "error %s key slot %d", &action, &slot); err != nil {
				continue
			}
			if status.FailedKeySlots == nil {
				status.FailedKeySlots = map[string][]int{}
			}
			status.FailedKeySlots[id] = append(status.FailedKeySlots[id], slot)
		}
	}
}

// partition returns the status of a volume, or nil if that is a directory or does not exist.
func (s *session) partition(ctx context.Context, label string) (*block.VolumeStatusSpec, error) {
	volume, err := safe.StateGetByID[*block.VolumeStatus](ctx, s.cosi, label)
	switch {
	case apid.NotProvided(err):
		return nil, nil
	case err != nil:
		return nil, err
	case volume.TypedSpec().Type == block.VolumeTypeDirectory:
		return nil, nil
	}
	return volume.TypedSpec(), nil
}
