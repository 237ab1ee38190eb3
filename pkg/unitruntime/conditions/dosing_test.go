package conditions_test

import (
	"os"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// dosing is a batch whose pump the sequences switch. It plays the server, and measures at the device how long the pump has run.
type dosing struct {
	batch
	state isa88.State
	// causes are those of the last hold that the runtime has decided.
	causes string
	// The lock of plc protects these fields. onSince is zero while the pump is off.
	onSince time.Time
	ran     time.Duration
}

// newDosing returns an Idle Unit. meter returns the raw value of m/meter after the pump has run for a time.
func newDosing(s *Site, completeWhen, meterTag string, meter func(ran time.Duration) any) *dosing {
	d := &dosing{batch: batch{Site: s, plc: s.Device("uid-plc")}, state: isa88.Idle}
	d.plc.With(func(f *FakeDevice) {
		f.OnWrite = func(address string, value any) {
			if address == "pump" {
				d.switchPump(value == true)
			}
		}
		f.OnRead = func(address string, sample *driver.Sample) {
			if address == "meter" {
				sample.Value = meter(d.runTime())
			}
		}
	})
	steps := "[" + WriteStep("pump", "true") + "]"
	logic := `"completeWhen":` + completeWhen + `,"sequences":{"start":` + steps + `,"restart":` + steps + `}`
	s.Equip(logic, time.Second, TagEntry("m/meter", "plc", meterTag))
	return d
}

func (d *dosing) switchPump(on bool) {
	d.ran = d.runTime()
	d.onSince = time.Time{}
	if on {
		d.onSince = time.Now()
	}
}

func (d *dosing) runTime() time.Duration {
	if d.onSince.IsZero() {
		return d.ran
	}
	return d.ran + time.Since(d.onSince)
}

// pumped returns the seconds that the pump has run.
func (d *dosing) pumped() (seconds float64) {
	d.plc.With(func(*FakeDevice) { seconds = d.runTime().Seconds() })
	return seconds
}

// stored adds what the server has stored to a desired state.
func (d *dosing) stored(desired *runtimeapi.DesiredState) {
	d.batch.stored(desired)
	if desired.State == isa88.Running {
		pumpOn := runtimeapi.TagWrite{TagKey: runtimeapi.ParseTagKey("m/pump"), Value: "true"}
		desired.Written = []runtimeapi.WrittenValue{{TagWrite: pumpOn}}
	}
}

func (d *dosing) enter(state isa88.State) {
	d.state = state
	d.Next(state, d.stored)
}

// serve follows the decisions of the runtime for a time.
func (d *dosing) serve(duration time.Duration) {
	defer d.KeepAlive()()
	const step = 500 * time.Millisecond
	for end := time.Now().Add(duration); time.Now().Before(end); {
		After(min(step, time.Until(end)))
		reported := d.ReportedState()
		switch decision := reported.LocalDecision; {
		case decision.Holds():
			d.causes = d.Causes()
			d.enter(isa88.Holding)
		case decision != nil:
			d.enter(isa88.Completing)
		case isa88.Transient(d.state):
			next, _ := isa88.Completed(d.state)
			d.enter(next)
		case reported.Count.NewerThan(*d.run.Count):
			d.enter(d.state)
		}
	}
}

func (d *dosing) begin() {
	d.start()
	d.state = isa88.Starting
}

func (d *dosing) resume() {
	d.restart()
	d.state = isa88.Restarting
}

// finish restarts a held Unit, and returns the amount in the result of the run.
func (d *dosing) finish() string {
	d.T.Helper()
	d.serve(5 * time.Second)
	if d.state == isa88.Held {
		d.resume()
	}
	for began := time.Now(); d.state != isa88.Complete; d.serve(time.Second) {
		require.NotEqual(d.T, isa88.Held, d.state)
		require.Less(d.T, time.Since(began), 10*time.Minute, "the run does not end")
	}
	d.serve(5 * time.Second)
	results := d.results()
	require.Len(d.T, results, 1)
	require.Equal(d.T, v1alpha1.CountFinal, d.run.Count.Phase)
	return results[0][len("run/result Complete "):]
}

func (d *dosing) hold() {
	d.enter(isa88.Holding)
	d.serve(20 * time.Second)
	d.resume()
}

func (d *dosing) move() { d.TakeOver(isa88.Running, runtimeapi.PhaseFailover, d.stored) }

// crash ends the process for 3 s.
func (d *dosing) crash() {
	file := string(d.Config().File)
	d.Shutdown()
	time.Sleep(3 * time.Second)
	d.Boot()
	d.Configure(file)
	d.enter(d.state)
}

// failOver replaces the pod after 6 s without a runtime.
func (d *dosing) failOver() {
	const outage = 6 * time.Second
	progress := runtimeapi.PreviousProgress{Progress: d.ReportedState().Progress, Age: outage}
	d.replacePodAfter(outage)
	d.Next(isa88.Running, d.stored, func(desired *runtimeapi.DesiredState) {
		desired.Phase = runtimeapi.PhaseFailover
		desired.Previous = &progress
	})
	d.enter(isa88.Running)
}

// losePower stops the pump, the runtime and the server. Only the stored count remains.
func (d *dosing) losePower() {
	d.plc.With(func(f *FakeDevice) {
		f.Values["pump"] = false
		d.switchPump(false)
	})
	d.replacePodAfter(10 * time.Minute)
	d.Next(isa88.Running, d.stored, func(desired *runtimeapi.DesiredState) { desired.Phase = runtimeapi.PhaseUnwatched })
}

func (d *dosing) replacePodAfter(outage time.Duration) {
	file := string(d.Config().File)
	d.Shutdown()
	require.NoError(d.T, os.Remove(d.StatePath))
	require.NoError(d.T, os.RemoveAll(d.StatePath+".progress"))
	time.Sleep(outage)
	d.Pod += "+"
	d.Boot()
	d.Configure(file)
}

// loseLink interrupts the connection to the device. The pump keeps running.
func (d *dosing) loseLink(duration time.Duration) {
	d.plc.Cut()
	d.serve(duration)
	d.plc.Restore()
}

// harmlessUpsets must neither change a dose nor raise an alarm.
func harmlessUpsets() map[string]func(*dosing) {
	return map[string]func(*dosing){
		"nothing":   func(*dosing) {},
		"hold":      (*dosing).hold,
		"move":      (*dosing).move,
		"crash":     (*dosing).crash,
		"failover":  (*dosing).failOver,
		"short gap": func(d *dosing) { d.loseLink(2 * time.Second) },
	}
}
