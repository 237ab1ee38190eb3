package outputs

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// A device gets one write at a time. The pure functions in this file choose the next one. There are two kinds of work:
//   - dueHoldWork lists the writes and reads that bring Outputs to their safe values while the Unit is being stopped.
//   - due picks one task from all other writes: a request (a user's value or a step of a sequence), the end of a pulse, the next value of a
//     watchdog, or a refresh.

// goal is the value at which the runtime keeps a tag.
type goal uint8

const (
	// noGoal: nothing writes the tag again.
	noGoal goal = iota
	// keepCommanded: the commanded value is refreshed while the device has it. A changed value is never corrected, because that could start
	// equipment.
	keepCommanded
	// reachSafeValue: the safe value. It is written until the device has it.
	reachSafeValue
)

// goalOfTag returns the one goal that a tag has now.
func goalOfTag(p *point, c writeInputs) goal {
	switch {
	case c.enforces(p) && c.service != released:
		return reachSafeValue
	case p.commanded == nil || c.authority == permit.Standby:
		return noGoal
	case !p.isOutput():
		// A Setpoint keeps its value in every state of the Unit.
		return keepCommanded
	case c.phase == phaseIdle:
		// In Idle, people may operate the equipment at its panel.
		return noGoal
	case c.service == released && p.unwritten():
		// The run has not written this Output, so leave it to the people at the device.
		return noGoal
	case c.phase == phaseRun:
		return keepCommanded
	case p.atSafeValue() || c.runOn.running[p.tag.TagKey]:
		// A stop sequence runs. The Output is already safe, or must run on until a later step, like a cooling fan.
		return keepCommanded
	default:
		// The Output is about to get its safe value.
		return noGoal
	}
}

// action is a kind of write, apart from safe values.
type action uint8

const (
	noAction action = iota
	serveRequest
	endPulse
	feedWatchdog
	refreshCommanded
)

// task is a write to a device, and the time at which it is due. serveRequest uses request, and the other actions use point. The zero value
// means that there is nothing to write.
type task struct {
	action  action
	point   *point
	at      time.Time
	request *request
}

// due returns the write that is due first, which may be in the future. The end of a pulse precedes all others when its time has come.
func due(points []*point, requests []*request, c writeInputs) task {
	var first task
	if len(requests) > 0 {
		first = task{action: serveRequest, at: requests[0].at, request: requests[0]}
	}
	for _, p := range points {
		next := dueAt(p, c)
		switch {
		case next.isDue(endPulse, c.Now):
			return next
		case !next.precedes(first):
			// Keep the earlier task.
		case next.isDue(feedWatchdog, c.Now) && !feeds(points, c):
			// Withhold the watchdog value, because the device must not rely on this runtime now. feeds lists the reasons.
		default:
			first = next
		}
	}
	return first
}

func (t task) isDue(a action, now time.Time) bool { return t.action == a && !t.at.After(now) }

func (t task) precedes(other task) bool {
	if t.action == noAction {
		return false
	}
	return other.action == noAction || t.at.Before(other.at)
}

// dueAt returns the next write of one tag.
func dueAt(p *point, c writeInputs) task {
	switch {
	case p.pulse != nil:
		return endOfPulse(p, c)
	case c.authority == permit.Standby || !p.tag.Writable():
		return task{}
	case p.tag.Role == v1alpha1.TagRoleWatchdog:
		return task{action: feedWatchdog, point: p, at: p.watchdog.due}
	case mayRefresh(p, c):
		// Delay the refresh after a Command. The Command may have switched the Output off, which a PLC shows only after its next scan. An
		// earlier refresh would switch it on again.
		at := times.Later(p.commanded.renewedAt.Add(p.tag.RefreshPeriod), c.commandedAt.Add(delivery.SettleDelay))
		return task{action: refreshCommanded, point: p, at: times.Later(at, p.commanded.retryAt)}
	default:
		return task{}
	}
}

// endOfPulse returns the next attempt to release a push button. A pulse is cut short if the activity (epoch) that pressed a start button
// has ended, for example by a hold, or if another runtime has taken over.
func endOfPulse(p *point, c writeInputs) task {
	epochEnded := p.pulse.startedIn != nil && p.pulse.startedIn != c.epoch
	interrupted := epochEnded || c.authority == permit.Standby
	switch {
	case p.pulse.Pending && !interrupted:
		// This is the first attempt, at the regular end of the pulse.
		return task{action: endPulse, point: p, at: p.pulse.endAt}
	case p.pulse.Due(delivery.Inputs{Now: c.Now, Lost: c.link == linkDown}):
		// The pulse is cut short, or a failed attempt is due for a retry.
		return task{action: endPulse, point: p, at: c.Now}
	default:
		return task{}
	}
}

// mayRefresh reports whether the commanded value of a tag is written again in each refresh period.
func mayRefresh(p *point, c writeInputs) bool {
	switch {
	case p.tag.RefreshPeriod == 0 || goalOfTag(p, c) != keepCommanded:
		return false
	case p.isLost() || c.link == linkDown:
		// The device has dropped the value, or may have while it is disconnected. A refresh could restart the equipment.
		return false
	case !p.compared() && p.commanded.uncertain:
		// The write may never have arrived, and no reading can show that. A refresh could start the equipment late.
		return false
	case c.service != inService:
		// Refresh only a safe value that is read back, because people who work on the device may have changed it.
		return p.compared() && p.atSafeValue()
	default:
		// Any value but the safe value can keep equipment running, and so needs the server's lease.
		return c.authority == permit.Leased || p.atSafeValue()
	}
}

