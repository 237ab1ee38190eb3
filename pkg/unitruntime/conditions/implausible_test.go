package conditions_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

const (
	zeroTo100 = `"range":{"low":0,"high":100}`
	loop      = `"dataType":"int16","scaling":{"factor":0.00625,"offset":-25},` + zeroTo100
	plcFloat  = `"dataType":"float32",` + zeroTo100

	// A tag is read once a second.
	nextReading    = 1100 * time.Millisecond
	afterFaultTime = v1alpha1.DefaultFaultTime + 2*nextReading
)

// signal is a sensor that measures 0 to 100.
type signal struct {
	// tag and channel have the JSON members of the tag m/x, and of its channel if it has one.
	tag, channel string
	// at50 is the raw value for 50. failsLow and failsHigh are those of a failed sensor, or nil.
	at50, failsLow, failsHigh any
}

func signals() map[string]signal {
	return map[string]signal{
		"4 to 20 mA":   {tag: loop, at50: int16(12000), failsLow: int16(0), failsHigh: int16(24000)},
		"in a channel": {channel: loop, at50: int16(12000), failsLow: int16(0), failsHigh: int16(24000)},
		"rescaled channel": {
			channel: `"dataType":"int16","range":{"low":4000,"high":20000}`, tag: `"scaling":{"factor":0.00625,"offset":-25}`,
			at50: int16(12000), failsLow: int16(0), failsHigh: int16(24000),
		},
		"20 to 4 mA": {
			tag:  `"dataType":"int16","scaling":{"factor":-0.00625,"offset":125},` + zeroTo100,
			at50: int16(12000), failsLow: int16(24000), failsHigh: int16(0),
		},
		"Siemens input": {
			tag:  `"dataType":"int16","scaling":{"factor":0.003616898148148148},` + zeroTo100,
			at50: int16(13824), failsLow: int16(-32768), failsHigh: int16(32767),
		},
		"scaled by the PLC": {tag: plcFloat, at50: float32(50), failsLow: float32(-25), failsHigh: float32(118.5)},
		"Pt100 in tenths": {
			tag:  `"dataType":"int16","scaling":{"factor":0.1},` + zeroTo100,
			at50: int16(500), failsLow: int16(-2000), failsHigh: int16(8500),
		},
		"unsigned register":   {tag: `"dataType":"uint16",` + zeroTo100, at50: uint16(50), failsHigh: uint16(65535)},
		"only the low bound":  {tag: loop + `,"validRange":{"low":-2.4}`, at50: int16(12000), failsHigh: int16(32767)},
		"only the high bound": {tag: loop + `,"validRange":{"high":106}`, at50: int16(12000), failsLow: int16(0)},
	}
}

// sensorRig is a Unit with the sensor m/x, a pump, a drain and a lid.
type sensorRig struct {
	*Site
	plc *FakeDevice
}

// equip leaves the Unit Idle. alarm has the JSON members of the tag's alarm, or is empty.
func (g signal) equip(s *Site, logic, alarm string) sensorRig {
	members := `"controlModule":"m","name":"x","ioModule":"plc","period":"1s","address":"input:0"`
	spec := `"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502","wordOrder":"ABCD"}`
	if g.channel != "" {
		spec += `,"channels":[{"name":"x","address":"input:0",` + g.channel + `}]`
	}
	if g.tag != "" {
		members += "," + g.tag
	}
	if alarm != "" {
		members += `,"alarm":{"instruction":"Look.",` + alarm + `}`
	}
	tags := []string{"{" + members + "}"}
	plc := s.Device("uid-plc")
	plc.Set("input:0", g.at50)
	for _, name := range []string{"pump", "drain", "lid"} {
		plc.Set(name, false)
		tags = append(tags, TagEntry("m/"+name, "plc", `"dataType":"bool","access":"ReadWrite","safeValue":"false"`))
	}
	s.Shutdown()
	s.Pod = "pod"
	s.Boot()
	s.Configure(strings.TrimSuffix(ConfigFile([]string{ModuleEntry("plc", 1, "{"+spec+"}")}, tags...), "}") + `,"logic":{` + logic + `}}`)
	s.Next(isa88.Idle)
	After(2 * time.Second)
	require.Empty(s.T, s.ReportedState().Runtime.ConfigError)
	require.True(s.T, s.Tag("m/x").Status.Good(), s.Tag("m/x").Message)
	return sensorRig{s, plc}
}

