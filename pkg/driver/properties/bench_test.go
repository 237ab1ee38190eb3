package properties

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

// The times of a bench. After each event, the driver has settleTime to reach its steady state.
const (
	settleTime = 40 * time.Second
	changeAt   = 15 * time.Second
	repairAt   = changeAt + settleTime + 40*time.Second
	benchTime  = repairAt + recoveryTime + 10*time.Second
	// valuePeriod is the time between two values of a tag. It does not divide the period of reads, so values change in every phase of one.
	valuePeriod = 370 * time.Millisecond
)

// breakingDevice is a device or gateway that breaks one assumption of its driver.
type breakingDevice struct {
	// name is its name in docs/architecture/assumptions.md.
	name string
	// setting is the setting that makes the device work, if there is one. The device then runs twice: see bench.configured.
	setting string
	build   func(*bench)
}

// bench runs one breakingDevice. Its build function sets the server, adds IOModules, and says what the fault may affect.
type bench struct {
	*testing.T
	network testnet.Network
	// configured is true in the run with the setting. Nothing may be affected in it.
	configured bool

	server  server
	modules []*module
	// habits and latency are those of the proxy before the server.
	habits
	latency time.Duration
	// change is called at changeAt: a download, a restart, or the begin of a fault. Without it, the fault is there from the start.
	// repair ends the fault at repairAt. Neither runs at the same time as the set function of a tag.
	change, repair func()
	// frozenFor is how long after the change an old value may be Good, if the IOModule is not polled.
	frozenFor time.Duration

	history *history
}

// module is an IOModule with the tags of a Unit.
type module struct {
	open func(hostPort string, declared []driver.Channel) (driver.Device, error)
	tags []tag
	// polled reads the tags like those of alarms. Otherwise a subscription may supply them.
	polled bool
	// fault is a part of "Reason: message" if the fault makes the IOModule Fault. Its tags are then not Good.
	// warning is the same for an IOModule that stays Online. Without both, it must be Online without a message.
	fault, warning string

	states []observation
}

// tag is a value that changes all the time, or an output.
type tag struct {
	reading.Point
	// set gives the tag a new value in the device. It is nil if the device does not have the tag.
	set func(value uint16)
	// text returns what users must see after set. Nil: the value as a decimal number.
	text func(value uint16) string
	// get makes the tag an output, which is written instead of read. It returns the value in the device.
	get func() uint16
	// affected is a part of the tag's message if the fault makes the tag Bad.
	affected string
	// misread is true if no driver can notice the fault, so that values are wrong without the setting.
	misread bool

	// values are the texts that the tag had in the device. results are those of its reads or writes.
	values, results []observation
}

// observation is a state, a value or a failure during a span of time.
type observation struct {
	from, to time.Duration
	good     bool
	text     string
}

func uint16At(address string) reading.Point {
	return reading.Point{Channel: driver.Channel{Name: address, Address: address, DataType: driver.Uint16}}
}

func (b *bench) addModule(open func(hostPort string, declared []driver.Channel) (driver.Device, error)) *module {
	m := &module{open: open}
	b.modules = append(b.modules, m)
	return m
}

// Req: F-12
//
//test:extended
func TestDevicesThatBreakAssumptions(t *testing.T) {
	for _, p := range protocols() {
		for _, d := range p.devices {
			name := strings.ReplaceAll(p.name, "/", "") + "/" + d.name
			t.Run(name, func(t *testing.T) { d.test(t, false) })
			if d.setting != "" {
				t.Run(name+" with "+d.setting, func(t *testing.T) { d.test(t, true) })
			}
		}
	}
}

func (d breakingDevice) test(t *testing.T, configured bool) {
	synctest.Test(t, func(t *testing.T) {
		b := &bench{T: t, configured: configured, latency: 20 * time.Millisecond, history: newHistory()}
		d.build(b)
		b.execute()
		for _, m := range b.modules {
			b.evaluate(m)
		}
	})
}

func (b *bench) execute() {
	b.setValues()
	require.NoError(b, b.server.StartIn(&b.network))
	defer b.server.Stop()
	ctx, stop := context.WithCancel(b.Context())
	between := &proxy{
		habits: b.habits, latency: b.latency, maxDelay: time.Second, choose: func([]byte) fault { return noFault },
		network: &b.network, ctx: ctx, random: rand.New(rand.NewPCG(0, 0)),
	}
	defer between.running.Wait()
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	hostPort, err := between.start(b.server.Addr())
	require.NoError(b, err)
	for _, m := range b.modules {
		callers.Go(func() { b.use(ctx, m, hostPort) })
	}
	b.setValuesUntil(changeAt)
	if b.change != nil {
		b.change()
	}
	b.setValuesUntil(repairAt)
	if b.repair != nil {
		b.repair()
	}
	b.setValuesUntil(benchTime)
}

