package s7

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
)

// A CPU reports its identity and its operating mode in system status lists (SZL). These are the IDs of the lists, and the indexes of their
// records. See Siemens, "System and Standard Functions for S7-300/400".
const (
	listModule     = 0x0011
	listComponents = 0x001C
	listMode       = 0x0424

	recordModule   = 1
	recordFirmware = 7
	recordSerial   = 5

	orderNumberSize = 20
	serialSize      = 24
	// versionAt is the position of a letter and three numbers in the record of the firmware.
	versionAt = 22

	// listPrefix has the ID, the index, the size of a record and the number of records.
	listPrefix = 8
	// maxListParts limits the responses for one list.
	maxListParts = 16
)

// listRequest returns the request for all records of a list. Its parameters are the fixed bytes for the CPU function "read SZL".
// Its data is an item of 4 bytes: the ID of the list, and the index 0.
func listRequest(id uint16) pdu {
	return pdu{
		kind:       kindUserData,
		parameters: []byte{0, 1, 0x12, 4, 0x11, 0x44, 1, 0},
		data:       []byte{itemOK, transportOctets, 0, 4, byte(id >> 8), byte(id), 0, 0},
	}
}

// nextPartRequest returns the request for the next part of a list. sequence comes from the previous part, and all other bytes are fixed.
func nextPartRequest(sequence byte) pdu {
	return pdu{
		kind:       kindUserData,
		parameters: []byte{0, 1, 0x12, 8, 0x12, 0x44, 1, sequence, 0, 0, 0, 0},
		data:       []byte{itemMissing, 0, 0, 0},
	}
}

// fetchList returns the records of a list. It asks for all parts, because a CPU refuses other lists while one is unfinished.
func fetchList(id uint16, ask func(pdu) (pdu, error)) ([][]byte, error) {
	var list []byte
	request := listRequest(id)
	for range maxListParts {
		response, err := ask(request)
		if refused := driver.RefusalOf(err); refused != nil && refused.Reason != driver.ReasonDeviceBusy {
			return nil, noSuchList(id)
		}
		if err != nil {
			return nil, err
		}
		part, err := parseListPart(id, response)
		if err != nil {
			return nil, err
		}
		list = append(list, part.data...)
		if part.last {
			return parseList(id, list)
		}
		request = nextPartRequest(part.sequence)
	}
	return nil, malformed("a status list without an end")
}

// listPart is the part of a list that one response has.
type listPart struct {
	data     []byte
	sequence byte
	last     bool
}

func parseListPart(id uint16, response pdu) (listPart, error) {
	// Positions in the parameters of the response.
	const (
		sequenceAt     = 7
		moreFollowsAt  = 9
		errorCodeAt    = 10
		parametersSize = 12
	)
	parameters := response.parameters
	data := response.data
	hasItem := len(data) >= itemHeader && data[0] == itemOK
	switch {
	case len(parameters) != parametersSize:
		return listPart{}, malformed("a status list with other parameters")
	case binary.BigEndian.Uint16(parameters[errorCodeAt:]) != 0 || !hasItem:
		return listPart{}, noSuchList(id)
	case int(binary.BigEndian.Uint16(data[2:])) != len(data)-itemHeader:
		return listPart{}, malformed("a status list with another length")
	}
	return listPart{data: data[itemHeader:], sequence: parameters[sequenceAt], last: parameters[moreFollowsAt] == 0}, nil
}

func noSuchList(id uint16) error {
	return refusal(driver.ReasonNotSupported, "the CPU does not report system status list 0x%04X", id)
}

func parseList(id uint16, list []byte) ([][]byte, error) {
	// Compare only the low byte of the ID, because the high byte only selects records of the list.
	if len(list) < listPrefix || list[1] != byte(id) {
		return nil, malformed("another status list")
	}
	size := int(binary.BigEndian.Uint16(list[4:]))
	if size == 0 {
		return nil, noSuchList(id)
	}
	return slices.Collect(slices.Chunk(list[listPrefix:], size)), nil
}