// run starts the Unit and its pump.
func (r sensorRig) run() sensorRig {
	require.Empty(r.T, r.startBlockers())
	r.Next(isa88.Running)
	After(time.Second)
	r.switchOn("pump")
	return r
}

func (r sensorRig) switchOn(name string) {
	r.WriteTag("m/"+name, "true")
	require.True(r.T, r.isOn(name), name)
}

func (r sensorRig) isOn(name string) (on bool) {
	r.plc.With(func(f *FakeDevice) { on = f.Values[name] == true })
	return on
}

func (r sensorRig) read(raw any, d time.Duration) {
	r.plc.Set("input:0", raw)
	After(d)
}

func (r sensorRig) startBlockers() []v1alpha1.UnitBlocker {
	return r.Permissive(isa88.Idle, Checks(v1alpha1.CommandStart)).Blockers
}

func (r sensorRig) alarms() (reasons []string) {
	for _, a := range ActiveAlarms(r.ReportedState()) {
		reasons = append(reasons, a.Reason)
	}
	return reasons
}

// requireHeld checks that the pump is off, and that the run is held by one cause, and not complete.
func (r sensorRig) requireHeld(object string, badQuality bool) {
	r.T.Helper()
	require.False(r.T, r.isOn("pump"), "the pump")
	decision := r.ReportedState().LocalDecision
	require.True(r.T, decision.Holds())
	require.Len(r.T, decision.Causes, 1)
	assert.Equal(r.T, object, decision.Causes[0].Object)
	assert.Equal(r.T, badQuality, decision.Causes[0].BadQualityTag == "m/x")
}

// failure is a signal that fails to one side. met is a comparison that its failure makes true, and unmet one that it leaves false.
type failure struct {
	signal
	raw                  any
	met, unmet           string
	metAlarm, unmetAlarm string
}

func failures() map[string]failure {
	const below, above = `"tag":"m/x","below":10`, `"tag":"m/x","above":90`
	all := map[string]failure{}
	for name, g := range signals() {
		if g.failsLow != nil {
			all[name+", low"] = failure{g, g.failsLow, below, above, `"low":10`, `"high":90`}
		}
		if g.failsHigh != nil {
			all[name+", high"] = failure{g, g.failsHigh, above, below, `"high":90`, `"low":10`}
		}
	}
	return all
}

func interlocks(members ...string) string {
	for n := range members {
		members[n] = fmt.Sprintf(`{"name":"i%d",%s}`, n, members[n])
	}
	return `"interlocks":[` + strings.Join(members, ",") + `]`
}

// opensLidWhen has a start sequence that waits for a condition before it opens the lid.
func opensLidWhen(condition string) string {
	return `"sequences":{"start":[` + WriteStep("pump", "true") + `,{"until":{` + condition + `,"timeout":"1m"}},` +
		WriteStep("lid", "true") + `]}`
}

func stepFails(s *Site, f failure, condition string) {
	r := f.equip(s, opensLidWhen(condition), "")
	s.Next(isa88.Starting)
	After(time.Second)
	require.True(s.T, r.isOn("pump"))
	r.read(f.raw, 500*time.Millisecond)
	r.requireHeld("start", false)
	assert.NotContains(s.T, r.plc.Writes(), "lid=true")
	assert.Contains(s.T, s.Causes(), "far outside its range")
}

