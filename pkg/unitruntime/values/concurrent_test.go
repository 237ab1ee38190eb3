package values

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
)

// slowDevice is a simulator whose values need many requests. Value 0 is the level.
type slowDevice struct {
	address func(value int) string
	// perRequest is the number of values in one request.
	perRequest int
	blackhole  func(on bool)
}

// slowDevices start a device that takes delay for each request. It ignores requests for the value unresponsive, unless that is 0.
var slowDevices = map[string]func(p *plant, requests int, delay time.Duration, unresponsive int) slowDevice{
	"modbus": func(p *plant, requests int, delay time.Duration, unresponsive int) slowDevice {
		const gap = 200
		plc := modbustest.New(deviceAddress)
		plc.Delay(delay)
		plc.MaxClients(1)
		for i := range requests + 1 {
			plc.Unit(1).SetHolding(uint16(i*gap), 50)
		}
		plc.Unit(1).Intercept(func(request []byte, execute func() []byte) []byte {
			if unresponsive > 0 && int(binary.BigEndian.Uint16(request[1:])) == unresponsive*gap {
				return nil
			}
			return execute()
		})
		p.start(plc, `"protocol":"modbus","modbus":{"endpoint":"tcp://`+deviceAddress+`","unitID":1}`)
		return slowDevice{func(i int) string { return fmt.Sprint("holding:", i*gap) }, 1, plc.Blackhole}
	},
	"ethernetip": func(p *plant, requests int, delay time.Duration, unresponsive int) slowDevice {
		const multipleServices = 0x0A
		name := func(i int) string { return fmt.Sprint("V", i) }
		plc := ethernetiptest.New(deviceAddress).Delay(delay).MaxClients(1).FailService(multipleServices, 0x08)
		for i := range requests + 1 {
			plc.Add(name(i), ethernetiptest.INT)
		}
		plc.Intercept(func(_ byte, tag string, _ []byte, execute func() []byte) []byte {
			if unresponsive > 0 && tag == name(unresponsive) {
				return nil
			}
			return execute()
		})
		p.start(plc, `"protocol":"ethernetip","ethernetip":{"endpoint":"tcp://`+deviceAddress+`"}`)
		return slowDevice{name, 1, func(on bool) { plc.Blackhole(on) }}
	},
	"opcua": func(p *plant, requests int, delay time.Duration, unresponsive int) slowDevice {
		const (
			maxNodesPerRead = 11705
			operationLimit  = 2
		)
		path := func(i int) string { return fmt.Sprint("V", i) }
		options := opcuatest.Options{Address: deviceAddress}
		for i := range requests*operationLimit + 1 {
			options.Variables = append(options.Variables, opcuatest.Variable{Path: path(i), Value: int16(50), Writable: true})
		}
		server, err := opcuatest.New(options)
		require.NoError(p.t, err)
		server.Delay(delay)
		// Otherwise its values would need no requests.
		server.SetLimits(opcuatest.Limits{Unsupported: true})
		server.Intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
			read, isRead := request.(*ua.ReadRequest)
			if !isRead {
				return execute()
			}
			response := execute()
			for i, node := range read.NodesToRead {
				switch {
				case unresponsive > 0 && node.NodeID.StringID() == path(unresponsive):
					return nil
				case node.NodeID.IntID() == maxNodesPerRead:
					response.(*ua.ReadResponse).Results[i].Value = ua.MustVariant(uint32(operationLimit))
				}
			}
			return response
		})
		p.start(server, `"protocol":"opcua","opcua":{"endpoint":"opc.tcp://`+deviceAddress+`","securityPolicy":"None"}`)
		return slowDevice{func(i int) string { return opcuatest.NodeID(path(i)) }, operationLimit, server.Blackhole}
	},
}

// level returns the entry of the tag that the interlock compares.
func (d slowDevice) level() string { return tagEntry("level", "a", d.address(0), time.Second) }

// others returns the entries of tags that need a number of requests.
func (d slowDevice) others(module string, requests int, period time.Duration) []string {
	var tags []string
	for i := 1; i <= requests*d.perRequest; i++ {
		tags = append(tags, tagEntry(fmt.Sprint("other-", i), module, d.address(i), period))
	}
	return tags
}

