package devices

import (
	"slices"
	"sync"
	"time"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

// otherMachine is the URI of a namespace whose nodes have the same names as the points.
const otherMachine = "urn:fieldplane:other-machine"

// uaServer has a variable for each point. The nodes of the other machine show the last value that either machine got.
type uaServer struct {
	*opcuatest.Server

	device *Device

	mu       sync.Mutex
	identity identity
}

func newOPCUA(d *Device) (*uaServer, error) {
	options := opcuatest.Options{Address: d.anyPort(), TokenLifetime: d.options.TokenLifetime}
	for point := range d.options.Points {
		options.Variables = append(options.Variables, opcuatest.Variable{Path: symbol(point), Value: d.typed(point, 0), Writable: true})
	}
	server, err := opcuatest.New(options)
	if err != nil {
		return nil, err
	}
	s := &uaServer{Server: server, device: d}
	server.Intercept(s.respond)
	return s, nil
}

func (s *uaServer) spec(maxConnections *int32) v1alpha1.IOModuleSpec {
	return v1alpha1.IOModuleSpec{
		Protocol: v1alpha1.ProtocolOPCUA,
		OPCUA: &v1alpha1.OPCUAConnection{
			Endpoint:       s.Endpoint(),
			SecurityPolicy: v1alpha1.OPCUASecurityPolicyNone,
			SecurityMode:   v1alpha1.OPCUASecurityModeNone,
			MaxConnections: maxConnections,
		},
	}
}

func (s *uaServer) address(point int) string {
	if s.device.options.ByIndex {
		return "ns=1;s=" + symbol(point)
	}
	return opcuatest.NodeID(symbol(point))
}

func (s *uaServer) setUnresponsive(on bool)      { s.Blackhole(on) }
func (s *uaServer) setDelay(delay time.Duration) { s.Delay(delay) }
func (s *uaServer) limitConnections(n int)       { s.MaxClients(n) }

// DelayHandshake sets the times that an OPC UA server needs for a security token and for a login.
func (d *Device) DelayHandshake(token, login time.Duration) {
	d.simulator.(*uaServer).SetHandshake(opcuatest.Handshake{Token: token, Login: login})
}

func (s *uaServer) setIdentity(i identity) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.identity = i
}

func (s *uaServer) namespaces() []string {
	s.device.mu.Lock()
	defer s.device.mu.Unlock()
	uris := []string{"http://opcfoundation.org/UA/", opcuatest.Namespace, otherMachine}
	if s.device.reordered {
		slices.Reverse(uris[1:])
	}
	return uris
}

// redirect changes the node of either machine to the simulator's variable. It returns the URI of the node's namespace.
func (s *uaServer) redirect(node *ua.NodeID) string {
	uris := s.namespaces()
	index := int(node.Namespace())
	if index == 0 || index >= len(uris) {
		return ""
	}
	_ = node.SetNamespace(1) // Only nodes of namespace 0 can have no index.
	return uris[index]
}

func (s *uaServer) respond(request ua.Request, execute func() ua.Response) ua.Response {
	switch r := request.(type) {
	case *ua.ReadRequest:
		return s.read(r, execute)
	case *ua.WriteRequest:
		return s.write(r, execute)
	case *ua.BrowseRequest:
		for _, item := range r.NodesToBrowse {
			s.redirect(item.NodeID)
		}
	}
	return execute()
}

func (s *uaServer) read(request *ua.ReadRequest, execute func() ua.Response) ua.Response {
	var uris []string
	for _, item := range request.NodesToRead {
		uris = append(uris, s.redirect(item.NodeID))
	}
	response := execute()
	reply, ok := response.(*ua.ReadResponse)
	if !ok {
		return response
	}
	for i, item := range request.NodesToRead {
		if item.AttributeID != ua.AttributeIDValue || reply.Results[i].Status != ua.StatusOK {
			continue
		}
		if uris[i] != opcuatest.Namespace {
			s.describe(item.NodeID, reply.Results[i])
			continue
		}
		point, _ := s.device.pointOf(item.NodeID.StringID())
		switch value, quirk := s.device.read(point); quirk {
		case IgnoreReads:
			return nil
		case FailReads:
			reply.Results[i] = &ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: ua.StatusBadDeviceFailure}
		case ServeReads:
			reply.Results[i].Value = ua.MustVariant(s.device.typed(point, value))
		}
	}
	return reply
}

// describe replaces the result for the nodes that describe the server.
func (s *uaServer) describe(node *ua.NodeID, result *ua.DataValue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch node.IntID() {
	case id.Server_NamespaceArray:
		result.Value = ua.MustVariant(s.namespaces())
	case id.Server_ServerStatus_State:
		states := map[Mode]ua.ServerState{Running: ua.ServerStateRunning, Stopped: ua.ServerStateSuspended, Faulted: ua.ServerStateFailed}
		result.Value = ua.MustVariant(int32(states[s.identity.mode]))
	case id.Server_ServerStatus_BuildInfo_ProductName:
		result.Value = ua.MustVariant(s.identity.productName())
	case id.Server_ServerStatus_BuildInfo_SoftwareVersion:
		result.Value = ua.MustVariant(s.identity.revision())
	}
}

func (s *uaServer) write(request *ua.WriteRequest, execute func() ua.Response) ua.Response {
	var uris []string
	for _, item := range request.NodesToWrite {
		uris = append(uris, s.redirect(item.NodeID))
	}
	response := execute()
	reply, ok := response.(*ua.WriteResponse)
	if !ok {
		return response
	}
	for i, item := range request.NodesToWrite {
		if reply.Results[i] != ua.StatusOK {
			continue
		}
		point, _ := s.device.pointOf(item.NodeID.StringID())
		value := number(item.Value.Value.Value())
		if uris[i] == otherMachine {
			s.device.misdirect(point, value)
			continue
		}
		switch s.device.write(point, value) {
		case IgnoreWrites:
			return nil
		case RefuseWrites:
			reply.Results[i] = ua.StatusBadOutOfRange
		case ShortReply:
			reply.Results = reply.Results[:i]
			return reply
		}
	}
	return reply
}

func (d *Device) misdirect(point int, value float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.log(Entry{Kind: Misdirected, Point: point, Requested: value})
}