// usesInRun are the uses of a tag that must stop the pump if its sensor fails.
func usesInRun() map[string]func(*Site, failure) {
	return map[string]func(*Site, failure){
		"true interlock": func(s *Site, f failure) {
			r := f.equip(s, interlocks(f.met), "").run()
			r.read(f.raw, nextReading)
			r.requireHeld("i0", false)
		},
		"false interlock": func(s *Site, f failure) {
			r := f.equip(s, interlocks(f.unmet), "").run()
			r.read(f.raw, v1alpha1.DefaultFaultTime-time.Second)
			require.True(s.T, r.isOn("pump"), "within the fault time")
			After(time.Second + 2*nextReading)
			r.requireHeld("i0", true)
			assert.Contains(s.T, s.Causes(), "far outside its range")
		},
		"interlock whose other tag is false": func(s *Site, f failure) {
			r := f.equip(s, interlocks(f.met+`,"and":[{"tag":"m/lid","in":["true"]}]`), "").run()
			r.read(f.raw, afterFaultTime)
			r.requireHeld("i0", true)
		},
		"all conditions": func(s *Site, f failure) {
			r := f.equip(s, interlocks(f.unmet, f.met)+`,"completeWhen":{`+f.met+`}`, "").run()
			r.read(f.raw, nextReading)
			r.requireHeld("i1", false)
			After(20 * time.Second)
			assert.Len(s.T, s.ReportedState().Interlocks, 1)
		},
		"beside a bypassed interlock": func(s *Site, f failure) {
			r := f.equip(s, interlocks(f.unmet, f.met), "").run()
			s.Next(isa88.Running, bypasses("i1"))
			r.read(f.raw, afterFaultTime)
			r.requireHeld("i0", true)
		},
		"true completeWhen": func(s *Site, f failure) {
			r := f.equip(s, `"completeWhen":{`+f.met+`}`, "").run()
			r.read(f.raw, nextReading)
			r.requireHeld("completeWhen", true)
		},
		"true completeWhen with a delay": func(s *Site, f failure) {
			r := f.equip(s, `"completeWhen":{`+f.met+`,"for":"10s"}`, "").run()
			r.read(f.raw, nextReading)
			r.requireHeld("completeWhen", true)
		},
		"false completeWhen": func(s *Site, f failure) {
			r := f.equip(s, `"completeWhen":{`+f.unmet+`}`, "").run()
			r.read(f.raw, afterFaultTime)
			r.requireHeld("completeWhen", true)
		},
		"completeWhen of a manual run": func(s *Site, f failure) {
			r := f.equip(s, `"completeWhen":{`+f.met+`}`, "")
			s.Next(isa88.Running, ManualRun())
			r.switchOn("pump")
			r.read(f.raw, nextReading)
			r.requireHeld("completeWhen", false)
		},
		"true until":  func(s *Site, f failure) { stepFails(s, f, f.met) },
		"false until": func(s *Site, f failure) { stepFails(s, f, f.unmet) },
	}
}

// otherUses are the uses of a tag that must show or survive the failure of its sensor.
func otherUses() map[string]func(*Site, failure) {
	return map[string]func(*Site, failure){
		"both interlocks bypassed": func(s *Site, f failure) {
			r := f.equip(s, interlocks(f.unmet, f.met), "").run()
			s.Next(isa88.Running, bypasses("i0", "i1"))
			r.read(f.raw, 20*time.Second)
			assert.True(s.T, r.isOn("pump"))
		},
		"permissive": func(s *Site, f failure) {
			for _, logic := range []string{
				interlocks(f.met), interlocks(f.unmet), interlocks(f.met + `,"armed":"Running"`),
				`"completeWhen":{` + f.unmet + `}`, `"safeWhen":[{` + f.met + `}]`, `"safeWhen":[{` + f.unmet + `}]`,
			} {
				r := f.equip(s, logic, "")
				r.read(f.raw, 0)
				assert.Len(s.T, r.startBlockers(), 1, logic)
				outlook := s.ReportedState().Outlook
				assert.Equal(s.T, logic != interlocks(f.met), len(outlook.BadQualityTags) == 1, logic)
				r.read(f.at50, 0)
				assert.Empty(s.T, r.startBlockers(), logic)
			}
		},
		"safeWhen": func(s *Site, f failure) {
			r := f.equip(s, `"safeWhen":[{`+f.met+`}]`, "").run()
			r.read(f.raw, 0)
			s.Next(isa88.Holding)
			assert.NotEqual(s.T, "True", s.ObserveFor(time.Minute, r.plc).SafeState)
		},
		"true alarm": func(s *Site, f failure) {
			r := f.equip(s, "", f.metAlarm+","+f.unmetAlarm)
			r.read(f.raw, 15*time.Second)
			assert.Equal(s.T, []string{v1alpha1.ReasonOutsideLimits}, r.alarms())
		},
		"false alarm": func(s *Site, f failure) {
			r := f.equip(s, "", f.unmetAlarm)
			r.read(f.raw, 15*time.Second)
			assert.Equal(s.T, []string{v1alpha1.ReasonBadMeasurement}, r.alarms())
			r.read(f.at50, 15*time.Second)
			assert.Empty(s.T, r.alarms())
		},
		"no use": func(s *Site, f failure) {
			r := f.equip(s, "", "").run()
			r.read(f.raw, 20*time.Second)
			tag := s.Tag("m/x")
			assert.True(s.T, r.isOn("pump"))
			assert.True(s.T, tag.Implausible && tag.Status.Good() && tag.Value != nil)
			assert.Contains(s.T, tag.Message, "0 to 100")
			r.read(f.at50, nextReading)
			assert.False(s.T, s.Tag("m/x").Implausible)
			assert.Empty(s.T, s.Tag("m/x").Message)
		},
	}
}