func (b *bench) setValuesUntil(end time.Duration) {
	for b.history.now() < end {
		b.setValues()
		time.Sleep(min(valuePeriod, end-b.history.now()))
	}
}

func (b *bench) setValues() {
	now := b.history.now()
	for _, m := range b.modules {
		for i := range m.tags {
			t := &m.tags[i]
			if t.set == nil {
				continue
			}
			value := b.history.newValue()
			t.set(value)
			text := fmt.Sprint(value)
			if t.text != nil {
				text = t.text(value)
			}
			if len(t.values) > 0 {
				t.values[len(t.values)-1].to = now
			}
			t.values = append(t.values, observation{from: now, to: benchTime, text: text})
		}
	}
}

// use checks an IOModule like a probe, and reads and writes its tags like a runtime, until ctx ends.
func (b *bench) use(ctx context.Context, m *module, hostPort string) {
	var inputs []*tag
	var declared []driver.Channel
	for i := range m.tags {
		declared = append(declared, m.tags[i].Channel)
		if m.tags[i].get == nil {
			inputs = append(inputs, &m.tags[i])
		}
	}
	opened, err := m.open(hostPort, declared)
	if err != nil {
		b.Errorf("cannot open the device: %v", err)
		return
	}
	monitor := device.NewMonitor(device.ParseModule([]byte(`{"name":"m","uid":"u","spec":{"protocol":"simulation"}}`), nil), device.Options{
		Clock: clock.RealClock{},
		Pace:  func(period time.Duration, lost bool) driver.Pace { return driver.PaceOf(opened, period, lost) },
	})
	defer monitor.Close(opened)
	var callers sync.WaitGroup
	defer callers.Wait()
	callers.Go(func() { b.keepChecking(ctx, m, opened, monitor) })
	if len(inputs) > 0 {
		callers.Go(func() { b.keepReading(ctx, inputs, m.polled, opened, monitor) })
	}
	for i := range m.tags {
		if m.tags[i].get != nil {
			callers.Go(func() { b.keepWriting(ctx, &m.tags[i], opened, monitor) })
		}
	}
}

// keepChecking records the states that users see.
func (b *bench) keepChecking(ctx context.Context, m *module, opened driver.Device, monitor *device.Monitor) {
	var response driver.CheckResult
	measured := time.Now()
	repeatCall(ctx, benchTime, func(ctx context.Context) time.Duration {
		started := time.Now()
		seen := observation{from: b.history.now()}
		err := monitor.Call(ctx, 0, func(ctx context.Context) error {
			got, err := opened.Check(ctx)
			if err == nil {
				response = got
			}
			return err
		})
		seen.to = b.history.now()
		stale := time.Since(measured) > monitor.StaleAfter()
		if monitor.Record(started, err).Measured {
			measured = time.Now()
		}
		switch state := monitor.State(); {
		case stale || !state.Known:
			seen.text = "Unknown"
		case !state.Connected:
			seen.text = fmt.Sprintf("Fault, %s: %s", state.Reason, state.Message)
		case state.Failing:
			seen.text = fmt.Sprintf("failed check, %s: %s", state.Reason, state.Message)
		case response.Reason != "":
			seen.text = fmt.Sprintf("Online, %s: %s", response.Reason, response.Message)
		default:
			seen.good = true
		}
		m.states = append(m.states, seen)
		return monitor.Interval()
	})
}

func (b *bench) keepReading(ctx context.Context, tags []*tag, polled bool, opened driver.Device, monitor *device.Monitor) {
	var points []*reading.Point
	for _, t := range tags {
		points = append(points, &t.Point)
		polled = polled || t.HasRelated()
	}
	batch := reading.NewBatch(points)
	ctx = driver.WithRead(ctx, driver.ReadOptions{Schedule: driver.Schedule{Reader: "unit", Period: time.Second, Polled: polled}})
	repeatCall(ctx, benchTime, func(ctx context.Context) time.Duration {
		start := b.history.now()
		var samples []driver.Sample
		err := monitor.CallConcurrently(ctx, len(batch.Channels), func(ctx context.Context) (err error) {
			samples, err = batch.Read(ctx, opened.Read)
			return err
		})
		for i, t := range tags {
			seen := observation{from: start, to: b.history.now()}
			if err != nil {
				seen.text = "failed read, " + err.Error()
			} else if value, status, message := t.Convert(samples[i]); status.Good() {
				// A value that admits a higher age is frozen all the same.
				seen.from -= min(samples[i].Age, 2*time.Second)
				seen.good = true
				seen.text = value.Text()
			} else {
				seen.text = fmt.Sprintf("%s: %s", status, message)
			}
			t.results = append(t.results, seen)
		}
		return monitor.Interval()
	})
}

