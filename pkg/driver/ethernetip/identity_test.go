package ethernetip

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
)

// Req: S-19
func TestEachStatusWordHaltsOnlyForCause(t *testing.T) {
	for status := range math.MaxUint16 + 1 {
		major := status>>10&3 != 0
		stopped := status>>4&15 == 5 || status>>4&15 == 7
		for k, want := range map[deviceKind]bool{logixKind: major || stopped, otherKind: major, unknownKind: major} {
			result := checkResultOf(uint16(status), k)
			if result.Halted() != want || (want && (result.Message == "" || result.Health == driver.HealthNormal)) {
				t.Fatalf("status 0x%04x of kind %d: %+v", status, k, result)
			}
		}
	}
}

// Req: S-19
func TestOnlyLogixControllersHaveMode(t *testing.T) {
	for name, c := range map[string]struct {
		identity ethernetiptest.Identity
		want     driver.Mode
	}{
		"run":          {ethernetiptest.Identity{Vendor: 1, DeviceType: 0x0E, Status: 0x3060}, driver.ModeRun},
		"program":      {ethernetiptest.Identity{Vendor: 1, DeviceType: 0x0E, Status: 0x2070}, driver.ModeStop},
		"unknown mode": {ethernetiptest.Identity{Vendor: 1, DeviceType: 0x0E, Status: 0x0034}, driver.ModeOther},
		"idle adapter": {ethernetiptest.Identity{Vendor: 1, DeviceType: 0x0C, Status: 0x0070}, driver.ModeOther},
		"Micro800":     {ethernetiptest.Identity{Vendor: 1, DeviceType: 0x0E, Status: 0x0070, Name: "2080-L50E-24QWB"}, driver.ModeOther},
		"MicroLogix":   {ethernetiptest.Identity{Vendor: 1, DeviceType: 0x0E, Status: 0x0070, Name: "1766-L32BWA"}, driver.ModeOther},
		"CompactLogix": {ethernetiptest.Identity{Vendor: 1, DeviceType: 0x0E, Status: 0x0070, Name: "1769-L33ER/A"}, driver.ModeStop},
		"other vendor": {ethernetiptest.Identity{Vendor: 47, DeviceType: 0x0E, Status: 0x0070}, driver.ModeOther},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dev := plc(t).SetIdentity(c.identity)
				for _, config := range []Config{{}, {IdentityOnly: true}, {Channels: []driver.Channel{{Address: "Level"}}}} {
					config.Endpoint = dev.Endpoint()
					config.Timeout = time.Second
					d := open(t, newDriver(), config)
					dev.Delay(0)
					mustCheck(t, d)
					// Together, the requests of a check take longer than the timeout.
					dev.Delay(600 * time.Millisecond)
					result, err := d.Check(t.Context())
					require.NoError(t, err)
					assert.Equal(t, c.want, result.Mode, "%+v", config)
				}
			})
		})
	}
}

// Req: S-19
func TestKindIsAskedOnceForEachConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := plc(t).SetStatus(ethernetiptest.StatusProgram)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		for range 3 {
			mustCheck(t, d)
		}
		assert.Equal(t, []byte{0x0E, 0x01, 0x0E, 0x0E}, dev.Services())
		dev.SetIdentity(ethernetiptest.Identity{Vendor: 1, DeviceType: 0x0C, Status: 0x0070}).Reset()
		result, err := check(t, d)
		require.NoError(t, err)
		assert.False(t, result.Halted())
	})
}
