package ethernetip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
)

const (
	// extendedLink in a port segment means that the link address has more than one byte (CIP volume 1, C-1.4.1).
	extendedLink = 0x10
	// extendedPort is the first port number that does not fit into the first byte of a port segment.
	extendedPort = 0x0F
)

// portNames are the names of ports in the Python library pycomm3, from which users copy paths.
var portNames = map[string]uint64{
	"backplane": 1, "bp": 1,
	"enet": 2, "cnet": 2, "dnet": 2, "dhrio-a": 2, "dh485-a": 2,
	"dhrio-b": 3, "dh485-b": 3,
}

// ParsePath encodes a route as port segments. It accepts the notations of Studio 5000 ("1, 3, 2, 192.0.2.7, 1, 0"), libplctag
// ("1,3,18,192.0.2.7,1,0") and pycomm3 ("bp/3/enet/192.0.2.7/bp/0"). The error is the rule that the path breaks.
func ParsePath(path, endpoint string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	parts := strings.Split(strings.NewReplacer("/", ",", `\`, ",").Replace(path), ",")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	parts, err := withoutHost(parts, endpoint)
	if err != nil {
		return nil, err
	}
	if len(parts)%2 != 0 {
		// A last part with two colons is a node on Data Highway Plus (DH+), the network of older controllers.
		if strings.Count(parts[len(parts)-1], ":") == 2 {
			return nil, errors.New("leads to a DH+ network: PLC-5 and SLC controllers are not supported")
		}
		return nil, errors.New(`must be PORT,SLOT pairs, such as "1,0" or "bp/0" for slot 0 of the backplane`)
	}
	var route []byte
	for i := 0; i < len(parts); i += 2 {
		segment, err := portSegment(parts[i], parts[i+1])
		if err != nil {
			return nil, fmt.Errorf("must be PORT,SLOT pairs: %w", err)
		}
		route = append(route, segment...)
	}
	if len(route)+len(messageRouter) > address.MaxPath {
		return nil, errors.New("is too long")
	}
	return route, nil
}

// withoutHost removes the host with which a path of pycomm3 begins. After a host, the backplane (bp) and slot 0 are the defaults:
//
//	192.0.2.7       becomes bp/0
//	192.0.2.7/3     becomes bp/3
//	192.0.2.7/bp/3  becomes bp/3
func withoutHost(parts []string, endpoint string) ([]string, error) {
	named, err := ParseEndpoint("tcp://" + parts[0])
	hostPort, _ := ParseEndpoint(endpoint)
	isEndpoint := err == nil && named == hostPort
	switch {
	case !isEndpoint && strings.Count(parts[0], ".") == 3:
		// With three dots, the first part looks like the IPv4 address of another device.
		return nil, fmt.Errorf("begins with %q, which is not the endpoint: keep only the PORT,SLOT pairs after it", parts[0])
	case !isEndpoint || portNames[strings.ToLower(parts[0])] != 0:
		// The path has no host. A name such as "enet" counts as a port, even if the host has the same name.
		return parts, nil
	case len(parts) == 1:
		return []string{"bp", "0"}, nil
	case len(parts) == 2:
		return []string{"bp", parts[1]}, nil
	default:
		return parts[1:], nil
	}
}

// portSegment encodes one step of a route. The link is a slot, a node or an IPv4 address.
// The segment has these fields, and is padded to an even size:
//
//	1 byte   the port, or extendedPort for a port from 15 on; with the flag extendedLink for an IPv4 address
//	1 byte   only with extendedLink: the length of the address
//	2 bytes  only with extendedPort: the real port
//	rest     the slot or node as one byte, or the address as text
func portSegment(name, link string) ([]byte, error) {
	port, err := strconv.ParseUint(name, 10, 8)
	if err != nil {
		port = portNames[strings.ToLower(name)]
	}
	if port == 0 {
		return nil, fmt.Errorf("port %q is not a number from 1 to 255, or a name such as bp or enet", name)
	}
	// libplctag writes the first byte of the segment: 18 and 19 are the ports 2 and 3 with an address.
	needsAddress := port == extendedLink|2 || port == extendedLink|3
	if needsAddress {
		port &^= extendedLink
	}
	segment := []byte{byte(min(port, extendedPort))}
	slot, slotErr := strconv.ParseUint(link, 10, 8)
	target := []byte{byte(slot)}
	switch ip, _ := netip.ParseAddr(link); {
	case ip.Is4():
		target = []byte(ip.String())
		segment[0] |= extendedLink
		segment = append(segment, byte(len(target)))
	case needsAddress:
		return nil, fmt.Errorf("port %s needs an IPv4 address, not %q", name, link)
	case slotErr != nil:
		return nil, fmt.Errorf("slot %q is not a number from 0 to 255, or an IPv4 address", link)
	}
	if port >= extendedPort {
		segment = binary.LittleEndian.AppendUint16(segment, uint16(port))
	}
	segment = append(segment, target...)
	if len(segment)%2 != 0 {
		segment = append(segment, 0)
	}
	return segment, nil
}
