package values

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

// scaledDevices have a value of 5000 whose factor is 0 or 1. They ask for the factor at each request, and return the two addresses.
var scaledDevices = map[string]func(p *plant, factor func() int) (string, string){
	"sunspec": func(p *plant, factor func() int) (string, string) {
		const model = 40069
		plc := modbustest.New(deviceAddress)
		unit := plc.Unit(1)
		unit.SetHolding(40000, make([]uint16, 130)...)
		unit.SetHolding(40000, binary.BigEndian.Uint16([]byte("Su")), binary.BigEndian.Uint16([]byte("nS")), 1, 65)
		unit.SetHolding(model, 160, 48)
		unit.SetHolding(model+50, 0xFFFF, 0)
		unit.Intercept(func(_ []byte, execute func() []byte) []byte {
			now := factor()
			unit.SetHolding(model+4, uint16(now))
			unit.SetHolding(model+41, []uint16{5000, 500}[now])
			return execute()
		})
		p.start(plc, `"protocol":"modbus","modbus":{"endpoint":"tcp://`+deviceAddress+`","unitID":1}`)
		return "sunspec:160:41", "sunspec:160:4"
	},
	"opcua": func(p *plant, factor func() int) (string, string) {
		variables := []opcuatest.Variable{{Path: "W", Value: int16(5000)}, {Path: "SF", Value: int16(0)}}
		server, err := opcuatest.New(opcuatest.Options{Address: deviceAddress, Variables: variables})
		require.NoError(p.t, err)
		server.Intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
			if _, isRead := request.(*ua.ReadRequest); isRead {
				now := factor()
				server.Set("SF", int16(now))
				server.Set("W", []int16{5000, 500}[now])
			}
			return execute()
		})
		p.start(server, `"protocol":"opcua","opcua":{"endpoint":"opc.tcp://`+deviceAddress+`","securityPolicy":"None"}`)
		return opcuatest.NodeID("W"), opcuatest.NodeID("SF")
	},
}

// Req: F-12
func TestChangingFactorAffectsNoReading(t *testing.T) {
	for protocol, start := range scaledDevices {
		for _, period := range []int64{1, 2, 3, 7} {
			onBothPaths(t, fmt.Sprint(protocol, "/", period), func(t *testing.T, p *plant, shared bool) {
				var requests, good atomic.Int64
				value, factor := start(p, func() int { return int(requests.Add(1) / period % 2) })
				p.spec += fmt.Sprintf(`,"channels":[{"name":"SF","address":%q,"dataType":"int16"},
					{"name":"W","address":%q,"dataType":"int16","scaleFrom":"SF"}]`, factor, value)
				p.share(shared, "a")
				u := p.newUnit(1)
				observe := func(readings []Reading) {
					for _, r := range readings {
						if r.Good && good.Add(1) > 0 && r.Value.Text() != "5000" {
							t.Errorf("%s is Good", r.Value.Text())
						}
					}
				}
				u.store.AddObserver(observe)
				u.store.AddChangeObserver(observe)
				u.apply([]string{"a"}, true, `{"controlModule":"m","name":"level","ioModule":"a","channel":"W"}`)
				time.Sleep(20 * time.Second)
				require.Greater(t, good.Load(), int64(15))
			})
		}
	}
}
