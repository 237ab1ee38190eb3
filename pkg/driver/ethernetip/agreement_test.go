package ethernetip

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/address"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
)

// The controller has every value that a device can have at the generated addresses.
//
// Req: P-13
func TestValidationAcceptsExactlyTheReadableAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controller := plc(t).SetAttribute(4, 100, 3, make([]byte, 4))
		controller.Add("Program:Main.Words", ethernetiptest.DINT, 2).Add("Rack:1:I", ethernetiptest.DINT, 2).Add("温度", ethernetiptest.DINT,
			2)
		d := open(t, newDriver(), Config{Endpoint: controller.Endpoint()})
		for _, base := range []string{
			"Counts", "Mixer.Hours", "Program:Main.Words", "Rack:1:I", "温度", "4/100/3", "0x4/0x64/3",
			"N7:0", "Program:Main", "Program:.Words", "Program:Main[0].Words", "Rack:1", "Rack::I", "Mixer.A:B", "0/100/3", "4/100",
		} {
			for _, part := range []string{"", "[0]", ".3", "[0].31", "[0].64", ".3.3", "[0][0]", "[-1]", ".4-6", "{2}", " "} {
				for _, dataType := range []driver.DataType{"", driver.Int32, driver.Uint32} {
					channel := driver.Channel{Address: base + part, DataType: dataType}
					refusal := address.Check(channel)
					_, err := drivertest.ReadOne(t.Context(), d, channel)
					assert.Equal(t, err == nil, refusal == nil,
						"%q as %q: driver: %v; validation: %v", channel.Address, dataType, err, refusal)
				}
			}
		}
	})
}
