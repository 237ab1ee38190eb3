package modbus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// SunSpec is the register map of solar inverters and meters. It is a chain of models: groups of registers that begin with a head, which has
// the model's ID and length. Model 1, the common model, identifies a device. The position of a model differs between devices and can
// change, so this file searches the chain, and confirms the position after each read.

const (
	// sunSpecMarker is "SunS" in the two registers before the first model.
	sunSpecMarker = 0x53756E53
	// maxModels limits the search. Real devices have fewer models, and broken ones may never end.
	maxModels = 128
	// searchPeriod is how long a model counts as missing. After that the device may have changed.
	searchPeriod = 10 * time.Second
)

// sunSpecStarts are the holding registers where the marker can be, in the order of the specification.
var sunSpecStarts = []int{40000, 50000, 0}

// model is a SunSpec model in the holding registers of a device.
type model struct {
	id uint16
	// first is the register with the ID. size is the number of registers, with ID and length.
	first, size int
	// device is the number of the physical device that owns the model, counted from 1. Each common model begins a new device. For example,
	// an inverter (1) also lists the models of the meter (2) that is wired to it.
	device int
}

// head returns the first two registers of the model.
func (m model) head() uint32 { return uint32(m.id)<<16 | uint32(m.size-2) }

// position is where the model of an address was found.
type position struct {
	model
	// proof has the models whose heads are checked after a read: this one, and the earlier ones with the same size or a wanted ID. The own
	// head is not enough. For example, if an earlier model of the same size disappears, a second meter moves exactly to the position of the
	// first one, and has the same head.
	proof []model
}

// models are the SunSpec models of one unit. The registers of each begin with its ID and its length, and the next model follows. The search
// goes only as far as necessary.
type models struct {
	mu sync.Mutex
	modelSearch
}

// modelSearch is the progress of the search for models.
type modelSearch struct {
	found []model
	// devices is the number of common models in found.
	devices int
	// starts is how many of sunSpecStarts do not have the marker. marked is true after the marker was found.
	starts int
	marked bool
	// next is the register where the search continues. endedAt is when the search ended, or zero.
	next    int
	endedAt time.Time
}

// find returns the position of the wanted model, or false if the search has not reached it.
func (s *modelSearch) find(wanted address.Model) (position, bool) {
	index := 0
	var lastCommon model
	for i, candidate := range s.found {
		if candidate.id == address.CommonModel {
			lastCommon = candidate
		}
		if !wanted.Includes(candidate.id) {
			continue
		}
		target := candidate
		if wanted.Common {
			// An address such as sunspec:1@203:50 means the common model before model 203. A faulty device may have none.
			target = lastCommon
		}
		if index == wanted.Index && target != (model{}) {
			at := position{model: target}
			for _, other := range s.found[:i+1] {
				mayBeMistaken := other.size == candidate.size || wanted.Includes(other.id)
				if other == target || mayBeMistaken {
					at.proof = append(at.proof, other)
				}
			}
			return at, true
		}
		index++
	}
	return position{}, false
}

// searchOutcome is what is known about one model.
type searchOutcome int

const (
	modelFound searchOutcome = iota
	modelAbsent
	searchContinues
)

// nextStep returns the position of the wanted model with modelFound, or the register to read next with searchContinues. If a search has
// ended without the model, it returns modelAbsent for searchPeriod, and then starts a new search.
func (m *models) nextStep(wanted address.Model, now time.Time) (_ searchOutcome, _ position, next int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if at, ok := m.find(wanted); ok {
		return modelFound, at, 0
	}
	if !m.endedAt.IsZero() {
		if now.Sub(m.endedAt) < searchPeriod {
			return modelAbsent, position{}, 0
		}
		m.modelSearch = modelSearch{}
	}
	if !m.marked && m.starts == 0 {
		// This is the first step of a search.
		m.next = sunSpecStarts[0]
	}
	return searchContinues, position{}, m.next
}

// record continues the search with the data of the two registers at next. data is nil if the device refuses to read them.
func (m *models) record(next int, data []byte, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if next != m.next || !m.endedAt.IsZero() {
		return // Another call was faster.
	}
	// Treat a refused read like the end of the chain.
	head := uint32(address.EndOfModels) << 16
	if data != nil {
		head = binary.BigEndian.Uint32(data)
	}
	id := uint16(head >> 16)
	size := int(head&0xFFFF) + 2
	switch {
	case !m.marked && head == sunSpecMarker:
		m.marked = true
		m.next = next + 2
	case !m.marked:
		if m.starts++; m.starts < len(sunSpecStarts) {
			m.next = sunSpecStarts[m.starts]
		} else {
			m.endedAt = now
		}
	// The chain also ends if a model would reach the last register, 0xFFFF.
	case id == address.EndOfModels || next+size >= address.EndOfModels:
		m.endedAt = now
	default:
		if id == address.CommonModel {
			m.devices++
		}
		m.found = append(m.found, model{id, next, size, m.devices})
		m.next = next + size
		if len(m.found) == maxModels {
			m.endedAt = now
		}
	}
}

