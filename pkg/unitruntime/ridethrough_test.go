package unitruntime_test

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
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

func setValve(s *Site, value int) {
	_, refusal := s.WriteTag("m/valve", fmt.Sprint(value))
	require.Nil(s.T, refusal)
}

// Req: S-22
func TestLateReadbackLosesNoValue(t *testing.T) {
	random := rand.New(rand.NewPCG(34, 2))
	for range 20 {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(Overfill, time.Second)
			s.Next(isa88.Running)
			defer s.KeepAlive()()
			delay := time.Duration(random.IntN(5000)) * time.Millisecond
			ShowValveLate(plc, delay)
			for range 20 {
				setValve(s, random.IntN(3))
				After(time.Duration(1+random.IntN(4000)) * time.Millisecond)
			}
			assert.Nil(t, s.ReportedState().LocalDecision, delay)
		})
	}
}

// Req: S-22
func TestFrequentWritesHideNoLostValue(t *testing.T) {
	for name, increment := range map[string]int{"repeated": 0, "changed": 1} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(Overfill, time.Second)
			s.Next(isa88.Running)
			defer s.KeepAlive()()
			ShowValveLate(plc, time.Hour)
			began := time.Now()
			for value := 10; s.ReportedState().LocalDecision == nil; value += increment {
				require.Less(t, time.Since(began), 7500*time.Millisecond, name)
				setValve(s, value)
				After(330 * time.Millisecond)
			}
			assert.Greater(t, time.Since(began), 5*time.Second, name)
		})
	}
}

// Req: S-22
func TestShownValueGetsNoMoreTime(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(Overfill, time.Second)
		s.Next(isa88.Running)
		defer s.KeepAlive()()
		setValve(s, 10)
		After(1100 * time.Millisecond)
		setValve(s, 10)
		plc.Set("valve", uint16(100))
		After(2100 * time.Millisecond)
		assert.NotNil(t, s.ReportedState().LocalDecision)
	})
}

func spoil(plc *FakeDevice, address string) {
	plc.With(func(d *FakeDevice) {
		d.Refused[address] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
	})
}

func repair(plc *FakeDevice, address string) {
	plc.With(func(d *FakeDevice) { delete(d.Refused, address) })
}

// Req: S-22
func TestEachGoodReadingEndsBadQualityTime(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(Overfill, time.Second)
		s.Next(isa88.Running)
		for range 20 {
			spoil(plc, "level")
			After(4990 * time.Millisecond)
			repair(plc, "level")
			After(1070 * time.Millisecond)
		}
		assert.Empty(t, plc.Writes())
	})
}

// Req: E-01
func TestTagsThatFailInTurnsTripInterlock(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"interlocks":[{"name":"overfill","tag":"m/level","above":90,"and":[{"tag":"m/flow","above":1}]}]`, time.Second)
		s.Next(isa88.Running)
		addresses := []string{"level", "flow"}
		for i := range 4 {
			spoil(plc, addresses[i%2])
			repair(plc, addresses[1-i%2])
			After(2 * time.Second)
		}
		assert.Equal(t, SafeValues, plc.Writes())
	})
}

// Req: S-22
func TestLateGoodReadingsKeepInterlockClear(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(Overfill, 100*time.Millisecond)
		plc.With(func(d *FakeDevice) { d.Delay = 700 * time.Millisecond })
		s.Next(isa88.Running)
		After(time.Minute)
		require.NotContains(t, s.Show("m/level"), "Good")
		assert.Empty(t, plc.Writes())
		spoil(plc, "level")
		After(10 * time.Second)
		require.Len(t, s.ReportedState().Interlocks, 1)
		repair(plc, "level")
		After(15 * time.Second)
		assert.Empty(t, s.ReportedState().Interlocks)
	})
}

// Req: S-22
func TestLongProbePeriodDelaysNoRepeatedReading(t *testing.T) {
	const spec = `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"},"probe":{"period":"30s"}}`
	for _, period := range []time.Duration{10 * time.Second, time.Minute} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(Overfill, period)
			file := ConfigFile([]string{ModuleEntry("plc", 2, spec)}, TagEntry("m/level", "plc", fmt.Sprintf(`"period":%q`, period)))
			s.Configure(strings.TrimSuffix(file, "}") + `,"logic":{` + Overfill + `}}`)
			After(time.Minute)
			s.Next(isa88.Running)
			defer s.KeepAlive()()
			spoil(plc, "level")
			for s.Tag("m/level").Status.Good() {
				After(100 * time.Millisecond)
			}
			After(4 * time.Second)
			repair(plc, "level")
			After(time.Minute)
			require.Nil(t, s.ReportedState().LocalDecision, period)

			spoil(plc, "level")
			After(period + 9*time.Second)
			assert.NotNil(t, s.ReportedState().LocalDecision, period)
		})
	}
}
