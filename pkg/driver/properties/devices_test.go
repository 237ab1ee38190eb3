package properties

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip"
	"github.com/fieldplane/fieldplane/pkg/driver/ethernetip/ethernetiptest"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

// Each device has inputs, and then outputs.
const (
	inputs  = 5
	outputs = 2
)

// link is a way to reach several devices behind one address.
type link struct {
	name string
	// unitIndex is the position of the unit ID in a Modbus frame, or -1. Without unit IDs, the devices are modules of one PLC.
	unitIndex   int
	checksummed bool
	start       func(*run) peer
}

func links() []link {
	return []link{
		{name: "Modbus TCP", unitIndex: 6, start: func(r *run) peer { return startModbus(r, modbus.FramingTCP, false) }},
		{name: "Modbus gateway", unitIndex: 6, start: func(r *run) peer { return startModbus(r, modbus.FramingTCP, true) }},
		{name: "Modbus RTU", checksummed: true, start: func(r *run) peer { return startModbus(r, modbus.FramingRTU, false) }},
		{name: "EtherNetIP", unitIndex: -1, start: startEtherNetIP},
		{name: "OPC UA", unitIndex: -1, start: startOPCUA},
	}
}

// peer has the simulated devices and their driver.
type peer struct {
	server  server
	address func(point) string
	open    func(hostPort string, device int, declared []driver.Channel) (driver.Device, error)
}

type server interface {
	StartIn(network *testnet.Network) error
	Addr() string
	Reset()
	Stop()
}

// register returns the holding register of a point. Most reads have one register, so their replies look the same.
func register(p point) uint16 {
	return [inputs + outputs]uint16{0, 100, 200, 300, 301, 500, 501}[p.index]
}

func startModbus(r *run, framing modbus.Framing, serialBus bool) peer {
	gateway := modbustest.New("127.0.0.1:0")
	if framing == modbus.FramingRTU {
		gateway.SpeakRTU()
	}
	if serialBus {
		gateway.Bus(10*time.Millisecond, 500*time.Millisecond)
		gateway.Absent(modbustest.AnswerTargetFailed)
	}
	for device := range r.devices {
		unit := gateway.Unit(byte(device + 1)).Silent(r.lasting == absentDevice && device == r.faulty.device)
		for _, p := range pointsOf(device) {
			unit.SetHolding(register(p), 0)
		}
		unit.Intercept(func(request []byte, execute func() []byte) []byte {
			return r.answerModbus(unit, device, request, execute)
		})
	}
	client := modbus.New(r.network.Dial, driver.NewConnectLimit(4))
	return peer{
		server:  gateway,
		address: func(p point) string { return fmt.Sprint("holding:", register(p)) },
		open: func(hostPort string, device int, declared []driver.Channel) (driver.Device, error) {
			config := modbus.Config{Endpoint: "tcp://" + hostPort, UnitID: byte(device + 1), Framing: framing, Channels: declared}
			if r.multipleWrites {
				config.Writes = address.WriteSettings{RegisterFunction: 16}
			}
			return client.Open(config)
		},
	}
}

func (r *run) answerModbus(unit *modbustest.Unit, device int, request []byte, execute func() []byte) []byte {
	const readRegisters = 3
	first := binary.BigEndian.Uint16(request[1:])
	if request[0] != readRegisters {
		reply := execute()
		for _, p := range pointsOf(device) {
			if reply != nil && register(p) == first {
				r.history.execute(p, unit.Holding(first))
			}
		}
		return reply
	}
	var asked []point
	for _, p := range pointsOf(device)[:inputs] {
		if register(p) >= first && register(p) < first+binary.BigEndian.Uint16(request[3:]) {
			unit.SetHolding(register(p), r.history.measure(p))
			asked = append(asked, p)
		}
	}
	reply := execute()
	switch r.failureOf(asked) {
	case noLastingFault:
		return reply
	case misshapenAddress:
		// The register has four bytes.
		return slices.Concat([]byte{readRegisters, reply[1] + 2, 0, 0}, reply[2:])
	default:
		return nil
	}
}

func symbol(p point) string { return fmt.Sprintf("D%dP%d", p.device, p.index) }

func startEtherNetIP(r *run) peer {
	const readTag = 0x4C
	plc := ethernetiptest.New("127.0.0.1:0")
	points := map[string]point{}
	for _, p := range r.points() {
		plc.Add(symbol(p), ethernetiptest.UINT)
		points[symbol(p)] = p
	}
	plc.Intercept(func(service byte, tag string, memory []byte, execute func() []byte) []byte {
		p := points[tag]
		if service != readTag {
			reply := execute()
			r.history.execute(p, binary.LittleEndian.Uint16(memory))
			return reply
		}
		binary.LittleEndian.PutUint16(memory, r.history.measure(p))
		switch r.failureOf([]point{p}) {
		case noLastingFault:
			return execute()
		case misshapenAddress:
			// The reply ends within the type.
			return execute()[:5]
		default:
			return nil
		}
	})
	client := ethernetip.New(r.network.Dial, driver.NewConnectLimit(4), 1)
	return peer{
		server:  plc,
		address: symbol,
		open: func(hostPort string, _ int, declared []driver.Channel) (driver.Device, error) {
			return client.Open(ethernetip.Config{Endpoint: "tcp://" + hostPort, Channels: declared})
		},
	}
}

func startOPCUA(r *run) peer {
	options := opcuatest.Options{Address: "127.0.0.1:0"}
	points := map[string]point{}
	for _, p := range r.points() {
		options.Variables = append(options.Variables, opcuatest.Variable{Path: symbol(p), Value: uint16(0), Writable: true})
		points[symbol(p)] = p
	}
	plc, err := opcuatest.New(options)
	require.NoError(r, err)
	plc.Intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
		var asked []point
		if read, ok := request.(*ua.ReadRequest); ok {
			for _, node := range read.NodesToRead {
				if p, ok := points[node.NodeID.StringID()]; ok {
					plc.Set(symbol(p), r.history.measure(p))
					asked = append(asked, p)
				}
			}
		}
		response := execute()
		if _, ok := response.(*ua.WriteResponse); ok {
			written := request.(*ua.WriteRequest).NodesToWrite[0]
			r.history.execute(points[written.NodeID.StringID()], written.Value.Value.Value().(uint16))
		}
		switch r.failureOf(asked) {
		case noLastingFault:
			return response
		case misshapenAddress:
			if read, ok := response.(*ua.ReadResponse); ok {
				read.Results = read.Results[1:]
			}
			return response
		default:
			return nil
		}
	})
	client := opcua.New(r.network.Dial, driver.NewConnectLimit(4), opcua.Options{})
	return peer{
		server:  plc,
		address: func(p point) string { return opcuatest.NodeID(symbol(p)) },
		open: func(hostPort string, _ int, declared []driver.Channel) (driver.Device, error) {
			return client.Open(opcua.Config{Endpoint: "opc.tcp://" + hostPort, SecurityPolicy: opcua.PolicyNone, Channels: declared})
		},
	}
}
