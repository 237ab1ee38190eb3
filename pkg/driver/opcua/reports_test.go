package opcua

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	uaid "github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

// These tests imitate the servers in public bug reports about other clients.

// tap shows each sent chunk to onSend, and lets onReceive change each received one. Both get the data after the first 8 bytes.
type tap struct {
	net.Conn
	onSend, onReceive func(kind string, message []byte)
	received          bytes.Buffer
}

func (c *tap) Write(chunk []byte) (int, error) {
	if c.onSend != nil {
		c.onSend(string(chunk[:3]), chunk[8:])
	}
	return c.Conn.Write(chunk)
}

func (c *tap) Read(data []byte) (int, error) {
	if c.received.Len() == 0 {
		kind, final, message, err := readAny(c.Conn)
		if err != nil {
			return 0, err
		}
		if c.onReceive != nil {
			c.onReceive(kind, message)
		}
		c.received.Write(appendPrefix(nil, kind, final, 8+len(message)))
		c.received.Write(message)
	}
	return c.received.Read(data)
}

func (c tap) dial(ctx context.Context, protocol, address string) (_ net.Conn, err error) {
	c.Conn, err = network.Dial(ctx, protocol, address)
	return &c, err
}

// staysConnected checks the device for a minute, with tokens for 10 s.
func staysConnected(t *testing.T, f *fixture) {
	dev := opened(t, testDriver(Options{TokenLifetime: 10 * time.Second}), f.serve().plain())
	for range 60 {
		require.Empty(t, reasonOf(dev))
		time.Sleep(time.Second)
	}
	synctest.Wait()
	assert.EqualValues(t, 1, f.accepted.Load())
	assert.EqualValues(t, 9, f.tokens.Load())
}

// After a renewal, the driver still accepts replies with the previous security token.
//
// Req: P-13; python-opcua#910
func TestRepliesMayUsePreviousToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.corrupt = func(stage string, reply []byte) []byte {
			if stage == "Read" {
				reply[headerSize] = byte(max(1, f.tokens.Load()-1))
			}
			return reply
		}
		staysConnected(t, f)
	})
}

// The security token is renewed in time, even if the server's clock is wrong by an hour.
//
// Req: P-13; node-opcua#1349
func TestRenewalIgnoresServerClock(t *testing.T) {
	for _, offset := range []time.Duration{-time.Hour, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			f.override = func(request any) any {
				r, opens := request.(*ua.OpenSecureChannelRequest)
				if !opens {
					return nil
				}
				header := ok()
				header.Timestamp = time.Now().Add(offset)
				return &ua.OpenSecureChannelResponse{ResponseHeader: header, SecurityToken: &ua.ChannelSecurityToken{
					ChannelID: fixtureChannel, TokenID: uint32(f.tokens.Load()),
					CreatedAt: header.Timestamp, RevisedLifetime: r.RequestedLifetime,
				}}
			}
			staysConnected(t, f)
		})
	}
}

// The request for a new security token has the ID of the open channel.
//
// Req: P-13; plc4x#1732
func TestRenewalNamesItsChannel(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		named := make(chan uint32, 2)
		p.driver.dial = tap{onSend: func(kind string, message []byte) {
			if kind == "OPN" {
				named <- binary.LittleEndian.Uint32(message)
			}
		}}.dial
		s := p.session()
		assert.Zero(t, <-named)
		assert.Equal(t, s.id.Load(), <-named)
	})
}

// The driver decodes notifications that state -1 as their length.
//
// Req: F-13; UA-.NETStandard#2866 (Siemens Comfort Panel)
func TestNotificationsMayLackTheirLength(t *testing.T) {
	inPlant(t, 2, opcuatest.Options{}, func(t *testing.T, p *plant) {
		encoding, err := ua.NewFourByteNodeID(0, uaid.DataChangeNotification_Encoding_DefaultBinary).Encode()
		require.NoError(t, err)
		p.driver.dial = tap{onReceive: func(_ string, message []byte) {
			if _, length, found := bytes.Cut(message, append(encoding, ua.ExtensionObjectBinary)); found {
				copy(length, []byte{255, 255, 255, 255})
			}
		}}.dial
		p.follow(3)
		p.stepThrough(1, 2, 3)
		sample := p.follow(1)[0]
		assert.Equal(t, int32(3), sample.Value)
		assert.Equal(t, []int32{1, 2, 3}, changesOf(sample))
		assert.EqualValues(t, 1, p.subscribes.Load())
	})
}

