package opcua

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
)

// Req: P-13 (one connection per device)
func TestModulesShareSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t).serve()
		d := testDriver(Options{})
		first := opened(t, d, f.plain())
		second := opened(t, d, f.plain())
		for range 5 {
			for _, dev := range []*device{first, second} {
				require.Empty(t, reasonOf(dev))
			}
		}
		n := f.accepted.Load()
		s := f.sessions.Load()
		assert.EqualValues(t, 1, n, "want 1 and 1")
		assert.EqualValues(t, 1, s)
		_ = first.Close()
		assert.Empty(t, reasonOf(second), "after the first device closed")
		_ = second.Close()
		assert.EqualValues(t, 1, f.closed.Load(), "want 1 and 0")
		assert.Zero(t, d.Sessions())
	})
}

// Req: P-13
func TestServerState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t).serve()
		dev := opened(t, testDriver(Options{}), f.plain())
		for state, want := range map[int32]struct {
			failure bool
			reason  driver.Reason
			health  driver.Health
		}{
			0:  {false, "", driver.HealthNormal},
			1:  {true, driver.ReasonServerNotRunning, ""},
			2:  {false, driver.ReasonServerNotRunning, driver.HealthFailure},
			3:  {false, driver.ReasonServerNotRunning, driver.HealthFunctionCheck},
			4:  {true, driver.ReasonServerNotRunning, ""},
			5:  {false, driver.ReasonServerNotRunning, driver.HealthFunctionCheck},
			6:  {false, driver.ReasonServerNotRunning, driver.HealthFailure},
			7:  {false, driver.ReasonServerNotRunning, driver.HealthNormal},
			8:  {true, driver.ReasonProtocolError, ""},
			-1: {true, driver.ReasonProtocolError, ""},
		} {
			f.state.Store(state)
			response, err := dev.Check(t.Context())
			switch {
			case want.failure != (err != nil):
				t.Errorf("state %d: %+v, %v", state, response, err)
			case err != nil && driver.ReasonOf(err) != want.reason:
				t.Errorf("state %d: %v", state, err)
			case err == nil && (response.Reason != want.reason || response.Health != want.health):
				t.Errorf("state %d: %+v", state, response)
			}
		}
	})
}

// Req: P-13
func TestReadIdentifyAndWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		var wrote any
		f.override = func(request any) any {
			if w, ok := request.(*ua.WriteRequest); ok {
				wrote = w.NodesToWrite[0].Value.Value.Value()
			}
			return nil
		}
		f.serve()
		dev := opened(t, testDriver(Options{}), f.plain())
		id, err := dev.Identify(t.Context())
		require.NoError(t, err)
		assert.Equal(t, driver.Identity{Vendor: "text i=2263", Product: "text i=2261", Revision: "text i=2264"}, id)
		v := driver.Channel{Name: "v", Address: "nsu=urn:plant;s=v"}
		for want, channel := range map[any]driver.Channel{
			float32(1.5): v,
			float64(1.5): {Name: "v", Address: "ns=2;s=v", DataType: driver.Float64},
			"1.5":        {Name: "v", Address: "ns=2;s=v", DataType: driver.String},
		} {
			got, err := drivertest.ReadOne(t.Context(), dev, channel)
			require.NoError(t, err)
			assert.Equal(t, want, got)
		}
		for name, channel := range map[string]driver.Channel{
			"missing node":          {Name: "x", Address: "ns=2;s=x"},
			"missing namespace":     {Name: "x", Address: "nsu=urn:other;s=v"},
			"wrong type":            {Name: "x", Address: "ns=2;s=v", DataType: driver.Int16},
			"value other than bool": {Name: "x", Address: "ns=2;s=v", DataType: driver.Bool},
		} {
			_, err := drivertest.ReadOne(t.Context(), dev, channel)
			failure, ok := err.(*driver.Error)
			require.True(t, ok, name)
			assert.True(t, failure.Responded, name)
			assert.Equal(t, driver.ReasonConfigurationError, failure.Reason, name)
			assert.ErrorContains(t, err, `channel "x"`, name)
		}
		require.NoError(t, dev.Write(t.Context(), v, float64(2.5)))
		assert.Equal(t, float32(2.5), wrote)
		err = dev.Write(t.Context(), v, "text")
		assert.Equal(t, driver.ReasonConfigurationError, driver.ReasonOf(err), "write of a text")
	})
}

// Req: P-16; telegraf#18787 (thousands of new sessions)
func TestLostConnectionResumesSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t).serve()
		dev := opened(t, testDriver(Options{}), f.plain())
		for i := range int32(5) {
			require.Empty(t, reasonOf(dev), "after %d resets", i)
			require.Equal(t, i+1, f.sessions.Load(), i)
			f.hangUp()
		}
		assert.EqualValues(t, 1, f.created.Load())
	})
}

