package ioprobe

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/quirk"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// diagnosedLine is a gateway with the diagnosed unit 1, and its healthy neighbour 2.
type diagnosedLine struct {
	t       *testing.T
	gateway *modbustest.Device
	probe   *Probe
	modules [2]v1alpha1.IOModule
}

// onDiagnosedLine runs a test in virtual time. respond returns the registers of unit 1 for a read, or nil to ignore it.
func onDiagnosedLine(t *testing.T, rtu bool, respond func(first, count int) []uint16, test func(l *diagnosedLine)) {
	synctest.Test(t, func(t *testing.T) {
		l := &diagnosedLine{t: t, gateway: modbustest.New("127.0.0.1:0")}
		require.NoError(t, l.gateway.StartIn(&network))
		defer func() { _ = l.gateway.Close() }()
		l.gateway.Delay(10 * time.Millisecond)
		l.gateway.Unit(2).SetHolding(0, 1)
		l.gateway.Unit(1).Intercept(func(request []byte, execute func() []byte) []byte {
			if request[0] != 3 {
				assert.EqualValues(t, 43, request[0], "want only reads")
				return execute()
			}
			registers := respond(int(binary.BigEndian.Uint16(request[1:])), int(binary.BigEndian.Uint16(request[3:])))
			if registers == nil {
				return nil
			}
			reply, _ := binary.Append([]byte{3, byte(2 * len(registers))}, binary.BigEndian, registers)
			return reply
		})
		for i := range l.modules {
			connection := &v1alpha1.ModbusConnection{Endpoint: l.gateway.Endpoint(), UnitID: new(int32(i + 1))}
			if rtu {
				l.gateway.SpeakRTU()
				connection.Framing = v1alpha1.ModbusFramingRTU
			}
			l.modules[i].Spec = v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: connection}
		}
		drivers := device.NewDrivers(device.DialAll(network.Dial), driver.NewConnectLimit(20), "", 1)
		l.probe = New(Options{Open: drivers.Open, Clock: clock.RealClock{}, Log: logr.Discard(), Registry: prometheus.NewRegistry()})
		defer l.probe.Stop()
		test(l)
	})
}

// apply applies a merge patch to the diagnosed IOModule, and waits for its state.
func (l *diagnosedLine) apply(patch string) {
	require.NoError(l.t, json.Unmarshal([]byte(patch), &l.modules[0]))
	var entries []any
	for i, m := range l.modules {
		entries = append(entries, map[string]any{"name": fmt.Sprint("unit-", i+1), "uid": fmt.Sprint("uid-", i+1), "spec": m.Spec})
	}
	text, err := json.Marshal(map[string]any{"modules": entries})
	require.NoError(l.t, err)
	config, err := ParseConfig(text)
	require.NoError(l.t, err)
	l.probe.Apply(config)
	time.Sleep(30 * time.Second)
}

func (l *diagnosedLine) setGap(gap int) {
	l.apply(fmt.Sprintf(`{"spec":{"modbus":{"maxReadGap":%d}}}`, gap))
}

func (l *diagnosedLine) diagnose(period time.Duration, addresses ...int) []quirk.Finding {
	started := time.Now()
	ctx, cancel := context.WithTimeout(l.t.Context(), probeapi.MaxDeviceTime)
	defer cancel()
	findings, err := l.probe.diagnose(ctx, "uid-1", []quirk.Group{{Period: period, Channels: holdings(addresses...)}})
	require.NoError(l.t, err)
	assert.Less(l.t, time.Since(started), probeapi.MaxDeviceTime)
	return findings
}

// cure applies all proposed settings, and requires that the values are then right. It returns the remedies.
func (l *diagnosedLine) cure(addresses ...int) (remedies []string) {
	for _, finding := range l.diagnose(time.Minute, addresses...) {
		require.NotEmpty(l.t, finding.Patch, finding)
		assert.Equal(l.t, strings.Contains(finding.Evidence, "are wrong"), finding.Type == string(v1alpha1.QuirkWrongValues), finding)
		l.apply(finding.Patch)
		remedies = append(remedies, finding.Remedy)
	}
	samples, err := l.probe.readDevice(l.t.Context(), probeapi.Target{UID: "uid-1"}, holdings(addresses...))
	require.NoError(l.t, err)
	for i, address := range addresses {
		require.Equal(l.t, trueValues(address, 1)[0], samples[i].Value, "holding:%d after %v", address, remedies)
	}
	require.Empty(l.t, l.diagnose(time.Minute, addresses...))
	return remedies
}

func holdings(addresses ...int) (channels []driver.Channel) {
	for _, address := range addresses {
		name := fmt.Sprint("tank/t", address)
		channels = append(channels, driver.Channel{Name: name, Address: fmt.Sprint("holding:", address), DataType: driver.Uint16})
	}
	return channels
}

