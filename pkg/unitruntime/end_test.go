package unitruntime_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: S-05, P-16b
func TestOutputsAreSafeWhenRuntimeEnds(t *testing.T) {
	for _, c := range []struct {
		name  string
		state isa88.State
		// serverDown: no desired state since before the end. deviceLost: one device does not respond.
		serverDown, deviceLost bool
		// then is the state that the server sends 5 s after the program is asked to end.
		then isa88.State
		// least and most limit how long the program continues.
		least, most time.Duration
		written     bool
	}{
		{name: "no desired state"},
		{name: "inactive", state: isa88.Idle},
		{name: "held", state: isa88.Held, written: true},
		{
			name:    "runs, and has no standby runtime",
			state:   isa88.Running,
			least:   15 * time.Second,
			most:    17 * time.Second,
			written: true,
		},
		{
			name:    "runs, and the server aborts",
			state:   isa88.Running,
			then:    isa88.Aborting,
			least:   5 * time.Second,
			most:    7 * time.Second,
			written: true,
		},
		{name: "runs, and then becomes inactive", state: isa88.Running, then: isa88.Idle, least: 5 * time.Second, most: 7 * time.Second},
		{
			name:       "runs without the server",
			state:      isa88.Running,
			serverDown: true,
			least:      15 * time.Second,
			most:       17 * time.Second,
			written:    true,
		},
		{
			name:       "runs without the server and a device",
			state:      isa88.Running,
			serverDown: true,
			deviceLost: true,
			least:      runtimeapi.EndLimit,
			most:       runtimeapi.EndLimit,
			written:    true,
		},
		{name: "inactive without the server", state: isa88.Idle, serverDown: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				stop := func() {}
				io, drive := Plant(s)
				if c.state != "" {
					stop = s.KeepAlive()
					s.PutState(1, c.state, "")
				}
				After(2 * time.Second)
				if c.serverDown {
					stop()
					After(runtimeapi.ContactTimeout + time.Second)
				} else {
					defer stop()
				}
				if c.deviceLost {
					drive.Cut()
				}
				began := time.Now()
				ended := make(chan time.Time, 1)
				go func() {
					s.AwaitEnd(t.Context())
					ended <- time.Now()
				}()
				if c.then != "" {
					After(5 * time.Second)
					s.PutState(2, c.then, "")
				}
				for len(ended) == 0 {
					if !c.serverDown {
						s.TakeEvents()
					}
					After(unitruntime.WatchPeriod / 5)
				}
				took := (<-ended).Sub(began)
				assert.GreaterOrEqual(t, took, c.least)
				assert.LessOrEqual(t, took, c.most+2*unitruntime.WatchPeriod+unitruntime.ReportDelay)
				assert.Equal(t, s.Outputs().IsActiveRuntime(), s.ReportedState().SteppedDown,
					"the next runtime need not wait for the lease")
				want := ""
				if c.written {
					want = IoHolds
				}
				assert.Equal(t, want, io.Writes())
			})
		})
	}
}

// Req: S-05
func TestReplacedUnitGetsItsSafeValues(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		io, _ := Plant(s)
		s.PutState(1, isa88.Running, "")
		After(2 * time.Second)
		s.Configure(strings.Replace(PlantConfig(), "unit-1", "unit-2", 1))
		s.AwaitEnd(t.Context())
		assert.Equal(t, IoHolds, io.Writes())
	})
}

// Without the last report, no runtime observes the Unit until the lease has ended.
//
// Req: R-07, S-21
func TestRuntimeWithSlowDeviceReportsItsEnd(t *testing.T) {
	for delay := 100 * time.Millisecond; delay < time.Second; delay += 200 * time.Millisecond {
		Bubble(t, func(t *testing.T, s *Site) {
			io, _ := Plant(s)
			io.With(func(d *FakeDevice) { d.CloseDelay = delay })
			s.PutState(1, isa88.Held, "e")
			After(time.Minute)
			s.AwaitEnd(t.Context())
			assert.True(t, s.ReportedState().SteppedDown, "the device closes in %s", delay)
		})
	}
}
