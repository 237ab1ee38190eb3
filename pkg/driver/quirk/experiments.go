package quirk

import (
	"context"
	"fmt"
	"slices"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// This file has the experiments of a diagnosis. Each one varies how the channels are read, and adds a finding if the device reacts to that.
// Between them, the control call shows whether the device is still alive.

// diagnoseResponse finds the cause of a request without a usable response: an address, a gap, or its length.
func (e *diagnosis) diagnoseResponse(ctx context.Context, r request) (changed bool) {
	err := e.confirmFailure(ctx, e.readOf(r.values, nil /* discard samples */))
	if err == nil {
		return false
	}
	for i, v := range r.values {
		// Read each value singly. If the request has only one value, that has just been done, and err is its result.
		if len(r.values) > 1 {
			err = e.confirmFailure(ctx, e.readOf(r.values[i:i+1], nil /* discard samples */))
		}
		if err != nil {
			e.faulty[v.channel] = true
			e.findings = append(e.findings, Finding{
				Evidence: fmt.Sprintf("the device gives no usable response for %s: %s", describe(v.channel), driver.ReasonOf(err)),
				Remedy:   "Compare the address with the device's manual. Correct it, or remove the tag or channel",
			})
			changed = true
		}
	}
	if changed || e.ended != nil {
		return changed
	}
	// Each value works singly, so the request has an unused address (a gap) that the device ignores, or it is too long. If it has a gap,
	// shorten forbids gaps first. Otherwise read 2, 4, 8, ... values, and keep the size of the last read that works.
	size := r.values[0].Count
	for n := 2; !r.hasGap && n < len(r.values); n *= 2 {
		if e.sendTwice(ctx, e.readOf(r.values[:n], nil /* discard samples */)) != nil {
			break
		}
		size = e.Blocks.firstRequest(r.values[:n]).size
	}
	evidence := fmt.Sprintf("the device returns %d values from %s singly, but not together", len(r.values), describe(r.values[0].channel))
	return e.shorten(r, size, evidence)
}

// shorten adds a finding, and applies the setting that prevents the faulty request: no gaps, or else a maximum size. It returns false if no
// setting helps.
func (e *diagnosis) shorten(r request, size int, evidence string) (changed bool) {
	limit := r.values[0].Limit
	switch {
	case r.hasGap:
		e.Blocks.Gap.Value = 0
		// Keep diagnoseLoad from proposing a gap again.
		e.Blocks.MaxGap = 0
		e.findings = append(e.findings, Set(evidence, e.Blocks.Gap.Field, 0))
	case limit.Field == "" || size >= min(r.size, limit.Value):
		// The driver has no setting for the size, or the new size would not shorten the request.
		e.findings = append(e.findings, Finding{Evidence: evidence, Remedy: "Give these tags different periods"})
		return false
	default:
		for _, group := range e.groups {
			for i := range group.values {
				if group.values[i].Limit == limit {
					group.values[i].Limit.Value = size
				}
			}
		}
		// Remove an earlier finding that proposed the previous limit, which has now failed too.
		const anyEvidence = ""
		replaced := Set(anyEvidence, limit.Field, limit.Value).Patch
		e.findings = slices.DeleteFunc(e.findings, func(f Finding) bool { return f.Patch == replaced })
		e.findings = append(e.findings, Set(evidence, limit.Field, size))
	}
	return true
}

// diagnoseLoad finds out whether the requests fit into their periods. On a shared line, the duration of a read includes its wait.
func (e *diagnosis) diagnoseLoad() {
	if len(e.durations) == 0 {
		return
	}
	slices.Sort(e.durations)
	median := e.durations[(len(e.durations)-1)/2]
	rate := e.Blocks.rate(e.groups)
	load := rate * median.Seconds()
	if load <= 1 {
		return
	}
	evidence := fmt.Sprintf("the tags do not fit into their periods: they need %.0f requests a second, and the line has time for %.1f",
		rate, 1/median.Seconds())
	finding := Finding{
		Evidence: evidence,
		Remedy:   "Raise the period of tags that no condition or step reads, and spec.probe.period of each IOModule on the line",
	}
	if gap, helps := e.Blocks.betterGap(e.groups, load); helps {
		// The gap is only the second choice: it saves requests, but longer responses take more time on a serial line.
		finding.Patch = Set(evidence, gap.Field, gap.Value).Patch
		finding.Remedy += fmt.Sprintf(". Only if the line is not serial, try the patch for %s: %d instead.", gap.Field, gap.Value) +
			" Then run the command again: some devices return wrong values if a read has gaps"
	}
	e.findings = append(e.findings, finding)
}

func describe(c driver.Channel) string { return fmt.Sprintf("%s (%s)", c.Name, c.Address) }