// gaps measures the longest time between two Good readings of the tag level.
type gaps struct {
	mu      sync.Mutex
	last    time.Time
	longest time.Duration
}

func (g *gaps) observe(readings []Reading) {
	if slices.ContainsFunc(readings, func(r Reading) bool { return r.Tag.Name == "level" && r.Good }) {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.longest = max(g.longest, time.Since(g.last))
		g.last = time.Now()
	}
}

// take returns the longest gap since the last call.
func (g *gaps) take() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	longest := max(g.longest, time.Since(g.last))
	g.longest = 0
	return longest
}

// arrange gives a Unit the level with an interlock. It returns the Unit that has the other tags: the same one, or its neighbour.
func (u *unit) arrange(d slowDevice, owner string, requests int) *unit {
	switch owner {
	case "same module":
		u.apply([]string{"a"}, true, append(d.others("a", requests, time.Second), d.level())...)
	case "other module":
		u.apply([]string{"a", "b"}, true, append(d.others("b", requests, time.Second), d.level())...)
	default:
		u.apply([]string{"a"}, true, d.level())
		neighbour := u.plant.newUnit(99)
		neighbour.apply([]string{"a"}, false, d.others("a", requests, time.Second)...)
		return neighbour
	}
	return u
}

// onEachLine runs a test for each protocol, each path and each owner of the other tags.
func onEachLine(t *testing.T, test func(t *testing.T, p *plant, protocol, owner string, share func())) {
	t.Helper()
	for protocol := range slowDevices {
		for _, owner := range []string{"same module", "other module", "other Unit"} {
			onBothPaths(t, protocol+"/"+owner, func(t *testing.T, p *plant, shared bool) {
				// The device has only one connection, so two Units need the probe.
				test(t, p, protocol, owner, func() { p.share(shared || owner == "other Unit", "a", "b") })
			})
		}
	}
}

// Req: E-01
//
//test:extended
func TestConditionIsReadOnTimeBesideManyTags(t *testing.T) {
	random := rand.New(rand.NewPCG(36, 2))
	lines := []struct {
		requests int
		delay    time.Duration
	}{
		{120, 40 * time.Millisecond},
		{60 + random.IntN(140), time.Duration(60+random.IntN(20)) * time.Millisecond},
	}
	for _, line := range testkit.Cases(lines[:1], lines) {
		onEachLine(t, func(t *testing.T, p *plant, protocol, owner string, share func()) {
			d := slowDevices[protocol](p, line.requests, line.delay, 0)
			share()
			u := p.newUnit(uint64(line.requests))
			level := &u.gaps
			neighbour := u.arrange(d, owner, line.requests)
			time.Sleep(4 * time.Second)
			level.take()
			during(testkit.Cases(15*time.Second, 70*time.Second), func() {
				require.Equal(t, driver.StatusGood, u.status("level"))
				require.Empty(t, u.Failed())
			})
			assert.Less(t, level.take(), 1500*time.Millisecond)

			started := time.Now()
			tag := u.current.Load().Config.Tags[0]
			require.NoError(t, u.device().ReadNow(t.Context(), u.device().Driver, []*config.Tag{tag}))
			assert.Less(t, time.Since(started), 600*time.Millisecond, "ReadNow of %s", tag.Name)

			readAt := func() moment {
				neighbour.store.mu.Lock()
				defer neighbour.store.mu.Unlock()
				return neighbour.store.cells[len(neighbour.store.cells)-1].valueAt
			}
			before := readAt()
			within(t, 30*time.Second, "the other tags are read", func() bool { return readAt() > before })
			old := fmt.Sprintf("m/other-1 and %d more", line.requests*d.perRequest-1)
			during(testkit.Cases(5*time.Second, 20*time.Second), func() {
				modules := neighbour.Connections()
				require.Equal(t, old, modules[len(modules)-1].OldTags)
			})
		})
	}
}

