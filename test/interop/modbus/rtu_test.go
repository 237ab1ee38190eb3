//go:build extended

package modbus

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
)

// Req: F-04
func TestPymodbusSpeaksRTUOverTCP(t *testing.T) {
	t.Parallel()
	gateway := start(t, modbus.FramingRTU, python, "pymodbus_server.py", "rtu")
	d := open(t, newDriver(), modbus.Config{Endpoint: "tcp://" + gateway.address, UnitID: 2, Framing: modbus.FramingRTU})
	got, err := drivertest.ReadOne(t.Context(), d, driver.Channel{Address: "holding:99"})
	require.NoError(t, err, "the unit id")
	assert.Equal(t, uint16(2), got, "the unit id")
	channel := driver.Channel{Address: "holding:24", DataType: driver.Float32, Access: driver.AccessReadWrite}
	assert.NoError(t, d.Write(t.Context(), channel, 12.25))
	got, err = drivertest.ReadOne(t.Context(), d, channel)
	require.NoError(t, err, "what was written")
	assert.Equal(t, float32(12.25), got, "what was written")
	id, err := d.Identify(t.Context())
	require.NoError(t, err)
	assert.NotEmpty(t, id.Vendor)
}
