package remote_test

import (
	"context"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// pause stops the requests of a probe until a time. Afterwards the probe does not notice that their clients have left.
type pause struct {
	until atomic.Int64
	// afterBody stops a request only when its body has arrived.
	afterBody bool
}

func (p *pause) start(d time.Duration) { p.until.Store(time.Now().Add(d).UnixNano()) }
func (p *pause) wait()                 { time.Sleep(time.Until(time.Unix(0, p.until.Load()))) }

func (p *pause) Write(data []byte) (int, error) {
	p.wait()
	return len(data), nil
}

func (p *pause) wrap(probe http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.WithContext(context.WithoutCancel(r.Context()))
		if p.afterBody && r.Method == http.MethodPost {
			r.Body = io.NopCloser(io.TeeReader(r.Body, p))
		} else {
			p.wait()
		}
		probe.ServeHTTP(w, r)
	})
}

// Req: S-17
func TestHangingProbeFailsFastAndDropsWrites(t *testing.T) {
	for _, afterBody := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			plc := newDevice(t)
			plc.Unit(1).SetHolding(0, 7)
			probe := &pause{afterBody: afterBody}
			open, ca, _ := startProbe(t, plc, probe.wrap)
			d := open(ca.Namespace(t, "site-a"))
			output := driver.Channel{Address: "holding:0"}
			probe.start(10 * time.Second)
			started := time.Now()
			if err := d.Write(t.Context(), output, uint16(1)); err == nil || driver.MaybeDone(err) != afterBody {
				t.Errorf("first write: have %v, want an error with MaybeDone %t", err, afterBody)
			}
			if took := time.Since(started); took > 2200*time.Millisecond {
				t.Errorf("the first write took %s", took)
			}
			for range 5 {
				time.Sleep(time.Second)
				started = time.Now()
				if err := d.Write(t.Context(), output, uint16(2)); driver.ReasonOf(err) != driver.ReasonProbeUnavailable || time.Since(started) > 0 {
					t.Errorf("have %v after %s, want ProbeUnavailable at once", err, time.Since(started))
				}
			}
			probe.wait()
			time.Sleep(500 * time.Millisecond)
			if value, err := driver.ReadOne(t.Context(), d, output); value != uint16(7) {
				t.Errorf("after the pause: have %v, %v, want the unchanged value", value, err)
			}
		})
	}
}

// Req: S-17
func TestShortCallsRecognizeHangingProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		probe := &pause{}
		open, ca, _ := startProbe(t, newDevice(t), probe.wrap)
		d := open(ca.Namespace(t, "site-a"))
		probe.start(10 * time.Second)
		defer probe.wait()
		var err error
		for range 13 {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			_, err = d.Check(ctx)
			cancel()
		}
		if driver.ReasonOf(err) != driver.ReasonProbeUnavailable {
			t.Errorf("have %v, want ProbeUnavailable", err)
		}
	})
}

// Req: S-17
func TestSlowDeviceIsNoHangingProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plc := newDevice(t)
		plc.Unit(1).SetHolding(0, make([]uint16, 1000)...)
		plc.Delay(900 * time.Millisecond)
		probe := &pause{}
		open, ca, _ := startProbe(t, plc, probe.wrap)
		d := open(ca.Namespace(t, "site-a"))
		probe.start(1500 * time.Millisecond)
		channels := []driver.Channel{{Address: "holding:0"}, {Address: "holding:400"}, {Address: "holding:800"}}
		if _, err := d.Read(t.Context(), channels); err != nil {
			t.Error(err)
		}
	})
}