// Req: E-01
func TestIgnoredAddressLeavesConditionGood(t *testing.T) {
	onEachLine(t, func(t *testing.T, p *plant, protocol, owner string, share func()) {
		d := slowDevices[protocol](p, 8, 10*time.Millisecond, 5)
		share()
		u := p.newUnit(3)
		level := &u.gaps
		neighbour := u.arrange(d, owner, 8)
		within(t, 4*time.Second, "the first value", func() bool { return u.status("level").Good() })
		level.take()
		during(testkit.Cases(20*time.Second, time.Minute), func() { require.Equal(t, driver.StatusGood, u.status("level")) })
		assert.Less(t, level.take(), 2200*time.Millisecond, "one period and one timeout")
		assert.Equal(t, driver.StatusBadNoCommunication, neighbour.status("other-5"))
		within(t, 10*time.Second, "the other tags", func() bool { return neighbour.status("other-8").Good() })
	})
}

// Req: P-16
func TestConcurrentReadsKeepTheFaultTime(t *testing.T) {
	random := rand.New(rand.NewPCG(36, 3))
	for protocol, start := range slowDevices {
		onBothPaths(t, protocol, func(t *testing.T, p *plant, shared bool) {
			d := start(p, 20, 20*time.Millisecond, 0)
			p.share(shared, "a")
			u := p.newUnit(1)
			u.apply([]string{"a"}, true, append(d.others("a", 20, 700*time.Millisecond), d.level())...)
			for range testkit.Cases(3, 12) {
				within(t, 20*time.Second, "connected", func() bool { return u.device().State().Connected })
				time.Sleep(5*time.Second + time.Duration(random.IntN(1000))*time.Millisecond)
				d.blackhole(true)
				during(5000*time.Millisecond, func() { require.False(t, u.device().State().Lost(), "lost too early") })
				within(t, 3500*time.Millisecond, "lost", func() bool { return u.device().State().Lost() })
				assert.Equal(t, driver.StatusBadNoCommunication, u.status("other-1"))
				d.blackhole(false)
			}
			assert.Empty(t, u.Connections()[0].OldTags, "an outage is no slow line")
		})
	}
}

// Req: S-15
func TestOldTagsFollowThePeriod(t *testing.T) {
	for _, interlocked := range []bool{false, true} {
		onBothPaths(t, fmt.Sprint("interlock ", interlocked), func(t *testing.T, p *plant, shared bool) {
			// A pass takes 4 s, so the age of a value is between 4 s and 8 s.
			d := slowDevices["modbus"](p, 100, 40*time.Millisecond, 0)
			p.share(shared, "a")
			u := p.newUnit(1)
			for period, want := range map[time.Duration]string{
				time.Second: "m/other-1 and 99 more", 2 * time.Second: "m/other-1 and 99 more", 5 * time.Second: "", time.Minute: "",
			} {
				level := tagEntry("level", "a", d.address(0), time.Hour)
				u.apply([]string{"a"}, interlocked, append(d.others("a", 100, period), level)...)
				// The values become old in the second pass after the edit, and count after oldAfter and another pass.
				time.Sleep(30 * time.Second)
				during(time.Minute, func() {
					require.Equal(t, want, u.Connections()[0].OldTags, period)
					require.True(t, want != "" || u.status("other-1").Good(), period)
					require.Empty(t, u.Failed())
				})
			}
		})
	}
}

// Req: F-12
func TestSlowLineNamesOldTags(t *testing.T) {
	// With the longer delay, no read of all tags ends within the longest time of a call.
	for _, delay := range []time.Duration{40 * time.Millisecond, 200 * time.Millisecond} {
		onBothPaths(t, fmt.Sprint(delay), func(t *testing.T, p *plant, shared bool) {
			plc := modbustest.New(deviceAddress)
			plc.Delay(delay)
			plc.Unit(1).SetHolding(0, make([]uint16, 800)...)
			p.start(plc, `"protocol":"modbus","modbus":{"endpoint":"tcp://`+deviceAddress+`","unitID":1}`)
			p.share(shared, "a")
			d := slowDevice{address: func(i int) string { return fmt.Sprint("holding:", 3*i) }, perRequest: 1}
			u := p.newUnit(1)
			u.apply([]string{"a"}, false, d.others("a", 200, time.Second)...)
			time.Sleep(45 * time.Second)
			during(time.Minute, func() {
				require.Equal(t, "m/other-1 and 199 more", u.Connections()[0].OldTags)
			})

			u.apply([]string{"a"}, false, d.others("a", 2, time.Second)...)
			time.Sleep(90 * time.Second)
			assert.Empty(t, u.Connections()[0].OldTags)
			plc.Blackhole(true)
			during(time.Minute, func() { require.Empty(t, u.Connections()[0].OldTags, "an outage is no slow line") })
		})
	}
}

