package ethernetip

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
)

// Req: F-12
func TestElementsFollowDownloads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length = 96
		random := rand.New(rand.NewPCG(1, 2))
		dev := plc(t)
		d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
		generators := map[ethernetiptest.Type]func() any{
			ethernetiptest.BOOL: func() any { return random.IntN(2) == 1 },
			ethernetiptest.DINT: func() any { return int32(random.Uint32()) },
			ethernetiptest.REAL: func() any { return random.Float32() },
		}
		for range 60 {
			kind := []ethernetiptest.Type{ethernetiptest.BOOL, ethernetiptest.DINT, ethernetiptest.REAL}[random.IntN(3)]
			var model arrayModel
			model.add(dev.Add("Array", kind, length), "Array", length, generators[kind])
			for range 4 {
				i := random.IntN(length)
				channel := model.channels[i]
				channel.DataType = []driver.DataType{"", driver.Int32, driver.Float32}[random.IntN(3)]
				sample := mustRead(t, d, []driver.Channel{channel})[0]
				if channel.DataType == "" || channel.DataType == driver.TypeOf(model.values[i]) {
					require.Equal(t, model.values[i], sample.Value, "%+v", channel)
				} else {
					require.True(t, sample.Status.Bad(), "%+v is %v", channel, sample.Value)
				}

				i = random.IntN(length)
				value := generators[kind]()
				ctx := []context.Context{t.Context(), driver.With(t.Context(), driver.Options{Hold: true})}[random.IntN(2)]
				require.NoError(t, d.Write(ctx, model.channels[i], value))
				model.values[i] = value
			}
			for i, sample := range mustRead(t, d, model.channels) {
				require.Equal(t, model.values[i], sample.Value, model.channels[i].Address)
			}
		}
	})
}

// Req: F-12, S-06
func TestOnlyStringLayoutsAreStrings(t *testing.T) {
	length := ethernetiptest.Member{Name: "LEN", Type: ethernetiptest.DINT}
	other := ethernetiptest.Member{Name: "Step", Type: ethernetiptest.DINT}
	for capacity := 1; capacity <= 12; capacity++ {
		synctest.Test(t, func(t *testing.T) {
			dev := plc(t)
			d := open(t, newDriver(), Config{Endpoint: dev.Endpoint()})
			data := ethernetiptest.Member{Name: "DATA", Type: ethernetiptest.SINT, Count: capacity}
			channel := driver.Channel{Address: "Name", DataType: driver.String}
			for i, members := range [][]ethernetiptest.Member{
				{length, data}, {other, data}, {other, length, data}, {length, data, other}, {length, other, data}, {data, length},
				{length, other},
			} {
				dev.Add("Name", dev.Define(fmt.Sprint("Type", i), members...)).Set("Name", int32(1))
				before := dev.Bytes("Name")
				require.Equal(t, i == 0, mustRead(t, d, []driver.Channel{channel})[0].Status.Good(), members)
				require.Error(t, d.Write(t.Context(), channel, "abcdefghijklm"[:capacity+1]), members)
				require.Equal(t, before, dev.Bytes("Name"), members)
				require.Equal(t, i == 0, d.Write(t.Context(), channel, "abcdefghijklm"[:capacity]) == nil, members)
			}
		})
	}
}
