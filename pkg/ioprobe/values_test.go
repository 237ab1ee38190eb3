package ioprobe

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Req: F-07
func TestPageHasValuesOfDeclaredChannels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		meter := modbustest.New("127.0.0.1:0")
		require.NoError(t, meter.StartIn(&network))
		defer func() { _ = meter.Close() }()
		heat := math.Float32bits(21.5)
		meter.Unit(1).SetHolding(0, 2345, 0xFFFF, 0x8000, 4, uint16(heat), uint16(heat>>16))

		drivers := device.NewDrivers(device.DialAll(network.Dial), driver.NewConnectLimit(20), "", 1)
		p := New(Options{
			Open: drivers.Open, Clock: clock.RealClock{}, BootID: "boot", Log: logr.Discard(), Registry: prometheus.NewRegistry(),
		})
		defer p.Stop()
		config, err := ParseConfig(fmt.Appendf(nil,
			`{"modules":[{"name":"meter","uid":"uid-1","spec":{"protocol":"modbus","modbus":{"endpoint":%q,"unitID":1},"channels":[
		{"name":"Pump/power","address":"holding:0","dataType":"int16","scaleFrom":"exponent"},
		{"name":"exponent","address":"holding:1","dataType":"int16"},
		{"name":"Pump/level","address":"holding:2","dataType":"int16","noValue":["0x8000"]},
		{"name":"Pump/state","address":"holding:3","dataType":"uint16","texts":{"4":"Running"}},
		{"name":"Pump/heat","address":"holding:4","dataType":"float32","wordOrder":"CDAB","scaling":{"factor":2}},
		{"name":"Pump/valve","address":"coil:1","access":"Write"},
		{"name":"Pump/missing","address":"holding:900","dataType":"uint16"}
	]}}]}`, meter.Endpoint()))
		require.NoError(t, err)
		p.Apply(config)
		server := serveHTTP(t, p.Handler())
		defer server.Close()

		query := url.Values{"values": {"true"}, "filter": {"Pump/*"}}
		var page probeapi.ChannelPage
		testkit.Within(20*time.Second).Every(20*time.Millisecond).Until(t, func() string {
			response, text := get(t, server.URL+probeapi.ChannelsPath("uid-1")+"?"+query.Encode())
			if response.StatusCode != http.StatusOK {
				return response.Status + ": " + text
			}
			require.NoError(t, json.Unmarshal([]byte(text), &page))
			return ""
		})
		var have []string
		for i, value := range page.Values {
			text := "-"
			if value.Value != nil {
				text = *value.Value
			}
			have = append(have, strings.TrimSpace(fmt.Sprintf("%s %s %s %s", page.Items[i].Name, text, value.Status, value.Text)))
			if value.Value == nil && value.Message == "" {
				t.Errorf("%s has no value and no message", page.Items[i].Name)
			}
		}
		want := []string{
			"Pump/power 234.5 Good", "Pump/level - Bad_NoData", "Pump/state 4 Good Running", "Pump/heat 43 Good",
			"Pump/valve - Bad_NotReadable",
			"Pump/missing - Bad_ConfigurationError",
		}
		assert.Equal(t, want, have)
		assert.Equal(t, 7, page.Total, "want 7 and none")
		assert.Empty(t, page.Continue)
	})
}

// Req: F-07, P-16
func TestReadingValuesKeepsSupervision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bus := newSerialBus(100 * time.Millisecond)
		// These channels are too far apart for common requests.
		var channels []string
		for i := range probeapi.MaxValues {
			channels = append(channels, fmt.Sprintf(`{"name":"c%d","address":"holding:%d","dataType":"uint16"}`, i, 100*i))
		}
		p := bus.probeOf(t, 8, "", `,"channels":[`+strings.Join(channels, ",")+`]`)
		defer bus.stop(p)
		time.Sleep(5 * time.Minute)
		watch(t, p, 10*time.Second, every)
		paces := func() (all []time.Duration) {
			for _, m := range p.List().Modules {
				all = append(all, p.supervisors[m.Name].Pace().Period)
			}
			return all
		}
		before := paces()

		page, failure := p.channelPage("uid-1", probeapi.ChannelQuery{Limit: probeapi.MaxValues})
		require.Nil(t, failure)
		results := make(chan int, 4)
		for range cap(results) {
			go func() {
				good := 0
				for _, value := range p.readValues(t.Context(), page) {
					if value.Status.Good() {
						good++
					}
				}
				results <- good
			}()
		}
		watch(t, p, time.Minute, every)
		for range cap(results) {
			// The line is too slow for all of them.
			good := <-results
			assert.GreaterOrEqual(t, good, 25)
			assert.NotEqual(t, probeapi.MaxValues, good)
		}
		assert.Equal(t, before, paces())

		go p.readValues(t.Context(), page)
		time.Sleep(time.Second)
		bus.set(func() { bus.unresponsive = true })
		time.Sleep(faultBound(p.supervisors["unit-2"]))
		for _, uid := range []string{"uid-1", "uid-2"} {
			m, _ := p.states.find(uid)
			assert.False(t, m.Connected)
		}
	})
}