func (b *bench) keepWriting(ctx context.Context, t *tag, opened driver.Device, monitor *device.Monitor) {
	repeatCall(ctx, benchTime, func(ctx context.Context) time.Duration {
		value := b.history.newValue()
		seen := observation{from: b.history.now(), text: fmt.Sprint(value)}
		err := monitor.CallConcurrently(ctx, 1, func(ctx context.Context) error { return opened.Write(ctx, t.Channel, value) })
		seen.to = b.history.now()
		if seen.good = err == nil; !seen.good {
			seen.text = err.Error()
		}
		t.results = append(t.results, seen)
		t.values = append(t.values, observation{from: seen.from, to: seen.to, text: fmt.Sprint(t.get())})
		return 2 * monitor.Interval()
	})
}

// evaluate checks the promises for one IOModule.
func (b *bench) evaluate(m *module) {
	expected := ""
	if m.warning != "" {
		expected = m.warning
		b.expectState(m, "Online, ")
	}
	if m.fault != "" {
		expected = m.fault
		b.expectState(m, "Fault, ")
	}
	b.evaluatePhases("the IOModule", m.states, expected, true)
	for i := range m.tags {
		t := &m.tags[i]
		b.evaluateValues(m, t)
		if m.fault != "" && t.affected == "" {
			// Users see the message of the IOModule, which is checked above.
			b.evaluatePhases(t.Channel.Address, t.results, ":", false)
		} else {
			b.evaluatePhases(t.Channel.Address, t.results, t.affected, true)
		}
	}
}

// duringFault returns the observations in the steady state after the change.
func duringFault(all []observation) []observation {
	return within(all, changeAt+settleTime, repairAt)
}

func within(all []observation, from, to time.Duration) []observation {
	return slices.DeleteFunc(slices.Clone(all), func(o observation) bool { return o.from < from || o.to >= to })
}

func (b *bench) expectState(m *module, state string) {
	for _, seen := range duringFault(m.states) {
		if !b.configured && !strings.HasPrefix(seen.text, state) {
			b.Errorf("%s: the IOModule is not %sbut %q", seen.to, state, seen.text)
			return
		}
	}
}

// evaluatePhases checks that a subject works before the change and after the repair. During the fault it must have a message that contains
// expected, or work if that is empty.
func (b *bench) evaluatePhases(subject string, all []observation, expected string, oneMessage bool) {
	const startTime = 10 * time.Second
	if b.configured {
		expected = ""
	}
	if b.change != nil {
		b.expectSteady(subject+" before the change", within(all, startTime, changeAt), "", true)
	}
	b.expectSteady(subject, duringFault(all), expected, oneMessage)
	if b.repair != nil {
		b.expectSteady(subject+" after the repair", within(all, repairAt+recoveryTime, benchTime), "", true)
	}
}

func (b *bench) expectSteady(subject string, all []observation, expected string, oneMessage bool) {
	if len(all) == 0 {
		b.Errorf("%s has no result", subject)
	}
	for _, seen := range all {
		switch {
		case expected == "" && !seen.good:
			b.Errorf("%s: %s must work, but has %q", seen.to, subject, seen.text)
		case expected == "":
			continue
		case seen.good:
			b.Errorf("%s: %s works, but must have a message with %q", seen.to, subject, expected)
		case !strings.Contains(seen.text, expected):
			b.Errorf("%s: %s must have a message with %q, but has %q", seen.to, subject, expected, seen.text)
		case oneMessage && seen.text != all[0].text:
			b.Errorf("%s: %s changes its message from %q to %q", seen.to, subject, all[0].text, seen.text)
		default:
			continue
		}
		return
	}
}

// evaluateValues checks that each Good value was in the device during its read, and each acknowledged one after its write.
func (b *bench) evaluateValues(m *module, t *tag) {
	var wrong []observation
	for _, seen := range t.results {
		from := seen.from
		if !m.polled && seen.to >= changeAt && seen.from <= changeAt+b.frozenFor && b.frozenFor > 0 {
			from = changeAt - 2*time.Second
		}
		right := slices.ContainsFunc(t.values, func(v observation) bool { return v.text == seen.text && v.from <= seen.to && v.to >= from })
		if seen.good && !right {
			wrong = append(wrong, seen)
		}
	}
	switch misread := t.misread && !b.configured; {
	case misread && len(wrong) == 0:
		b.Errorf("%s is right without the setting", t.Channel.Address)
	case !misread && len(wrong) > 0:
		b.Errorf("%s: %s is Good with %s, which the device did not have then (%d wrong values)",
			wrong[0].to, t.Channel.Address, wrong[0].text, len(wrong))
	}
}
