package scenario

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

const (
	// calmTime is enough for the requests to a device to become regular again.
	calmTime = 5 * time.Second
	// shortGapTime is shorter than the timeout of one request.
	shortGapTime = 900 * time.Millisecond
	// returnTime is enough for a component to start and to reach its peers.
	returnTime = 10 * time.Second
)

// EventKind is a kind of event that a plant must ride through.
type EventKind string

type ordinaryEvent struct {
	kind EventKind
	fits func(Plant) bool
	// generate adds the steps, and advances the time until the plant has recovered.
	generate func(*day)
}

func ordinaryEvents() []ordinaryEvent {
	const ms = time.Millisecond
	return []ordinaryEvent{
		{"short-gap", anyPlant, (*day).shortGap},
		{"long-gap", anyPlant, (*day).longGap},
		{"close-gaps", anyPlant, (*day).closeGaps},
		{"silent-meter", withMeter, (*day).blackholeMeter},
		{"packet-loss", anyPlant, func(d *day) { d.slowDown(history.LosesPackets, 200*ms, 8*time.Second) }},
		{"latency", anyPlant, func(d *day) { d.slowDown(history.Lags, d.between(10*ms, 30*ms), 8*time.Second) }},
		{mobileRadio, func(p Plant) bool { return p.SlowLink }, (*day).lag},
		{"slow-readback", anyPlant, func(d *day) { d.slowDown(history.ShowsWritesLate, d.between(100*ms, time.Second), calmTime) }},
		{"late-readback", anyPlant, (*day).lateReadback},
		{"slow-renewal", withOPCUA, (*day).slowRenewal},
		{"slow-login", withOwnSessions, (*day).slowLogin},
		{"noisy-level", anyPlant, (*day).waves},
		{"noisy-flow-at-rest", anyPlant, (*day).flicker},
		{"new-output", anyPlant, func(d *day) { d.change(speedTag) }},
		{"new-setpoint", anyPlant, func(d *day) { d.change(setpointTag) }},
		{"new-step-setpoint", anyPlant, func(d *day) { d.change(recipeTag) }},
		{"stop-and-start", anyPlant, (*day).stopAndStart},
		{"crashed-probe", anyPlant, (*day).crashProbe},
		{"moved-probe", anyPlant, (*day).moveProbe},
		{"lost-probe", ownConnections, (*day).loseProbe},
		{"absent-shared-probe", sharedConnection, func(d *day) { d.lose(history.Probe, 30*time.Second, history.Killed) }},
		{"crashed-runtime", anyPlant, func(d *day) { d.lose(history.Runtime, 300*ms, history.Killed) }},
		{"moved-runtime", anyPlant, (*day).moveRuntime},
		{"lost-runtime", anyPlant, func(d *day) { d.lose(history.Runtime, 12*time.Second, history.Killed, history.Hangs) }},
		{"server-restart", anyPlant, (*day).restartServer},
		{"upgrade", anyPlant, (*day).upgrade},
		{"busy-upgrade", anyPlant, (*day).upgradeBusyNodes},
		{"drain", anyPlant, (*day).drainNode},
		{"evicted-probe", anyPlant, (*day).evictProbe},
	}
}

// EventKinds returns all kinds of event of ordinary days.
func EventKinds() (kinds []EventKind) {
	for _, event := range ordinaryEvents() {
		kinds = append(kinds, event.kind)
	}
	return kinds
}

func anyPlant(Plant) bool         { return true }
func ownConnections(p Plant) bool { return !sharedConnection(p) }

func withRTU(p Plant) bool {
	return slices.ContainsFunc(p.Devices, func(d Device) bool { return d.Quirks.RTU })
}

// sharedConnection reports whether runtimes use a connection of the probe.
func sharedConnection(p Plant) bool {
	return slices.ContainsFunc(p.Devices, func(d Device) bool { return d.OneConnection || d.DefaultConnections })
}

func withOPCUA(p Plant) bool { return p.Devices[0].Protocol == v1alpha1.ProtocolOPCUA }

// withOwnSessions is false for a server with one session, where each login is a gap.
func withOwnSessions(p Plant) bool { return withOPCUA(p) && !p.Devices[0].OneConnection }

func withMeter(p Plant) bool { return p.Devices[len(p.Devices)-1].MonitorOnly }

func withRefresh(p Plant) bool { return len(p.Devices[0].FallsBack) > 0 }

func (d *day) shortGap() { d.gap(d.between(50*time.Millisecond, shortGapTime), calmTime) }

func (d *day) longGap() { d.gap(d.between(shortGapTime, d.Plant.faultTime()), calmTime) }

// closeGaps are together longer than the fault time. Each break is enough for a timeout, a period and a request.
func (d *day) closeGaps() {
	pause := 2500 * time.Millisecond
	if withRTU(d.Plant) {
		// The first reply may belong to a request from the gap, so the line waits for a second one.
		pause += 2500 * time.Millisecond
	}
	for range 3 {
		d.gap(d.between(d.Plant.faultTime()/2, d.Plant.faultTime()), pause)
	}
	d.settle(calmTime)
}

// gap blackholes one line or the whole network, and then lets it work for a time.
func (d *day) gap(length, pause time.Duration) {
	everywhere := oneIn(d.r, 2)
	for i, device := range d.Plant.Devices {
		if everywhere || device.Line == d.Plant.Devices[d.device].Line {
			d.add(history.Fault{Kind: history.Unresponsive, Device: i, Point: history.AllPoints}, length)
		}
	}
	d.settle(pause)
}