// Req: F-09, P-16
func TestProbeFindsPauseAndKeepsFaultTime(t *testing.T) {
	for _, pause := range []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, 500 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			meter := modbustest.New("127.0.0.1:0")
			require.NoError(t, meter.StartIn(&network))
			defer func() { _ = meter.Close() }()
			meter.Unit(1).SetHolding(0, 1).SetHolding(200, 2).SetHolding(400, 3)
			meter.NeedPause(pause, false)
			drivers := device.NewDrivers(device.DialAll(network.Dial), driver.NewConnectLimit(20), "", 1)
			p := New(Options{Open: drivers.Open, Clock: clock.RealClock{}, Log: logr.Discard(), Registry: prometheus.NewRegistry()})
			defer p.Stop()
			server := serveHTTP(t, p.Handler())
			defer server.Close()
			var module device.Module
			apply := func(delay time.Duration) {
				config, err := ParseConfig(fmt.Appendf(nil, `{"modules":[{"name":"meter","uid":"uid-1","spec":{"protocol":"modbus",
				"modbus":{"endpoint":%q,"unitID":1,"requestDelay":%q},"channels":[{"name":"a","address":"holding:0","dataType":"uint16"},
				{"name":"b","address":"holding:200","dataType":"uint16"},
				{"name":"c","address":"holding:400","dataType":"uint16"}]}}]}`, meter.Endpoint(), delay))
				require.NoError(t, err)
				module = config.Modules[0]
				p.Apply(config)
				time.Sleep(20 * time.Second)
			}
			quirks := func() string {
				findings, err := p.diagnose(t.Context(), "uid-1", []quirk.Group{{Channels: holdings(0, 200, 400)}})
				require.NoError(t, err)
				return fmt.Sprint(findings)
			}
			apply(0)
			assert.Contains(t, quirks(), "Set spec.modbus.requestDelay: "+pause.String())
			apply(pause)
			var page probeapi.ChannelPage
			_, text := get(t, server.URL+probeapi.ChannelsPath("uid-1")+"?values=true")
			require.NoError(t, json.Unmarshal([]byte(text), &page))
			require.Len(t, page.Values, 3, text)
			assert.Equal(t, "[]", quirks())
			assert.Equal(t, new("3"), page.Values[2].Value)
			_, connections := protocol.Connection(&module.Spec)
			assert.Equal(t, 1, connections)

			require.True(t, p.List().Modules[0].Connected)
			meter.Blackhole(true)
			time.Sleep(faultBound(p.supervisors["meter"]))
			assert.False(t, p.List().Modules[0].Connected)
		})
	}
}

// Req: F-09. The reads of doctor must not make the tags of a Unit stale, which they become after three periods.
func TestReadingValuesDoesNotDisturbUnits(t *testing.T) {
	for _, c := range []struct {
		name, settings string
		distance       int
		quirk          func(*modbustest.Device)
	}{
		{"pause", `,"requestDelay":"300ms"`, 200, func(d *modbustest.Device) { d.NeedPause(300*time.Millisecond, false) }},
		{"slow responses", "", 200, func(d *modbustest.Device) { d.Delay(300 * time.Millisecond) }},
		{"long reads are ignored", "", 1, func(d *modbustest.Device) { d.Unit(1).AtMost(2, true) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				meter := modbustest.New("127.0.0.1:0")
				require.NoError(t, meter.StartIn(&network))
				defer func() { _ = meter.Close() }()
				c.quirk(meter)
				var channels []string
				for i := range 20 {
					meter.Unit(1).SetHolding(uint16(i*c.distance), 7)
					channels = append(channels, fmt.Sprintf(`{"name":"c%d","address":"holding:%d","dataType":"uint16"}`, i, i*c.distance))
				}
				config, err := ParseConfig(fmt.Appendf(nil, `{"modules":[{"name":"meter","uid":"uid-1","spec":{"protocol":"modbus",
				"modbus":{"endpoint":%q,"unitID":1%s},"channels":[%s]}}]}`, meter.Endpoint(), c.settings, strings.Join(channels, ",")))
				require.NoError(t, err)
				drivers := device.NewDrivers(device.DialAll(network.Dial), driver.NewConnectLimit(20), "", 1)
				p := New(Options{Open: drivers.Open, Clock: clock.RealClock{}, Log: logr.Discard(), Registry: prometheus.NewRegistry()})
				defer p.Stop()
				p.Apply(config)
				time.Sleep(time.Minute)
				page, refusal := p.channelPage("uid-1", probeapi.ChannelQuery{Limit: len(channels)})
				require.Nil(t, refusal)

				var doctor sync.WaitGroup
				doctor.Go(func() {
					time.Sleep(3 * time.Second)
					assert.Equal(t, new("7"), p.readValues(t.Context(), page)[0].Value)
				})
				for range 30 {
					started := time.Now()
					_, err := p.readDevice(t.Context(), probeapi.Target{UID: "uid-1"}, []driver.Channel{{Address: "holding:0"}})
					assert.NoError(t, err)
					assert.Less(t, time.Since(started), 2*time.Second)
					assert.True(t, p.List().Modules[0].Connected)
					time.Sleep(time.Second)
				}
				doctor.Wait()
				assert.Empty(t, meter.Unit(1).Writes())
			})
		})
	}
}
