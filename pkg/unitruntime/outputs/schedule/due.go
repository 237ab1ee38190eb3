// Package schedule decides which write is due at one device. The caller keeps a Point for each written tag.
//
// A device gets one write at a time. The pure functions choose the next one. There are two kinds of work:
//   - DueHoldWork lists the writes and reads that bring Outputs to their safe values while the Unit is being stopped.
//   - Due picks one task from all other writes: a request (a user's value or a step of a sequence), the end of a pulse, the next value of a
//     watchdog, or a refresh.
package schedule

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
func goalOfTag(p *Point, c Inputs) goal {
	switch {
	case c.Enforces(p) && c.Service != Released:
		return reachSafeValue
	case p.Commanded == nil || c.Authority == permit.Standby:
		return noGoal
	case !p.IsOutput():
		// A Setpoint keeps its value in every state of the Unit.
		return keepCommanded
	case c.Phase == PhaseIdle:
		// In Idle, people may operate the equipment at its panel.
		return noGoal
	case c.Service == Released && p.Unwritten():
		// The run has not written this Output, so leave it to the people at the device.
		return noGoal
	case c.Phase == PhaseRun:
		return keepCommanded
	case p.AtSafeValue() || c.RunOn.Running[p.Tag.TagKey]:
		// A stop sequence runs. The Output is already safe, or must run on until a later step, like a cooling fan.
		return keepCommanded
	default:
		// The Output is about to get its safe value.
		return noGoal
	}
}

// Action is a kind of write, apart from safe values.
type Action uint8

// The values of Action.
const (
	NoAction Action = iota
	ServeRequest
	EndPulse
	FeedWatchdog
	RefreshCommanded
)

// Task is a write to a device, and the time at which it is due. All actions except ServeRequest have a Point. The zero value
// means that there is nothing to write.
type Task struct {
	Action Action
	Point  *Point
	At     time.Time
}

// Due returns the write that is due first, which may be in the future. The end of a pulse precedes all others when its time has come.
// request is the task of the oldest queued request, or the zero value.
func Due(points []*Point, request Task, c Inputs) Task {
	first := request
	for _, p := range points {
		next := dueAt(p, c)
		switch {
		case next.isDue(EndPulse, c.Now):
			return next
		case !next.precedes(first):
			// Keep the earlier task.
		case next.isDue(FeedWatchdog, c.Now) && !Feeds(points, c):
			// Withhold the watchdog value, because the device must not rely on this runtime now. Feeds lists the reasons.
		default:
			first = next
		}
	}
	return first
}

func (t Task) isDue(a Action, now time.Time) bool { return t.Action == a && !t.At.After(now) }

func (t Task) precedes(other Task) bool {
	if t.Action == NoAction {
		return false
	}
	return other.Action == NoAction || t.At.Before(other.At)
}

// dueAt returns the next write of one tag.
func dueAt(p *Point, c Inputs) Task {
	switch {
	case p.Pulse != nil:
		return endOfPulse(p, c)
	case c.Authority == permit.Standby || !p.Tag.Writable():
		return Task{}
	case p.Tag.Role == v1alpha1.TagRoleWatchdog:
		return Task{Action: FeedWatchdog, Point: p, At: p.Watchdog.Due}
	case mayRefresh(p, c):
		// Delay the refresh after a Command. The Command may have switched the Output off, which a PLC shows only after its next scan. An
		// earlier refresh would switch it on again.
		at := times.Later(p.Commanded.RenewedAt.Add(p.Tag.RefreshPeriod), c.CommandedAt.Add(delivery.SettleDelay))
		return Task{Action: RefreshCommanded, Point: p, At: times.Later(at, p.Commanded.RetryAt)}
	default:
		return Task{}
	}
}

// endOfPulse returns the next attempt to release a push button. A pulse is cut short if the activity (epoch) that pressed a start button
// has ended, for example by a hold, or if another runtime has taken over.
func endOfPulse(p *Point, c Inputs) Task {
	epochEnded := p.Pulse.StartedIn != nil && p.Pulse.StartedIn != c.Epoch
	interrupted := epochEnded || c.Authority == permit.Standby
	switch {
	case p.Pulse.Precaution && c.Service == Released:
		// People may be working on the device.
		return Task{}
	case p.Pulse.Pending && !interrupted:
		// This is the first attempt, at the regular end of the pulse.
		return Task{Action: EndPulse, Point: p, At: p.Pulse.EndAt}
	case p.Pulse.Due(delivery.Inputs{Now: c.Now, Lost: c.Link == LinkDown}):
		// The pulse is cut short, or a failed attempt is due for a retry.
		return Task{Action: EndPulse, Point: p, At: c.Now}
	default:
		return Task{}
	}
}

// mayRefresh reports whether the commanded value of a tag is written again in each refresh period.
func mayRefresh(p *Point, c Inputs) bool {
	switch {
	case p.Tag.RefreshPeriod == 0 || goalOfTag(p, c) != keepCommanded:
		return false
	case p.IsLost() || c.Link == LinkDown:
		// The device has dropped the value, or may have while it is disconnected. A refresh could restart the equipment.
		return false
	case !p.Compared() && p.Commanded.Uncertain:
		// The write may never have arrived, and no reading can show that. A refresh could start the equipment late.
		return false
	case c.Service != InService:
		// Refresh only a safe value that is read back, because people who work on the device may have changed it.
		return p.Compared() && p.AtSafeValue()
	default:
		// Any value but the safe value can keep equipment running, and so needs the server's lease.
		return c.Authority == permit.Leased || p.AtSafeValue()
	}
}

