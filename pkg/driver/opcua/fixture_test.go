package opcua

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

// network connects the clients and servers of these tests in memory, so that synctest controls their timeouts.
var network testnet.Network

// fixtureChannel is the ID of each secure channel of a fixture.
const fixtureChannel = 77

// fixture is a server without security. It supports only what a session needs, and tests can change its replies. The interoperability tests
// use real servers, but those do not send invalid replies.
type fixture struct {
	listener net.Listener
	serving  sync.WaitGroup

	// corrupt changes a reply. If it returns nil, nothing is sent. stage is the type of the request, or "HEL".
	corrupt func(stage string, reply []byte) []byte
	// override optionally handles requests instead of the fixture.
	override func(request any) any
	// advertise is the URL that the server returns as its own.
	advertise      string
	applicationURI string
	// state is the state that the server reports.
	state atomic.Int32

	accepted, created, sessions, closed, tokens, requests atomic.Int32

	mu    sync.Mutex
	conns map[net.Conn]struct{}
}

func newFixture(t testing.TB) *fixture {
	t.Helper()
	listener, err := network.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	f := &fixture{listener: listener, conns: map[net.Conn]struct{}{}}
	t.Cleanup(func() {
		_ = f.listener.Close()
		f.hangUp()
		f.serving.Wait()
	})
	return f
}

// serve starts the server. Tests must change the fixture before.
func (f *fixture) serve() *fixture {
	f.serving.Go(func() {
		for {
			conn, err := f.listener.Accept()
			if err != nil {
				return
			}
			f.accepted.Add(1)
			f.mu.Lock()
			f.conns[conn] = struct{}{}
			f.mu.Unlock()
			f.serving.Go(func() {
				defer func() {
					f.mu.Lock()
					delete(f.conns, conn)
					f.mu.Unlock()
					_ = conn.Close()
				}()
				f.talk(conn)
			})
		}
	})
	return f
}

// hangUp resets all connections.
func (f *fixture) hangUp() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for conn := range f.conns {
		testnet.Reset(conn)
	}
}

func (f *fixture) endpoint() string { return "opc.tcp://" + f.listener.Addr().String() }

func (f *fixture) send(conn net.Conn, stage string, reply []byte) bool {
	if f.corrupt != nil {
		reply = f.corrupt(stage, reply)
	}
	if reply == nil {
		return true
	}
	_, err := conn.Write(reply)
	return err == nil
}

func (f *fixture) talk(conn net.Conn) {
	token := uint32(0)
	sequence := uint32(50)
	for {
		kind, _, message, err := readAny(conn)
		if err != nil {
			return
		}
		if kind == "HEL" {
			reply := appendPrefix(nil, "ACK", 'F', 28)
			for _, v := range [...]uint32{0, 8192, 8192, 0, 0} {
				reply = binary.LittleEndian.AppendUint32(reply, v)
			}
			if !f.send(conn, "HEL", reply) {
				return
			}
			continue
		}
		if kind == "CLO" {
			return
		}
		d := decoder{b: message}
		d.u32()
		var header []byte
		if kind == "OPN" {
			d.bytes()
			d.bytes()
			d.bytes()
			header = binary.LittleEndian.AppendUint32(header, fixtureChannel)
			header = binary.LittleEndian.AppendUint32(header, uint32(len(PolicyNone.uri())))
			header = append(header, PolicyNone.uri()...)
			header = append(header, 255, 255, 255, 255, 255, 255, 255, 255)
		} else {
			used := d.u32()
			header = binary.LittleEndian.AppendUint32(header, fixtureChannel)
			header = binary.LittleEndian.AppendUint32(header, used)
		}
		d.u32()
		id := d.u32()
		_, request, err := ua.DecodeService(d.b)
		if err != nil {
			return
		}
		f.requests.Add(1)
		var reply any
		stage := "?"
		switch r := request.(type) {
		case *ua.OpenSecureChannelRequest:
			token++
			f.tokens.Add(1)
			stage = "OPN"
			reply = &ua.OpenSecureChannelResponse{ResponseHeader: ok(), SecurityToken: &ua.ChannelSecurityToken{
				ChannelID: fixtureChannel, TokenID: token, RevisedLifetime: r.RequestedLifetime}}
		case *ua.CreateSessionRequest:
			f.created.Add(1)
			stage = "CreateSession"
			reply = &ua.CreateSessionResponse{ResponseHeader: ok(), SessionID: ua.NewNumericNodeID(1, 5),
				AuthenticationToken: ua.NewStringNodeID(1, "token"), ServerNonce: make([]byte, 32), ServerSignature: &ua.SignatureData{},
				ServerEndpoints: []*ua.EndpointDescription{{
					Server: &ua.ApplicationDescription{
						ApplicationName: ua.NewLocalizedText("f"), ApplicationURI: f.applicationURI,
					},
					SecurityMode:      ua.MessageSecurityModeNone,
					SecurityPolicyURI: PolicyNone.uri(), TransportProfileURI: transportProfile, EndpointURL: f.advertise,
					UserIdentityTokens: []*ua.UserTokenPolicy{
						{PolicyID: "anyone", TokenType: ua.UserTokenTypeAnonymous},
						{PolicyID: "named", TokenType: ua.UserTokenTypeUserName},
					},
				}}}
		case *ua.ActivateSessionRequest:
			f.sessions.Add(1)
			stage = "ActivateSession"
			reply = &ua.ActivateSessionResponse{ResponseHeader: ok(), ServerNonce: make([]byte, 32)}
		case *ua.CloseSessionRequest:
			f.closed.Add(1)
			stage = "CloseSession"
			reply = &ua.CloseSessionResponse{ResponseHeader: ok()}
		case *ua.ReadRequest:
			stage = "Read"
			results := make([]*ua.DataValue, len(r.NodesToRead))
			for i, n := range r.NodesToRead {
				results[i] = f.value(n)
			}
			reply = &ua.ReadResponse{ResponseHeader: ok(), Results: results}
		case *ua.BrowseRequest:
			stage = "Browse"
			results := make([]*ua.BrowseResult, len(r.NodesToBrowse))
			for i := range results {
				results[i] = &ua.BrowseResult{}
			}
			reply = &ua.BrowseResponse{ResponseHeader: ok(), Results: results}
		case *ua.WriteRequest:
			stage = "Write"
			reply = &ua.WriteResponse{ResponseHeader: ok(), Results: make([]ua.StatusCode, len(r.NodesToWrite))}
		}
		if f.override != nil {
			if other := f.override(request); other != nil {
				reply = other
			}
		}
		if reply == nil {
			reply = &ua.ServiceFault{
				ResponseHeader: &ua.ResponseHeader{
					ServiceResult:      ua.StatusBadServiceUnsupported,
					ServiceDiagnostics: &ua.DiagnosticInfo{},
					AdditionalHeader:   ua.NewExtensionObject(nil),
				},
			}
		}
		body, err := ua.Encode(reply)
		if err != nil {
			panic(err)
		}
		typeID, err := ua.NewFourByteExpandedNodeID(0, ua.ServiceTypeID(reply)).Encode()
		if err != nil {
			panic(err)
		}
		sequence++
		var chunk []byte
		chunk = append(chunk, header...)
		chunk = binary.LittleEndian.AppendUint32(chunk, sequence)
		chunk = binary.LittleEndian.AppendUint32(chunk, id)
		chunk = append(append(chunk, typeID...), body...)
		if !f.send(conn, stage, append(appendPrefix(nil, kind, 'F', 8+len(chunk)), chunk...)) {
			return
		}
	}
}

