package opcua

import (
	"net"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uacp"
	"github.com/gopcua/opcua/uapolicy"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// encrypted returns a security in which both ends have the same certificate.
func encrypted(t *testing.T) security {
	application, err := ParseApplication(readIdentity(t))
	require.NoError(t, err)
	return security{policy: PolicyBasic256Sha256, mode: ModeSignAndEncrypt, local: application, remote: application.certificate}
}

// attacker is the server's end of a channel on a socket.
type attacker struct {
	*channel
	t *testing.T
}

// startAttacker accepts one connection, and calls attack with the client's OPN chunk. It returns the address.
func startAttacker(t *testing.T, attack func(a attacker, opening []byte)) string {
	listener, err := uacp.Listen(t.Context(), "opc.tcp://127.0.0.1:0", nil)
	require.NoError(t, err)
	a := attacker{t: t, channel: &channel{chunkSize: bufferSize, done: make(chan struct{})}}
	a.secure(encrypted(t))
	go func() {
		defer close(a.done)
		conn, err := listener.Accept(t.Context())
		if assert.NoError(t, err) {
			a.conn = conn
			attack(a, a.next())
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() {
		_ = listener.Close()
		<-a.done
	})
	return listener.Addr().String()
}

func (a attacker) secure(s security) {
	var err error
	a.security = s
	a.opening, err = s.asymmetric()
	assert.NoError(a.t, err)
}

// next returns the next chunk, or nil if the client has closed the connection.
func (a attacker) next() []byte {
	_, _, message, _ := readChunk(a.conn)
	return message
}

// reply ignores a closed connection, which is the right reaction to an attack.
func (a attacker) reply(kind string, requestID uint32, service any) {
	body := ua.NewBuffer(nil)
	body.WriteStruct(ua.NewFourByteNodeID(0, ua.ServiceTypeID(service)))
	body.WriteStruct(service)
	_ = a.send(kind, requestID, body.Bytes(), time.Now().Add(time.Minute))
}

func (a attacker) issueToken(nonce []byte) {
	issued := &ua.ChannelSecurityToken{RevisedLifetime: uint32(milliseconds(time.Hour))}
	a.reply("OPN", 1, &ua.OpenSecureChannelResponse{ResponseHeader: ok(), SecurityToken: issued, ServerNonce: nonce})
}

// requestForNone is a message that only a client may send.
func requestForNone() *ua.OpenSecureChannelRequest {
	return &ua.OpenSecureChannelRequest{
		RequestHeader:     &ua.RequestHeader{AuthenticationToken: ua.NewTwoByteNodeID(0)},
		SecurityMode:      ua.MessageSecurityModeNone,
		ClientNonce:       make([]byte, nonceSize),
		RequestedLifetime: uint32(milliseconds(time.Hour)),
	}
}

// respondWithRequest opens the channel, and responds to the first request with a request. It is encrypted, so no filter can see it.
func respondWithRequest(a attacker, opening []byte) {
	plain, err := a.unsealOPN(opening)
	assert.NoError(a.t, err)
	_, request, err := ua.DecodeService(plain[sequenceSize:])
	assert.NoError(a.t, err)
	nonce := make([]byte, nonceSize)
	keys, err := uapolicy.Symmetric(a.security.policy.uri(), nonce, request.(*ua.OpenSecureChannelRequest).ClientNonce)
	assert.NoError(a.t, err)
	a.current = &token{algorithm: keys}
	a.issueToken(nonce)
	a.next()
	a.reply("MSG", 2, requestForNone())
	a.next()
}

// startImpostor starts a server without the trusted key, which switches security off. overheard gets the client's first request.
func startImpostor(t *testing.T) (hostPort string, overheard <-chan string) {
	own, err := NewApplication("impostor", "urn:impostor", time.Now())
	require.NoError(t, err)
	requests := make(chan string, 1)
	return startAttacker(t, func(a attacker, _ []byte) {
		a.security.local = own
		a.secure(a.security)
		a.reply("OPN", 1, requestForNone())
		a.next()
		a.secure(security{policy: PolicyNone, mode: ModeNone})
		a.issueToken(nil)
		requests <- string(a.next())
	}), requests
}

// askEncrypted sends one request on an encrypted channel of the driver.
func askEncrypted(t *testing.T, hostPort string) error {
	o := opener{driver: testDriver(Options{}), config: Config{Timeout: time.Minute}, hostPort: hostPort, dial: new(net.Dialer).DialContext}
	_, err := o.endpoints(t.Context(), encrypted(t))
	return err
}

// Req: P-13 (a hostile device)
func TestRequestFromServerIsProtocolError(t *testing.T) {
	err := askEncrypted(t, startAttacker(t, respondWithRequest))
	assert.Equal(t, driver.ReasonProtocolError, driver.ReasonOf(err))
}

// Req: P-13, S-10
func TestImpostorGetsNoRequest(t *testing.T) {
	hostPort, overheard := startImpostor(t)
	assert.Equal(t, driver.ReasonCertificateUnusable, driver.ReasonOf(askEncrypted(t, hostPort)))
	assert.Empty(t, <-overheard)
}
