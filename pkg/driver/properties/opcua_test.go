package properties

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

func opcuaProtocol() protocol {
	return protocol{
		name:    "OPC UA",
		links:   []link{{name: "OPC UA", unitIndex: -1, start: startOPCUA}},
		devices: append(readDevices(), subscriptionDevices()...),
	}
}

// readDevices break the assumptions about OPC UA reads and writes.
func readDevices() []breakingDevice {
	type members = []opcuatest.Member
	return []breakingDevice{
		{name: "added member", build: downloaded(func(m members) members {
			return slices.Insert(m, 0, opcuatest.Member{Name: "New", Value: uint16(0)})
		})},
		{name: "swapped members", build: downloaded(func(m members) members { return members{m[1], m[0]} })},
		{name: "retyped member", build: downloaded(func(m members) members {
			m[0].Value = float32(m[0].Value.(uint32))
			return m
		})},
		{name: "moved namespace", build: func(b *bench) {
			plc := subscribedServer(b, opcuatest.Options{Variables: []opcuatest.Variable{{Path: "V", Value: uint16(0), Writable: true}}})
			b.modules[0].tags[0].set = nil
			b.modules[0].tags[0].get = func() uint16 { return plc.Value("V").(uint16) }
			b.change = plc.MoveNamespace
		}},
		{name: "dead PLC, no response", build: faultyNode(0, func(*ua.ReadResponse) ua.Response { return nil })},
		{name: "dead PLC, late response", build: faultyNode(8, respondsAfter(3*time.Second))},
		{name: "dead PLC, one request at a time", build: faultyNode(0, respondsAfter(700*time.Millisecond))},
		{name: "dead PLC, refused request", build: faultyNode(0, func(r *ua.ReadResponse) ua.Response {
			r.ResponseHeader.ServiceResult = ua.StatusBadTimeout
			return r
		})},
		{name: "hidden limit of nodes", build: func(b *bench) {
			subscribedServer(b, opcuatest.Options{NodesPerRead: 2}).Intercept(replaceResults(func(n *ua.ReadValueID) any {
				if n.NodeID.String() == "i=11705" {
					return uint32(1000)
				}
				return nil
			}))
		}},
		{name: "ignored index ranges", build: func(b *bench) {
			plc := subscribedServer(b, opcuatest.Options{})
			first := &b.modules[0].tags[0]
			first.Channel.Address += "[1]"
			first.set = func(value uint16) { plc.Set("V0", []uint16{0, value}) }
		}},
		{name: "retyped variable", build: func(b *bench) {
			plc := subscribedServer(b, opcuatest.Options{})
			b.change = func() { b.modules[0].tags[0].set = func(value uint16) { plc.Set("V0", float32(value)) } }
		}},
		{name: "texts in ISO 8859-1", build: func(b *bench) {
			plc := subscribedServer(b, opcuatest.Options{})
			first := &b.modules[0].tags[0]
			first.Channel.DataType = driver.String
			first.set = func(value uint16) { plc.Set("V0", fmt.Sprint("Gr\xf6\xdfe ", value)) }
			first.text = func(value uint16) string { return fmt.Sprint("Größe ", value) }
		}},
	}
}

// replaceResults replaces the results of reads for which value returns something.
func replaceResults(value func(*ua.ReadValueID) any) opcuatest.Interceptor {
	return func(request ua.Request, execute func() ua.Response) ua.Response {
		response := execute()
		if read, ok := response.(*ua.ReadResponse); ok {
			for i, node := range request.(*ua.ReadRequest).NodesToRead {
				if v := value(node); v != nil {
					read.Results[i] = &ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant(v)}
				}
			}
		}
		return response
	}
}

// downloaded builds a server with a structure whose members a download edits. The type keeps its NodeIds.
func downloaded(edit func([]opcuatest.Member) []opcuatest.Member) func(*bench) {
	return func(b *bench) {
		plc := subscribedServer(b, opcuatest.Options{})
		values := map[string]uint16{}
		current := slices.Clone[[]opcuatest.Member]
		for i, name := range []string{"Level", "Heat"} {
			b.modules[i].tags[0] = tag{Point: uint16At(opcuatest.NodeID("V0." + name)), set: func(value uint16) {
				values[name] = value
				plc.SetStructure("V0", opcuatest.Structure{Type: 1, Encoding: 2, Members: current([]opcuatest.Member{
					{Name: "Level", Value: uint32(values["Level"]), Alias: 3}, {Name: "Heat", Value: uint32(values["Heat"])},
				})})
			}}
		}
		b.change = func() { current = edit }
	}
}

// faultyNode builds a gateway whose node V1 has a Bad value during the fault. Each response with that node then passes through corrupt.
func faultyNode(workers int, corrupt func(*ua.ReadResponse) ua.Response) func(*bench) {
	return func(b *bench) {
		plc := subscribedServer(b, opcuatest.Options{Workers: workers})
		var dead atomic.Bool
		plc.Intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
			response := execute()
			read, isRead := response.(*ua.ReadResponse)
			if !isRead || !dead.Load() {
				return response
			}
			asked := request.(*ua.ReadRequest).NodesToRead
			i := slices.IndexFunc(asked, func(n *ua.ReadValueID) bool { return n.NodeID.StringID() == "V1" })
			if i >= 0 {
				read.Results[i] = &ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: ua.StatusBadNoCommunication}
			}
			if i < 0 || opcuatest.IsSampling(request) {
				return response
			}
			return corrupt(read)
		})
		b.modules[0].tags[1].affected = "the server responds, but not for this node"
		b.change = func() { dead.Store(true) }
		b.repair = func() { dead.Store(false) }
	}
}

func respondsAfter(wait time.Duration) func(*ua.ReadResponse) ua.Response {
	return func(response *ua.ReadResponse) ua.Response {
		time.Sleep(wait)
		return response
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