// value returns the fixture's value for a read.
func (f *fixture) value(n *ua.ReadValueID) *ua.DataValue {
	switch n.NodeID.String() {
	case "i=2255":
		return &ua.DataValue{
			EncodingMask: ua.DataValueValue, Value: ua.MustVariant([]string{"http://opcfoundation.org/UA/", "urn:f", "urn:plant"}),
		}
	case "i=2259":
		return &ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant(f.state.Load())}
	case "i=2261", "i=2263", "i=2264":
		return &ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant("text " + n.NodeID.String())}
	case "ns=2;s=v":
		if n.AttributeID == ua.AttributeIDDataType {
			return &ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant(ua.NewNumericNodeID(0, 10))}
		}
		return &ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant(float32(1.5))}
	}
	return &ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: ua.StatusBadNodeIDUnknown}
}

func ok() *ua.ResponseHeader {
	return &ua.ResponseHeader{Timestamp: time.Now(), ServiceDiagnostics: &ua.DiagnosticInfo{}, AdditionalHeader: ua.NewExtensionObject(nil)}
}

// readAny reads a chunk of any type.
func readAny(r io.Reader) (kind string, final byte, message []byte, err error) {
	var header [8]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return "", 0, nil, err
	}
	message = make([]byte, binary.LittleEndian.Uint32(header[4:])-8)
	_, err = io.ReadFull(r, message)
	return string(header[:3]), header[3], message, err
}

// plain returns a configuration without security and with a short timeout.
func (f *fixture) plain() Config {
	return Config{Endpoint: f.endpoint(), SecurityPolicy: PolicyNone, Timeout: 5 * time.Second}
}

// shortTimeout returns the configuration for tests with unresponsive servers.
func shortTimeout(config Config) Config {
	config.Timeout = 250 * time.Millisecond
	return config
}

func testDriver(options Options) *Driver {
	return New(network.Dial, driver.NewConnectLimit(20), options)
}

// opened opens a device and closes it at the end of the test.
func opened(t testing.TB, d *Driver, c Config) *device {
	t.Helper()
	dev, err := d.Open(c)
	require.NoError(t, err)
	t.Cleanup(func() { _ = dev.Close() })
	return dev.(*device)
}

// reasonOf returns the reason of a check's error or result.
func reasonOf(dev *device) driver.Reason {
	response, err := dev.Check(context.Background())
	if err != nil {
		return driver.ReasonOf(err)
	}
	return response.Reason
}