// Req: E-01
func TestNewInterlockGivesItsTagPriority(t *testing.T) {
	onBothPaths(t, "modbus", func(t *testing.T, p *plant, shared bool) {
		d := slowDevices["modbus"](p, 100, 40*time.Millisecond, 0)
		p.share(shared, "a")
		u := p.newUnit(1)
		tags := append(d.others("a", 100, time.Second), d.level())
		u.apply([]string{"a"}, false, tags...)
		time.Sleep(20 * time.Second)
		require.False(t, u.status("level").Good())
		u.apply([]string{"a"}, true, tags...)
		time.Sleep(7 * time.Second)
		during(20*time.Second, func() { require.Equal(t, driver.StatusGood, u.status("level")) })
	})
}

// Req: E-01
func TestLostProbeLeavesTimeForConditions(t *testing.T) {
	for protocol, start := range slowDevices {
		inPlant(t, protocol, func(t *testing.T, p *plant) {
			d := start(p, 200, 40*time.Millisecond, 0)
			p.share(true, "a")
			u := p.newUnit(1)
			level := &u.gaps
			neighbour := u.arrange(d, "other Unit", 200)
			time.Sleep(20 * time.Second)
			p.stopProbe()
			level.take()
			time.Sleep(time.Minute)
			assert.Less(t, level.take(), 4500*time.Millisecond)
			assert.Empty(t, neighbour.Connections()[0].Problem)
		})
	}
}

// Req: E-01
func TestManyConditionsStarveNoTag(t *testing.T) {
	inPlant(t, "modbus", func(t *testing.T, p *plant) {
		d := slowDevices["modbus"](p, 5, 40*time.Millisecond, 0)
		p.share(true, "a", "b", "c")
		for i, module := range []string{"a", "b"} {
			p.newUnit(uint64(i)).apply([]string{module}, true, tagEntry("level", module, d.address(0), 50*time.Millisecond))
		}
		u := p.newUnit(9)
		u.apply([]string{"c"}, false, d.others("c", 5, 2*time.Second)...)
		time.Sleep(10 * time.Second)
		during(30*time.Second, func() { require.Equal(t, driver.StatusGood, u.status("other-5")) })
	})
}

// Req: E-01
func TestNeighboursLeaveTimeForConditions(t *testing.T) {
	inPlant(t, "ethernetip", func(t *testing.T, p *plant) {
		d := slowDevices["ethernetip"](p, 1, 120*time.Millisecond, 0)
		// A declared channel adds a request to each check.
		p.spec += `,"channels":[{"name":"level","address":"V0","dataType":"int16"}]`
		p.share(true, "a")
		u := p.newUnit(1)
		u.apply([]string{"a"}, true, d.level())
		var neighbour *unit
		for seed := range uint64(3) {
			neighbour = p.newUnit(2 + seed)
			neighbour.apply([]string{"a"}, false, d.others("a", 1, time.Second)...)
		}
		gaps := &u.gaps
		time.Sleep(10 * time.Second)
		gaps.take()
		output := driver.Channel{Address: "V1", DataType: driver.Int16}
		for range 100 {
			require.NoError(t, neighbour.device().Driver.Write(driver.With(t.Context(), driver.Options{Hold: true}), output, int16(0)))
		}
		assert.Less(t, gaps.take(), uncertainAfter*time.Second)
	})
}

// Req: E-01. Only a reading shows that an Output has lost its value.
func TestOutputIsReadOnTimeBesideManyTags(t *testing.T) {
	const requests = 120
	onBothPaths(t, "modbus", func(t *testing.T, p *plant, shared bool) {
		d := slowDevices["modbus"](p, requests, 40*time.Millisecond, 0)
		p.share(shared, "a", "b")
		u := p.newUnit(1)
		output := &u.gaps
		u.apply([]string{"a", "b"}, false, append(d.others("a", requests, time.Second), asOutput(d.level()))...)
		time.Sleep(4 * time.Second)
		output.take()
		time.Sleep(15 * time.Second)
		assert.Less(t, output.take(), 1500*time.Millisecond)
	})
}