// The driver accepts chunks that are larger than the server has announced.
//
// Req: P-13; LibUA#191
func TestChunksMayExceedAgreedSize(t *testing.T) {
	long := strings.Repeat("x", 60_000)
	options := opcuatest.Options{Variables: []opcuatest.Variable{{Path: "Text", Value: long}}}
	inPlant(t, 1, options, func(t *testing.T, p *plant) {
		p.driver.dial = tap{onReceive: func(kind string, message []byte) {
			const sendBufferSizeAt = 8
			if kind == "ACK" {
				binary.LittleEndian.PutUint32(message[sendBufferSizeAt:], minBufferSize)
			}
		}}.dial
		samples, err := p.device.Read(t.Context(), append(p.channels, driver.Channel{Address: opcuatest.NodeID("Text")}))
		require.NoError(t, err)
		assert.True(t, samples[0].Status.Good())
	})
}

// If the server has forgotten the session, a write opens a new one and succeeds.
//
// Req: P-16; python-opcua#800
func TestExpiredSessionFailsNoWrite(t *testing.T) {
	for _, status := range []ua.StatusCode{ua.StatusBadSessionIDInvalid, ua.StatusBadSessionNotActivated} {
		inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
			expired := p.session().authentication.String()
			p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
				if request.Header().AuthenticationToken.String() == expired {
					return fault(status)
				}
				return execute()
			})
			require.NoError(t, p.device.Write(t.Context(), p.channels[0], int32(7)), status)
			assert.Equal(t, int32(7), p.Value("V0"))
		})
	}
}

// asUser opens a device with policy None, a pinned certificate and the password "secret".
func (p *plant) asUser(allowInsecure bool) *device {
	credentials := map[string][]byte{
		"password":                 []byte("secret"),
		"password" + BindingSuffix: []byte(p.Endpoint()),
		"application":              readIdentity(p.t),
	}
	d := testDriver(Options{ApplicationKey: "application", Credentials: func(key string) ([]byte, error) { return credentials[key], nil }})
	return opened(p.t, d, Config{
		Endpoint: p.Endpoint(), SecurityPolicy: PolicyNone, TrustedThumbprint: opcuatest.Thumbprint,
		Identity: UserName, UserName: "probe", CredentialsKey: "password", AllowInsecureAuth: allowInsecure,
	})
}

// A failed login closes its session, so that the server does not run out of sessions.
//
// Req: P-13; node-opcua#1162
func TestWrongPasswordLeavesNoSession(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{Users: map[string]string{"probe": "changed"}}, func(t *testing.T, p *plant) {
		sessions := 0
		p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
			switch request.(type) {
			case *ua.CreateSessionRequest:
				sessions++
			case *ua.CloseSessionRequest:
				sessions--
			}
			return execute()
		})
		dev := p.asUser(true)
		for range 30 {
			require.Equal(t, driver.ReasonCredentialsRejected, reasonOf(dev))
			synctest.Wait()
			require.Zero(t, sessions)
			time.Sleep(time.Second)
		}
	})
}

// If the endpoint without security shows no certificate, that of another endpoint encrypts the password.
//
// Req: P-13; LibUA#97 (CODESYS)
func TestPasswordUsesCertificateOfAnotherEndpoint(t *testing.T) {
	options := opcuatest.Options{Users: map[string]string{"probe": "secret"}, EncryptPasswords: true, HideCertificate: true}
	inPlant(t, 1, options, func(t *testing.T, p *plant) {
		_, err := p.asUser(false).Check(t.Context())
		assert.NoError(t, err)
	})
}

