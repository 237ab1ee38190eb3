package values

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// The tests of this file count what the paths of each value cost. The benchmarks measure their memory.

const meterTags = 1000

// meters are the drivers and the store for Modbus devices with one profile. Each also has an output. One simulator serves all.
type meters struct {
	simulator *modbustest.Device
	config    *config.Config
	store     *Store
	reads     []func()
	registers []uint16
}

func newMeters(t testing.TB, count int) *meters {
	m := &meters{simulator: modbustest.New("127.0.0.1:0"), store: NewStore(clock.RealClock{}), registers: make([]uint16, meterTags)}
	require.NoError(t, m.simulator.Start())
	t.Cleanup(m.simulator.Stop)
	list := func(n int, format string) string {
		entries := make([]string, n)
		for i := range entries {
			entries[i] = strings.ReplaceAll(format, "#", fmt.Sprint(i))
		}
		return strings.Join(entries, ",")
	}
	var err error
	m.config, err = config.Parse(fmt.Appendf(nil,
		`{"unit":{"name":"mixer","uid":"1"},"profiles":{"meter":{"protocol":"modbus","channels":[%s]}},
		"modules":[%s],"tags":[%s],"tagsFrom":[%s]}`,
		list(meterTags, `{"name":"tag-#","address":"holding:#","dataType":"uint16","scaling":{"factor":0.1}}`),
		list(count, `{"name":"m#","uid":"m#","generation":1,"spec":{"protocol":"modbus","profileRef":{"name":"meter"},
			"modbus":{"endpoint":"`+m.simulator.Endpoint()+`"}}}`),
		list(count, `{"controlModule":"m#","name":"tag-0","ioModule":"m#","channel":"tag-0","access":"ReadWrite"}`),
		list(count, `{"controlModule":"m#","ioModule":"m#","channels":["*"]}`)))
	require.NoError(t, err)
	require.Len(t, m.config.Tags, count*meterTags)

	drivers := device.NewDrivers(device.DialAll((&net.Dialer{}).DialContext), driver.NewConnectLimit(20), "", 1)
	sources := map[string]*source{}
	var batches reading.Batches
	for name, tags := range config.ByModule(m.config.Tags) {
		opened, err := drivers.Open(m.config.Modules[name].Spec)
		require.NoError(t, err)
		t.Cleanup(func() { _ = opened.Close() })
		sources[name] = &source{}
		read := groupRead{group: &group{}, batch: batches.Of(pointsOf(tags)), list: newTagList(tags, &batches)}
		m.reads = append(m.reads, func() {
			samples, err := read.from(context.Background(), opened)
			require.NoError(t, err)
			m.store.record(sources[name], tags, samples, time.Now())
			driver.Recycle(opened, samples)
		})
	}
	m.store.apply(m.config.Tags, sources)
	m.changeAndRead()
	good, _, _ := m.store.Count()
	require.Equal(t, count*meterTags, good)
	return m
}

// changeAndRead gives each register a new value of five digits, and reads all tags.
func (m *meters) changeAndRead() {
	for i := range m.registers {
		m.registers[i] = max(m.registers[i], uint16(10_000+7*i)) + 1
	}
	m.simulator.Unit(1).SetHolding(0, m.registers...)
	for _, read := range m.reads {
		read()
	}
}

// Req: F-06
func TestReadCostsEightRequests(t *testing.T) {
	m := newMeters(t, 1)
	before := m.simulator.Requests()
	m.changeAndRead()
	assert.Equal(t, 8, m.simulator.Requests()-before)
}

// Req: F-06
func BenchmarkCostRead(b *testing.B) {
	// One is for each raw value. The others are for the requests, also in the simulator.
	testkit.Report(b, testing.AllocsPerRun(10, newMeters(b, 1).changeAndRead), meterTags+400, "allocs/read")
}

// Req: F-06
func TestNoTagIsSearchedAfterNewConfig(t *testing.T) {
	m := newMeters(t, 1)
	r := &reader{Device: newDevice(&Options{Clock: clock.RealClock{}}, m.config.Modules["m0"], nil, rand.New(rand.NewPCG(1, 1)))}
	for range 2 {
		next, err := config.Parse(m.config.File)
		require.NoError(t, err)
		m.store.apply(next.Tags, map[string]*source{"m0": r.source})
		r.configure(next.Modules["m0"], next.Tags, &reading.Batches{})
		r.followSettings()
		tags := r.schedule.groups[0].tags
		require.Len(t, tags, meterTags)
		assert.False(t, slices.ContainsFunc(tags, func(tag *config.Tag) bool { return !m.store.isCurrent(tag) }))
	}
}

// perTag returns how much the memory grows with each tag of 20 more meters.
func perTag(memory func(meters int) float64) float64 {
	ofOne := memory(1)
	return (memory(21) - ofOne) / (20 * meterTags)
}

// Req: F-05
func BenchmarkCostTagOfEqualDevices(b *testing.B) {
	testkit.Report(b, perTag(func(count int) float64 {
		before := testkit.LiveHeap()
		defer runtime.KeepAlive(newMeters(b, count))
		return testkit.LiveHeap() - before
	}), 250, "B/tag")
}

// Req: F-05
func BenchmarkCostNextConfig(b *testing.B) {
	testkit.Report(b, perTag(func(count int) float64 {
		m := newMeters(b, count)
		defer runtime.KeepAlive(m)
		before := testkit.LiveHeap()
		next, err := config.ParseNext(m.config, m.config.File)
		require.NoError(b, err)
		defer runtime.KeepAlive(next)
		return testkit.LiveHeap() - before
	}), 40, "B/tag")
}

// watch watches all tags. The result changes them, and counts the values and the bytes of the events.
func (m *meters) watch(t testing.TB) (change func() (values, bytes int)) {
	watch := m.store.Watch(m.config.Tags)
	t.Cleanup(watch.Cancel)
	change = func() (values, bytes int) {
		m.changeAndRead()
		for complete := false; !complete; {
			event, _ := watch.Next()
			text, err := json.Marshal(event)
			require.NoError(t, err)
			bytes += len(text)
			values += len(event.Tags)
			for _, numbers := range event.Numbers {
				for range numbers.All() {
					values++
				}
			}
			complete = !event.ObservedAt.IsZero()
		}
		return values, bytes
	}
	// The first events are the snapshot.
	change()
	return change
}

// Req: R-01
func TestWatchedValueCostsFewBytes(t *testing.T) {
	values, bytes := newMeters(t, 1).watch(t)()
	assert.Equal(t, meterTags, values)
	assert.LessOrEqual(t, bytes/meterTags, 8)
}

// Req: R-01
func BenchmarkCostWatchedValue(b *testing.B) {
	m := newMeters(b, 1)
	reading := testing.AllocsPerRun(10, m.changeAndRead)
	change := m.watch(b)
	watching := testing.AllocsPerRun(10, func() { change() }) - reading
	testkit.Report(b, watching/meterTags, 0.1, "allocs/value")
}
