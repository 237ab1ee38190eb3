package talosnode

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cosi-project/runtime/pkg/resource"
	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	blockconfig "github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/proto"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
)

// Short names for the system volumes.
const (
	metaVolume      = constants.MetaPartitionLabel
	stateVolume     = constants.StatePartitionLabel
	ephemeralVolume = constants.EphemeralPartitionLabel
	etcdVolume      = constants.EtcdDataVolumeID
)

// partition is a volume on a disk. It stays until a reset names it or erases its disk.
type partition struct {
	// disk is the present path of its disk. For a user volume, device identifies that disk at any path.
	disk      string
	device    Disk
	encrypted bool
	// slots has the secret in each key slot of an encrypted user volume.
	slots map[int]string
	// fills is true if the partition takes the rest of its disk.
	fills bool
}

// Partitions returns the labels of the volumes that are partitions, in alphabetical order.
func (n *Node) Partitions() []string {
	n.mu.Lock()
	defer n.mu.Unlock()

	return slices.Sorted(maps.Keys(n.partitions))
}

// systemVolumes returns the system volumes of a configured node. Only Talos 1.14 can put the last ones on partitions.
func (r release) systemVolumes() []string {
	volumes := []string{metaVolume, stateVolume, ephemeralVolume}
	if r.since(14) {
		return append(volumes, config.PromotableSystemVolumeNames...)
	}

	return append(volumes, etcdVolume)
}

// isDirectory reports whether a system volume is a directory in EPHEMERAL.
func (c configuration) isDirectory(id string) bool {
	volume, _ := c.Volumes().ByName(id)

	return slices.Contains(config.PromotableSystemVolumeNames, id) && !blockconfig.ProvisioningRequested(volume.Provisioning())
}

// encryptionOf returns nil for a volume without encryption.
func (c configuration) encryptionOf(id string) config.EncryptionConfig {
	if volume, _ := c.Volumes().ByName(id); volume.Encryption() != nil {
		return volume.Encryption()
	}

	return c.Machine().SystemDiskEncryption().Get(id)
}

// mountVolumesLocked opens or creates the partitions at the start of a boot. The boot waits until all are mounted.
func (n *Node) mountVolumesLocked() {
	if n.system.mounted {
		return
	}

	n.system.volumeErrors = map[string]error{}
	n.system.failedSyncs = map[string][]string{}
	n.forgetUserVolumesLocked()
	n.locateUserVolumesLocked()

	for _, id := range n.running.systemVolumes() {
		if n.active.isDirectory(id) {
			continue
		}

		if err := n.provisionLocked(id); err != nil {
			n.system.volumeErrors[id] = err
		}
	}

	home := etcdVolume
	if n.active.isDirectory(etcdVolume) {
		home = ephemeralVolume
	}

	// etcd does not find data in the other place. Unlike Talos, the simulator then forgets them.
	if home != n.etcdHome {
		n.options.Trustd.deleteData(n)
		n.etcdHome = home
	}

	n.system.mounted = len(n.system.volumeErrors) == 0
}

func (n *Node) provisionLocked(id string) error {
	encryption := n.active.encryptionOf(id)

	if existing, exists := n.partitions[id]; exists {
		if existing.encrypted != (encryption != nil) {
			return errors.New("block dev type mismatch")
		}

		return nil
	}

	disk, err := n.diskForLocked(id)
	if err != nil {
		return err
	}

	if encryption != nil {
		if err := n.enrollLocked(encryption); err != nil {
			return err
		}
	}

	if partitioned, _ := n.usageLocked(disk); !partitioned && disk != n.systemDisk {
		n.formatLocked(disk)
	}

	volume, _ := n.active.Volumes().ByName(id)
	n.partitions[id] = partition{disk: disk, encrypted: encryption != nil, fills: id == ephemeralVolume && unlimited(volume.Provisioning())}

	return nil
}

// diskForLocked returns the disk for a new partition.
func (n *Node) diskForLocked(id string) (string, error) {
	volume, _ := n.active.Volumes().ByName(id)

	selector, selects := volume.Provisioning().DiskSelector().Get()
	if !selects {
		return n.systemDisk, nil
	}

	disks, err := n.matchingDisksLocked(selector)
	if err != nil {
		return "", err
	}

	return disks[0].Path, nil
}

// matchingDisksLocked returns the disks for a volume in the order of their paths. It fails if there is none.
func (n *Node) matchingDisksLocked(selector cel.Expression) ([]Disk, error) {
	var disks []Disk

	for _, disk := range n.hardware.Disks {
		spec := &blockpb.DiskSpec{}
		if err := proto.ResourceSpecToProto(disk.resource(n.running), spec); err != nil {
			return nil, err
		}

		matches, err := selector.EvalBool(celenv.DiskLocator(), map[string]any{"disk": spec, "system_disk": disk.Path == n.systemDisk})
		if err != nil {
			return nil, err
		}

		if matches {
			disks = append(disks, disk)
		}
	}

	if len(disks) == 0 {
		return nil, errors.New("no disks matched selector for volume")
	}

	slices.SortFunc(disks, byPath)

	return disks, nil
}

