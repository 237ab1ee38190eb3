package qemu

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

const sectorSize = 512

// Disk is a disk whose image is a sparse file.
type Disk struct {
	// Name is unique in a machine. The machine does not see it.
	Name       string
	Model      string
	SizeBytes  int64
	WWN        uint64
	SolidState bool

	image string
}

// NewDisk returns an empty disk that lasts until the test ends.
func NewDisk(t *testing.T, d Disk) *Disk {
	d.image = filepath.Join(t.TempDir(), d.Name)
	require.NoError(t, os.WriteFile(d.image, nil, 0o600))
	require.NoError(t, os.Truncate(d.image, d.SizeBytes))
	return &d
}

// WWID returns the identifier that Linux derives from the WWN.
func (d *Disk) WWID() string { return fmt.Sprintf("naa.%016x", d.WWN) }

// drive returns QEMU's description of the image. The computer keeps its power, so QEMU need not flush.
func (d *Disk) drive() string {
	return "if=none,format=raw,cache=unsafe,id=" + d.Name + ",file=" + d.image
}

// StoreFiles gives the disk an MBR partition table, and a FAT file system with copies of these files.
func (d *Disk) StoreFiles(t *testing.T, files ...string) {
	const firstSector = 2048
	d.partition(t, fmt.Sprintf("label: dos\nstart=%d, type=c\n", firstSector))
	run(t, "mkfs.vfat", "-F", "32", "--offset", fmt.Sprint(firstSector), d.image)
	for _, file := range files {
		run(t, "mcopy", "-i", d.fileSystemAt(firstSector), file, "::")
	}
}

// FillGPT gives the disk a GPT with one partition that takes all space.
func (d *Disk) FillGPT(t *testing.T) { d.partition(t, "label: gpt\nname=backup\n") }

// partition writes the partition table that a script of sfdisk describes.
func (d *Disk) partition(t *testing.T, script string) {
	command := exec.Command("sfdisk", d.image)
	command.Stdin = strings.NewReader(script)
	output, err := command.CombinedOutput()
	require.NoError(t, err, "sfdisk: %s", output)
}

// fileSystemAt returns the name by which mtools finds a FAT file system.
func (d *Disk) fileSystemAt(sector int64) string {
	return fmt.Sprint(d.image, "@@", sector*sectorSize)
}

// Checksum returns a hash of all parts of the image that have ever been written, and of their positions.
func (d *Disk) Checksum(t *testing.T) string {
	const blockSize = 1 << 20
	image, err := os.Open(d.image)
	require.NoError(t, err)
	defer image.Close()
	hash := sha256.New()
	for offset := int64(0); ; offset += blockSize {
		offset, err = image.Seek(offset, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return fmt.Sprintf("%x", hash.Sum(nil))
		}
		require.NoError(t, err)
		fmt.Fprintln(hash, offset)
		_, err = io.Copy(hash, io.LimitReader(image, blockSize))
		require.NoError(t, err)
	}
}

// Partition is an entry of a GPT.
type Partition struct {
	UUID string
	// Start is the first sector.
	Start int64
}

// Partitions returns the entries of the disk's GPT by their names. A disk without a GPT has none.
func (d *Disk) Partitions(t *testing.T) map[string]Partition {
	output, err := exec.Command("sfdisk", "--json", d.image).Output()
	if _, ok := errors.AsType[*exec.ExitError](err); ok {
		// sfdisk finds no partition table.
		return nil
	}
	require.NoError(t, err)
	var dump struct {
		PartitionTable struct {
			Partitions []struct {
				Name string
				Partition
			}
		}
	}
	require.NoError(t, json.Unmarshal(output, &dump), "sfdisk: %s", output)
	partitions := map[string]Partition{}
	for _, entry := range dump.PartitionTable.Partitions {
		if entry.Name != "" {
			partitions[entry.Name] = entry.Partition
		}
	}
	return partitions
}

// Kernels returns the paths of the kernels on Talos's EFI partition.
func (d *Disk) Kernels(t *testing.T) string {
	return run(t, "mdir", "-b", "-i", d.fileSystemAt(d.Partitions(t)["EFI"].Start), "::EFI/Linux")
}
