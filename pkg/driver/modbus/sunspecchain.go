package modbus

import (
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// SunSpec is the register map of solar inverters and meters. It is a chain of models, which are groups of registers. Each model begins with
// a head of two registers: its ID, and the length of the rest. For example:
//
//	40000  "SunS"    the marker
//	40002  1, 66     the common model, which identifies the device
//	40070  103, 50   an inverter
//	40122  0xFFFF    the end
//
// A model can be found only by following the chain. This file keeps the progress of that search, and sends nothing itself. The caller asks
// nextStep which head to read, reads it, and passes the data to record.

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
	// proof has the models whose heads must be unchanged after a read, to show that the position was still right.
	//
	// The model's own head is not enough. Suppose that the chain is A, meter 1, meter 2, all of the same size. If A disappears, meter 2
	// moves to the registers of meter 1, and has the same head. Only the head of A reveals that. So proof also has the earlier models that
	// have the same size or a wanted ID.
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
			return position{model: target, proof: proofOf(target, wanted, s.found[:i+1])}, true
		}
		index++
	}
	return position{}, false
}

// proofOf returns position.proof for target. chain has the models from the first one up to the one that matches wanted.
func proofOf(target model, wanted address.Model, chain []model) []model {
	matched := chain[len(chain)-1]
	var proof []model
	for _, other := range chain {
		mayBeMistaken := other.size == matched.size || wanted.Includes(other.id)
		if other == target || mayBeMistaken {
			proof = append(proof, other)
		}
	}
	return proof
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
	if m.marked {
		m.recordModel(head, now)
	} else {
		m.recordStart(head, now)
	}
}

// recordStart continues the search with the registers at one of sunSpecStarts, which may have the marker.
func (s *modelSearch) recordStart(registers uint32, now time.Time) {
	if registers == sunSpecMarker {
		s.marked = true
		s.next += 2
		return
	}
	s.starts++
	if s.starts >= len(sunSpecStarts) {
		s.endedAt = now
		return
	}
	s.next = sunSpecStarts[s.starts]
}

// recordModel continues the search with the head of the model at s.next.
func (s *modelSearch) recordModel(head uint32, now time.Time) {
	const lastRegister = 0xFFFF
	id := uint16(head >> 16)
	size := int(head&0xFFFF) + 2
	if id == address.EndOfModels || s.next+size >= lastRegister {
		s.endedAt = now
		return
	}
	if id == address.CommonModel {
		s.devices++
	}
	s.found = append(s.found, model{id: id, first: s.next, size: size, device: s.devices})
	s.next += size
	if len(s.found) == maxModels {
		s.endedAt = now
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
	ids := xslices.Map(m.found, func(found model) string { return fmt.Sprint(found.id) })
	return "the models " + strings.Join(ids, ", ")
}