// forget makes the search begin again.
func (m *models) forget() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.modelSearch = modelSearch{}
}

// String lists the models for messages.
func (m *models) String() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.found) == 0 {
		return "none at all"
	}
	ids := make([]string, len(m.found))
	for i, found := range m.found {
		ids[i] = fmt.Sprint(found.id)
	}
	return "the models " + strings.Join(ids, ", ")
}

// missingModelError means that a device does not have a SunSpec model or one of its registers. This is known without another request.
type missingModelError struct{ text string }

func (e *missingModelError) Error() string { return e.text }

func missingModel(format string, args ...any) error {
	return &driver.Error{Reason: driver.ReasonConfigurationError, Err: &missingModelError{fmt.Sprintf(format, args...)}}
}

func isMissingModel(err error) bool {
	_, ok := errors.AsType[*missingModelError](err)
	return ok
}

// locate returns the read of holding registers for a read of a SunSpec model. It returns other reads unchanged.
func (d *device) locate(ctx context.Context, r request, trial time.Duration) (request, error) {
	wanted, ok := address.ModelOf(r.Table)
	if !ok {
		return r, nil
	}
	for {
		result, found, next := d.unit.models.nextStep(wanted, time.Now())
		switch {
		case result == modelAbsent:
			return r, missingModel("the device has no SunSpec model %s. It has %s", wanted, &d.unit.models)
		case result == modelFound && int(r.Offset)+int(r.quantity) > found.size:
			return r, missingModel("model %d of the device has only the registers 0 to %d", found.id, found.size-1)
		case result == modelFound:
			r.position = &found
			r.Table = address.Holding
			r.function = functions[address.Holding]
			r.Offset = uint16(found.first) + r.Offset
			return r, nil
		}
		data, err := d.fetch(ctx, readOfHead(next), purpose{more: true, trial: trial})
		if !answered(err) {
			return r, err
		}
		d.unit.models.record(next, data, time.Now())
	}
}

// tableErrors has the reason why a table cannot be read.
type tableErrors map[address.Table]error

// findModels searches for the models of headChannels. It returns an error for each table whose search the device ignores.
func (d *device) findModels(ctx context.Context, ids []driver.Channel, tracker *backoff.Tracker) (tableErrors, error) {
	heads := d.parse(ids)
	ignored := tableErrors{}
	return ignored, tracker.Read(ctx, backoff.Requests{
		Count: len(heads),
		Key:   func(i int) string { return heads[i].Address },
		Send: func(ctx context.Context, i int, trial time.Duration) error {
			if _, err := d.locate(ctx, heads[i].request, trial); !isMissingModel(err) {
				return err
			}
			return nil
		},
		Refuse: func(i int, err *driver.Error) { ignored[heads[i].request.Table] = err },
	})
}

func readOfHead(register int) request {
	return readOf(address.Value{Table: address.Holding, Offset: uint16(register)}, 2, ABCD)
}

// confirmModels checks that the models were still at their known positions when their values were read. Otherwise the values could be from
// the registers of another model.
//
// A position is confirmed if the expected head (ID and length) is found there, in the same response as the values or in a later one.
// Sample.Request numbers the responses. The caller has read the headChannels with the values: their samples begin at index firstHead. A
// head that is missing there, differs, or was read too early, is read again.
func (d *device) confirmModels(ctx context.Context, all []span, samples []driver.Sample, firstHead int) error {
	// heads has the heads that were read with the values, by their register.
	heads := map[int]driver.Sample{}
	// needed has the number of the last response that depends on each model.
	needed := map[model]uint32{}
	for _, s := range all {
		for _, c := range s.channels {
			sample := samples[c.index]
			busy := sample.Err != nil && sample.Err.Reason == driver.ReasonDeviceBusy
			if c.request.position == nil || busy {
				continue
			}
			if c.index >= firstHead {
				heads[s.first] = sample
			}
			for _, m := range c.request.position.proof {
				needed[m] = max(needed[m], sample.Request)
			}
		}
	}
	for m, lastResponse := range needed {
		if head := heads[m.first]; head.Value == m.head() && head.Request >= lastResponse {
			continue
		}
		data, err := d.fetch(ctx, readOfHead(m.first), purpose{more: true})
		if err == nil && binary.BigEndian.Uint32(data) == m.head() {
			continue
		}
		// The position is not confirmed, so search again next time. Keep the positions only if the device could not be asked.
		if driver.ReasonOf(err) != driver.ReasonNotMeasured {
			d.unit.models.forget()
		}
		if !answered(err) {
			return err
		}
		return d.modelsMoved()
	}
	return nil
}

