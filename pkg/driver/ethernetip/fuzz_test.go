package ethernetip

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/memorytest"
)

// FuzzSession overwrites a part of one reply, including its header. It reaches session, Forward Open, identity, attributes and writes.
func FuzzSession(f *testing.F) {
	for target := range uint8(8) {
		f.Add(target, uint8(44), []byte{0xFF, 0})
	}
	f.Fuzz(func(t *testing.T, target, offset uint8, patch []byte) {
		memorytest.Limit(t, memorytest.Session)
		synctest.Test(t, func(t *testing.T) {
			var replies atomic.Int32
			controller := plc(t).SetAttribute(4, 100, 3, []byte{3, 'a', 'b', 'c'})
			controller.Mutate(func(frame []byte) []byte {
				if replies.Add(1)-1 == int32(target%16) {
					copy(frame[int(offset)%len(frame):], patch)
				}
				return frame
			})
			d := open(t, newDriver(), Config{Endpoint: controller.Endpoint()})
			_, _ = d.Check(t.Context())
			identity, _ := d.Identify(t.Context())
			assert.LessOrEqual(t, len(identity.Product), maxNameplate)
			for _, dataType := range []driver.DataType{driver.String, driver.Int32} {
				channel := driver.Channel{Address: "4/100/3", DataType: dataType}
				assert.NoError(t, checkChannel(channel))
				_, _ = drivertest.ReadOne(t.Context(), d, channel)
			}
			_ = d.Write(t.Context(), driver.Channel{Address: "Label"}, "text")
		})
	})
}