// blackholeMeter lets a user work with the Unit after the device that it only monitors has stopped responding.
func (d *day) blackholeMeter() {
	lasts := pick(d.r, 6*time.Second, 15*time.Second, 30*time.Second, 2*time.Minute)
	d.add(history.Fault{Kind: history.Unresponsive, Device: len(d.Plant.Devices) - 1, Point: history.AllPoints}, lasts)
	d.now += d.between(0, lasts)
	pick(d.r, d.stopAndStart, func() { d.change(speedTag) })()
	d.settle(calmTime)
}

func (d *day) lateReadback() {
	limit := d.Plant.faultTime()
	d.slowDown(history.ShowsWritesLate, d.between(time.Second, limit), limit+calmTime)
}

// slowDown delays a device for a time, in which a user writes an Output.
func (d *day) slowDown(kind history.FaultKind, delay, lasts time.Duration) {
	d.add(history.Fault{Kind: kind, Device: d.device, Point: history.AllPoints, Delay: delay}, lasts)
	d.pause(time.Second)
	d.change(speedTag)
	d.settle(0)
}

// slowRenewal lasts until each component has renewed its token. Meanwhile a user writes an Output.
func (d *day) slowRenewal() {
	d.device = 0
	d.add(history.Fault{Kind: history.RenewsSlowly, Point: history.AllPoints, Delay: d.between(time.Second, 3*time.Second)}, tokenLifetime)
	d.now += d.between(0, tokenLifetime)
	d.change(speedTag)
	d.settle(calmTime)
}

// slowLogin replaces a component, whose login may take longer than the fault time.
func (d *day) slowLogin() {
	d.add(history.Fault{Kind: history.LogsInSlowly, Point: history.AllPoints, Delay: d.between(3*time.Second, 8*time.Second)}, returnTime)
	d.pause(time.Second)
	pick(d.r, d.crashProbe, d.moveProbe, d.moveRuntime)()
}

// waves lets the level pass its limit, each time for less than the delay of its interlock.
func (d *day) waves() {
	for range 2 {
		d.pulse(levelTag, equipment.HighLevel+2, d.between(100*time.Millisecond, levelDelay-time.Second))
		d.settle(1500 * time.Millisecond)
	}
}

// flicker lets equipment that has long been safe show a flow for one reading.
func (d *day) flicker() {
	d.stopFor(clearTime)
	d.pulse(flowTag, 1, time.Second)
	d.settle(clearTime)
	d.startAgain()
}

func (d *day) stopAndStart() {
	d.stopFor(pick(d.r, calmTime, clearTime))
	d.startAgain()
}

func (d *day) stopFor(rest time.Duration) {
	d.add(history.Command{Unit: d.unit.Name, Name: v1alpha1.CommandStop}, 0)
	d.now += rest
}

func (d *day) startAgain() {
	d.add(Start{Unit: d.unit.Name, Parameters: d.unit.Asked}, 0)
	d.now += startTime
}

func (d *day) loseProbe() {
	d.lose(history.Probe, pick(d.r, 30*time.Second, 75*time.Second), history.Killed, history.Hangs)
}

func (d *day) crashProbe() { d.lose(history.Probe, 300*time.Millisecond, history.Killed) }

func (d *day) moveRuntime() { d.lose(history.Runtime, 0, history.Deleted) }

func (d *day) moveProbe() { d.lose(history.Probe, 0, history.Deleted) }

func (d *day) restartServer() {
	longest := 20 * time.Second
	if withRefresh(d.Plant) {
		// Refreshes need the server, so it must be back before a device falls back.
		longest = devices.FallbackTime / 3
	}
	d.lose(history.Server, d.between(time.Second, longest), history.Killed, history.Terminated)
}

func (d *day) upgrade() {
	d.disturb(history.Server, history.Upgraded, d.between(time.Second, 5*time.Second))
	d.settle(3 * returnTime)
}

func (d *day) upgradeBusyNodes() {
	d.disturb(history.Runtime, history.LateConfig, long)
	d.upgrade()
}

func (d *day) drainNode() {
	d.disturb(pick(d.r, history.Runtime, history.Probe), history.Drained, 2*returnTime)
	d.settle(calmTime)
}

// evictProbe drains the probe's node as kubectl does: it deletes the pod, and does not wait for a move.
func (d *day) evictProbe() {
	d.disturb(history.Probe, history.Drained, returnTime)
	d.pause(0)
	d.disturb(history.Probe, history.Deleted, 0)
	d.settle(calmTime)
}

// lose injects one of the given component failures, and waits for the recovery.
func (d *day) lose(program history.Program, lasts time.Duration, ways ...history.DisturbanceKind) {
	d.disturb(program, pick(d.r, ways...), lasts)
	d.settle(returnTime)
}

func (d *day) disturb(program history.Program, kind history.DisturbanceKind, lasts time.Duration) {
	d.add(history.Disturbance{Kind: kind, Program: program, Unit: d.unit.Name, Variant: d.r.IntN(1 << 16)}, lasts)
}

func (d *day) change(name string) { d.writeTag(d.unit, d.tag(name)) }

func (d *day) pulse(name string, value float64, lasts time.Duration) {
	d.add(Signal{Device: d.device, Point: d.tag(name).Point, Value: value}, lasts)
}

func (d *day) tag(name string) Tag {
	tags := d.unit.allTags()
	return tags[slices.IndexFunc(tags, func(t Tag) bool { return t.Name == name && t.Device == d.device })]
}

// between returns a time from low to just below high.
func (d *day) between(low, high time.Duration) time.Duration {
	return low + time.Duration(d.r.Int64N(int64(high-low))).Truncate(time.Millisecond)
}
