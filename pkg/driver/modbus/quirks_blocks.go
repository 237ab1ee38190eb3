package modbus

import (
	"cmp"
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
)

// Some devices refuse long reads, or reads that include unused addresses. This file records which reads work, and proposes settings that
// avoid the others.

// blockEvidence shows which reads of neighbouring values (blocks) a device accepts. Lengths count registers or bits, and are zero if there
// was no such read. A gap is an unused address between two values of a block.
type blockEvidence struct {
	// longest is the length of the longest read that has worked.
	longest int
	// failed and failedWithGap are the lengths of the shortest failed reads without and with a gap. A read counts only if the device
	// returns all its values in smaller reads.
	failed, failedWithGap int
	// readsGaps is true if a read with a gap has worked.
	readsGaps bool
}

// blockResult is how a device has returned a block.
type blockResult int

const (
	returnedWhole blockResult = iota
	returnedInParts
)

// recordBlock records a block that the device has returned completely.
func (e *evidence) recordBlock(block []span, result blockResult) {
	end := block[0].first
	gap := false
	for _, s := range block {
		gap = gap || s.first > end
		end = max(end, s.first+s.n)
	}
	length := end - block[0].first
	e.mu.Lock()
	defer e.mu.Unlock()
	b := &e.registers
	if block[0].table.Bits() {
		b = &e.bits
	}
	switch {
	case result == returnedWhole:
		b.longest = max(b.longest, length)
		b.readsGaps = b.readsGaps || gap
	case gap:
		b.failedWithGap = min(cmp.Or(b.failedWithGap, length), length)
	default:
		b.failed = min(cmp.Or(b.failed, length), length)
	}
}

// findings proposes settings that prevent the failed reads. limit is the name of the setting for their length.
func (b blockEvidence) findings(limit string) []quirk.Finding {
	var findings []quirk.Finding
	if b.readsGaps && b.failedWithGap > b.longest {
		// Shorter reads with gaps work, so the length is the cause, and not the gap.
		b.failed = cmp.Or(b.failed, b.failedWithGap)
	} else if b.failedWithGap > 0 {
		findings = append(findings, setting("reads that include unused addresses fail", "maxReadGap", 0))
	}
	if b.failed > b.longest {
		text := fmt.Sprintf("a read of %d addresses works, and one of %d fails", b.longest, b.failed)
		findings = append(findings, setting(text, limit, b.longest))
	} else if b.failed > 0 {
		// A read of at least this length has worked elsewhere, so the length is not the cause. Propose to read each value separately.
		findings = append(findings, setting("some neighbouring values cannot be read together", limit, 1))
	}
	return findings
}