// readList returns the records of a list. Some CPUs have no lists, and ignore the request or close the connection. So readList records each
// result, and stops asking such a CPU (see listSupport). trial is 0, or the timeout of a request whose failure does not count against the
// CPU.
func (d *device) readList(ctx context.Context, id uint16, trial time.Duration) (records [][]byte, err error) {
	support := &d.endpoint.lists
	if support.lacks(id) {
		return nil, noSuchList(id)
	}
	fetch := func(ask func(pdu) (pdu, error)) (err error) {
		// Check again, because the list may have turned out to be missing while this request waited, or in its first attempt.
		if support.lacks(id) {
			return noSuchList(id)
		}
		records, err = fetchList(id, ask)
		d.recordListResult(ctx, id, trial, err)
		return err
	}
	err = d.endpoint.run(ctx, &d.module, exchange{trial: trial, mayBeUnsupported: support.uncertain(id), do: fetch})
	return records, err
}

// recordListResult records what the result of a request shows about the CPU's support for a list.
func (d *device) recordListResult(ctx context.Context, id uint16, trial time.Duration, err error) {
	support := &d.endpoint.lists
	if err == nil || driver.RefusalOf(err) != nil {
		support.recordResponse(id)
		return
	}
	// A request that we have cancelled, or given too little time, does not show that the CPU lacks the list.
	if ctx.Err() != nil {
		return
	}
	shortTrial := trial != 0 && trial < d.module.Timeout
	if shortTrial && driver.LinkReason(err) == driver.ReasonTimeout {
		return
	}
	support.recordFailure(id)
	if support.uncertain(id) && driver.LinkReason(err) == driver.ReasonConnectionLost {
		// Our request has probably made the CPU hang up. Note the time, so that the next connect waits until the CPU is ready.
		d.endpoint.hungUpAt = time.Now()
	}
}

// readOptionalList reads a list after the CPU has responded to another request. It returns no records if the CPU does not have the list, or
// keeps ignoring it.
func (d *device) readOptionalList(ctx context.Context, id uint16) (records [][]byte, err error) {
	// Send the request through the tracker, which pauses a request that the CPU keeps ignoring. records then stays nil.
	err = d.lists.Read(ctx, backoff.Requests{
		Count: 1,
		Key:   func(int) string { return fmt.Sprint(id) },
		Send: func(ctx context.Context, _ int, trial time.Duration) (err error) {
			// Use a trial only if the CPU may lack the list, because trials wait during a hold.
			if !d.endpoint.lists.hasResponded(id) {
				trial = cmp.Or(trial, driver.RequestTimeout(ctx, d.module.Timeout))
			}
			records, err = d.readList(ctx, id, trial)
			if driver.ReasonOf(err) == driver.ReasonNotSupported {
				return nil
			}
			return err
		},
		Refuse: func(int, *driver.Error) {},
	})
	return records, err
}

// justResponded is the check of the tracker for optional lists. It sends nothing, because the CPU has just responded to another request.
func justResponded(context.Context, int, time.Duration) (driver.CheckResult, error) {
	return driver.CheckResult{}, nil
}

// Identify implements driver.Device. The product is the order number. An S7-1200 has no serial number here.
func (d *device) Identify(ctx context.Context) (driver.Identity, error) {
	module, err := d.readList(ctx, listModule, noTrial)
	if err != nil {
		return driver.Identity{}, err
	}
	components, err := d.readOptionalList(ctx, listComponents)
	if err != nil {
		return driver.Identity{}, err
	}
	return identityOf(module, components), nil
}

func identityOf(module, components [][]byte) driver.Identity {
	identity := driver.Identity{
		Product: textOf(recordOf(module, recordModule, orderNumberSize)),
		Serial:  textOf(recordOf(components, recordSerial, serialSize)),
	}
	// Other vendors make compatible CPUs. The order numbers of Siemens begin with 6ES7, 6AG1 and so on.
	if strings.HasPrefix(identity.Product, "6") {
		identity.Vendor = "Siemens"
	}
	if firmware := recordOf(module, recordFirmware, versionAt+4); firmware != nil {
		version := firmware[versionAt:]
		identity.Revision = fmt.Sprintf("V%d.%d.%d", version[1], version[2], version[3])
	}
	return identity
}

// recordOf finds the record that begins with index (two bytes), and returns its next size bytes. It returns nil if there is none.
func recordOf(records [][]byte, index uint16, size int) []byte {
	for _, record := range records {
		if len(record) >= 2+size && binary.BigEndian.Uint16(record) == index {
			return record[2 : 2+size]
		}
	}
	return nil
}

func textOf(raw []byte) string {
	raw, _, _ = bytes.Cut(raw, []byte{0})
	return strings.TrimSpace(driver.Printable(raw, len(raw)))
}