func bypasses(names ...string) func(*runtimeapi.DesiredState) {
	until := map[string]time.Time{}
	for _, name := range names {
		until[name] = time.Now().Add(time.Hour)
	}
	return func(d *runtimeapi.DesiredState) { d.Bypasses = until }
}

func inBubble(t *testing.T, name string, test func(t *testing.T, s *Site)) {
	t.Run(name, func(t *testing.T) { Bubble(t, test) })
}

// Req: F-16, E-01, E-05, E-06
func TestFailedSensorIsNoticedInEachUse(t *testing.T) {
	for name, f := range failures() {
		for _, uses := range []map[string]func(*Site, failure){usesInRun(), otherUses()} {
			for use, test := range uses {
				inBubble(t, name+"/"+use, func(_ *testing.T, s *Site) { test(s, f) })
			}
		}
	}
}

// Req: F-16
func TestHealthyReadingsStopNothing(t *testing.T) {
	const meter = `"dataType":"float32","range":{"low":2,"high":10}`
	for name, c := range map[string]struct {
		signal
		raw any
	}{
		"overrange":               {signal{tag: loop, at50: int16(12000)}, int16(22000)},
		"at the upper margin":     {signal{tag: plcFloat, at50: float32(50)}, float32(115)},
		"at the lower margin":     {signal{tag: plcFloat, at50: float32(50)}, float32(-20)},
		"bath at -3 °C":           {signal{tag: loop, at50: int16(12000)}, int16(3520)},
		"meter at rest":           {signal{tag: meter, at50: float32(5)}, float32(0)},
		"meter that starts":       {signal{tag: meter, at50: float32(5)}, float32(0.2)},
		"noisy meter at rest":     {signal{tag: meter, at50: float32(5)}, float32(-0.02)},
		"range with one bound":    {signal{tag: `"dataType":"int16","range":{"low":0}`, at50: int16(50)}, int16(-500)},
		"opt-out":                 {signal{tag: loop + `,"validRange":{}`, at50: int16(12000)}, int16(0)},
		"opt-out of the channel":  {signal{channel: loop + `,"validRange":{}`, at50: int16(12000)}, int16(0)},
		"opt-out over a channel":  {signal{channel: loop, tag: `"validRange":{}`, at50: int16(12000)}, int16(0)},
		"wider validRange":        {signal{tag: plcFloat + `,"validRange":{"high":800}`, at50: float32(50)}, float32(600)},
		"range of a writable tag": {signal{tag: plcFloat + `,"access":"ReadWrite","role":"Setpoint"`, at50: float32(50)}, float32(600)},
	} {
		inBubble(t, name, func(t *testing.T, s *Site) {
			const never = `"tag":"m/x","above":1000`
			r := c.equip(s, interlocks(never)+`,"completeWhen":{`+never+`},"safeWhen":[{"tag":"m/x","below":1000}]`, `"high":1000`)
			r.read(c.raw, nextReading)
			r.run()
			After(20 * time.Second)
			assert.True(t, r.isOn("pump"))
			assert.False(t, s.Tag("m/x").Implausible)
			assert.Empty(t, r.alarms())
			s.Next(isa88.Holding)
			assert.Equal(t, "True", s.ObserveFor(5*time.Second, r.plc).SafeState)
		})
	}
}

