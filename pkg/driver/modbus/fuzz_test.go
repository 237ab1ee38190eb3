package modbus

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/internal/memorytest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
)

// FuzzSunSpec checks that the search for a model ends, and stays within the table. Each reply is four bytes of the data.
func FuzzSunSpec(f *testing.F) {
	f.Add([]byte("SunS\x00\x01\x00\x42\x00\x67\x00\x32\xff\xff\x00\x00"))
	f.Add([]byte("noneSunS\x00\x01\x00\x00"))
	wanted, _ := address.ModelOf("sunspec:103:0")
	f.Fuzz(func(t *testing.T, data []byte) {
		memorytest.Limit(t, len(data))
		var search models
		var reply []byte
		now := time.Now()
		for range len(sunSpecStarts) + maxModels + 1 {
			result, found, next := search.nextStep(wanted, now)
			require.LessOrEqual(t, found.first+found.size, 1<<16)
			require.LessOrEqual(t, next+2, 1<<16)
			if result != searchContinues {
				return
			}
			// The last reply repeats without end.
			if len(data) >= 4 {
				reply = data[:4]
				data = data[4:]
			}
			search.record(next, reply, now)
		}
		require.Fail(t, "the search does not end")
	})
}

// FuzzValue checks that any registers decode to the type of their channel.
func FuzzValue(f *testing.F) {
	f.Add("holding:0", string(driver.Float32), "CDAB", uint8(0), []byte{0, 0, 0x41, 0xCC})
	f.Add("input:0", string(driver.String), "BADC", uint8(3), []byte("ab\x00\xffcd"))
	f.Add("holding:0.3", string(driver.Bool), "ABCD", uint8(0), []byte{0, 8})
	f.Fuzz(func(t *testing.T, at, dataType, order string, count uint8, data []byte) {
		memorytest.Limit(t, len(at)+len(dataType)+len(order)+len(data))
		d := &device{addressing: ZeroBased}
		r, err := d.request(driver.Channel{Address: at, DataType: driver.DataType(dataType), WordOrder: order, Count: int(count)})
		if err != nil || len(data) < r.bytes {
			return
		}
		require.Equal(t, r.DataType, driver.TypeOf(r.sample(data[:r.bytes]).Value))
	})
}