func addressesFrom(first, count, step int) (addresses []int) {
	for i := range count {
		addresses = append(addresses, first+i*step)
	}
	return addresses
}

func trueValues(first, count int) (values []uint16) {
	for _, address := range addressesFrom(first, count, 1) {
		values = append(values, uint16(100+10*address))
	}
	return values
}

func covers(first, count, address int) bool { return first <= address && address < first+count }

// Req: F-09, F-12
func TestProposedSettingsCureGeneratedHabits(t *testing.T) {
	// The tags leave out the address missing. Each habit has the beginning of its last remedy.
	habits := []struct {
		name, remedy string
		gap          int
		respond      func(first, count, missing int) []uint16
	}{
		{"zero fill", "Set spec.modbus.maxReadRegisters: 1", 0, func(first, count, _ int) []uint16 {
			return append(trueValues(first, 1), make([]uint16, count-1)...)
		}},
		{"zero fill with gaps", "Set spec.modbus.maxReadRegisters: 1", 4, func(first, count, _ int) []uint16 {
			return append(trueValues(first, 1), make([]uint16, count-1)...)
		}},
		{"later values move up", "Set spec.modbus.maxReadGap: 0", 4, func(first, count, missing int) []uint16 {
			isMissing := func(v uint16) bool { return v == trueValues(missing, 1)[0] }
			return slices.DeleteFunc(trueValues(first, count+1), isMissing)[:count]
		}},
		{"gaps are ignored", "Set spec.modbus.maxReadGap: 0", 4, func(first, count, missing int) []uint16 {
			if covers(first, count, missing) {
				return nil
			}
			return trueValues(first, count)
		}},
		{"long reads are ignored", "Set spec.modbus.maxReadRegisters: ", 0, func(first, count, missing int) []uint16 {
			if count > missing/2 {
				return nil
			}
			return trueValues(first, count)
		}},
	}
	for _, habit := range habits {
		for seed := range testkit.Cases[uint64](4, 30) {
			t.Run(fmt.Sprint(habit.name, " ", seed), func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				missing := 3 + random.IntN(40)
				addresses := append(addressesFrom(0, missing, 1), addressesFrom(missing+1, 1+random.IntN(40), 1)...)
				respond := func(first, count int) []uint16 { return habit.respond(first, count, missing) }
				onDiagnosedLine(t, seed%2 == 1, respond, func(l *diagnosedLine) {
					l.setGap(habit.gap)
					remedies := l.cure(addresses...)
					require.NotEmpty(l.t, remedies)
					assert.Contains(l.t, remedies[len(remedies)-1], habit.remedy)
				})
			})
		}
	}
}

// Req: F-09
func TestChangingValuesAreNoQuirk(t *testing.T) {
	for seed := range testkit.Cases[uint64](3, 30) {
		random := rand.New(rand.NewPCG(seed, 0))
		requests := 0
		respond := func(first, count int) (values []uint16) {
			requests++
			milliseconds := int(time.Now().UnixMilli())
			for _, address := range addressesFrom(first, count, 1) {
				assert.Less(t, address, 60, "want no undeclared address")
				blinking := milliseconds / (address + 1) % 2
				kinds := []int{random.IntN(2), random.IntN(1000), requests, requests % 2, requests / 2 % 2, blinking}
				values = append(values, uint16(kinds[address%len(kinds)]))
			}
			return values
		}
		onDiagnosedLine(t, false, respond, func(l *diagnosedLine) {
			l.apply("{}")
			assert.Empty(l.t, l.diagnose(time.Second, addressesFrom(0, 60, 1)...), seed)
		})
	}
}

// Req: F-09, F-12, P-16
func TestFaultyAddressIsNamedWithoutDisturbance(t *testing.T) {
	for seed := range testkit.Cases[uint64](8, 40) {
		random := rand.New(rand.NewPCG(seed, 0))
		faulty := 10 + random.IntN(20)
		closes := seed%4 >= 2
		var gateway *modbustest.Device
		respond := func(first, count int) []uint16 {
			if !covers(first, count, faulty) {
				return trueValues(first, count)
			}
			if closes {
				gateway.Disconnect()
			}
			return nil
		}
		onDiagnosedLine(t, seed%2 == 1, respond, func(l *diagnosedLine) {
			gateway = l.gateway
			l.apply("{}")
			var units sync.WaitGroup
			for _, uid := range []string{"uid-1", "uid-2"} {
				units.Go(func() {
					// With RTU, the server allows no diagnosis while an interlock has this period.
					limit := map[bool]time.Duration{false: 1500 * time.Millisecond, true: 3 * time.Second}[seed%2 == 1]
					condition := driver.With(l.t.Context(), driver.Options{Condition: true})
					for range 40 {
						started := time.Now()
						samples, err := l.probe.readDevice(condition, probeapi.Target{UID: uid}, holdings(0))
						assert.True(l.t, err == nil && samples[0].Status.Good(), "%s, seed %d: %v %v", uid, seed, samples, err)
						assert.Less(l.t, time.Since(started), limit, seed)
						state, _ := l.probe.states.find(uid)
						assert.True(l.t, state.Connected, seed)
						time.Sleep(time.Second)
					}
				})
			}
			time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
			findings := l.diagnose(time.Minute, addressesFrom(10, 20, 1)...)
			units.Wait()
			require.Len(l.t, findings, 1, seed)
			assert.Contains(l.t, findings[0].Evidence, fmt.Sprintf("no usable response for tank/t%d (holding:%[1]d)", faulty))
		})
	}
}