// enrollLocked creates the keys of a new encrypted partition.
func (n *Node) enrollLocked(encryption config.EncryptionConfig) error {
	for _, key := range encryption.Keys() {
		if err := n.enrollKeyLocked(key); err != nil {
			return err
		}
	}

	return nil
}

func (n *Node) enrollKeyLocked(key config.EncryptionKey) error {
	switch tpm := key.TPM(); {
	case tpm == nil:
	case n.system.tpmLocked:
		return errTPMLocked
	case tpm.CheckSecurebootOnEnroll() && !n.options.SecureBoot:
		return errors.New("failed to enroll the TPM2 key, as SecureBoot is disabled (and checkSecurebootOnEnroll is enabled)")
	case n.hardware.NoTPM:
		return errors.New("open /dev/tpmrm0: no such file or directory")
	case !n.running.signed:
		// Only a signed image has the key for the policy of the TPM.
		return fmt.Errorf("open %s: no such file or directory", constants.PCRPublicKey)
	}

	return nil
}

// erasePartitionsLocked removes the matching partitions with their data.
func (n *Node) erasePartitionsLocked(matches func(id string, p partition) bool) {
	maps.DeleteFunc(n.partitions, matches)

	if _, kept := n.partitions[n.etcdHome]; !kept {
		n.options.Trustd.deleteData(n)
	}
}

// volumeResourcesLocked returns the status of each volume of a configured node, and that of the mounts.
func (n *Node) volumeResourcesLocked() []resource.Resource {
	if n.active.Provider == nil {
		return nil
	}

	out := n.userVolumeResourcesLocked(len(n.running.systemVolumes()) + 2)

	for i, id := range n.running.systemVolumes() {
		volume := block.NewVolumeStatus(block.NamespaceName, id)
		*volume.TypedSpec() = n.volumeStatusLocked(id, i+2)
		out = append(out, volume)

		if spec := volume.TypedSpec(); n.system.mounted && id != metaVolume && id != stateVolume {
			mount := block.NewMountStatus(block.NamespaceName, id)
			mount.TypedSpec().Spec.VolumeID = id
			mount.TypedSpec().Source = spec.MountLocation
			mount.TypedSpec().EncryptionProvider = spec.EncryptionProvider
			out = append(out, mount)
		}
	}

	return out
}

func (n *Node) volumeStatusLocked(id string, index int) block.VolumeStatusSpec {
	if n.active.isDirectory(id) {
		return block.VolumeStatusSpec{Type: block.VolumeTypeDirectory, Phase: block.VolumePhaseReady}
	}

	spec := block.VolumeStatusSpec{Type: block.VolumeTypePartition, Phase: block.VolumePhaseWaiting}

	if p, exists := n.partitions[id]; exists {
		spec.Phase = block.VolumePhaseReady
		spec.ParentLocation = p.disk
		spec.PartitionIndex = index
		spec.Location = fmt.Sprint(p.disk, index)

		if last := p.disk[len(p.disk)-1]; '0' <= last && last <= '9' {
			spec.Location = fmt.Sprint(p.disk, "p", index)
		}

		spec.MountLocation = spec.Location

		if p.encrypted {
			spec.EncryptionProvider = block.EncryptionProviderLUKS2
			spec.MountLocation = "/dev/mapper/luks2-" + id
			spec.EncryptionFailedSyncs = n.system.failedSyncs[id]
		}
	}

	if err := n.system.volumeErrors[id]; err != nil {
		spec.Phase = block.VolumePhaseFailed
		spec.ErrorMessage = err.Error()
	}

	return spec
}

// checkWipeLocked returns why a reset cannot wipe a volume together with the others in wipes.
func (n *Node) checkWipeLocked(id string, wipes map[string]bool) error {
	_, located := n.partitions[id]
	directory := n.active.isDirectory(id)

	switch {
	case !slices.Contains(n.running.systemVolumes(), id):
		return fmt.Errorf("failed to get volume status with label %q: doesn't exist", id)
	case located && !directory:
		return nil
	case !directory || !n.running.since(14):
		return fmt.Errorf("failed to reset: volume %q is not located", id)
	case !wipes[ephemeralVolume]:
		return fmt.Errorf("failed to reset: volume %[1]q resides on volume %[2]q, and therefore %[1]q cannot be wiped without wiping %[2]q",
			id, ephemeralVolume)
	}

	return nil
}
