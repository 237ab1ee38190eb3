// Package smart takes the place of github.com/anatol/smart.go, which the module proxy does not have. It declares the names that Talos uses,
// and opens no disk. Talos then skips each disk, as it does with a virtual disk that has no SMART data. fieldplane reads no such data.
package smart

import "errors"

// Open always fails, so Talos uses no other name of this package.
func Open(string) (Device, error) { return nil, errors.ErrUnsupported }

// Device is a disk.
type Device interface {
	Type() string
	Close() error
	ReadGenericAttributes() (*struct{ Temperature, PowerOnHours, PowerCycles uint64 }, error)
}

// The values of ATA.
const (
	PowerModeStandby           = 0x00
	PowerModeIdle              = 0x80
	AtaAttributeFlagPrefailure = 0x01
)

// AtaSmartPage has the attributes of a SATA disk.
type AtaSmartPage struct {
	Attrs map[uint8]struct {
		Id, Current, Worst uint8
		Flags              uint16
		Name               string
		ValueRaw           uint64
	}
}

// AtaSmartThresholdsPage has the limits of those attributes.
type AtaSmartThresholdsPage struct{ Thresholds map[uint8]uint8 }

// NvmeSMARTLog has the attributes of an NVMe disk.
type NvmeSMARTLog struct {
	CritWarning, AvailSpare, PercentUsed   uint8
	Temperature                            uint16
	PowerOnHours, PowerCycles, MediaErrors struct{ Val [2]uint64 }
}
