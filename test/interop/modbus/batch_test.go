//go:build extended

package modbus

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/test/interop/faultproxy"
)

// Req: P-13, P-15 (joined reads: what one request gives is what each alone gives; a gap of registers that are not there is found)
func TestJoinedReadsMatchSingleReads(t *testing.T) {
	t.Parallel()
	withEach(t, func(t *testing.T, _ *peer, network *faultproxy.Proxy) {
		drv := newDriver()
		together := open(t, drv, modbus.Config{Endpoint: endpoint(network)})
		alone := open(t, drv, modbus.Config{Endpoint: endpoint(network)})
		var channels []driver.Channel
		for i := range 48 {
			// Registers 28 and 29 do not exist, nor do the last ones.
			channels = append(channels, driver.Channel{Address: fmt.Sprintf("holding:%d", i)})
		}
		for i, order := range []modbus.WordOrder{modbus.ABCD, modbus.CDAB, modbus.BADC, modbus.DCBA} {
			channels = append(channels,
				driver.Channel{Address: fmt.Sprintf("holding:%d", 2*i), DataType: driver.Float32, WordOrder: string(order)},
				driver.Channel{Address: fmt.Sprintf("holding:%d", 8+4*i), DataType: driver.Int64, WordOrder: string(order)},
				driver.Channel{Address: fmt.Sprintf("coil:%d", i)}, driver.Channel{Address: fmt.Sprintf("discrete:%d", i)},
				driver.Channel{Address: fmt.Sprintf("input:%d", i), DataType: driver.Int16},
			)
		}
		read := 0
		refused := 0
		for range 2 {
			samples, err := together.Read(t.Context(), channels)
			require.NoError(t, err)
			for i, s := range samples {
				want, err := drivertest.ReadOne(t.Context(), alone, channels[i])
				assert.Equal(t, want, s.Value, channels[i])
				assert.Equal(t, err == nil, s.Err == nil, channels[i])
				if s.Err == nil {
					read++
				} else if refused++; !s.Err.Responded || s.Status != driver.StatusBadConfigurationError {
					t.Errorf("%+v: %+v", channels[i], s)
				}
			}
		}
		assert.GreaterOrEqual(t, read, 100)
		assert.GreaterOrEqual(t, refused, 4)
		assert.Equal(t, 1, network.Accepted())
	})
}