// Req: F-16, E-11
func TestManualRunDrainsTankBeyondItsRange(t *testing.T) {
	for _, more := range []string{"", `,"for":"30s"`, `,"armed":"Running"`, `,"armed":"Running","for":"30s"`} {
		inBubble(t, more, func(t *testing.T, s *Site) {
			logic := interlocks(`"tag":"m/x","below":5`, `"tag":"m/x","above":90,"allows":["m/drain"]`+more)
			r := signals()["scaled by the PLC"].equip(s, logic+`,"completeWhen":{"tag":"m/x","above":80}`, "")
			r.read(float32(125), 10*time.Second)
			assert.NotEmpty(t, r.startBlockers(), "an automatic run")
			assert.Empty(t, s.ReportedState().Outlook.BadQualityTags)
			for _, trip := range s.ReportedState().Interlocks {
				assert.Equal(t, "i1", trip.Name)
			}
			permissive := s.Permissive(isa88.Idle, ChecksManual(v1alpha1.CommandStart))
			require.Empty(t, permissive.Blockers)
			s.Next(isa88.Running, ManualRun(permissive.Tolerated...))
			r.switchOn("drain")
			for level := float32(125); level > 50; level -= 0.5 {
				r.read(level, time.Second)
			}
			require.True(t, r.isOn("drain"), s.Causes())
			r.read(float32(-25), nextReading)
			assert.False(t, r.isOn("drain"), "after a wire break")
		})
	}
}

// overfills are interlocks that an overfill trips, and that leave a manual run to drain the tank.
func overfills() map[string]string {
	all := map[string]string{}
	for name, condition := range map[string]string{
		"level":          `"tag":"m/x","above":90`,
		"level and pump": `"tag":"m/x","above":90,"and":[{"tag":"m/pump","in":["true"]}]`,
		"pump and level": `"tag":"m/pump","in":["true"],"and":[{"tag":"m/x","above":90}]`,
	} {
		all[name+", allows"] = condition + `,"allows":["m/drain"]`
		all[name+", Running, allows"] = condition + `,"armed":"Running","allows":["m/drain"]`
	}
	return all
}

// overfill holds the Unit by the interlock i1, with a level far above its range. i0 is the low level.
func overfill(s *Site, high string) sensorRig {
	r := signals()["scaled by the PLC"].equip(s, interlocks(`"tag":"m/x","below":10`, high), "").run()
	r.read(float32(118), nextReading)
	r.requireHeld("i1", false)
	s.Next(isa88.Holding)
	After(time.Second)
	s.Next(isa88.Held)
	After(2 * afterFaultTime)
	return r
}

func (r sensorRig) requireOneCause() {
	r.T.Helper()
	for _, trip := range r.ReportedState().Interlocks {
		require.Equal(r.T, "i1", trip.Name, trip.Message)
		require.Empty(r.T, trip.BadQualityTag)
	}
	require.NotEmpty(r.T, r.Permissive(isa88.Held, Checks(v1alpha1.CommandRestart)).Blockers, "an automatic run")
}

// Req: F-16, E-11
func TestManualRunDrainsTankAfterItsHold(t *testing.T) {
	for name, high := range overfills() {
		for _, moves := range []bool{false, true} {
			inBubble(t, fmt.Sprint(name, "/", moves), func(t *testing.T, s *Site) {
				r := overfill(s, high)
				if moves {
					s.TakeOver(isa88.Held, runtimeapi.PhaseFailover)
					After(2 * afterFaultTime)
				}
				r.requireOneCause()
				assert.Empty(t, s.ReportedState().Outlook.BadQualityTags)
				permissive := s.Permissive(isa88.Held, ChecksManual(v1alpha1.CommandRestart))
				require.Empty(t, permissive.Blockers)
				s.Next(isa88.Running, ManualRun(permissive.Tolerated...))
				r.switchOn("drain")
				for level := float32(118); level > 80; level -= 0.25 {
					r.read(level, time.Second)
				}
				require.True(t, r.isOn("drain"), s.Causes())
			})
		}
	}
}