// Req: E-01
func TestManyOutputsDoNotDelayACondition(t *testing.T) {
	const requests = 120
	onBothPaths(t, "modbus", func(t *testing.T, p *plant, shared bool) {
		d := slowDevices["modbus"](p, requests, 40*time.Millisecond, 0)
		p.share(shared, "a", "b")
		u := p.newUnit(1)
		level := &u.gaps
		tags := []string{d.level()}
		for _, entry := range d.others("a", requests, time.Second) {
			tags = append(tags, asOutput(entry))
		}
		u.apply([]string{"a", "b"}, true, tags...)
		time.Sleep(4 * time.Second)
		level.take()
		time.Sleep(15 * time.Second)
		assert.Less(t, level.take(), 1500*time.Millisecond)
	})
}

func asOutput(entry string) string {
	return strings.TrimSuffix(entry, "}") + `,"access":"ReadWrite","safeValue":"0"}`
}

func withAlarm(entry string) string {
	return strings.TrimSuffix(entry, "}") + `,"alarm":{"high":90}}`
}

// Req: R-07
func TestAlarmIsReadOnTimeBesideManyTags(t *testing.T) {
	const requests = 120
	for protocol, start := range slowDevices {
		onBothPaths(t, protocol, func(t *testing.T, p *plant, shared bool) {
			d := start(p, requests, 40*time.Millisecond, 0)
			p.share(shared, "a")
			u := p.newUnit(1)
			level := &u.gaps
			u.apply([]string{"a"}, false, append(d.others("a", requests, time.Second), withAlarm(d.level()))...)
			time.Sleep(20 * time.Second)
			level.take()
			time.Sleep(15 * time.Second)
			assert.Less(t, level.take(), 1500*time.Millisecond)
		})
	}
}

// Req: R-07
func TestRemovedTagsDelayNoReading(t *testing.T) {
	const requests = 200
	for protocol, start := range slowDevices {
		for _, interlocked := range []bool{false, true} {
			onBothPaths(t, fmt.Sprint(protocol, "/", interlocked), func(t *testing.T, p *plant, shared bool) {
				d := start(p, requests, 100*time.Millisecond, 0)
				p.share(shared, "a")
				u := p.newUnit(1)
				u.apply([]string{"a"}, interlocked, append(d.others("a", requests, time.Second), d.level())...)
				time.Sleep(12 * time.Second)
				u.apply([]string{"a"}, interlocked, withAlarm(tagEntry("new", "a", d.address(1), time.Second)), d.level())
				within(t, 4*time.Second, "the new tag", func() bool {
					require.False(t, u.device().State().Failing)
					return u.status("new").Good()
				})
			})
		}
	}
}

// startS7 starts a CPU whose values all fit into one request.
func startS7(p *plant, values int, delay time.Duration, unresponsive int) slowDevice {
	plc := s7test.New(deviceAddress, s7test.S71500).Set(s7test.DB(1), 0, make([]byte, 2*values+2)...)
	plc.Delay(delay)
	plc.MaxClients(1)
	plc.Intercept(func(r s7test.Request, execute func() []byte) []byte {
		if slices.ContainsFunc(r.Items, func(item s7test.Item) bool { return item.Covers(s7test.DB(1), 2*unresponsive) }) {
			return nil
		}
		return execute()
	})
	p.start(plc, `"protocol":"s7","s7":{"endpoint":"tcp://`+deviceAddress+`"}`)
	return slowDevice{address: func(i int) string { return fmt.Sprint("DB1.DBW", 2*i) }}
}

// Req: E-01, S-15
func TestIgnoredOutputLeavesConditionGood(t *testing.T) {
	devices := maps.Clone(slowDevices)
	devices["s7"] = startS7
	for protocol, start := range devices {
		onBothPaths(t, protocol, func(t *testing.T, p *plant, shared bool) {
			d := start(p, 8, 10*time.Millisecond, 5)
			p.share(shared, "a")
			u := p.newUnit(1)
			u.apply([]string{"a"}, true, d.level(), asOutput(tagEntry("valve", "a", d.address(5), time.Second)))
			time.Sleep(20 * time.Second)
			steady := u.Connections()
			assert.Equal(t, "m/valve", steady[0].UnreadableTags)
			during(time.Minute, func() {
				require.Equal(t, driver.StatusGood, u.status("level"))
				require.Equal(t, steady, u.Connections())
			})
		})
	}
}