// headChannels returns the channels with the IDs and lengths of the SunSpec models that other channels use.
func headChannels(channels []driver.Channel) []driver.Channel {
	var ids []driver.Channel
	for _, channel := range channels {
		wanted, ok := address.ModelOf(channel.Address)
		if !ok {
			continue
		}
		id := driver.Channel{Address: fmt.Sprintf("sunspec:%s:0", wanted), DataType: driver.Uint32, WordOrder: string(ABCD)}
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// checkModel is the check of a device whose first channel is in a SunSpec model. It reads the head of that model.
func (d *device) checkModel(ctx context.Context) error {
	samples, err := d.readAll(ctx, headChannels([]driver.Channel{{Address: d.probe.String()}}))
	if driver.IsSilence(err) {
		// Search again next time, because the model may have moved, and some devices ignore requests for missing registers.
		d.unit.models.forget()
	}
	if err != nil || samples[0].Err == nil {
		return err
	}
	if !isMissingModel(samples[0].Err) {
		return samples[0].Err
	}
	// The model is known to be absent, so the read may have sent nothing. Send a request now: any response shows that the device is
	// connected.
	_, err = d.fetch(ctx, readOfHead(sunSpecStarts[0]), purpose{})
	if !answered(err) {
		return err
	}
	return &driver.Error{Reason: driver.ReasonConfigurationError, Answered: true, Err: samples[0].Err.Err}
}

// noCommonModel is the result of commonIndex for a device without SunSpec channels.
const noCommonModel = -1

// commonIndex returns which common model identifies the declared channels, such as 0 for an inverter and 1 for its meter. If the channels
// belong to several devices, it returns the lowest index, so that the order of the channels does not change the identity.
func (d *device) commonIndex(ctx context.Context) (int, error) {
	var indexes []int
	var missing error
	for _, c := range d.parse(headChannels(d.channels.channels)) {
		r, err := d.locate(ctx, c.request, d.timeout)
		switch {
		case err == nil && r.position != nil:
			indexes = append(indexes, max(0, r.position.device-1))
		case isMissingModel(err):
			// If no model is found at all, fail instead of identifying the first device of the chain. Otherwise the IOModule of a missing
			// meter would get the identity of its inverter, and the meter would seem to have been exchanged.
			missing = &driver.Error{Reason: driver.ReasonConfigurationError, Answered: true, Err: errors.Unwrap(err)}
		case err != nil:
			return 0, err
		}
	}
	if len(indexes) == 0 {
		return noCommonModel, missing
	}
	return slices.Min(indexes), nil
}

func (d *device) modelsMoved() error {
	return &driver.Error{
		Reason: driver.ReasonNotMeasured,
		Err:    fmt.Errorf("unit %d at %s has moved its SunSpec models", d.unit.id, d.endpoint.address),
	}
}

// identifySunSpec returns the identity in a common model, or an empty one. Only a scan asks devices without a SunSpec channel,
// because some devices stop working when they are asked for a missing register.
func (d *device) identifySunSpec(ctx context.Context, index int) (driver.Identity, error) {
	if index == noCommonModel && !d.scan {
		return driver.Identity{}, nil
	}
	common := fmt.Sprintf("sunspec:1[%d]", max(0, index))
	// These registers have the manufacturer, the product, the serial number and the version.
	samples, err := d.readAll(ctx, []driver.Channel{
		{Address: common + ":2", DataType: driver.String, Count: 16, WordOrder: string(ABCD)},
		{Address: common + ":18", DataType: driver.String, Count: 16, WordOrder: string(ABCD)},
		{Address: common + ":50", DataType: driver.String, Count: 16, WordOrder: string(ABCD)},
		{Address: common + ":42", DataType: driver.String, Count: 8, WordOrder: string(ABCD)},
	})
	if err != nil {
		return driver.Identity{}, err
	}
	text := func(i int) string {
		s, _ := samples[i].Value.(string)
		return driver.Printable([]byte(s), maxNameplate)
	}
	return driver.Identity{Vendor: text(0), Product: text(1), Serial: text(2), Revision: text(3)}, nil
}
