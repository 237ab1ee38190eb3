package conditions_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: E-06
func TestStartNeedsFreshValuesOnSafeSide(t *testing.T) {
	interlock := func(members string) string { return `"interlocks":[{"name":"i","tag":"m/level",` + members + `}]` }
	for name, tc := range map[string]struct {
		logic    string
		spoil    func(*FakeDevice)
		bypassed bool
		blocker  string
	}{
		"all is well":            {Overfill + "," + Dose, func(*FakeDevice) {}, false, ""},
		"bad interlock":          {Overfill, BreakSensor, false, "interlock overfill"},
		"bad, armed later":       {interlock(`"above":90,"armed":"Running"`), BreakSensor, false, "m/level has no good value"},
		"bad completeWhen":       {Dose, BreakSensor, false, "completeWhen: m/level has no good value"},
		"bad safeWhen":           {`"safeWhen":[{"tag":"m/level","below":1}]`, BreakSensor, false, "safeWhen: m/level has no good value"},
		"no response":            {Overfill, func(f *FakeDevice) { f.Link = LinkDown }, false, "m/level"},
		"true, but not for long": {interlock(`"above":90,"for":"1m"`), Fill, false, "interlock i: m/level was 93 %, above 90"},
		"true, armed later":      {interlock(`"above":90,"for":"1m","armed":"Running"`), Fill, false, ""},
		"bypassed":               {interlock(`"above":90`), BreakSensor, true, ""},
		"full meter":             {Dose, Fill, false, "so the run would end at once"},
		"soak":                   {`"completeWhen":{"tag":"m/level","above":60,"for":"1m"}`, Fill, false, ""},
	} {
		bypass := func(d *runtimeapi.DesiredState) {
			if tc.bypassed {
				d.Bypasses = map[string]time.Time{"i": time.Now().Add(time.Hour)}
			}
		}
		t.Run(name+", before the command", func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(tc.logic, time.Hour)
				plc.With(tc.spoil)
				s.Next(isa88.Idle, bypass, Checks(v1alpha1.CommandStart))
				After(time.Millisecond)
				result := s.ReportedState().Permissive
				require.NotNil(t, result)
				assert.Equal(t, tc.blocker == "", len(result.Blockers) == 0, result.Blockers)
				assert.Contains(t, fmt.Sprint(result.Blockers), tc.blocker)
				assert.Nil(t, s.Next(isa88.Idle).Permissive, "without a command")
			})
		})
		t.Run(name+", before the first step", func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(tc.logic+","+StartsWith, time.Hour)
				plc.With(tc.spoil)
				s.Next(isa88.Starting, bypass)
				After(time.Second)
				assert.Equal(t, tc.blocker == "", strings.Contains(plc.Writes(), "command=1"))
				assert.Equal(t, tc.blocker == "", s.ReportedState().LocalDecision == nil)
			})
		})
	}
}

// Req: E-06
func TestDelayThatEndedInIdleRefusesNothing(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Equip(`"completeWhen":{"tag":"m/level","above":40,"for":"10s"}`, time.Second)
		After(time.Minute)
		s.Next(isa88.Idle, Checks(v1alpha1.CommandStart))
		After(time.Millisecond)
		assert.Empty(t, s.ReportedState().Permissive.Blockers)
	})
}

// Req: E-03, E-06
func TestRunEndsInEachStateThatRuns(t *testing.T) {
	for name, tc := range map[string]struct {
		play func(s *Site, full func())
		want string
	}{
		"Running":  {func(s *Site, full func()) { s.Next(isa88.Running); After(2 * time.Second); full() }, "3 H"},
		"Starting": {func(s *Site, full func()) { s.Next(isa88.Starting); After(time.Second); full() }, "1 3 H"},
		"at RESTART": {func(s *Site, full func()) {
			s.Next(isa88.Held)
			After(1100 * time.Millisecond)
			s.Device("uid-plc").Writes()
			full()
			s.Next(isa88.Restarting)
		}, "3 H"},
		"a new pod, later": {func(s *Site, full func()) { s.ReplacePod(); s.Next(isa88.Running); After(3 * time.Second); full() }, "3 H"},
		"a new pod, before: the previous runtime may have run the steps": {
			func(s *Site, full func()) { full(); s.ReplacePod(); s.Next(isa88.Running) }, "H",
		},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(Dose+","+StartsWith, time.Second)
				tc.play(s, func() { plc.With(Fill) })
				defer s.KeepAlive()()
				After(time.Minute)
				assert.Equal(t, tc.want, Commands(plc))
				assert.Equal(t, "m/level was 93 %, above 60", s.ReportedState().LocalDecision.Completion)
			})
		})
	}
}

// Req: E-06
func TestRunWithDeadMeterIsHeld(t *testing.T) {
	for _, state := range []isa88.State{isa88.Starting, isa88.Running} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(Dose+`,"sequences":{"start":[{"wait":"1m"}]}`, time.Second)
			s.Next(state)
			After(time.Second)
			plc.With(BreakSensor)
			After(3900 * time.Millisecond)
			assert.Empty(t, plc.Writes(), "within the fault time")
			After(2200 * time.Millisecond)
			assert.Equal(t, SafeValues, plc.Writes())
			assert.Equal(t, v1alpha1.ObjectCompleteWhen, s.ReportedState().LocalDecision.Causes[0].Object)
		})
	}
}