// Req: P-13
func TestForgottenSessionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.override = func(request any) any {
			if _, ok := request.(*ua.ActivateSessionRequest); ok && f.sessions.Load() == 2 && f.created.Load() == 1 {
				return fault(ua.StatusBadSessionIDInvalid)
			}
			if r, ok := request.(*ua.ReadRequest); ok && f.created.Load() == 1 && r.NodesToRead[0].NodeID.IntID() == nodeServerState {
				return fault(ua.StatusBadSessionIDInvalid)
			}
			return nil
		}
		f.serve()
		dev := opened(t, testDriver(Options{}), f.plain())
		// The first check opened the session, so it does not try again. The second one finds that the session is lost.
		assert.Equal(t, driver.ReasonConnectionLost, reasonOf(dev), "first check")
		assert.Empty(t, reasonOf(dev), "second check: want no reason and 2")
		assert.EqualValues(t, 2, f.created.Load(), "second check")
	})
}

func fault(status ua.StatusCode) *ua.ServiceFault {
	header := ok()
	header.ServiceResult = status
	return &ua.ServiceFault{ResponseHeader: header}
}

// Each refusal of a session has its reason, and some refusals delay the next attempt.
//
// Req: P-13; plc4x#1589
func TestRefusedSessions(t *testing.T) {
	for _, c := range []struct {
		name   string
		stage  any
		status ua.StatusCode
		want   driver.Reason
		waits  bool
	}{
		{"no session left", &ua.CreateSessionRequest{}, ua.StatusBadTooManySessions, driver.ReasonTooManySessions, true},
		{"an unknown user", &ua.ActivateSessionRequest{}, ua.StatusBadIdentityTokenRejected, driver.ReasonCredentialsRejected, true},
		{"a wrong password", &ua.ActivateSessionRequest{}, ua.StatusBadUserAccessDenied, driver.ReasonCredentialsRejected, true},
		{"a certificate that is not trusted", &ua.CreateSessionRequest{}, ua.StatusBadCertificateUntrusted,
			driver.ReasonClientCertificateRejected, true},
		{"another policy", &ua.OpenSecureChannelRequest{}, ua.StatusBadSecurityPolicyRejected, driver.ReasonSecurityModeRejected, true},
		{"a server that shuts down", &ua.CreateSessionRequest{}, ua.StatusBadShutdown, driver.ReasonServerNotRunning, false},
		{"a server that fails", &ua.CreateSessionRequest{}, ua.StatusBadInternalError, driver.ReasonDeviceFailure, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.override = func(request any) any {
					if sameType(request, c.stage) {
						return fault(c.status)
					}
					return nil
				}
				f.serve()
				dev := opened(t, testDriver(Options{}), f.plain())
				for range 3 {
					_, err := dev.Check(t.Context())
					failure, ok := err.(*driver.Error)
					require.True(t, ok, err)
					assert.Equal(t, c.want, failure.Reason)
					assert.False(t, failure.Responded)
				}
				assert.Equal(t, f.accepted.Load() == 1, c.waits)
			})
		})
	}
}

func sameType(a, b any) bool {
	switch a.(type) {
	case *ua.OpenSecureChannelRequest:
		_, ok := b.(*ua.OpenSecureChannelRequest)
		return ok
	case *ua.CreateSessionRequest:
		_, ok := b.(*ua.CreateSessionRequest)
		return ok
	case *ua.ActivateSessionRequest:
		_, ok := b.(*ua.ActivateSessionRequest)
		return ok
	}
	return false
}

// Req: P-13 (a changed credential is used without a new pod)
func TestChangedCredentialReplacesSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		var got string
		password := "first"
		f.override = func(request any) any {
			if r, ok := request.(*ua.ActivateSessionRequest); ok {
				token := r.UserIdentityToken.Value.(*ua.UserNameIdentityToken)
				got = string(token.Password)
				if got == "wrong" {
					return fault(ua.StatusBadUserAccessDenied)
				}
			}
			return nil
		}
		f.serve()
		config := f.plain()
		config.Identity = UserName
		config.UserName = "u"
		config.CredentialsKey = "k"
		config.AllowInsecureAuth = true
		d := testDriver(Options{Credentials: func(key string) ([]byte, error) {
			if key == "k"+BindingSuffix {
				return []byte(f.endpoint()), nil
			}
			return []byte(password), nil
		}})
		dev := opened(t, d, config)
		change := func(to string) {
			// The credentials are checked once a second.
			dev.connection.mu.Lock()
			password = to
			dev.connection.checkedAt = time.Time{}
			dev.connection.mu.Unlock()
		}
		require.Empty(t, reasonOf(dev))
		require.Equal(t, "first", got)
		change("second\n")
		require.Empty(t, reasonOf(dev))
		require.Equal(t, "second", got)
		require.EqualValues(t, 2, f.sessions.Load())
		change("wrong")
		require.Equal(t, driver.ReasonCredentialsRejected, reasonOf(dev))
		// The refusal is still valid, but a new password is tried at once.
		change("third")
		require.Empty(t, reasonOf(dev))
		require.Equal(t, "third", got)
	})
}

