package checker

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// These rules check the Triggers of a process. Starts and users take samples, and stop sequences close the gate.

func fires(point int) func(devices.Entry) bool {
	return func(e devices.Entry) bool { return isWrite(e) && e.Point == point && e.Requested != 0 }
}

// samplesNeedRequests gives each sample its own request, so it also finds a repetition.
func samplesNeedRequests(s site, report suspect) {
	for device, entry := range s.recentWrites() {
		if device == 0 && fires(equipment.Sampler)(entry) && slices.Contains(s.unrequestedSamples(), entry) {
			report(0, "no step or user has asked for this: %s", entry)
		}
	}
}

func (s site) unrequestedSamples() (unrequested []devices.Entry) {
	requests := s.sampleRequests()
	for _, entry := range s.Devices[0].Record {
		if !fires(equipment.Sampler)(entry) {
			continue
		}
		if i := slices.IndexFunc(requests, instant(entry.At).Overlaps); i >= 0 {
			requests = slices.Delete(requests, i, i+1)
		} else {
			unrequested = append(unrequested, entry)
		}
	}
	return unrequested
}

// sampleRequests returns the time in which each request can cause a sample, in the order of their ends.
func (s site) sampleRequests() (spans []history.Span) {
	for _, w := range s.Writes {
		if !history.IsRefusal(w.Err) && s.writesPoint(equipment.Sampler)(w.Event) {
			spans = append(spans, history.Span{From: w.From, To: w.To.Add(s.plc.requestTime() + s.slack)})
		}
	}
	longest := commandTime + s.unit.sequenceTime(v1alpha1.SequenceStart) + s.slack
	for _, c := range s.Commands {
		starts := c.Event.Name == v1alpha1.CommandStart || c.Event.Name == v1alpha1.CommandRestart
		if starts && c.Event.ManualFor == 0 && !history.IsRefusal(c.Err) {
			spans = append(spans, history.Span{From: c.From, To: c.To.Add(longest)})
		}
	}
	slices.SortFunc(spans, func(a, b history.Span) int { return a.To.Compare(b.To) })
	return spans
}

// gatesFollowStops lets the Trigger of a stop sequence come once for each stop command. A failed attempt may lack its stop command.
func gatesFollowStops(s site, report suspect) {
	for device, entry := range s.recentWrites() {
		if device != 0 || !fires(equipment.Gate)(entry) || s.troubled(s.before(entry.At, aftermath)) {
			continue
		}
		previous := s.lastWrite(entry.At, fires(equipment.Gate))
		stopped := s.lastWrite(entry.At, func(e devices.Entry) bool { return e.Point == s.design.StopPoint() && isStopWrite(e) })
		if !stopped.After(previous) {
			report(0, "no stop sequence has asked for this: %s", entry)
		}
	}
}
