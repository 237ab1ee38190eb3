package unitruntime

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
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

const dose = `"completeWhen":{"tag":"m/level","above":60}`

// startsWith has sequences that write 1 at START, 2 at RESTART and 3 at the end of the run.
var startsWith = `"sequences":{"start":[` + write("command", "1") + `,{"wait":"5s"},` + write("pump", "true") + `],` +
	`"restart":[` + write("command", "2") + `],"complete":[` + write("command", "3") + `]}`

func breakSensor(f *fakeDevice) {
	f.refused["level"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
}

// checks asks for the permissive of a command.
func checks(command v1alpha1.UnitCommandName) func(*runtimeapi.DesiredState) {
	return func(d *runtimeapi.DesiredState) {
		d.Check = &runtimeapi.Check{ID: fmt.Sprint("command-", d.Revision), Command: command}
	}
}

func fill(f *fakeDevice) { f.values["level"] = uint16(93) }

// Req: E-06
func TestStartNeedsFreshValuesOnSafeSide(t *testing.T) {
	interlock := func(members string) string { return `"interlocks":[{"name":"i","tag":"m/level",` + members + `}]` }
	for name, tc := range map[string]struct {
		logic    string
		spoil    func(*fakeDevice)
		bypassed bool
		blocker  string
	}{
		"all is well":            {overfill + "," + dose, func(*fakeDevice) {}, false, ""},
		"bad interlock":          {overfill, breakSensor, false, "interlock overfill"},
		"bad, armed later":       {interlock(`"above":90,"armed":"Running"`), breakSensor, false, "m/level has no good value"},
		"bad completeWhen":       {dose, breakSensor, false, "completeWhen: m/level has no good value"},
		"bad safeWhen":           {`"safeWhen":[{"tag":"m/level","below":1}]`, breakSensor, false, "safeWhen: m/level has no good value"},
		"no response":            {overfill, func(f *fakeDevice) { f.link = linkDown }, false, "m/level"},
		"true, but not for long": {interlock(`"above":90,"for":"1m"`), fill, false, "interlock i: m/level was 93 %, above 90"},
		"true, armed later":      {interlock(`"above":90,"for":"1m","armed":"Running"`), fill, false, ""},
		"bypassed":               {interlock(`"above":90`), breakSensor, true, ""},
		"full meter":             {dose, fill, false, "so the run would end at once"},
		"soak":                   {`"completeWhen":{"tag":"m/level","above":60,"for":"1m"}`, fill, false, ""},
	} {
		bypass := func(d *runtimeapi.DesiredState) {
			if tc.bypassed {
				d.Bypasses = map[string]time.Time{"i": time.Now().Add(time.Hour)}
			}
		}
		t.Run(name+", before the command", func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(tc.logic, time.Hour)
				plc.with(tc.spoil)
				s.next(isa88.Idle, bypass, checks(v1alpha1.CommandStart))
				after(time.Millisecond)
				result := s.ReportedState().Permissive
				require.NotNil(t, result)
				assert.Equal(t, tc.blocker == "", len(result.Blockers) == 0, result.Blockers)
				assert.Contains(t, fmt.Sprint(result.Blockers), tc.blocker)
				assert.Nil(t, s.next(isa88.Idle).Permissive, "without a command")
			})
		})
		t.Run(name+", before the first step", func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(tc.logic+","+startsWith, time.Hour)
				plc.with(tc.spoil)
				s.next(isa88.Starting, bypass)
				after(time.Second)
				assert.Equal(t, tc.blocker == "", strings.Contains(plc.writes(), "command=1"))
				assert.Equal(t, tc.blocker == "", s.ReportedState().LocalDecision == nil)
			})
		})
	}
}

// Req: E-06
func TestDelayThatEndedInIdleRefusesNothing(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.equip(`"completeWhen":{"tag":"m/level","above":40,"for":"10s"}`, time.Second)
		after(time.Minute)
		s.next(isa88.Idle, checks(v1alpha1.CommandStart))
		after(time.Millisecond)
		assert.Empty(t, s.ReportedState().Permissive.Blockers)
	})
}

// Req: E-03, E-06
func TestRunEndsInEachStateThatRuns(t *testing.T) {
	for name, tc := range map[string]struct {
		play func(s *site, full func())
		want string
	}{
		"Running":  {func(s *site, full func()) { s.next(isa88.Running); after(2 * time.Second); full() }, "3 H"},
		"Starting": {func(s *site, full func()) { s.next(isa88.Starting); after(time.Second); full() }, "1 3 H"},
		"at RESTART": {func(s *site, full func()) {
			s.next(isa88.Held)
			after(1100 * time.Millisecond)
			s.device("uid-plc").writes()
			full()
			s.next(isa88.Restarting)
		}, "3 H"},
		"a new pod, later": {func(s *site, full func()) { s.replacePod(); s.next(isa88.Running); after(3 * time.Second); full() }, "3 H"},
		"a new pod, before: the previous runtime may have run the steps": {
			func(s *site, full func()) { full(); s.replacePod(); s.next(isa88.Running) }, "H",
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(dose+","+startsWith, time.Second)
				tc.play(s, func() { plc.with(fill) })
				defer s.keepAlive()()
				after(time.Minute)
				assert.Equal(t, tc.want, commands(plc))
				assert.Equal(t, "m/level was 93 %, above 60", s.ReportedState().LocalDecision.Completion)
			})
		})
	}
}