// Req: F-09
func TestIgnoredCheckIsCuredByChannel(t *testing.T) {
	respond := func(first, count int) []uint16 {
		if first == 0 {
			return nil
		}
		return trueValues(first, count)
	}
	for _, rtu := range []bool{false, true} {
		// The diagnosis begins at each moment between two checks, in virtual time.
		for offset := time.Duration(0); offset < 2*time.Second; offset += 130 * time.Millisecond {
			onDiagnosedLine(t, rtu, respond, func(l *diagnosedLine) {
				l.apply("{}")
				time.Sleep(offset)
				require.False(l.t, l.probe.List().Modules[0].Connected)
				for at := time.Duration(0); at < probeapi.MaxDeviceTime; at += 250 * time.Millisecond {
					defer time.AfterFunc(at, func() { assert.False(l.t, l.probe.List().Modules[0].Stale, at) }).Stop()
				}
				findings := l.diagnose(time.Minute, 7, 8, 30)
				require.NotEmpty(l.t, findings, offset)
				l.apply(findings[0].Patch)
				assert.True(l.t, l.probe.List().Modules[0].Connected, offset)
				assert.Empty(l.t, l.cure(7, 8, 30), offset)
			})
		}
		onDiagnosedLine(t, rtu, respond, func(l *diagnosedLine) {
			l.apply(`{"spec":{"channels":[{"name":"a","address":"holding:0"},{"name":"b","address":"holding:7"}]}}`)
			findings := l.diagnose(0, 0, 7)
			require.Len(l.t, findings, 1)
			assert.Contains(l.t, findings[0].Evidence, "holding:0")
		})
	}
}

// Req: F-09
func TestDyingDeviceHasNoFaultyAddress(t *testing.T) {
	for after := range testkit.Cases(8, 40) {
		var dead atomic.Bool
		respond := func(first, count int) []uint16 {
			if dead.Load() {
				return nil
			}
			return trueValues(first, count)
		}
		onDiagnosedLine(t, false, respond, func(l *diagnosedLine) {
			l.apply("{}")
			time.AfterFunc(time.Duration(after)*70*time.Millisecond, func() { dead.Store(true) })
			findings := l.diagnose(time.Minute, addressesFrom(0, 100, 2)...)
			require.Len(l.t, findings, 1, after)
			assert.Equal(l.t, quirk.TypeIncomplete, findings[0].Type)
			time.Sleep(10 * time.Second)
			assert.Empty(l.t, l.diagnose(time.Minute, addressesFrom(0, 100, 2)...))
			assert.True(l.t, l.probe.List().Modules[1].Connected)
		})
	}
}

// Req: F-09, F-12
func TestProposedGapFitsTagsIntoPeriod(t *testing.T) {
	for _, step := range []int{2, 5, 12} {
		onDiagnosedLine(t, false, trueValues, func(l *diagnosedLine) {
			l.gateway.Delay(time.Duration(240/step) * time.Millisecond)
			l.apply("{}")
			addresses := addressesFrom(0, 200, step)
			findings := l.diagnose(time.Second, addresses...)
			require.NotEmpty(l.t, findings)
			assert.Regexp(l.t, fmt.Sprintf("spec.probe.period .* spec.modbus.maxReadGap: %d ", step-1), findings[0].Remedy)
			assert.Equal(l.t, step < 12, len(findings) == 2 && findings[1].Type == quirk.TypeIncomplete)

			l.apply(findings[0].Patch)
			started := time.Now()
			_, err := l.probe.readDevice(l.t.Context(), probeapi.Target{UID: "uid-1"}, holdings(addresses...))
			require.NoError(l.t, err)
			assert.Less(l.t, time.Since(started), time.Second)
		})
	}
}

