package properties

import (
	"math/rand/v2"
	"slices"
	"time"
)

// The times of a scenario. It begins with a storm of faults. After recoveryTime, all points without a lasting fault must work.
const (
	stormTime    = 40 * time.Second
	recoveryTime = 45 * time.Second
	totalTime    = stormTime + recoveryTime + 20*time.Second
	// longestRTUDelay is a little less than the documented limit.
	longestRTUDelay = 2400 * time.Millisecond
)

// lastingFault is a fault of one address or device that does not end.
type lastingFault string

const (
	noLastingFault       lastingFault = ""
	ignoredAddress       lastingFault = "ignored address"
	misshapenAddress     lastingFault = "misshapen address"
	disconnectingAddress lastingFault = "disconnecting address"
	absentDevice         lastingFault = "absent device"
	// flakyDevice has lost and late replies. All replies of a slowDevice take any time up to the longest delay.
	flakyDevice lastingFault = "flaky device"
	slowDevice  lastingFault = "slow device"
)

// scenario describes the devices and the faults of one run.
type scenario struct {
	habits
	devices int
	// period is the time between two reads. Some devices are too slow for it.
	period, latency time.Duration
	// multipleWrites uses Modbus function 16, whose reply does not repeat the value.
	multipleWrites bool
	// One in stormRate frames gets one of stormFaults.
	stormFaults []fault
	stormRate   int
	// reopens closes and opens the devices once in the storm, as after an edit.
	reopens bool
	lasting lastingFault
	faulty  point
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// faults returns the faults of single frames that a link must survive.
func (l link) faults() []fault {
	faults := []fault{dropRequest, dropReply, stall, late, disconnect, repeat, split, cut, surround}
	if l.checksummed {
		faults = append(faults, corrupt)
	}
	return faults
}

// lastingFaults returns the lasting faults of a link, in the order of the seeds.
func (l link) lastingFaults() []lastingFault {
	lasting := []lastingFault{noLastingFault, ignoredAddress, noLastingFault, misshapenAddress, noLastingFault, disconnectingAddress}
	if l.unitIndex >= 0 {
		lasting = append(lasting, absentDevice, flakyDevice, slowDevice)
	}
	return lasting
}

func generate(l link, seed int, random *rand.Rand) scenario {
	s := scenario{
		devices:        pick(random, 1, 2, 3),
		period:         time.Second,
		latency:        pick(random, time.Millisecond, 20*time.Millisecond, 40*time.Millisecond),
		multipleWrites: pick(random, false, true),
		stormRate:      pick(random, 3, 10, 30),
		reopens:        pick(random, false, true),
	}
	faults := l.faults()
	for range pick(random, 1, 3, 20) {
		s.stormFaults = append(s.stormFaults, pick(random, faults...))
	}
	// Few seeds must cover all lasting faults.
	lasting := l.lastingFaults()
	if l.unitIndex >= 0 {
		s.habits = generateHabits(random)
		// A gateway for Modbus TCP never passes the echo of its serial line on.
		s.echo = s.echo && l.checksummed
	}
	s.lasting = lasting[seed%len(lasting)]
	switch seed % len(lasting) {
	case 0:
		s.stormFaults = []fault{split}
		s.reopens = false
	case 2:
		s.period = 200 * time.Millisecond
		s.latency = 150 * time.Millisecond
		s.devices = min(s.devices, 2)
	}
	if s.lasting.ofDevice() {
		s.devices = max(s.devices, 2)
	}
	s.faulty = point{random.IntN(s.devices), random.IntN(inputs)}
	return s
}

func generateHabits(random *rand.Rand) habits {
	// The last two begin like the reply to a read.
	texts := [][]byte{nil, noise(random), []byte("www.example.com"), {0}, {1, 3, 200, 7, 0, 9}, {0, 1, 0, 0, 0, 90}}
	return habits{
		banner:      pick(random, texts...),
		bannerDelay: pick(random, 0, time.Millisecond, 110*time.Millisecond),
		heartbeat:   pick(random, nil, pick(random, texts...)),
		echo:        pick(random, false, false, true),
	}
}

func (f lastingFault) ofDevice() bool {
	return f == absentDevice || f == flakyDevice || f == slowDevice
}

// harmless reports whether no call may fail at any time. A device that is too slow for its period needs more than a timeout for a session.
func (s scenario) harmless() bool {
	onlySplits := !slices.ContainsFunc(s.stormFaults, func(f fault) bool { return f != split })
	return onlySplits && s.lasting == noLastingFault && !s.reopens && s.period == time.Second
}

func pointsOf(device int) (points []point) {
	for index := range inputs + outputs {
		points = append(points, point{device, index})
	}
	return points
}

func (s scenario) points() (points []point) {
	for device := range s.devices {
		points = append(points, pointsOf(device)...)
	}
	return points
}

// healthy returns the points that a lasting fault must not affect. A faulty address may affect the other inputs of its request.
func (s scenario) healthy(l link) []point {
	return slices.DeleteFunc(s.points(), func(p point) bool {
		if s.lasting.ofDevice() {
			return p.device == s.faulty.device
		}
		if s.lasting == noLastingFault || p.device != s.faulty.device || p.index >= inputs {
			return false
		}
		return l.joins == nil || l.joins(p, s.faulty)
	})
}
