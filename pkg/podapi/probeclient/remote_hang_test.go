package probeclient_test

import (
	"context"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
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
			err := d.Write(t.Context(), output, uint16(1))
			require.Error(t, err, "first write")
			assert.Equal(t, afterBody, driver.MaybeDone(err), "first write")
			assert.LessOrEqual(t, time.Since(started), 2200*time.Millisecond)
			for range 5 {
				time.Sleep(time.Second)
				started = time.Now()
				err := d.Write(t.Context(), output, uint16(2))
				assert.Equal(t, driver.ReasonProbeUnavailable, driver.ReasonOf(err), "want ProbeUnavailable at once")
				assert.LessOrEqual(t, time.Since(started), time.Duration(0))
			}
			probe.wait()
			time.Sleep(500 * time.Millisecond)
			value, err := drivertest.ReadOne(t.Context(), d, output)
			assert.Equal(t, uint16(7), value, "after the pause: %v", err)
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
		assert.Equal(t, driver.ReasonProbeUnavailable, driver.ReasonOf(err))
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
		_, err := d.Read(t.Context(), channels)
		assert.NoError(t, err)
	})
}
