// Package s7 reads and writes Siemens PLCs with the S7 protocol over ISO-on-TCP (requirement F-14). All IOModules with the same host:port
// and TSAPs share one connection with one request at a time.
package s7

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

const (
	// defaultPort is the registered port for ISO-on-TCP (RFC 1006).
	defaultPort    = "102"
	defaultTimeout = time.Second
	maxRack        = 7
	maxSlot        = 31
	// clientTSAP is the local TSAP for a connection to a rack and slot.
	clientTSAP = 0x0100
	// otherConnection is the first byte of the remote TSAP. 1 and 2 would use the connections that are reserved for TIA Portal and panels.
	otherConnection = 0x0300
)

// Config describes one CPU.
type Config struct {
	// Endpoint is tcp://host[:port]; the default port is 102.
	Endpoint   string
	Rack, Slot int
	// LocalTSAP and RemoteTSAP, such as "01.00", replace Rack and Slot. Set both or none.
	LocalTSAP, RemoteTSAP string
	// Timeout of one request, including the connect; the default is 1 s.
	Timeout time.Duration
	// MaxReadGap is how many unused bytes between two values may be read.
	MaxReadGap int
	// Channels are the declared channels. Check reads a byte of one of them.
	Channels []driver.Channel
}

// ParseEndpoint returns the host:port of a tcp://host[:port] endpoint.
func ParseEndpoint(endpoint string) (string, error) {
	const withPath = false
	return driver.ParseEndpoint(endpoint, "tcp", defaultPort, withPath)
}

// TSAP is a transport service access point: one end of a connection.
type TSAP uint16

var tsapForm = regexp.MustCompile(`^([[:xdigit:]]{2})\.([[:xdigit:]]{2})$`)

// ParseTSAP parses a TSAP as Siemens writes it. The error is the rule that the text breaks.
func ParseTSAP(text string) (TSAP, error) {
	match := tsapForm.FindStringSubmatch(text)
	if match == nil {
		return 0, errors.New(`must be two hexadecimal bytes with a dot, such as "02.00"`)
	}
	n, err := strconv.ParseUint(match[1]+match[2], 16, 16)
	return TSAP(n), err
}

// TSAPs returns both ends of the connection. Errors have ReasonConfigurationError.
func (c Config) TSAPs() (local, remote TSAP, err error) {
	if c.LocalTSAP == "" && c.RemoteTSAP == "" {
		if uint(c.Rack) > maxRack || uint(c.Slot) > maxSlot {
			return 0, 0, driver.ConfigurationError("rack must be from 0 to %d, and slot from 0 to %d", maxRack, maxSlot)
		}
		// The second byte of the remote TSAP has the rack in its upper three bits, and the slot in the lower five.
		return clientTSAP, TSAP(otherConnection | c.Rack<<5 | c.Slot), nil
	}
	if local, err = ParseTSAP(c.LocalTSAP); err != nil {
		return 0, 0, driver.ConfigurationError("localTSAP %q %w", c.LocalTSAP, err)
	}
	if remote, err = ParseTSAP(c.RemoteTSAP); err != nil {
		return 0, 0, driver.ConfigurationError("remoteTSAP %q %w", c.RemoteTSAP, err)
	}
	return local, remote, nil
}

// CPU describes for users which CPU the settings select.
func (c Config) CPU() string {
	if c.RemoteTSAP != "" {
		return "TSAP " + c.RemoteTSAP
	}
	return fmt.Sprintf("rack %d, slot %d", c.Rack, c.Slot)
}
