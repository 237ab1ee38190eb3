// Package identity evaluates the hardware identity of a Talos node: which parts are valid, whether they form a strong
// identity, and whether two identities belong to the same machine. It contains only pure functions.
package identity

import (
	"bytes"
	"encoding/hex"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
)

// Part is the name of a part of an identity in events and conditions.
type Part string

// The parts of a strong identity.
const (
	PartUUID   Part = "uuid"
	PartSerial Part = "serial"
	PartMAC    Part = "macAddresses"
)

// Link is a network link as the node reports it.
type Link struct {
	// Physical is true for Ethernet links that are not virtual, such as bonds, VLANs or bridges.
	Physical bool
	// PermanentAddr is the permanent MAC address. It is empty if the device has none.
	PermanentAddr net.HardwareAddr
	// Driver is the name of the kernel driver.
	Driver string
}

// Identity identifies a machine. Parts that are missing or a vendor's placeholder are empty.
type Identity struct {
	// UUID is the SMBIOS UUID in lower case.
	UUID string
	// Serial is the SMBIOS system serial number.
	Serial string
	// MACs are the permanent MAC addresses, in lower case, sorted and without duplicates.
	MACs []string
}

// New returns the identity for values from a node. It removes placeholders.
func New(uuid, serial string, links []Link) Identity {
	return Identity{UUID: UUID(uuid), Serial: Serial(serial), MACs: MACs(links)}
}

// Missing returns the missing parts in a fixed order.
func (i Identity) Missing() []Part {
	var missing []Part
	if i.UUID == "" {
		missing = append(missing, PartUUID)
	}
	if i.Serial == "" {
		missing = append(missing, PartSerial)
	}
	if len(i.MACs) == 0 {
		missing = append(missing, PartMAC)
	}
	return missing
}

// Strong reports whether no part is missing. Only machines with a strong identity are registered automatically.
func (i Identity) Strong() bool { return len(i.Missing()) == 0 }

// Sufficient reports whether a machine that lacks these parts can be recognized, so that a user can register it. That needs the UUID and
// one more part.
func Sufficient(missing []Part) bool { return len(missing) <= 1 && !slices.Contains(missing, PartUUID) }

// MACRelation is the relation of two sets of MAC addresses.
type MACRelation int

// The relations of two sets of MACs.
const (
	// MACsDisjoint: no common address, as for two machines.
	MACsDisjoint MACRelation = iota
	// MACsOverlap: some common addresses, as before and after a change of network cards.
	MACsOverlap
	// MACsEqual: the same addresses.
	MACsEqual
)

// Match shows which parts of two identities are equal.
type Match struct {
	UUID   bool
	Serial bool
	MACs   MACRelation
}

// Compare compares two identities part by part.
func Compare(a, b Identity) Match {
	return Match{UUID: a.UUID == b.UUID, Serial: a.Serial == b.Serial, MACs: relate(a.MACs, b.MACs)}
}

// Explain returns the most likely cause of a difference, for the message of an IdentityCollision. It is empty if the
// identities are equal.
func (m Match) Explain() string {
	switch {
	case m.Serial && m.MACs == MACsEqual:
		return ""
	case m.Serial && m.MACs == MACsOverlap:
		return "it looks like changed hardware: the serial number and some MAC addresses are the same, as after a change of network cards"
	case m.Serial:
		return "it looks like another machine, or like a change of all network cards: only the serial number is the same"
	case m.MACs == MACsDisjoint:
		return "it looks like another machine with the same UUID: serial number and MAC addresses differ"
	default:
		return "it looks like another machine, or like new firmware: the serial number differs, but MAC addresses are the same"
	}
}

func relate(a, b []string) MACRelation {
	setA := xslices.ToSetFunc(a, strings.ToLower)
	setB := xslices.ToSetFunc(b, strings.ToLower)
	isInB := func(mac string) bool {
		_, ok := setB[strings.ToLower(mac)]
		return ok
	}
	switch {
	case maps.Equal(setA, setB):
		return MACsEqual
	case slices.ContainsFunc(a, isInB):
		return MACsOverlap
	default:
		return MACsDisjoint
	}
}

// UUID returns the UUID in lower case, or "" if the text is not a UUID or is a vendor's placeholder. The META partition can
// override a node's UUID with any text, so check it before using it as a name.
func UUID(text string) string {
	uuid := strings.ToLower(strings.TrimSpace(text))
	if !uuidForm.MatchString(uuid) || placeholderUUID(uuid) {
		return ""
	}
	return uuid
}

// ValidUUID reports whether a text is a UUID in lower case, which is a valid name of a TalosMachine.
func ValidUUID(text string) bool { return uuidForm.MatchString(text) }

// SwappedUUID returns the UUID with its first three fields in the other byte order, as some firmware and Redfish show
// it. It returns "" if the text is not a UUID.
func SwappedUUID(text string) string {
	uuid := strings.ToLower(strings.TrimSpace(text))
	if !uuidForm.MatchString(uuid) {
		return ""
	}
	raw, _ := hex.DecodeString(strings.ReplaceAll(uuid, "-", "")) // It has the form of a UUID.
	slices.Reverse(raw[0:4])
	slices.Reverse(raw[4:6])
	slices.Reverse(raw[6:8])
	s := hex.EncodeToString(raw)
	return strings.Join([]string{s[:8], s[8:12], s[12:16], s[16:20], s[20:]}, "-")
}

// Serial returns the serial number without surrounding spaces, or "" if it is a vendor's placeholder.
func Serial(text string) string {
	serial := strings.TrimSpace(text)
	// Compare in lower case and with single spaces, because vendors spell the same placeholder in different ways.
	if placeholderSerial(strings.ToLower(strings.Join(strings.Fields(serial), " "))) {
		return ""
	}
	return serial
}

// MACs returns the permanent MAC addresses that identify the machine, sorted and without duplicates.
func MACs(links []Link) []string {
	var universal, local []string
	for _, link := range links {
		isNetworkCard := link.Physical && !hostInterfaceDriver(link.Driver)
		if !isNetworkCard || !unicastMAC(link.PermanentAddr) {
			continue
		}
		// The second lowest bit of the first byte marks a locally administered address (IEEE 802, clause 8.2). Those of libvirt
		// (52:54:00) are nevertheless unique. Use such addresses only if there are no others.
		if link.PermanentAddr[0]&0x02 != 0 {
			local = append(local, link.PermanentAddr.String())
		} else {
			universal = append(universal, link.PermanentAddr.String())
		}
	}
	macs := universal
	if len(macs) == 0 {
		macs = local
	}
	slices.Sort(macs)
	return slices.Compact(macs)
}

func unicastMAC(mac net.HardwareAddr) bool {
	const (
		length       = 6
		multicastBit = 0x01
	)
	assigned := len(mac) == length && !bytes.Equal(mac, make([]byte, length))
	return assigned && mac[0]&multicastBit == 0
}

var uuidForm = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
