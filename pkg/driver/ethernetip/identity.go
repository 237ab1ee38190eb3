package ethernetip

import (
	"encoding/binary"
	"fmt"
	"regexp"

	"github.com/danomagnum/gologix"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// identity is the Identity object (CIP volume 1, 5A-2), as returned by ListIdentity and Get Attributes All.
type identity struct {
	vendor       uint16
	deviceType   uint16
	major, minor byte
	status       uint16
	serial       uint32
	product      string
}

// maxNameplate is the maximum length of one field of an identity, which becomes part of a status.
const maxNameplate = 64

// parseIdentity parses vendor, device type, product code, revision, status, serial number and product name.
func parseIdentity(data []byte) (identity, error) {
	// The fixed part has 15 bytes. Its last byte is the length of the product name.
	if len(data) < 15 || len(data) < 15+int(data[14]) {
		return identity{}, fmt.Errorf("%w: it ends within the identity", errMalformedReply)
	}
	return identity{
		vendor:     binary.LittleEndian.Uint16(data),
		deviceType: binary.LittleEndian.Uint16(data[2:]),
		major:      data[6],
		minor:      data[7],
		status:     binary.LittleEndian.Uint16(data[8:]),
		serial:     binary.LittleEndian.Uint32(data[10:]),
		product:    driver.Printable(data[15:15+int(data[14])], maxNameplate),
	}, nil
}

// parseListIdentity parses the reply to ListIdentity: protocol version, socket address (16 bytes), identity and state. The socket address
// is ignored, because we know how to reach the device.
func parseListIdentity(data []byte) (identity, error) {
	items, err := parseItems(data)
	if err != nil {
		return identity{}, err
	}
	for _, i := range items {
		if i.id == itemIdentity && len(i.data) >= 18 {
			return parseIdentity(i.data[18:])
		}
	}
	return identity{}, fmt.Errorf("%w: no identity", errMalformedReply)
}

// nameplate returns the identity in readable form.
func (i identity) nameplate() driver.Identity {
	id := driver.Identity{
		Vendor:   gologix.VendorId(i.vendor).Name(),
		Product:  i.product,
		Serial:   fmt.Sprintf("%08X", i.serial),
		Revision: fmt.Sprintf("%d.%03d", i.major&0x7F, i.minor),
	}
	if id.Vendor == reservedVendor {
		id.Vendor = fmt.Sprintf("vendor %d", i.vendor)
	}
	return id
}

// reservedVendor is the name that gologix returns for unknown vendors.
const reservedVendor = "Reserved"

// Bits in the status of the Identity object, attribute 5.
const (
	minorRecoverable   = 1 << 8
	minorUnrecoverable = 1 << 9
	majorRecoverable   = 1 << 10
	majorUnrecoverable = 1 << 11
)

// Logix controllers have their mode in bits 4 to 7 of the status. On other devices these bits describe I/O connections.
const (
	vendorRockwell = 1
	typeController = 0x0E

	modeMask    = 0xF0
	modeFaulted = 0x50
	modeRun     = 0x60
	modeProgram = 0x70
)

// deviceKind decides whether the rules of Logix controllers apply: to the status, to arrays of BOOLs, and to string types.
type deviceKind int

const (
	unknownKind deviceKind = iota
	logixKind
	otherKind
)

// otherRockwellControllers matches the product names of Micro800, MicroLogix, SLC and PLC-5.
var otherRockwellControllers = regexp.MustCompile(`^(2080|176[1-46]|1747|1785)-|^(Micro|SLC|PLC-5)`)

func (i identity) kind() deviceKind {
	rockwellController := i.vendor == vendorRockwell && i.deviceType == typeController
	if rockwellController && !otherRockwellControllers.MatchString(i.product) {
		return logixKind
	}
	return otherKind
}

// modeOf returns the mode in the status of a device, or "" if its kind is unknown.
func modeOf(status uint16, k deviceKind) driver.Mode {
	switch bits := status & modeMask; {
	case k == unknownKind:
		return ""
	case k != logixKind:
		return driver.ModeOther
	case bits == modeRun:
		return driver.ModeRun
	case bits == modeProgram || bits == modeFaulted:
		return driver.ModeStop
	default:
		return driver.ModeOther
	}
}

// checkResultOf converts the status of a device to an NE 107 status with its reason.
func checkResultOf(status uint16, k deviceKind) driver.CheckResult {
	result := driver.CheckResult{Health: driver.HealthNormal, Readiness: driver.Ready, Mode: modeOf(status, k)}
	logixFaulted := k == logixKind && status&modeMask == modeFaulted
	switch {
	case status&(majorRecoverable|majorUnrecoverable) != 0 || logixFaulted:
		result.Readiness = driver.NotReady
		result.Health = driver.HealthFailure
		result.Reason = driver.ReasonDeviceFailure
		result.Message = fmt.Sprintf("the device reports a major fault (identity status 0x%04x)", status)
	case result.Mode == driver.ModeStop:
		result.Health = driver.HealthFunctionCheck
		result.Reason = driver.ReasonProgramStopped
		result.Message = "the program is stopped (program mode)"
	case status&(minorRecoverable|minorUnrecoverable) != 0:
		result.Health = driver.HealthMaintenanceRequired
		result.Reason = driver.ReasonDeviceFailure
		result.Message = fmt.Sprintf("the device responds, but reports a minor fault (identity status 0x%04x)", status)
	}
	return result
}