// Req: P-13
func TestTokenRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t).serve()
		dev := opened(t, testDriver(Options{TokenLifetime: 200 * time.Millisecond}), f.plain())
		for range 20 {
			require.Empty(t, reasonOf(dev))
			time.Sleep(20 * time.Millisecond)
		}
		assert.GreaterOrEqual(t, f.tokens.Load(), int32(3), "want at least 3 and 1")
		assert.EqualValues(t, 1, f.sessions.Load())
	})
}

// Req: P-16 (request timeout 1 s, every driver)
func TestCallsEndInTime(t *testing.T) {
	for _, stage := range []string{"HEL", "OPN", "CreateSession", "ActivateSession", "Read"} {
		t.Run("silent after "+stage, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.corrupt = func(at string, reply []byte) []byte {
					if at == stage {
						return nil
					}
					return reply
				}
				f.serve()
				dev := opened(t, testDriver(Options{}), shortTimeout(f.plain()))
				var slowest time.Duration
				for began := time.Now(); time.Since(began) < 3*slowHandshake; {
					started := time.Now()
					_, err := dev.Check(t.Context())
					slowest = max(slowest, time.Since(started))
					require.Error(t, err)
					mayStillLogIn := started.After(began) && started.Sub(began) <= slowHandshake
					if stage == "HEL" || !mayStillLogIn {
						assert.Equal(t, driver.ReasonTimeout, driver.ReasonOf(err))
					}
				}
				assert.LessOrEqual(t, slowest, 400*time.Millisecond, "want at most 400 ms")
			})
		})
	}
	t.Run("connection refused", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			listener, err := network.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			address := listener.Addr().String()
			_ = listener.Close()
			dev := opened(t, testDriver(Options{}), Config{Endpoint: "opc.tcp://" + address, SecurityPolicy: PolicyNone})
			assert.Equal(t, driver.ReasonRefused, reasonOf(dev))
		})
	})
}

// Req: P-16; gopcua#828 (state Connected after a cable cut)
func TestUnresponsiveServerRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		unresponsive := make(chan struct{}, 1)
		f.corrupt = func(_ string, reply []byte) []byte {
			if len(unresponsive) > 0 {
				return nil
			}
			return reply
		}
		f.serve()
		dev := opened(t, testDriver(Options{}), shortTimeout(f.plain()))
		require.Empty(t, reasonOf(dev))
		unresponsive <- struct{}{}
		for range 3 {
			assert.Equal(t, driver.ReasonTimeout, reasonOf(dev), "silent server")
		}
		<-unresponsive
		back := time.Now()
		for reasonOf(dev) != "" {
			require.LessOrEqual(t, time.Since(back), time.Minute)
		}
		assert.EqualValues(t, 1, f.created.Load())
	})
}

func TestCancelledCallDoesNotAffectOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.corrupt = func(at string, reply []byte) []byte {
			if at == "Write" {
				return nil
			}
			return reply
		}
		f.serve()
		config := f.plain()
		config.Timeout = time.Minute
		dev := opened(t, testDriver(Options{}), config)
		require.Empty(t, reasonOf(dev))
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(50*time.Millisecond, cancel)
		started := time.Now()
		assert.Error(t, dev.Write(ctx, driver.Channel{Address: "ns=2;s=v"}, float32(1)))
		assert.LessOrEqual(t, time.Since(started), 30*time.Second)
		assert.Empty(t, reasonOf(dev), "want no reason and 1")
		assert.EqualValues(t, 1, f.sessions.Load())
	})
}

// Req: P-13; akri#624 (an advertised host name that does not resolve)
func TestServerAdvertisesAnotherHost(t *testing.T) {
	for _, c := range []struct {
		name, advertised, says string
	}{
		{"empty", "", ""},
		{"no URL", "plc", ""},
		{"itself", "opc.tcp://HOST", ""},
		{"itself with a path", "opc.tcp://HOST/plant", ""},
		{"another host", "opc.tcp://plc.invalid:4840/plant",
			"the server advertises the address plc.invalid:4840, but its endpoint is 127.0.0.1:"},
		{"another port", "opc.tcp://127.0.0.1:1", "address 127.0.0.1:1,"},
		{"a host that would act on a terminal", "opc.tcp://plc\u202e.invalid", "address plc.invalid:4840,"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.advertise = strings.ReplaceAll(c.advertised, "HOST", f.listener.Addr().String())
				f.serve()
				response, err := opened(t, testDriver(Options{}), f.plain()).Check(t.Context())
				require.NoError(t, err)
				require.Empty(t, response.Reason)
				require.Equal(t, driver.HealthNormal, response.Health)
				assert.Contains(t, response.Message, c.says)
				assert.Equal(t, c.says == "", response.Message == "")
			})
		})
	}
}
