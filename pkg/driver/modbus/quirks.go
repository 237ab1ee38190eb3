package modbus

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
)

// maxTimeout is the longest timeout that an IOModule can have.
const maxTimeout = 30 * time.Second

// evidence is what the reads of a device show about its quirks: its deviations from the protocol or from its settings. Quirks turns it into
// advice for the command "device doctor". It never changes how tags are read.
type evidence struct {
	mu sync.Mutex
	// The next three fields detect a device that needs time after a connect (see recordCheck).
	//
	// responded becomes true with the first response to a check, which ends the detection.
	responded bool
	// ignoredOn identifies the last connection whose first check was ignored, by the time at which that connection was opened.
	ignoredOn time.Time
	// warmUp is how old that connection was when the device first responded on it, or zero.
	warmUp          time.Duration
	registers, bits blockEvidence
	// wrongSize describes the shortest read whose reply had the wrong size. wrongSizeLength is the length of that read, or 0 if none had.
	wrongSize       quirk.Finding
	wrongSizeLength uint16
	// verified are the findings of the last verification of the channels.
	verified []quirk.Finding
}

// Quirks implements quirk.Observer.
func (d *device) Quirks() []quirk.Finding {
	link := d.endpoint.currentLiveness()
	if late := d.lateReplies(); late != nil {
		// Report only this finding, because late replies look like lost requests and make the other evidence misleading.
		return late
	}
	e := &d.evidence
	e.mu.Lock()
	defer e.mu.Unlock()
	if unusable := d.linkFindings(link); unusable != nil {
		return unusable
	}
	findings := slices.Concat(e.verified, e.registers.findings("maxReadRegisters"), e.bits.findings("maxReadBits"))
	if e.wrongSizeLength > 0 {
		findings = slices.Insert(findings, 0, e.wrongSize)
	}
	if e.warmUp > 0 {
		// Round up to whole seconds.
		delay := (e.warmUp + time.Second - 1).Truncate(time.Second)
		findings = append(findings, setting("the device ignored the first request after a connect", "connectDelay", delay.String()))
	}
	return slices.Compact(findings)
}

// linkFindings returns the finding for a peer that has never sent a usable response, or nil.
func (d *device) linkFindings(link liveness) []quirk.Finding {
	onlyNoise := link.noisy && link.lastReply.IsZero()
	if onlyNoise && d.endpoint.serial != nil {
		return []quirk.Finding{{
			Evidence: "the serial server sends bytes, but never a valid response",
			Remedy:   "Check its baud rate and parity. Then try one at a time in spec.modbus: another unitID, framing: TCP",
		}}
	}
	if !link.connectedAt.IsZero() && link.lastReply.IsZero() {
		other := FramingRTU
		if d.endpoint.framing == FramingRTU {
			other = FramingTCP
		}
		return []quirk.Finding{{
			Evidence: "the device has accepted a connection, but has never sent a valid response",
			Remedy:   fmt.Sprintf("Try one at a time in spec.modbus: another unitID, framing: %s, connectDelay: 10s", other),
		}}
	}
	if !link.lastReply.IsZero() && !link.repeatsID {
		return []quirk.Finding{{
			Evidence: "no response has the transaction ID of a request, so the values could belong to another client",
			Remedy:   "Update the gateway. Or use its transparent mode, with spec.modbus.framing: RTU",
		}}
	}
	return nil
}

// lateReplies returns the finding for a unit with Modbus RTU that has recently responded after its timeout, or nil.
func (d *device) lateReplies() []quirk.Finding {
	if d.endpoint.serial == nil {
		return nil
	}
	_, delay := d.endpoint.serial.timing(d.unit.id, time.Now())
	if delay < d.timeout*9/10 {
		return nil
	}
	// Propose two seconds more, because the real delay may have been longer: the driver listens only before and during its requests.
	timeout := delay.Round(time.Second) + 2*time.Second
	text := fmt.Sprintf("responses come after the timeout of %s, some after about %s", d.timeout, delay.Round(listenPeriod))
	f := quirk.Set(text, "spec.probe.timeout", min(timeout, maxTimeout).String())
	f.Remedy += ", or find out why the serial line is slow"
	return []quirk.Finding{f}
}

// recordSize records a read whose reply had the wrong size.
func (e *evidence) recordSize(r request, size *sizeError) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.wrongSizeLength > 0 && e.wrongSizeLength <= r.quantity {
		return
	}
	e.wrongSizeLength = r.quantity
	e.wrongSize = quirk.Finding{
		Evidence: fmt.Sprintf("%s for %s", size, r.Value),
		Remedy:   "Compare the address with the device's manual",
	}
	if size.have == 2*size.want {
		e.wrongSize.Remedy = "Its registers have 32 bits (Enron Modbus), which is not supported. Use the device's 16-bit registers"
	}
}

// setting returns a finding whose remedy is a value for a field of spec.modbus.
func setting(evidence, name string, value any) quirk.Finding {
	return quirk.Set(evidence, "spec.modbus."+name, value)
}

// recordCheck records a check on the connection that began at connectedAt.
// If the device ignores the check that opened a connection, and responds to a later one on the same connection, it needs time to warm up.
func (e *evidence) recordCheck(connectedAt, started time.Time, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.responded:
		// Only the checks up to the first response count.
	case responded(err):
		e.responded = true
		if e.ignoredOn.Equal(connectedAt) {
			e.warmUp = started.Sub(connectedAt)
		}
	case isLost(err) && !connectedAt.Before(started):
		// The connection began during this check, so the device has ignored its first request.
		e.ignoredOn = connectedAt
	}
}
