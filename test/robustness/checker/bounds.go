package checker

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// The bounds of the promises, as in docs/reference/units.md.
const (
	// commandTime is how long a command may wait for its execution.
	commandTime = 10 * time.Second
	// minRequestTime is the shortest timeout of a request of a hold.
	minRequestTime = 2 * time.Second
	// maxRequestTime is the longest timeout that an edit sets.
	maxRequestTime = 30 * time.Second
	// lossTime is the delay of safe values by one failed probe, runtime or node.
	lossTime = 10 * time.Second
	// lostRetry is the pause between two attempts to write to a failed device.
	lostRetry = 10 * time.Second
	// probeLossTime is the delay of a fault by a failed probe.
	probeLossTime = 5 * time.Second
	// graceTime is the time from a halt or an edit to the hold.
	graceTime = 5 * time.Second
	// contactTimeout is the time after which a runtime holds a Unit with a failed device locally.
	contactTimeout = 10 * time.Second
	// identityPeriod is the time between two checks of a device's identity.
	identityPeriod = 5 * time.Second
	// After a difference, an output gets at most maxRewrites writes within rewriteWindow, at most rewritePause apart.
	maxRewrites   = 3
	rewriteWindow = 30 * time.Second
	rewritePause  = 10 * time.Second
	// settleTime is how long a read before a write may wait for the result of the previous write.
	settleTime = time.Second
	// slowReadTime is how long a read of tags without a condition may take, if a slow line has a crowd of tags.
	slowReadTime = 30 * time.Second
	crowd        = 100
	// queuedRequests is the number of requests that can go before a reading on a device's only connection.
	queuedRequests = 10
	// loginRequests is the number of requests that can go before the first reading or write on a new connection by OPC UA.
	loginRequests = 30
	// reactionTime is the time from the reading that trips an interlock to the hold.
	reactionTime = 100 * time.Millisecond
	// readingTime is how much the time of a reading can differ from the time at which a healthy device had the value.
	readingTime = 300 * time.Millisecond
	// safeWithin is the default of spec.safeWithin.
	safeWithin = 10 * time.Second
	// leaseTime is how long a runtime may start something after the server last received its report.
	leaseTime = 3 * time.Second
	// commandRetry is the pause before an unacknowledged stop command is sent again.
	commandRetry = 3 * time.Second
	// promptTime is the time for a few requests to healthy devices.
	promptTime = time.Second
	// recoveryTime is the time from the end of a halt until a Unit can start.
	recoveryTime = 7 * time.Second
	// configTime is the time until the components follow an edit.
	configTime = 4 * time.Second
	// inputPeriod is the period of the inputs and the watchdog of a process, and pulseTime the length of its pulses.
	inputPeriod = time.Second
	pulseTime   = time.Second
	// lapsePeriods is the number of refresh periods without an accepted write after which a write-only value is lost.
	lapsePeriods = 3
	// counterTolerance is the part of its limit by which a counter may fall.
	counterTolerance = 0.02
	// endLimit is how long the runtime of a deleted Unit may continue.
	endLimit = 30 * time.Second
	// recordTime is how much the time of a record may differ from that of its event, in addition to the period of the tag.
	recordTime = time.Second
	// gatherTime is how long a runtime collects written safe values for one record. The journal is complete only up to the first of them.
	gatherTime = time.Second
	// deliveryTime is the time until the journal has an event, if the server and the runtime work.
	deliveryTime = 10 * time.Second
	// alarmTime is how long a problem must last for some Alarms.
	alarmTime = 10 * time.Second
	// brokerTime is how long a Unit may fail to publish without an Alarm.
	brokerTime = time.Minute
	// maxAlarms is the number of Alarms that one problem may raise for one Unit.
	maxAlarms = 3
	// aftermath is how long a fault, disturbance or edit can have effects after its end.
	aftermath = 20 * time.Second
)

// holdWriteTime is the longest time of one write of a hold. It never waits for a lost reply.
func (m *module) holdWriteTime() time.Duration {
	return max(m.spec.Probe.Timeout.Duration, minRequestTime) + m.connectDelay() + m.requestDelay()
}

// requestTime is the longest time of any other request.
func (m *module) requestTime() time.Duration { return m.holdWriteTime() + m.lateReplyTime() }

// noticeTime is the longest time from a change of an output until the Unit no longer reports success.
func (m *module) noticeTime() time.Duration { return 5*time.Second + m.requestTime() + m.lineTime() }

