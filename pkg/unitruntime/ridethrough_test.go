package unitruntime

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// showValveLate lets reads of the valve show each write after a delay.
func showValveLate(plc *fakeDevice, delay time.Duration) {
	plc.with(func(d *fakeDevice) {
		shown := d.values["valve"]
		d.onWrite = func(address string, value any) {
			if address != "valve" {
				return
			}
			d.values[address] = shown
			time.AfterFunc(delay, func() {
				d.with(func(d *fakeDevice) {
					shown = value
					d.values[address] = value
				})
			})
		}
	})
}

func (s *site) setValve(value int) {
	_, refusal := s.write("m/valve", fmt.Sprint(value))
	require.Nil(s.t, refusal)
}

// Req: S-22
func TestLateReadbackLosesNoValue(t *testing.T) {
	random := rand.New(rand.NewPCG(34, 2))
	for range 20 {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(overfill, time.Second)
			s.next(isa88.Running)
			defer s.keepAlive()()
			delay := time.Duration(random.IntN(5000)) * time.Millisecond
			showValveLate(plc, delay)
			for range 20 {
				s.setValve(random.IntN(3))
				after(time.Duration(1+random.IntN(4000)) * time.Millisecond)
			}
			assert.Nil(t, s.ReportedState().LocalDecision, delay)
		})
	}
}

// Req: S-22
func TestFrequentWritesHideNoLostValue(t *testing.T) {
	for name, increment := range map[string]int{"repeated": 0, "changed": 1} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(overfill, time.Second)
			s.next(isa88.Running)
			defer s.keepAlive()()
			showValveLate(plc, time.Hour)
			began := time.Now()
			for value := 10; s.ReportedState().LocalDecision == nil; value += increment {
				require.Less(t, time.Since(began), 7500*time.Millisecond, name)
				s.setValve(value)
				after(330 * time.Millisecond)
			}
			assert.Greater(t, time.Since(began), 5*time.Second, name)
		})
	}
}

// Req: S-22
func TestShownValueGetsNoMoreTime(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(overfill, time.Second)
		s.next(isa88.Running)
		defer s.keepAlive()()
		s.setValve(10)
		after(1100 * time.Millisecond)
		s.setValve(10)
		plc.set("valve", uint16(100))
		after(2100 * time.Millisecond)
		assert.NotNil(t, s.ReportedState().LocalDecision)
	})
}

func spoil(plc *fakeDevice, address string) {
	plc.with(func(d *fakeDevice) {
		d.refused[address] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
	})
}

func repair(plc *fakeDevice, address string) {
	plc.with(func(d *fakeDevice) { delete(d.refused, address) })
}

// Req: S-22
func TestEachGoodReadingEndsBadQualityTime(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(overfill, time.Second)
		s.next(isa88.Running)
		for range 20 {
			spoil(plc, "level")
			after(4990 * time.Millisecond)
			repair(plc, "level")
			after(1070 * time.Millisecond)
		}
		assert.Empty(t, plc.writes())
	})
}

// Req: E-01
func TestTagsThatFailInTurnsTripInterlock(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"and":[{"tag":"m/flow","above":1}]}]`, time.Second)
		s.next(isa88.Running)
		addresses := []string{"level", "flow"}
		for i := range 4 {
			spoil(plc, addresses[i%2])
			repair(plc, addresses[1-i%2])
			after(2 * time.Second)
		}
		assert.Equal(t, safeValues, plc.writes())
	})
}

// Req: S-22
func TestLateGoodReadingsKeepInterlockClear(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(overfill, 100*time.Millisecond)
		plc.with(func(d *fakeDevice) { d.delay = 700 * time.Millisecond })
		s.next(isa88.Running)
		after(time.Minute)
		require.NotContains(t, s.show("m/level"), "Good")
		assert.Empty(t, plc.writes())
		spoil(plc, "level")
		after(10 * time.Second)
		require.Len(t, s.ReportedState().Interlocks, 1)
		repair(plc, "level")
		after(15 * time.Second)
		assert.Empty(t, s.ReportedState().Interlocks)
	})
}

// Req: S-22
func TestLongProbePeriodDelaysNoRepeatedReading(t *testing.T) {
	const spec = `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"},"probe":{"period":"30s"}}`
	for _, period := range []time.Duration{10 * time.Second, time.Minute} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(overfill, period)
			file := configFile([]string{moduleEntry("plc", 2, spec)}, tagEntry("m/level", "plc", fmt.Sprintf(`"period":%q`, period)))
			s.apply(strings.TrimSuffix(file, "}") + `,"logic":{` + overfill + `}}`)
			after(time.Minute)
			s.next(isa88.Running)
			defer s.keepAlive()()
			spoil(plc, "level")
			for s.tag("m/level").Status.Good() {
				after(100 * time.Millisecond)
			}
			after(4 * time.Second)
			repair(plc, "level")
			after(time.Minute)
			require.Nil(t, s.ReportedState().LocalDecision, period)

			spoil(plc, "level")
			after(period + 9*time.Second)
			assert.NotNil(t, s.ReportedState().LocalDecision, period)
		})
	}
}