// holdWork has the safe values that are due at one device. Writes and reads are in the declared order.
type holdWork struct {
	writes, refreshes, reads []*point
	// lastWrites and lastRefreshes are for Outputs whose writes have repeatedly disconnected the device. They are sent after the others.
	lastWrites, lastRefreshes []*point
	// observed are the Outputs that have been read back since their last write. They are read once more before any correction.
	observed []*point
	// urgent is true if the reads need priority over other requests on the line, because a confirmation is missing or about to expire.
	// first is true if writes contains the first attempt for an Output, which goes before most tasks.
	urgent, first bool
}

func (w holdWork) hasWrites() bool { return len(w.writes)+len(w.lastWrites) > 0 }

// sends reports whether a write or a refresh is due.
func (w holdWork) sends() bool { return w.hasWrites() || len(w.refreshes)+len(w.lastRefreshes) > 0 }

// dueHoldWork returns what is due for the safe values of a device.
func dueHoldWork(points []*point, c writeInputs) holdWork {
	var work holdWork
	var refreshes []*point
	for p, result := range compareAll(points, c) {
		if result.Write && p.goesLast() {
			work.lastWrites = append(work.lastWrites, p)
		} else if result.Write {
			work.writes = append(work.writes, p)
			work.first = work.first || p.hold.Response == delivery.NotSent
		}
		if result.Refresh {
			refreshes = append(refreshes, p)
		}
		if p.hold.Readback != safevalue.NoReading && p.hold.ReadFailures == 0 {
			work.observed = append(work.observed, p)
		}
		if result.Read {
			work.reads = append(work.reads, p)
			work.urgent = work.urgent || result.Urgent
		}
	}
	// An attempt may end after any refresh. So begin with the Outputs whose writes have disconnected the device least often, and among
	// them with the one that has waited longest.
	slices.SortStableFunc(refreshes, func(a, b *point) int {
		return cmp.Or(cmp.Compare(a.hold.disconnects, b.hold.disconnects), a.hold.RefreshedAt.Compare(b.hold.RefreshedAt))
	})
	for _, p := range refreshes {
		if p.goesLast() {
			work.lastRefreshes = append(work.lastRefreshes, p)
		} else {
			work.refreshes = append(work.refreshes, p)
		}
	}
	return work
}

// compareAll yields the comparison of each Output whose safe value is enforced, in the declared order.
func compareAll(points []*point, c writeInputs) iter.Seq2[*point, safevalue.Comparison] {
	return func(yield func(*point, safevalue.Comparison) bool) {
		if !c.enforcesAny() {
			return
		}
		for _, p := range points {
			if c.enforces(p) && !yield(p, compareOutput(p, c)) {
				return
			}
		}
	}
}

// compareOutput calls safevalue.Compare for one Output, and applies the exceptions for unusable tags and for devices that are out of
// service.
func compareOutput(p *point, c writeInputs) safevalue.Comparison {
	inputs := c.Inputs
	inputs.Readable = p.tag.Readable()
	// A user's CLEAR resumes paused watchdogs. Then retry a refused safe value even for an Output that is normally written only once,
	// because the device may have refused all writes while its watchdog was expired.
	retry := c.grace == graceAfterClear && p.hold.Response == delivery.Refused
	inputs.WriteOnce = p.writeOnce() && !retry
	inputs.RefreshPeriod = p.tag.RefreshPeriod
	inputs.Refreshes = c.authority != permit.Standby && goalOfTag(p, c) == reachSafeValue
	switch result := safevalue.Compare(p.hold.History, inputs); {
	case c.skipped[p.tag.TagKey]:
		// This tag is not written. It counts as safe, so that it does not pause the watchdogs of the device.
		return safevalue.Comparison{
			State: safevalue.Unreachable, Safe: true, Problem: delivery.Problem{Reason: runtimeapi.ReasonSkipped, Message: "another tag writes the same output"},
		}
	case p.tag.Problem != "":
		return safevalue.Comparison{State: safevalue.Unreachable, Problem: delivery.Problem{Reason: delivery.ReasonNotWritable, Message: p.tag.Problem}}
	case c.service == awaitingStop:
		// The device was taken out of service before it had stopped. It still gets its safe values, but the Unit does not wait for it.
		return withoutSupervision(result)
	case c.service == released:
		return withoutWrites(result, c.link)
	default:
		return result
	}
}

// withoutSupervision changes a comparison for a device that is out of service. The Unit does not wait for it, and a difference is no fault.
func withoutSupervision(c safevalue.Comparison) safevalue.Comparison {
	c.Lapsed = false
	if !c.State.HasSafeValue() {
		c.State = safevalue.Unreachable
		c.Problem = delivery.Problem{Reason: runtimeapi.ReasonOutOfService, Message: "the device is out of service"}
	}
	return c
}

// withoutWrites changes a comparison for a released device. Only a reading can then confirm a safe value.
func withoutWrites(c safevalue.Comparison, l link) safevalue.Comparison {
	c.Write = false
	switch {
	case c.State == safevalue.Pending && l == linkUp:
		// The device responds, so wait for the first reading.
		return c
	case c.State == safevalue.Sent:
		// Nothing was really sent. For a released device, the history has only a placeholder for the write (see writer.catchUp).
		c.State = safevalue.Unreachable
	}
	return withoutSupervision(c)
}
