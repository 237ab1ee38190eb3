package scenario

import (
	"math/rand/v2"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// UnresponsiveDevice returns a scenario with default settings, in which the only device of a running Unit is unresponsive for a time.
// Afterwards an operator restarts the Unit if it is held.
func UnresponsiveDevice(protocol v1alpha1.Protocol, length time.Duration) Scenario {
	// With this offset, the gap neither begins nor ends together with a period of the product.
	const offset = 270 * time.Millisecond
	r := rand.New(rand.NewPCG(0, 8))
	device := Device{Delay: 2 * time.Millisecond, Declared: InTags}
	device.Protocol = protocol
	device.DefaultConnections = true
	device.chooseFamily(r)
	d := beginDay(r, []Device{device}, 1)
	d.unit = d.Plant.Units[0]
	d.now += offset
	// The time until a failed device is Online again varies, and can reach returnTime.
	d.gap(length, 2*returnTime)
	d.startAgain()
	return d.finish()
}