// lossTime is the longest time until two readings have shown that a healthy device has lost a value.
func (m *moment) lossTime(t *tag) time.Duration {
	reading := t.spec.Period.Duration + promptTime/2
	if t.module.tags > crowd {
		reading = slowReadTime
	}
	written, _ := m.lostValue(t, m.now)
	if _, maybeNeverRead := m.lostValue(t, written.At.Add(reading)); maybeNeverRead {
		// That looks like a late readback.
		return t.module.spec.FaultTime.Duration + 2*reading
	}
	return settleTime + 2*reading
}

// lineTime is how long the other devices of a shared line can delay a reading.
func (m *module) lineTime() time.Duration { return time.Duration(m.neighbours) * m.requestTime() }

// queueTime is how long a reading of a healthy device can wait for its only connection.
func (m *moment) queueTime(device int) time.Duration {
	if !m.Devices[device].OneConnection {
		return 0
	}
	return queuedRequests * m.Devices[device].Delay
}

// writeTime is the longest time until an output has its safe value. The request in progress and each write can take a holdWriteTime.
func (m *module) writeTime() time.Duration {
	return m.spec.Probe.Period.Duration + time.Duration(2+m.outputs)*m.holdWriteTime() +
		time.Duration(m.rewrites)*(settleTime+m.requestTime())
}

// sequenceTime is the longest time of some sequences: their waits, and two requests for each write. Any previous plan may be in effect.
func (u *unit) sequenceTime(names ...v1alpha1.SequenceName) (longest time.Duration) {
	for _, p := range u.plans {
		var total time.Duration
		for _, name := range names {
			for _, a := range p.Event.sequences[name] {
				total += a.longest()
			}
		}
		longest = max(longest, total)
	}
	return longest
}

func (a action) longest() time.Duration {
	switch {
	case a.Wait != nil:
		return a.Wait.Duration
	case a.Until != nil:
		return a.Until.Timeout.Duration
	case a.tag != nil && a.tag.spec.Pulse != nil:
		return 4*a.tag.module.holdWriteTime() + a.tag.spec.Pulse.Duration
	case a.tag != nil:
		return 2 * a.tag.module.holdWriteTime()
	default:
		return 2 * minRequestTime
	}
}

// stepDelay is the time by which sequences may delay the safe values of a Unit that holds.
func (u *unit) stepDelay() time.Duration {
	if u.Status.State.Sequence() == "" {
		return 0
	}
	var names []v1alpha1.SequenceName
	for _, state := range u.past {
		if !state.From.Before(u.phaseBegan) {
			names = append(names, state.Event.Sequence())
		}
	}
	return u.sequenceTime(names...)
}

// haltTime is the longest time until the runtime knows that a device does not run.
func (m *module) haltTime() time.Duration {
	bound := m.spec.Probe.Period.Duration + m.requestTime()
	if m.spec.Protocol == v1alpha1.ProtocolModbus && m.spec.Heartbeat != nil {
		bound += m.spec.Heartbeat.Timeout.Duration
	}
	return bound
}

// faultTime is the longest time until an unresponsive device counts as lost.
func (m *module) faultTime() time.Duration {
	attempt := m.spec.Probe.Timeout.Duration + m.connectDelay() + m.requestDelay()
	return m.spec.Probe.Period.Duration + m.spec.FaultTime.Duration + 3*attempt
}

// lateReplyTime is how long a request over Modbus RTU can wait for the reply to one that has timed out.
func (m *module) lateReplyTime() time.Duration {
	if m.spec.Protocol != v1alpha1.ProtocolModbus || m.spec.Modbus.Framing != v1alpha1.ModbusFramingRTU {
		return 0
	}
	timeout := m.spec.Probe.Timeout.Duration
	return max(timeout, time.Second)*5/2 - timeout
}

func (m *module) connectDelay() time.Duration {
	if m.spec.Protocol != v1alpha1.ProtocolModbus || m.spec.Modbus.ConnectDelay == nil {
		return 0
	}
	return m.spec.Modbus.ConnectDelay.Duration
}

func (m *module) requestDelay() time.Duration {
	if m.spec.Protocol != v1alpha1.ProtocolModbus || m.spec.Modbus.RequestDelay == nil {
		return 0
	}
	return m.spec.Modbus.RequestDelay.Duration
}