// Req: E-06
func TestRunWithDeadMeterIsHeld(t *testing.T) {
	for _, state := range []isa88.State{isa88.Starting, isa88.Running} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(dose+`,"sequences":{"start":[{"wait":"1m"}]}`, time.Second)
			s.next(state)
			after(time.Second)
			plc.with(breakSensor)
			after(3900 * time.Millisecond)
			assert.Empty(t, plc.writes(), "within the fault time")
			after(2200 * time.Millisecond)
			assert.Equal(t, safeValues, plc.writes())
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
				bubble(t, func(t *testing.T, s *site) {
					plc := s.equip(logic, time.Second)
					s.next(isa88.Running)
					after(3 * time.Second)
					plc.with(fill)
					began := time.Now()
					after(first)
					file := string(s.Config().File)
					previous := runtimeapi.PreviousProgress{Age: gap, Progress: s.ReportedState().Progress}
					s.stop()
					after(gap)
					if withServer {
						require.NoError(t, os.Remove(s.state+".progress"))
					}
					s.boot()
					s.apply(file)
					if withServer {
						s.next(isa88.Running, func(d *runtimeapi.DesiredState) { d.Previous = &previous })
					}
					for s.ReportedState().LocalDecision == nil && time.Since(began) < 3*delay {
						after(100 * time.Millisecond)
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
	bubble(t, func(t *testing.T, s *site) {
		s.equip(`"interlocks":[{"name":"i","tag":"m/level","above":40,"for":"60s"}]`, time.Second)
		s.next(isa88.Running)
		after(50 * time.Second)
		file := strings.Replace(string(s.Config().File), `"above":40`, `"above":45`, 1)
		s.stop()
		s.boot()
		s.apply(file)
		after(59 * time.Second)
		assert.Nil(t, s.ReportedState().LocalDecision)
	})
}

// Req: E-06
func TestFrozenRuntimeDoesNotShortenSoak(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		plc := s.equip(`"completeWhen":{"tag":"m/level","above":40,"for":"30s"}`, time.Second)
		s.next(isa88.Running)
		after(10 * time.Second)
		hangs := make(chan struct{})
		plc.with(func(f *fakeDevice) { f.hangs = hangs })
		after(4500 * time.Millisecond)
		plc.with(func(f *fakeDevice) { f.hangs = nil })
		close(hangs)
		after(17 * time.Second)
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
		spoil func(*fakeDevice)
		want  runtimeapi.Outlook
	}{
		"true interlock":           {armedLater, fill, runtimeapi.Outlook{TrueInterlocks: []string{"i"}}},
		"bad-quality interlock":    {armedLater, breakSensor, runtimeapi.Outlook{BadQualityTags: level}},
		"bad-quality step":         {resets, breakSensor, runtimeapi.Outlook{BadQualityTags: level}},
		"bad-quality completeWhen": {dose, breakSensor, runtimeapi.Outlook{BadQualityTags: level}},
		"full meter":               {dose, fill, runtimeapi.Outlook{AlreadyComplete: true}},
		"not safe":                 {`"safeWhen":[{"tag":"m/level","below":90}]`, fill, runtimeapi.Outlook{UnsafeTags: level}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				plc := s.equip(tc.logic, time.Second)
				assert.Zero(t, s.next(isa88.Idle).Outlook)
				plc.with(tc.spoil)
				after(2 * time.Second)
				assert.Equal(t, tc.want, s.ReportedState().Outlook)
			})
		})
	}
}

// Req: E-06
func TestPermissiveHasLastValueOfBypassedInterlock(t *testing.T) {
	level := func(value uint16) func(*fakeDevice) { return func(f *fakeDevice) { f.values["level"] = value } }
	bypass := func(d *runtimeapi.DesiredState) { d.Bypasses = map[string]time.Time{"i": time.Now().Add(time.Hour)} }
	for _, members := range []string{``, `,"for":"1m"`, `,"armed":"Running"`} {
		bubble(t, func(t *testing.T, s *site) {
			plc := s.equip(`"interlocks":[{"name":"i","tag":"m/level","above":90`+members+`}]`, time.Second)
			check := func(change func(*fakeDevice)) string {
				plc.with(change)
				after(2300 * time.Millisecond)
				s.next(isa88.Idle, bypass, checks(v1alpha1.CommandStart))
				after(time.Millisecond)
				result := s.ReportedState().Permissive
				require.NotNil(t, result)
				assert.Empty(t, result.Blockers)
				return result.StillTrue["i"]
			}
			assert.Empty(t, check(level(50)), members)
			assert.Contains(t, check(level(91)), "91", members)
			assert.Contains(t, check(level(95)), "95", members)
			assert.Empty(t, check(breakSensor), members)
		})
	}
}
