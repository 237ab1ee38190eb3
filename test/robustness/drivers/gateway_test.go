package drivers

import (
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

// startGateway starts a gateway whose unit 1 has the values 0, 1, 2 and so on at the registers.
func (s site) startGateway(framing v1alpha1.ModbusFraming, at ...uint16) (*modbustest.Device, v1alpha1.IOModuleSpec, []driver.Channel) {
	gateway := modbustest.New("127.0.0.1:0")
	if framing == v1alpha1.ModbusFramingRTU {
		gateway.SpeakRTU()
	}
	var channels []driver.Channel
	for point, register := range at {
		gateway.Unit(1).SetHolding(register, uint16(point))
		channels = append(channels, driver.Channel{Address: fmt.Sprint("holding:", register), DataType: driver.Int16})
	}
	require.NoError(s, gateway.StartIn(s.network))
	s.Cleanup(func() { _ = gateway.Close() })
	connection := &v1alpha1.ModbusConnection{Endpoint: gateway.Endpoint(), Framing: framing}
	return gateway, v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: connection}, channels
}

// Req: S-15
func TestUnresponsiveRegisterBehindGateway(t *testing.T) {
	const targetFailed = 0x0B
	for name, c := range map[string]struct {
		framing v1alpha1.ModbusFraming
		wait    time.Duration
		reply   []byte
		// settling is the time until only the register is Bad. With RTU, other reads wait for the reply to each ignored one.
		settling time.Duration
	}{
		"rtu":       {v1alpha1.ModbusFramingRTU, 0, nil, 20 * time.Second},
		"exception": {v1alpha1.ModbusFramingTCP, 700 * time.Millisecond, []byte{0x83, targetFailed}, 8 * time.Second},
	} {
		registers := []uint16{1, 500, 900}
		for point, silent := range registers {
			overPaths(t, fmt.Sprint(name, "/", silent), func(s site) {
				gateway, spec, channels := s.startGateway(c.framing, registers...)
				gateway.Unit(1).Intercept(func(request []byte, execute func() []byte) []byte {
					if binary.BigEndian.Uint16(request[1:]) != silent {
						return execute()
					}
					time.Sleep(c.wait)
					return c.reply
				})
				client := s.open(spec)[0]
				s.settle(client, channels, []int{point}, c.settling)
				for range 30 {
					require.NoError(s, s.poll(client, channels, []int{point}))
				}
			})
		}
	}
}

// Req: S-14
func TestHoldOverRTUHasItsOwnTimeout(t *testing.T) {
	overPaths(t, "120ms", func(s site) {
		gateway, spec, channels := s.startGateway(v1alpha1.ModbusFramingRTU, 1, 2, 3)
		gateway.Delay(120 * time.Millisecond)
		client := s.open(withTimeout(spec, 50*time.Millisecond))[0]
		s.keepChecking(s.Context(), client)
		for round := range 8 {
			time.Sleep(time.Duration(round) * 1234 * time.Millisecond)
			s.holdAll(client, channels, 7*time.Second)
		}
	})
}

// Req: S-14
func TestWriteWorksAfterMalformedReply(t *testing.T) {
	for malformation := modbustest.WrongUnit; malformation <= modbustest.Noise; malformation++ {
		overPaths(t, fmt.Sprint(malformation), func(s site) {
			gateway, spec, channels := s.startGateway(v1alpha1.ModbusFramingTCP, 1, 2)
			client := s.open(spec)[0]
			gateway.Malform(malformation)
			if err := client.Write(s.hold(), channels[0], int16(1)); !driver.MaybeDone(err) {
				s.Errorf("have %v, want an uncertain write", err)
			}
			gateway.Malform(modbustest.WellFormed)
			require.NoError(s, client.Write(s.hold(), channels[1], int16(1)))
		})
	}
}

func TestAbsentUnitsDoNotFailTheirNeighbour(t *testing.T) {
	overPaths(t, "tcp", func(s site) {
		_, spec, channels := s.startGateway(v1alpha1.ModbusFramingTCP, 1)
		specs := []v1alpha1.IOModuleSpec{spec}
		for id := range int32(3) {
			absent := withTimeout(*spec.DeepCopy(), 30*time.Second)
			absent.Modbus.UnitID = new(100 + id)
			specs = append(specs, absent)
		}
		clients := s.open(specs...)
		s.settle(clients[0], channels, nil, time.Minute)
		for _, absent := range clients[1:] {
			s.keepChecking(s.Context(), absent)
		}
		for range 100 {
			require.NoError(s, s.poll(clients[0], channels, nil))
		}
	})
}
