package opcua

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

// smallPLC has the times of a PLC without hardware for RSA.
var smallPLC = opcuatest.Handshake{Token: 2500 * time.Millisecond, Login: 4 * time.Second}

func (p *plant) session() *session {
	s, _, err := p.device.connection.acquire(p.t.Context())
	require.NoError(p.t, err)
	return s
}

// duringRenewal runs a test just after a slow renewal has begun. The connection must survive it.
func duringRenewal(t *testing.T, handshake opcuatest.Handshake, test func(*testing.T, *plant)) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		s := p.session()
		p.pollFor(3)
		p.SetHandshake(handshake)
		old := s.currentToken()
		time.Sleep(time.Until(old.renewAt) + time.Millisecond)
		test(t, p)
		time.Sleep(handshake.Token)
		require.NoError(t, s.failure())
		assert.NotSame(t, old, s.currentToken())
	})
}

// Req: F-15
func TestReadsAndWritesRideThroughSlowRenewal(t *testing.T) {
	for needed := 500 * time.Millisecond; needed < slowHandshake; needed += 500 * time.Millisecond {
		duringRenewal(t, opcuatest.Handshake{Token: needed}, func(t *testing.T, p *plant) {
			written := make(chan error)
			go func() { written <- p.device.Write(t.Context(), p.channels[0], int32(7)) }()
			assert.True(t, p.becomesGood(p.channels[0], time.Now().Add(needed+p.device.timeout)), needed)
			assert.NoError(t, <-written, needed)
		})
	}
}

// Req: F-15
func TestRenewalMayBeginAnywhereInVerifiedWrite(t *testing.T) {
	const latency = 10 * time.Millisecond
	for lead := -latency / 2; lead < 5*latency; lead += latency {
		inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
			renewAt := p.session().currentToken().renewAt
			p.Delay(latency)
			p.SetHandshake(smallPLC)
			time.Sleep(time.Until(renewAt) - lead)
			_, err := p.device.Identify(t.Context())
			require.NoError(t, err, lead)
			assert.NoError(t, p.device.Write(t.Context(), p.channels[0], int32(7)), lead)
		})
	}
}

// Req: F-15
func TestRenewalDelaysHoldOnlyInServer(t *testing.T) {
	for handshake, limit := range map[opcuatest.Handshake]time.Duration{
		{Token: smallPLC.Token, InBackground: true}: 0,
		smallPLC: smallPLC.Token,
	} {
		duringRenewal(t, handshake, func(t *testing.T, p *plant) {
			began := time.Now()
			require.NoError(t, p.device.Write(driver.With(t.Context(), driver.Options{Hold: true}), p.channels[0], int32(7)))
			assert.LessOrEqual(t, time.Since(began), limit)
			assert.Equal(t, int32(7), p.Value("V0"))
		})
	}
}

// Req: F-15
func TestHoldKeepsConnectionDuringSlowRenewal(t *testing.T) {
	for needed := 1500 * time.Millisecond; needed < slowHandshake; needed += time.Second {
		inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
			p.SetHandshake(opcuatest.Handshake{Token: needed})
			renewAt := p.session().currentToken().renewAt
			time.Sleep(time.Until(renewAt) + time.Millisecond)
			hold := driver.With(t.Context(), driver.Options{Hold: true})
			for p.device.Write(hold, p.channels[0], int32(7)) != nil {
				require.Less(t, time.Since(renewAt), needed)
			}
			assert.Equal(t, needed, time.Since(renewAt))
		})
	}
}

// Req: F-15
func TestWriteAbandonedDuringRenewalIsNeverSent(t *testing.T) {
	duringRenewal(t, smallPLC, func(t *testing.T, p *plant) {
		ctx, cancel := context.WithTimeout(t.Context(), smallPLC.Token*2/3)
		defer cancel()
		require.Error(t, p.device.Write(ctx, p.channels[0], int32(7)))
		time.Sleep(smallPLC.Token)
		assert.Equal(t, int32(0), p.Value("V0"))
	})
}

// Req: F-15
func TestSlowFirstLoginIsNoFault(t *testing.T) {
	for login := 100 * time.Millisecond; login < slowHandshake; login += 1300 * time.Millisecond {
		inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
			p.SetHandshake(opcuatest.Handshake{Token: smallPLC.Token, Login: login})
			p.driver.options.TokenLifetime = time.Hour
			began := time.Now()
			require.Equal(t, driver.ReasonTimeout, reasonOf(p.device))
			for reason := reasonOf(p.device); reason != ""; reason = reasonOf(p.device) {
				require.Equal(t, driver.ReasonNotMeasured, reason)
			}
			assert.Equal(t, smallPLC.Token+login, time.Since(began))
		})
	}
}

// Req: F-15
func TestServerThatBecomesSlowIsReachedAgain(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.session()
		p.SetHandshake(smallPLC)
		p.Reset()
		began := time.Now()
		for reason := reasonOf(p.device); reason != ""; reason = reasonOf(p.device) {
			require.NotEqual(t, driver.ReasonNotMeasured, reason, "a lost connection counts towards the fault time")
			require.Less(t, time.Since(began), 15*time.Second)
		}
	})
}

// Req: F-15
func TestLoginOfAnotherClientClosesNoConnection(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.SetHandshake(opcuatest.Handshake{Login: smallPLC.Login, BlocksAll: true})
		p.driver.options.TokenLifetime = time.Hour
		s := p.session()
		p.pollFor(3)
		reasonOf(opened(t, testDriver(Options{}), Config{Endpoint: p.Endpoint(), SecurityPolicy: PolicyNone}))
		assert.True(t, p.becomesGood(p.channels[0], time.Now().Add(smallPLC.Login)))
		assert.NoError(t, s.failure())
	})
}

// Req: P-16
func TestUnansweredRenewalEndsConnection(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		s := p.session()
		p.Blackhole(true)
		time.Sleep(time.Until(s.currentToken().renewAt))
		for began := time.Now(); s.failure() == nil; {
			require.Equal(t, driver.ReasonTimeout, reasonOf(p.device))
			require.LessOrEqual(t, time.Since(began), slowHandshake+p.device.timeout)
		}
	})
}

// Req: P-13
func TestShortTokensAreRenewedAtLimitedRate(t *testing.T) {
	for _, lifetime := range []time.Duration{time.Millisecond, time.Second} {
		inPlant(t, 1, opcuatest.Options{TokenLifetime: lifetime}, func(t *testing.T, p *plant) {
			s := p.session()
			before := s.requestID.Load()
			time.Sleep(10 * time.Second)
			assert.EqualValues(t, 13, s.requestID.Load()-before)
		})
	}
}

// Req: P-13
func TestRefusedRenewalResumesSessionOnNewChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refusals atomic.Int32
		f := newFixture(t)
		f.override = func(request any) any {
			if r, ok := request.(*ua.OpenSecureChannelRequest); ok && r.RequestType == ua.SecurityTokenRequestTypeRenew {
				refusals.Add(1)
				return fault(ua.StatusBadOutOfMemory)
			}
			return nil
		}
		dev := opened(t, testDriver(Options{TokenLifetime: 10 * time.Second}), f.serve().plain())
		require.Empty(t, reasonOf(dev))
		time.Sleep(10 * time.Second)
		assert.Empty(t, reasonOf(dev))
		assert.EqualValues(t, 1, refusals.Load())
		assert.EqualValues(t, 2, f.accepted.Load())
		assert.EqualValues(t, 1, f.created.Load())
	})
}