// Req: F-09
func TestLineHasOneDiagnosisAtATime(t *testing.T) {
	onDiagnosedLine(t, false, trueValues, func(l *diagnosedLine) {
		l.apply("{}")
		post := func(uid, body string) int {
			response := httptest.NewRecorder()
			request := httptest.NewRequest(http.MethodPost, probeapi.DiagnosisPath(uid), strings.NewReader(body))
			l.probe.Handler().ServeHTTP(response, request)
			return response.Code
		}
		var first sync.WaitGroup
		first.Go(func() { l.diagnose(0, addressesFrom(0, 100, 1)...) })
		time.Sleep(time.Second)
		assert.Equal(l.t, http.StatusServiceUnavailable, post("uid-1", "[]"))
		assert.Equal(l.t, http.StatusServiceUnavailable, post("uid-2", "[]"))
		first.Wait()
		assert.Equal(l.t, http.StatusOK, post("uid-2", `[{"channels":[{"address":"holding:0"},{"address":"nowhere"}]}]`))
		assert.Equal(l.t, http.StatusBadRequest, post("uid-2", "{"))
	})
}

// diagnoseExclusively returns the findings for the only IOModule of a new probe. The address of each tag has a number.
func diagnoseExclusively(t *testing.T, spec, address string, numbers []int) []quirk.Finding {
	drivers := device.NewDrivers(device.DialAll(network.Dial), driver.NewConnectLimit(20), "", 1)
	p := New(Options{Open: drivers.Open, Clock: clock.RealClock{}, Log: logr.Discard(), Registry: prometheus.NewRegistry()})
	defer p.Stop()
	config, err := ParseConfig([]byte(`{"modules":[{"name":"plc","uid":"uid-1","spec":{` + spec + `}}]}`))
	require.NoError(t, err)
	p.Apply(config)
	time.Sleep(10 * time.Second)
	group := quirk.Group{Period: time.Second}
	for _, n := range numbers {
		group.Channels = append(group.Channels, driver.Channel{Name: "tank/x", Address: fmt.Sprint(address, n), DataType: driver.Int16})
	}
	findings, err := p.diagnose(t.Context(), "uid-1", []quirk.Group{group})
	require.NoError(t, err)
	return findings
}

// Req: F-14
func TestSiemensPLCIsDiagnosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plc := s7test.New("127.0.0.1:0", s7test.S71500)
		require.NoError(t, plc.StartIn(&network))
		defer func() { _ = plc.Close() }()
		plc.Set(s7test.DB(1), 0, make([]byte, 2000)...)
		plc.Delay(100 * time.Millisecond)
		spec := fmt.Sprintf(`"protocol":"s7","s7":{"endpoint":%q}`, plc.Endpoint())
		findings := diagnoseExclusively(t, spec, "DB1.DBW", addressesFrom(0, 300, 6))
		require.NotEmpty(t, findings)
		assert.JSONEq(t, `{"spec":{"s7":{"maxReadGap":4}}}`, findings[0].Patch)

		plc.Delay(0)
		plc.Intercept(func(r s7test.Request, execute func() []byte) []byte {
			if slices.ContainsFunc(r.Items, func(item s7test.Item) bool { return item.Covers(s7test.DB(1), 12) }) {
				return nil
			}
			return execute()
		})
		findings = diagnoseExclusively(t, spec, "DB1.DBW", addressesFrom(0, 30, 6))
		require.Len(t, findings, 1)
		assert.Contains(t, findings[0].Evidence, "no usable response for tank/x (DB1.DBW12)")

		plc.Intercept(nil).Resize(s7test.DB(1), 100)
		findings = diagnoseExclusively(t, spec, "DB1.DBW", addressesFrom(0, 30, 6))
		require.Len(t, findings, 1)
		assert.Regexp(t, `refuses tank/x \(DB1.DBW1..\): DB1 is too short`, findings[0].Evidence)
		assert.Len(t, diagnoseExclusively(t, spec, "DB1.DBW", []int{200}), 1, "want a finding although no address works")
	})
}

// Req: F-12
func TestIgnoredVariableIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plc := ethernetiptest.New("127.0.0.1:0")
		require.NoError(t, plc.StartIn(&network))
		defer func() { _ = plc.Close() }()
		for n := range 50 {
			plc.Add(fmt.Sprint("V", n), ethernetiptest.INT)
		}
		plc.Intercept(func(_ byte, tag string, _ []byte, execute func() []byte) []byte {
			if tag == "V17" {
				return nil
			}
			return execute()
		})
		spec := fmt.Sprintf(`"protocol":"ethernetip","ethernetip":{"endpoint":%q}`, plc.Endpoint())
		findings := diagnoseExclusively(t, spec, "V", addressesFrom(0, 50, 1))
		require.Len(t, findings, 1)
		assert.Contains(t, findings[0].Evidence, "no usable response for tank/x (V17)")
	})
}