// Req: S-22
func TestAgeCountsFromOwnRequest(t *testing.T) {
	const requests = 10
	for name, start := range slowDevices {
		onBothPaths(t, name, func(t *testing.T, p *plant, shared bool) {
			d := start(p, requests, 200*time.Millisecond, 0)
			p.share(shared, "a")
			var tags []string
			for i := range requests * d.perRequest {
				tags = append(tags, tagEntry(fmt.Sprintf("t%02d", i), "a", d.address(i), 500*time.Millisecond))
			}
			u := p.newUnit(1)
			u.apply([]string{"a"}, false, tags...)
			within(t, time.Minute, "the last value is Good", func() bool { return u.status(fmt.Sprintf("t%02d", len(tags)-1)).Good() })
			assert.False(t, u.status("t00").Good(), "the first value")
		})
	}
}

// Req: S-15, R-07. A step that waits for the stop reads ten times a second.
func TestPollingOfHoldDelaysNoCondition(t *testing.T) {
	devices := maps.Clone(slowDevices)
	devices["s7"] = startS7
	for protocol, start := range devices {
		onBothPaths(t, protocol, func(t *testing.T, p *plant, shared bool) {
			d := start(p, 8, 10*time.Millisecond, 5)
			p.share(shared, "a")
			u := p.newUnit(1)
			u.apply([]string{"a"}, true, d.level())
			time.Sleep(10 * time.Second)
			u.gaps.take()
			hold := driver.With(t.Context(), driver.Options{Hold: true})
			flow := []driver.Channel{{Address: d.address(1), DataType: driver.Int16}}
			for range 70 {
				_, err := u.device().tryRead(hold, u.device().Driver, flow)
				require.NoError(t, err)
				time.Sleep(100 * time.Millisecond)
			}
			assert.Less(t, u.gaps.take(), 1200*time.Millisecond)
		})
	}
}

// Req: R-07
func TestOrdinaryReadFollowsEachUrgentRound(t *testing.T) {
	const (
		outputs = 6
		delay   = 200 * time.Millisecond
	)
	inPlant(t, "modbus", func(t *testing.T, p *plant) {
		d := slowDevices["modbus"](p, outputs, delay, 0)
		tags := []string{withAlarm(d.level())}
		for _, entry := range d.others("a", outputs, time.Second) {
			tags = append(tags, asOutput(entry))
		}
		u := p.newUnit(1)
		u.apply([]string{"a"}, false, tags...)
		time.Sleep(10 * time.Second)
		u.gaps.take()
		time.Sleep(20 * time.Second)
		assert.Less(t, u.gaps.take(), 2*outputs*delay)
	})
}

// Req: S-22. Each change of a Unit's state cancels its requests. The devices accept only one connection.
func TestCanceledRequestFailsNoOtherRequest(t *testing.T) {
	const delay = 100 * time.Millisecond
	devices := maps.Clone(slowDevices)
	devices["s7"] = startS7
	for protocol, start := range devices {
		onBothPaths(t, protocol, func(t *testing.T, p *plant, shared bool) {
			channel := driver.Channel{Address: start(p, 8, delay, 5).address(1), DataType: driver.Int16}
			p.share(shared, "a")
			u := p.newUnit(1)
			u.apply([]string{"a"}, shared, tagEntry("flow", "a", channel.Address, time.Minute))
			d := u.device()
			read := func(ctx context.Context) error {
				_, err := d.tryRead(ctx, d.Driver, []driver.Channel{channel})
				return err
			}
			write := func(ctx context.Context) error { return d.Driver.Write(ctx, channel, int16(1)) }
			for after := delay / 10; after < delay; after += delay / 4 {
				for _, calls := range [][2]func(context.Context) error{{read, read}, {read, write}, {write, read}, {write, write}} {
					time.Sleep(5 * time.Second)
					ctx, cancel := context.WithCancel(t.Context())
					time.AfterFunc(after, cancel)
					require.Error(t, calls[0](ctx))
					require.NoError(t, calls[1](t.Context()), "canceled after %s", after)
				}
			}
		})
	}
}
