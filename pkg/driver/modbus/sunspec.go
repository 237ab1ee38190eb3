package modbus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/backoff"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// SunSpec is the register map of solar inverters and meters. It is a chain of models: groups of registers that begin with a head, which has
// the model's ID and length. Model 1, the common model, identifies a device. The position of a model differs between devices and can
// change, so this file searches the chain, and confirms the position after each read.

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

// locate returns the read of holding registers for a read of a SunSpec model. It returns other reads unchanged. If the position of the
// model is unknown, locate follows the chain in the device, with one request for each head. trial is as in purpose.
func (d *device) locate(ctx context.Context, r request, trial time.Duration) (request, error) {
	wanted, ok := address.ModelOf(r.Table)
	if !ok {
		return r, nil
	}
	for {
		result, found, next := d.unit.models.nextStep(wanted, time.Now())
		switch result {
		case modelAbsent:
			return r, missingModel("the device has no SunSpec model %s. It has %s", wanted, &d.unit.models)
		case modelFound:
			return readInModel(r, found)
		}
		data, err := d.fetch(ctx, readOfHead(next), purpose{more: true, trial: trial})
		if !responded(err) {
			return r, err
		}
		d.unit.models.record(next, data, time.Now())
	}
}

// readInModel turns r, whose offset counts from the start of a model, into a read of holding registers.
func readInModel(r request, found position) (request, error) {
	if int(r.Offset)+int(r.quantity) > found.size {
		return r, missingModel("model %d of the device has only the registers 0 to %d", found.id, found.size-1)
	}
	r.position = &found
	r.Table = address.Holding
	r.function = functions[address.Holding]
	r.Offset = uint16(found.first) + r.Offset
	return r, nil
}

// tableErrors has the reason why a table cannot be read.
type tableErrors map[address.Table]error

// findModels searches for the model of each channel, which must come from headChannels. In an address, each model is a table of its own.
// The result has an error for each table whose search the device ignores.
func (d *device) findModels(ctx context.Context, channels []driver.Channel, tracker *backoff.Tracker) (tableErrors, error) {
	heads := d.parse(channels)
	ignored := tableErrors{}
	err := tracker.Read(ctx, backoff.Requests{
		Count: len(heads),
		Key:   func(i int) string { return heads[i].Address },
		Send: func(ctx context.Context, i int, trial time.Duration) error {
			// A missing model is a valid result of the search. The caller reports it for each channel of that model.
			if _, err := d.locate(ctx, heads[i].request, trial); !isMissingModel(err) {
				return err
			}
			return nil
		},
		Refuse: func(i int, err *driver.Error) { ignored[heads[i].request.Table] = err },
	})
	return ignored, err
}

func readOfHead(register int) request {
	return readOf(address.Value{Table: address.Holding, Offset: uint16(register)}, 2, ABCD)
}

// confirmModels checks that the models were still at their known positions when their values were read. Otherwise the values could be from
// the registers of another model.
//
// For example, if the values came in response 7, the expected head must be seen in response 7 or later (Sample.Request has that number). A
// head from response 6 proves nothing, because the model may have moved between the two responses. samples[firstHead:] are the heads that
// the caller has read with the values. If they do not confirm a model, its head is read again.
func (d *device) confirmModels(ctx context.Context, all []span, samples []driver.Sample, firstHead int) error {
	heads, needed := headsToConfirm(all, samples, firstHead)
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
		if !responded(err) {
			return err
		}
		return d.modelsMoved()
	}
	return nil
}

// headsToConfirm evaluates a finished read. heads has the heads that were read with the values, by their register. needed has each model
// whose head must be confirmed, with the number of the last response that relies on the position of that model.
func headsToConfirm(all []span, samples []driver.Sample, firstHead int) (heads map[int]driver.Sample, needed map[model]uint32) {
	heads = map[int]driver.Sample{}
	needed = map[model]uint32{}
	for _, s := range all {
		for _, c := range s.channels {
			sample := samples[c.index]
			// Skip channels outside SunSpec models. Also skip the reply "busy", which does not depend on the position of a model.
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
	return heads, needed
}

// headChannels returns one channel for the head of each SunSpec model that channels use.
func headChannels(channels []driver.Channel) []driver.Channel {
	var heads []driver.Channel
	for _, channel := range channels {
		wanted, ok := address.ModelOf(channel.Address)
		if !ok {
			continue
		}
		head := driver.Channel{Address: fmt.Sprintf("sunspec:%s:0", wanted), DataType: driver.Uint32, WordOrder: string(ABCD)}
		if !slices.Contains(heads, head) {
			heads = append(heads, head)
		}
	}
	return heads
}

// checkModel is the check of a device whose first channel is in a SunSpec model. It reads the head of that model.
func (d *device) checkModel(ctx context.Context) error {
	samples, err := d.readAll(ctx, headChannels([]driver.Channel{{Address: d.probe.String()}}))
	if driver.IsNoResponse(err) {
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
	if !responded(err) {
		return err
	}
	return &driver.Error{Reason: driver.ReasonConfigurationError, Responded: true, Err: samples[0].Err.Err}
}

func (d *device) modelsMoved() error {
	return &driver.Error{
		Reason: driver.ReasonNotMeasured,
		Err:    fmt.Errorf("unit %d at %s has moved its SunSpec models", d.unit.id, d.endpoint.address),
	}
}
