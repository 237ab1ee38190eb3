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

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/field/device"
	"github.com/fieldplane/fieldplane/pkg/field/reading"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
)

// The tests of this file count what the paths of each value cost. The counts do not depend on the speed of the machine.

const meterTags = 1000

// meters are the drivers and the store for Modbus devices with one profile. Each also has an output. One simulator answers for all.
type meters struct {
	simulator *modbustest.Device
	config    *config.Config
	store     *Store
	reads     []func()
	registers []uint16
}

func newMeters(t *testing.T, count int) *meters {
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
		batch := batches.Of(pointsOf(tags))
		m.reads = append(m.reads, func() {
			samples, err := readAll(context.Background(), opened, batch.Channels)
			require.NoError(t, err)
			m.store.record(sources[name], tags, batch.SamplesOf(samples), time.Now())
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
func TestReadCostsEightRequestsAndFewAllocations(t *testing.T) {
	const runs = 10
	m := newMeters(t, 1)
	before := m.simulator.Requests()
	allocations := testing.AllocsPerRun(runs, m.changeAndRead)
	assert.Equal(t, 8*(runs+1), m.simulator.Requests()-before)
	// One is for each raw value. The others are for the requests, also in the simulator.
	assert.LessOrEqual(t, allocations, meterTags+400.0)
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

// Req: F-05
func TestNextConfigTakesLittleMemory(t *testing.T) {
	const (
		few  = 1
		many = 21
	)
	heapWith := func(count int) int {
		m := newMeters(t, count)
		defer runtime.KeepAlive(m)
		before := liveHeap()
		next, err := config.ParseNext(m.config, m.config.File)
		require.NoError(t, err)
		defer runtime.KeepAlive(next)
		return liveHeap() - before
	}
	ofFew := heapWith(few)
	perTag := (heapWith(many) - ofFew) / ((many - few) * meterTags)
	assert.LessOrEqual(t, perTag, 40)
}

// Req: R-01
func TestWatchedValueCostsFewBytesAndAllocations(t *testing.T) {
	m := newMeters(t, 1)
	reading := testing.AllocsPerRun(10, m.changeAndRead)
	watch := m.store.Watch(m.config.Tags)
	defer watch.Cancel()
	var values, bytes int
	send := func() {
		values, bytes = 0, 0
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
	}
	send()
	watching := testing.AllocsPerRun(10, func() {
		m.changeAndRead()
		send()
	}) - reading
	assert.Equal(t, meterTags, values)
	assert.LessOrEqual(t, watching/meterTags, 0.1)
	assert.LessOrEqual(t, bytes/meterTags, 8)
}

// Req: F-05
func TestTagsOfEqualDevicesTakeLittleMemory(t *testing.T) {
	const (
		few  = 1
		many = 21
	)
	heapWith := func(count int) int {
		before := liveHeap()
		defer runtime.KeepAlive(newMeters(t, count))
		return liveHeap() - before
	}
	ofFew := heapWith(few)
	perTag := (heapWith(many) - ofFew) / ((many - few) * meterTags)
	assert.LessOrEqual(t, perTag, 250)
}

func liveHeap() int {
	var stats runtime.MemStats
	// The second collection frees what the first one took out of pools.
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}