// A wire that breaks makes the dry-run interlock true, which manual runs ignore. The overfill interlock would be blind.
//
// Req: F-16, E-11
func TestIgnoredInterlockPermitsNoBlindManualRun(t *testing.T) {
	inBubble(t, "broken wire", func(t *testing.T, s *Site) {
		const dryRun = `"tag":"m/x","below":10,"armed":"Running","manual":"Ignore"`
		r := signals()["scaled by the PLC"].equip(s, interlocks(dryRun, `"tag":"m/x","above":90`), "")
		r.read(float32(-25), afterFaultTime)
		assert.NotEmpty(t, s.Permissive(isa88.Idle, ChecksManual(v1alpha1.CommandStart)).Blockers)
	})
}

// Req: F-16
func TestDisarmedInterlockAddsNoSecondCause(t *testing.T) {
	for _, and := range []string{"", `,"and":[{"tag":"m/pump","in":["true"]}]`} {
		inBubble(t, and, func(_ *testing.T, s *Site) {
			overfill(s, `"tag":"m/x","above":90,"armed":"Running"`+and).requireOneCause()
		})
	}
}

// Req: F-16, E-11
func TestSensorThatFailsHoldsManualRun(t *testing.T) {
	for name, high := range overfills() {
		inBubble(t, name, func(t *testing.T, s *Site) {
			r := signals()["scaled by the PLC"].equip(s, interlocks(`"tag":"m/x","below":10`, high), "")
			s.Next(isa88.Running, ManualRun())
			r.switchOn("drain")
			After(nextReading)
			r.read(float32(118), afterFaultTime)
			assert.False(t, r.isOn("drain"))
		})
	}
}

// Req: F-16, E-12
func TestOverfillLeavesTimedDoseCertain(t *testing.T) {
	for _, armed := range []string{"Always", "Running"} {
		inBubble(t, armed, func(t *testing.T, s *Site) {
			level := float32(50)
			const dose = `{"tag":"m/meter","above":10,"for":"40s","afterHold":"Continue"}`
			high := interlocks(`"tag":"m/meter","above":90,"armed":"` + armed + `"`)
			d := newDosing(s, dose+","+high, plcFloat+`,"period":"1s"`, func(time.Duration) any { return level })
			d.begin()
			d.serve(10 * time.Second)
			d.plc.With(func(*FakeDevice) { level = 118 })
			d.serve(time.Minute)
			require.Equal(t, isa88.Held, d.state)
			assert.False(t, d.run.Count.Uncertain)
			d.plc.With(func(*FakeDevice) { level = 50 })
			assert.Equal(t, "40s", d.finish())
			assert.InDelta(t, 40, d.pumped(), 1)
		})
	}
}

