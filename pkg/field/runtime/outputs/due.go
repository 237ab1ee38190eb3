package outputs

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/times"
)

// circumstances are what the mode and the state of a device mean for its tags.
type circumstances struct {
	// holdInputs lacks the fields that depend on the tag.
	holdInputs
	epoch *epoch
	// active, operates and enforced are as in the mode. leased is true while the runtime has a lease.
	active, operates, enforced, leased bool
	// stopping is true from the beginning of a hold, stop or abort sequence. supervised is true while a lost Output holds the Unit.
	stopping, supervised bool
	stop                 stopPhase
	// hasTime is true until readings have shown whether the stop is overdue. trial is true while CLEAR lets all watchdogs run.
	hasTime, trial bool
	// unanswered is true while the device does not answer its stop commands.
	unanswered bool
	// silent is true if the device is lost or exchanged.
	silent, outOfService bool
	// attempted is true once the hold values were tried in this round.
	attempted bool
	// commandedAt is the end of the last write of a Command.
	commandedAt time.Time
	skipped     map[runtimeapi.TagKey]bool
}

// goal is what a tag must have.
type goal uint8

const (
	// noGoal: the tag is neither compared nor refreshed.
	noGoal goal = iota
	// keepLevel: the last written value. It is refreshed while the device has it, and never corrected.
	keepLevel
	// reachHoldValue: the hold value. It is written until the device has it.
	reachHoldValue
)

// goalOfTag returns the one goal that a tag has now.
func goalOfTag(p *point, c circumstances) goal {
	isOutput := p.tag.Role == v1alpha1.TagRoleOutput
	switch {
	case isOutput && c.enforced && !c.outOfService:
		return reachHoldValue
	case p.level == nil || !c.active:
		return noGoal
	case isOutput && c.stopping && !p.atHoldValue():
		// A stop sequence never switches an Output on.
		return noGoal
	default:
		return keepLevel
	}
}

// action is a kind of write, apart from hold values.
type action uint8

const (
	noAction action = iota
	serveRequest
	endPulse
	feedWatchdog
	refreshLevel
)

// task is the next write to a device. It has a point or a request.
type task struct {
	action  action
	point   *point
	at      time.Time
	request *request
}

// due returns the write that is due first, which may be in the future. The end of a pulse precedes all others when its time has come.
func due(points []*point, requests []*request, c circumstances) task {
	var first task
	if len(requests) > 0 {
		first = task{action: serveRequest, at: requests[0].at, request: requests[0]}
	}
	for _, p := range points {
		next := dueAt(p, c)
		if next.action == endPulse && !next.at.After(c.now) {
			return next
		}
		earlier := next.action != noAction && (first.action == noAction || next.at.Before(first.at))
		if earlier && (next.action != feedWatchdog || next.at.After(c.now) || feeds(points, c)) {
			first = next
		}
	}
	return first
}

// dueAt returns the next write of one tag.
func dueAt(p *point, c circumstances) task {
	uninterrupted := p.pulse != nil && (p.pulse.startedIn == nil || p.pulse.startedIn == c.epoch)
	switch {
	case uninterrupted && c.active && p.pulse.owed:
		return task{action: endPulse, point: p, at: p.pulse.endAt}
	case p.pulse != nil && p.pulse.due(situation{now: c.now, lost: c.silent, outOfService: c.outOfService}):
		return task{action: endPulse, point: p, at: c.now}
	case !c.active || !p.tag.Writable():
		return task{}
	case p.tag.Role == v1alpha1.TagRoleWatchdog:
		return task{action: feedWatchdog, point: p, at: p.watchdog.due}
	case p.tag.RefreshPeriod == 0 || goalOfTag(p, c) != keepLevel || p.level.lost != "" || c.silent:
		return task{}
	case p.level.uncertain && !p.compared(), c.enforced && p.atHoldValue() && !p.compared():
		return task{}
	case !c.leased && !p.atHoldValue():
		return task{}
	default:
		// A Command may switch the Output off, and a PLC shows that only after its next scan.
		at := times.Later(p.level.renewedAt.Add(p.tag.RefreshPeriod), c.commandedAt.Add(settleTime))
		return task{action: refreshLevel, point: p, at: times.Later(at, p.level.retryAt)}
	}
}

// holdWork has the hold values that are due at one device. Writes and reads are in the declared order.
type holdWork struct {
	writes, refreshes, reads []*point
	// lastWrites and lastRefreshes are those of outputs that have repeatedly disconnected the device. They end an attempt.
	lastWrites, lastRefreshes []*point
	// observed are the outputs that were read after their last write.
	observed []*point
	// urgent is true if the reads go first on the line. first is true if an output has not been written in this round.
	urgent, first bool
}

func (w holdWork) hasWrites() bool { return len(w.writes)+len(w.lastWrites) > 0 }

func (w holdWork) hasRefreshes() bool { return len(w.refreshes)+len(w.lastRefreshes) > 0 }

// dueHoldWork returns what is due for the hold values of a device.
func dueHoldWork(points []*point, c circumstances) holdWork {
	var work holdWork
	var refreshes []*point
	for p, result := range compareAll(points, c) {
		if result.write && p.goesLast() {
			work.lastWrites = append(work.lastWrites, p)
		} else if result.write {
			work.writes = append(work.writes, p)
			work.first = work.first || p.hold.response == notSent
		}
		if result.refresh {
			refreshes = append(refreshes, p)
		}
		if p.hold.readback != nothing && p.hold.readFailures == 0 {
			work.observed = append(work.observed, p)
		}
		if result.read {
			work.reads = append(work.reads, p)
			work.urgent = work.urgent || result.urgent
		}
	}
	// An attempt may end after any refresh, so the one that has waited longest goes first.
	slices.SortStableFunc(refreshes, func(a, b *point) int {
		return cmp.Or(cmp.Compare(a.hold.disconnects, b.hold.disconnects), a.hold.refreshedAt.Compare(b.hold.refreshedAt))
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

// compareAll yields the comparison of each Output in the declared order, or nothing unless hold values are enforced.
func compareAll(points []*point, c circumstances) iter.Seq2[*point, comparison] {
	return func(yield func(*point, comparison) bool) {
		for _, p := range points {
			if !c.enforced || p.tag.HoldValue == nil || !yield(p, compareOutput(p, c)) {
				// The Outputs are the first points.
				return
			}
		}
	}
}

func compareOutput(p *point, c circumstances) comparison {
	inputs := c.holdInputs
	inputs.readable = p.tag.Readable()
	// The device may have refused the only write because its watchdog had expired.
	retry := c.trial && p.hold.response == refused
	inputs.writeOnce = p.writeOnce() && !retry
	inputs.refreshPeriod = p.tag.RefreshPeriod
	inputs.refreshes = c.active && goalOfTag(p, c) == reachHoldValue
	switch result := compare(p.hold.history, inputs); {
	case c.skipped[p.tag.TagKey]:
		return comparison{
			state: unreachable, safe: true, outputProblem: outputProblem{runtimeapi.ReasonSkipped, "another tag writes the same output"},
		}
	case p.tag.Problem != "":
		return comparison{state: unreachable, outputProblem: outputProblem{reasonNotWritable, p.tag.Problem}}
	case c.outOfService:
		return withoutSupervision(result, p.hold.history, c.attempted)
	default:
		return result
	}
}
