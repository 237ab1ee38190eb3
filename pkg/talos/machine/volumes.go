package machine

import (
	"context"
	"errors"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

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

// volumeErrors returns Status.VolumeErrors. It is empty if the volumes cannot be read, because a data disk must not make a node unhealthy.
func (s *session) volumeErrors(ctx context.Context) map[string]string {
	volumes, err := safe.StateListAll[*block.VolumeStatus](ctx, s.cosi)
	if err != nil {
		return nil
	}
	var failed map[string]string
	for volume := range volumes.All() {
		name, isUserVolume := strings.CutPrefix(volume.Metadata().ID(), constants.UserVolumePrefix)
		if spec := volume.TypedSpec(); isUserVolume && spec.Phase == block.VolumePhaseFailed {
			if failed == nil {
				failed = map[string]string{}
			}
			failed[name] = apid.Clean(spec.ErrorMessage)
		}
	}
	return failed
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