// The driver can log in to a server that accepts passwords only with Basic128Rsa15, also if its nonce is short.
//
// Req: P-13; plc4x#2154, UA-.NETStandard#1189 (SINUMERIK)
func TestLoginWithBasic128Rsa15AndShortNonce(t *testing.T) {
	server, err := ParseApplication(readIdentity(t))
	require.NoError(t, err)
	for _, nonce := range [][]byte{make([]byte, nonceSize), make([]byte, nonceSize/2)} {
		inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
			accepted := &ua.UserTokenPolicy{
				PolicyID: "siemens", TokenType: ua.UserTokenTypeUserName, SecurityPolicyURI: ua.SecurityPolicyURIBasic128Rsa15,
			}
			sent := make(chan *ua.UserNameIdentityToken, 1)
			p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
				if login, ok := request.(*ua.ActivateSessionRequest); ok {
					sent <- login.UserIdentityToken.Value.(*ua.UserNameIdentityToken)
					// The simulator cannot decrypt this policy.
					login.UserIdentityToken = nil
				}
				response := execute()
				if created, ok := response.(*ua.CreateSessionResponse); ok {
					created.ServerNonce = nonce
					created.ServerEndpoints[0].UserIdentityTokens[0] = accepted
				}
				return response
			})
			require.Empty(t, reasonOf(p.asUser(true)))
			user := <-sent
			assert.Equal(t, accepted.PolicyID, user.PolicyID)
			assert.Equal(t, "http://www.w3.org/2001/04/xmlenc#rsa-1_5", user.EncryptionAlgorithm)
			plain, err := server.key.Decrypt(nil, user.Password, nil)
			require.NoError(t, err)
			assert.Equal(t, slices.Concat([]byte("secret"), nonce), plain[4:])
		})
	}
}

// Req: P-13 (KEPServerEX closes the connection at the acknowledgement of a message that it does not keep)
func TestOnlyKeptMessagesAreAcknowledged(t *testing.T) {
	queues := map[string]func(uint32) bool{
		"keeps none": nil,
		"keeps all":  func(uint32) bool { return true },
		"keeps some": func(sequence uint32) bool { return sequence%3 == 0 },
	}
	lists := map[string]func(listed, previous []uint32, sequence uint32) []uint32{
		"exact list": func(listed, _ []uint32, _ uint32) []uint32 { return listed },
		"list without the new message": func(listed, _ []uint32, sequence uint32) []uint32 {
			return slices.DeleteFunc(slices.Clone(listed), func(n uint32) bool { return n == sequence })
		},
		"list with acknowledged messages": func(listed, previous []uint32, _ uint32) []uint32 { return slices.Concat(previous, listed) },
		"list with the next message":      func(listed, _ []uint32, sequence uint32) []uint32 { return append(listed, sequence+1) },
	}
	for queue, retains := range queues {
		for name, list := range lists {
			t.Run(queue+", "+name, func(t *testing.T) {
				inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
					p.SetLimits(opcuatest.Limits{Retains: retains, StrictAcknowledgements: true, FirstSequenceNumber: math.MaxUint32 - 2})
					var kept atomic.Pointer[[]uint32]
					kept.Store(new([]uint32))
					p.onMessage(func(m *ua.PublishResponse) bool {
						listed := m.AvailableSequenceNumbers
						m.AvailableSequenceNumbers = list(listed, *kept.Swap(&listed), m.NotificationMessage.SequenceNumber)
						return true
					})
					p.follow(3)
					for range 10 {
						p.stepThrough(1, 2, 0)
						assert.Equal(t, []int32{1, 2, 0}, changesOf(p.follow(1)[0]))
					}
					p.follow(10)
					assert.EqualValues(t, 1, p.subscribes.Load())
					assert.Empty(t, *kept.Load(), "the server still keeps messages")
				})
			})
		}
	}
}