// HoldWork has the safe values that are due at one device. Writes and reads are in the declared order.
type HoldWork struct {
	Writes, Refreshes, Reads []*Point
	// LastWrites and LastRefreshes are for Outputs whose writes have repeatedly disconnected the device. They are sent after the others.
	LastWrites, LastRefreshes []*Point
	// Observed are the Outputs that have been read back since their last write. They are read once more before any correction.
	Observed []*Point
	// Urgent is true if the reads need priority over other requests on the line, because a confirmation is missing or about to expire.
	// First is true if Writes contains the first attempt for an Output, which goes before most tasks.
	Urgent, First bool
}

// HasWrites reports whether a write is due.
func (w HoldWork) HasWrites() bool { return len(w.Writes)+len(w.LastWrites) > 0 }

// Sends reports whether a write or a refresh is due.
func (w HoldWork) Sends() bool { return w.HasWrites() || len(w.Refreshes)+len(w.LastRefreshes) > 0 }

// Disconnects reports whether a write or a refresh is due that has repeatedly disconnected the device.
func (w HoldWork) Disconnects() bool { return len(w.LastWrites)+len(w.LastRefreshes) > 0 }

// DueHoldWork returns what is due for the safe values of a device.
func DueHoldWork(points []*Point, c Inputs) HoldWork {
	var work HoldWork
	var refreshes []*Point
	for p, result := range CompareAll(points, c) {
		if result.Write && p.goesLast() {
			work.LastWrites = append(work.LastWrites, p)
		} else if result.Write {
			work.Writes = append(work.Writes, p)
			work.First = work.First || p.Hold.Response == delivery.NotSent
		}
		if result.Refresh {
			refreshes = append(refreshes, p)
		}
		if p.Hold.Readback != safevalue.NoReading && p.Hold.ReadFailures == 0 {
			work.Observed = append(work.Observed, p)
		}
		if result.Read {
			work.Reads = append(work.Reads, p)
			work.Urgent = work.Urgent || result.Urgent
		}
	}
	// An attempt may end after any refresh. So begin with the Outputs whose writes have disconnected the device least often, and among
	// them with the one that has waited longest.
	slices.SortStableFunc(refreshes, func(a, b *Point) int {
		return cmp.Or(cmp.Compare(a.Hold.Disconnects, b.Hold.Disconnects), a.Hold.RefreshedAt.Compare(b.Hold.RefreshedAt))
	})
	for _, p := range refreshes {
		if p.goesLast() {
			work.LastRefreshes = append(work.LastRefreshes, p)
		} else {
			work.Refreshes = append(work.Refreshes, p)
		}
	}
	return work
}

// CompareAll yields the comparison of each Output whose safe value is enforced, in the declared order.
func CompareAll(points []*Point, c Inputs) iter.Seq2[*Point, safevalue.Comparison] {
	return func(yield func(*Point, safevalue.Comparison) bool) {
		if !c.EnforcesAny() {
			return
		}
		for _, p := range points {
			if c.Enforces(p) && !yield(p, compareOutput(p, c)) {
				return
			}
		}
	}
}

// compareOutput calls safevalue.Compare for one Output, and applies the exceptions for unusable tags and for devices that are out of
// service.
func compareOutput(p *Point, c Inputs) safevalue.Comparison {
	inputs := c.Inputs
	inputs.Readable = p.Tag.Readable()
	inputs.WriteOnce = p.WriteOnce()
	inputs.RefreshPeriod = p.Tag.RefreshPeriod
	inputs.Refreshes = c.Authority != permit.Standby && goalOfTag(p, c) == reachSafeValue
	switch result := safevalue.Compare(p.Hold.History, inputs); {
	case c.Skipped[p.Tag.TagKey]:
		// This tag is not written. It counts as safe, so that it does not pause the watchdogs of the device.
		return safevalue.Comparison{
			State: safevalue.Unreachable, Safe: true,
			Problem: delivery.Problem{Reason: runtimeapi.ReasonSkipped, Message: "another tag writes the same output"},
		}
	case p.Tag.Problem != "":
		return safevalue.Comparison{
			State: safevalue.Unreachable, Problem: delivery.Problem{Reason: delivery.ReasonNotWritable, Message: p.Tag.Problem},
		}
	case c.Service == AwaitingStop:
		// The device was taken out of service before it had stopped. It still gets its safe values, but the Unit does not wait for it.
		return withoutSupervision(result)
	case c.Service == Released:
		return withoutWrites(result, c.Link)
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
func withoutWrites(c safevalue.Comparison, l Link) safevalue.Comparison {
	c.Write = false
	switch {
	case c.State == safevalue.Pending && l == LinkUp:
		// The device responds, so wait for the first reading.
		return c
	case c.State == safevalue.Sent:
		// Nothing was really sent. For a released device, the history has only a placeholder for the write.
		c.State = safevalue.Unreachable
	}
	return withoutSupervision(c)
}

// GoesBefore reports whether to do the task now, instead of the work for safe values. work is nil if no such work is due. afterTask is
// true if the previous turn was a task.
//
// The end of a pulse goes first, and then the first write of each safe value. After that, tasks and safe values take turns, because on a
// slow line a watchdog value or a refresh is always due.
func (t Task) GoesBefore(work *HoldWork, afterTask bool) bool {
	switch {
	case t.Action == NoAction:
		return false
	case t.Action == EndPulse || work == nil:
		return true
	default:
		// work.First is true if an Output still waits for the first write of its safe value.
		return !work.First && !afterTask
	}
}