// Req: F-16
func TestShortOrDeclaredExcursionsAreTolerated(t *testing.T) {
	g := signals()["scaled by the PLC"]
	inBubble(t, "inrush within the delay of its interlock", func(t *testing.T, s *Site) {
		r := g.equip(s, interlocks(`"tag":"m/x","above":90,"for":"30s"`), "").run()
		r.read(float32(600), 25*time.Second)
		assert.True(t, r.isOn("pump"))
		assert.Empty(t, s.ReportedState().MissingValues)
		After(7 * time.Second)
		r.requireHeld("i0", false)
	})
	inBubble(t, "spike in a timed run", func(t *testing.T, s *Site) {
		r := g.equip(s, `"completeWhen":{"tag":"m/x","above":10,"for":"10s"}`, "").run()
		r.read(float32(600), 2*time.Second)
		r.read(g.at50, 3*time.Second)
		assert.True(t, r.isOn("pump"))
		After(7 * time.Second)
		assert.NotEmpty(t, s.ReportedState().LocalDecision.Completion)
	})
	for _, afterHold := range []string{"Repeat", "Continue"} {
		inBubble(t, "failure at the end of a timed run, "+afterHold, func(_ *testing.T, s *Site) {
			r := g.equip(s, `"completeWhen":{"tag":"m/x","above":10,"for":"10s","afterHold":"`+afterHold+`"}`, "").run()
			After(8 * time.Second)
			r.read(float32(600), nextReading)
			r.requireHeld("completeWhen", true)
		})
	}
	inBubble(t, "single spikes in a step", func(t *testing.T, s *Site) {
		r := g.equip(s, opensLidWhen(`"tag":"m/x","below":10`), "")
		s.Next(isa88.Starting)
		After(time.Second)
		spikes := []any{float32(-25), g.at50, float32(-25)}
		r.plc.With(func(f *FakeDevice) {
			f.OnRead = func(address string, sample *driver.Sample) {
				if address == "input:0" && len(spikes) > 0 {
					sample.Value, spikes = spikes[0], spikes[1:]
				}
			}
		})
		After(time.Second)
		assert.True(t, r.isOn("pump") && !r.isOn("lid"))
		r.read(float32(0), time.Second)
		assert.True(t, r.isOn("lid"))
	})
	for _, armed := range []string{"Always", "Running"} {
		inBubble(t, "a stop waits for the end of an overpressure, armed "+armed, func(t *testing.T, s *Site) {
			vents := `"sequences":{"hold":[{"until":{"tag":"m/x","below":10,"timeout":"30s"}},` + WriteStep("lid", "false") + `]}`
			r := g.equip(s, interlocks(`"tag":"m/x","above":90,"armed":"`+armed+`"`)+","+vents, "").run()
			r.read(float32(130), 5*time.Second)
			r.read(float32(0), 2*time.Second)
			assert.Equal(t, v1alpha1.SequenceDone, s.ReportedState().Sequence.Phase)
		})
	}
}

// Req: F-16
func TestBrokenWireClearsNoTripOrAlarm(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		r := signals()["scaled by the PLC"].equip(s, interlocks(`"tag":"m/x","above":90`), `"high":90`)
		r.read(float32(95), 15*time.Second)
		r.read(float32(-25), time.Minute)
		assert.Len(t, s.ReportedState().Interlocks, 1)
		assert.ElementsMatch(t, []string{v1alpha1.ReasonOutsideLimits, v1alpha1.ReasonBadMeasurement}, r.alarms())
	})
}

// Req: F-16, E-12
func TestCounterBeyondItsRangeStaysPlausible(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		meter := signal{tag: plcFloat, at50: float32(0)}
		meter.equip(s, `"completeWhen":{"tag":"m/x","above":100,"counter":"Batch"}`, "").read(float32(118), nextReading)
		assert.False(t, s.Tag("m/x").Implausible)
	})
}

// Whatever the interlocks are, the pump stops within the fault time of a lasting failure, and a run never completes on it.
//
// Req: F-16
func TestNoRunOutlastsAFailedSensor(t *testing.T) {
	g := signals()["scaled by the PLC"]
	for seed := range testkit.Cases(uint64(40), 1000) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(from ...string) string { return from[random.IntN(len(from))] }
		condition := func() string {
			return pick(`"tag":"m/x","above":90`, `"tag":"m/x","below":10`) + pick("", `,"for":"2s"`) +
				pick("", `,"and":[{"tag":"m/pump","in":["true"]}]`, `,"and":[{"tag":"m/lid","in":["true"]}]`)
		}
		var members []string
		for range random.IntN(4) {
			members = append(members, condition()+pick("", `,"armed":"Running"`)+pick("", `,"allows":["m/drain"]`))
		}
		logic := interlocks(members...) + `,"completeWhen":{` + condition() + `}`
		inBubble(t, fmt.Sprint(seed), func(t *testing.T, s *Site) {
			r := g.equip(s, logic, "").run()
			for range 8 {
				r.read([]any{g.failsLow, g.failsHigh}[random.IntN(2)], time.Second)
			}
			assert.False(t, r.isOn("pump"), logic)
			assert.True(t, s.ReportedState().LocalDecision.Holds(), logic)
		})
	}
}
