package modbus

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

// Req: S-15
func TestPartialFailureNeverChangesIdentity(t *testing.T) {
	const step = 10 * time.Millisecond
	for name, fail := range map[string]byte{"silent": 0, "failure": 4, "busy": 6, "gateway": 11} {
		for after := step / 2; after < 8*step; after += step {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t, 1)
				dev.Delay(step)
				unit := dev.Unit(1).SetIdentity(map[byte]string{0: "Acme", 1: "IO-8", 2: "1.4", 4: "Island"}).IdentityInParts(1, false)
				common := sunSpecModel(1, 66)
				common[2] = 'X' << 8
				setModels(unit, 40000, common)
				d := open(t, newDriver(), Config{Endpoint: dev.Endpoint(), UnitID: 1})
				timer := time.AfterFunc(after, func() { unit.FailFunction(functionEncapsulated, fail).Unresponsive(fail == 0) })
				defer timer.Stop()
				id, _ := d.Identify(t.Context())
				assert.False(t, id.Vendor != "" && id.Vendor != "Acme", "%s after %s: %+v", name, after, id)
				assert.False(t, id.Product != "" && id.Product != "Island", "%s after %s: %+v", name, after, id)
			})
		}
	}
}

// A runtime reads no tags while it waits for the identity, and a step of a hold can poll for seconds.
//
// Req: R-07, S-14
func TestOnlyUnansweredIdentificationWaitsForHolds(t *testing.T) {
	const poll = 100 * time.Millisecond
	named := func(u *modbustest.Unit) { u.SetIdentity(map[byte]string{0: "Acme", 4: "Island"}) }
	unresponsive := func(u *modbustest.Unit) { u.Unresponsive(true) }
	for name, c := range map[string]struct {
		// earlier has the state of the unit at each earlier identification.
		earlier []func(*modbustest.Unit)
		waits   bool
	}{
		"never asked":       {nil, true},
		"answered":          {[]func(*modbustest.Unit){named}, false},
		"refused":           {[]func(*modbustest.Unit){func(*modbustest.Unit) {}}, false},
		"answered, ignored": {[]func(*modbustest.Unit){named, unresponsive}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			bus, devices := gateway(t, timeout, 1)
			d := devices[0]
			for _, change := range c.earlier {
				change(bus.Unit(1))
				_, _ = d.Identify(t.Context())
			}
			bus.Unit(1).Unresponsive(false)
			mustCheck(t, d)
			hold, cancel := context.WithCancel(driver.With(t.Context(), driver.Options{Hold: true}))
			defer cancel()
			go func() {
				for hold.Err() == nil {
					_, _ = d.Read(hold, holdings(0, 1, 1))
					_ = sleep(hold, poll)
				}
			}()
			synctest.Wait()
			began := time.Now()
			_, err := d.Identify(t.Context())
			assert.True(t, responded(err), "%s: %v", name, err)
			assert.Equal(t, c.waits, time.Since(began) > poll, name)
		})
	}
}