// Req: E-06
func TestDelaysSurviveChangeOfRuntime(t *testing.T) {
	const delay = 60 * time.Second
	random := rand.New(rand.NewPCG(36, 2))
	seconds := func(low, high int) time.Duration { return time.Duration(low+random.IntN(high-low)) * time.Second }
	for logic, countsGap := range map[string]bool{
		`"interlocks":[{"name":"i","tag":"m/level","above":90,"for":"60s"}]`:                   true,
		`"interlocks":[{"name":"i","tag":"m/level","above":90,"for":"60s","armed":"Running"}]`: true,
		`"completeWhen":{"tag":"m/level","above":90,"for":"60s"}`:                              false,
	} {
		for _, withServer := range []bool{true, false} {
			first, gap := seconds(5, 30), seconds(3, 20)
			t.Run(fmt.Sprintf("%s server %t after %s gap %s", logic, withServer, first, gap), func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					plc := s.Equip(logic, time.Second)
					s.Next(isa88.Running)
					After(3 * time.Second)
					plc.With(Fill)
					began := time.Now()
					After(first)
					file := string(s.Config().File)
					previous := runtimeapi.PreviousProgress{Age: gap, Progress: s.ReportedState().Progress}
					s.Shutdown()
					After(gap)
					if withServer {
						require.NoError(t, os.Remove(s.StatePath+".progress"))
					}
					s.Boot()
					s.Configure(file)
					if withServer {
						s.Next(isa88.Running, func(d *runtimeapi.DesiredState) { d.Previous = &previous })
					}
					for s.ReportedState().LocalDecision == nil && time.Since(began) < 3*delay {
						After(100 * time.Millisecond)
					}
					want := delay + gap
					if countsGap {
						want = delay
					}
					assert.GreaterOrEqual(t, time.Since(began), want)
					assert.Less(t, time.Since(began), want+4*time.Second)
				})
			})
		}
	}
}

// Req: E-06
func TestPreviousDelayOfOtherLimitDoesNotCount(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Equip(`"interlocks":[{"name":"i","tag":"m/level","above":40,"for":"60s"}]`, time.Second)
		s.Next(isa88.Running)
		After(50 * time.Second)
		file := strings.Replace(string(s.Config().File), `"above":40`, `"above":45`, 1)
		s.Shutdown()
		s.Boot()
		s.Configure(file)
		After(59 * time.Second)
		assert.Nil(t, s.ReportedState().LocalDecision)
	})
}

// Req: E-06
func TestFrozenRuntimeDoesNotShortenSoak(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		plc := s.Equip(`"completeWhen":{"tag":"m/level","above":40,"for":"30s"}`, time.Second)
		s.Next(isa88.Running)
		After(10 * time.Second)
		hangs := make(chan struct{})
		plc.With(func(f *FakeDevice) { f.Hangs = hangs })
		After(4500 * time.Millisecond)
		plc.With(func(f *FakeDevice) { f.Hangs = nil })
		close(hangs)
		After(17 * time.Second)
		assert.Nil(t, s.ReportedState().LocalDecision)
	})
}

// Req: E-13
func TestOutlookShowsWhatTheNextCommandWouldFind(t *testing.T) {
	const armedLater = `"interlocks":[{"name":"i","tag":"m/level","above":90,"for":"1m","armed":"Running"}]`
	const resets = `"sequences":{"reset":[{"until":{"tag":"m/level","below":1,"timeout":"5s"}}]}`
	level := []string{"m/level"}
	for name, tc := range map[string]struct {
		logic string
		spoil func(*FakeDevice)
		want  runtimeapi.Outlook
	}{
		"true interlock":           {armedLater, Fill, runtimeapi.Outlook{TrueInterlocks: []string{"i"}}},
		"bad-quality interlock":    {armedLater, BreakSensor, runtimeapi.Outlook{BadQualityTags: level}},
		"bad-quality step":         {resets, BreakSensor, runtimeapi.Outlook{BadQualityTags: level}},
		"bad-quality completeWhen": {Dose, BreakSensor, runtimeapi.Outlook{BadQualityTags: level}},
		"full meter":               {Dose, Fill, runtimeapi.Outlook{AlreadyComplete: true}},
		"not safe":                 {`"safeWhen":[{"tag":"m/level","below":90}]`, Fill, runtimeapi.Outlook{UnsafeTags: level}},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				plc := s.Equip(tc.logic, time.Second)
				assert.Zero(t, s.Next(isa88.Idle).Outlook)
				plc.With(tc.spoil)
				After(2 * time.Second)
				assert.Equal(t, tc.want, s.ReportedState().Outlook)
			})
		})
	}
}

// Req: E-06
func TestPermissiveHasLastValueOfBypassedInterlock(t *testing.T) {
	level := func(value uint16) func(*FakeDevice) { return func(f *FakeDevice) { f.Values["level"] = value } }
	bypass := func(d *runtimeapi.DesiredState) { d.Bypasses = map[string]time.Time{"i": time.Now().Add(time.Hour)} }
	for _, members := range []string{``, `,"for":"1m"`, `,"armed":"Running"`} {
		Bubble(t, func(t *testing.T, s *Site) {
			plc := s.Equip(`"interlocks":[{"name":"i","tag":"m/level","above":90`+members+`}]`, time.Second)
			check := func(change func(*FakeDevice)) string {
				plc.With(change)
				After(2300 * time.Millisecond)
				s.Next(isa88.Idle, bypass, Checks(v1alpha1.CommandStart))
				After(time.Millisecond)
				result := s.ReportedState().Permissive
				require.NotNil(t, result)
				assert.Empty(t, result.Blockers)
				return result.StillTrue["i"]
			}
			assert.Empty(t, check(level(50)), members)
			assert.Contains(t, check(level(91)), "91", members)
			assert.Contains(t, check(level(95)), "95", members)
			assert.Empty(t, check(BreakSensor), members)
		})
	}
}
