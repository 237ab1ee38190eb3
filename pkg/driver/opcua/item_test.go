package opcua

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

func (p *plant) subscriptionProblem() string {
	response, err := p.device.Check(p.t.Context())
	require.NoError(p.t, err)
	return response.SubscriptionProblem
}

// sampleAs replaces what the monitored items see. Reads still get the true values.
func (p *plant) sampleAs(replace func(value *ua.DataValue) *ua.DataValue) {
	p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
		response := execute()
		if opcuatest.IsSampling(request) {
			results := response.(*ua.ReadResponse).Results
			results[0] = replace(results[0])
		}
		return response
	})
}

func dataValue(value any) *ua.DataValue {
	return &ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant(value)}
}

// Req: F-12
func TestStaleItemOfAlternatingValueIsRead(t *testing.T) {
	for offset := range minRounds {
		inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
			p.follow(5 + offset)
			p.SilenceItems(func(string) bool { return true })
			for second := range int32(30) {
				p.Set("V0", second%2)
				if sample := p.follow(1)[0]; second > 2*minRounds {
					require.Equal(t, driver.Sample{Value: second % 2}, sample, "%d s", second)
				}
			}
		})
	}
}

// Req: F-12
func TestStaleItemEndsTheTrust(t *testing.T) {
	random := rand.New(rand.NewPCG(56, 4))
	for range 8 {
		inPlant(t, 1+random.IntN(20), opcuatest.Options{}, func(t *testing.T, p *plant) {
			unresponsive := random.IntN(len(p.channels))
			name := p.channels[unresponsive].Name
			p.follow(3 + random.IntN(10))
			p.SilenceItems(func(path string) bool { return path == name })
			p.Set(name, int32(95))
			p.follow(minRounds - 1)
			for range 5 {
				require.Equal(t, driver.Sample{Value: int32(95)}, p.follow(1)[unresponsive])
			}
			const remedy = "Set spec.opcua.subscriptions: Disabled"
			assert.Contains(t, p.subscriptionProblem(), remedy)
			assert.Contains(t, p.device.Quirks()[0].Evidence, p.channels[unresponsive].Address)
			assert.Equal(t, remedy, p.device.Quirks()[0].Remedy)
			p.Reset()
			p.follow(10)
			assert.Zero(t, p.countNotified("unit", time.Second), "also in the next session")
		})
	}
}

// Req: F-12, F-13
func TestComparisonsHaveBoundedCostAndDelay(t *testing.T) {
	const rounds = 5
	inPlant(t, (rounds+1)*comparedPerSecond, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.SetLimits(opcuatest.Limits{Sampling: 500 * time.Millisecond})
		p.follow(8)
		compared := map[int]bool{}
		for range rounds {
			samples := p.follow(1)
			assert.InEpsilon(t, comparedPerSecond, len(samples)-notified(samples), 0.25)
			for i, sample := range samples {
				compared[i] = compared[i] || sample.Age == 0
			}
		}
		for i := range p.channels {
			require.True(t, compared[i], i)
		}
		active := p.channels[:2*rounds]
		for _, channel := range active {
			p.Set(channel.Name, int32(1))
		}
		p.follow(1)
		p.SilenceItems(func(string) bool { return true })
		for _, channel := range active {
			p.Set(channel.Name, int32(2))
		}
		for _, sample := range p.follow(minRounds)[:len(active)] {
			assert.Equal(t, int32(2), sample.Value, "a value that has stopped changing does not wait for its turn")
		}
	})
}

// Req: F-13
func TestLateNotificationIsNoMiss(t *testing.T) {
	for name, disturb := range map[string]func(*plant, int32){
		"slow link": func(p *plant, value int32) {
			p.onMessage(func(*ua.PublishResponse) bool {
				time.Sleep(2 * time.Second)
				return true
			})
			p.Set("V0", value)
		},
		"slow server": func(p *plant, value int32) {
			sampledAt := time.Now().Add(maxNotifyDelay - 200*time.Millisecond)
			p.sampleAs(func(sampled *ua.DataValue) *ua.DataValue {
				if time.Now().Before(sampledAt) {
					return dataValue(value - 1)
				}
				return sampled
			})
			p.Set("V0", value)
		},
		"peak between two samples": func(p *plant, value int32) {
			p.sampleAs(func(*ua.DataValue) *ua.DataValue { return dataValue(int32(0)) })
			p.Set("V0", value)
			p.pollFor(1)
			p.Set("V0", int32(0))
		},
		"NaN": func(p *plant, _ int32) { p.Set("V0", math.NaN()) },
		"lost device of a gateway": func(p *plant, value int32) {
			p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
				response := execute()
				if r, ok := request.(*ua.ReadRequest); ok && !opcuatest.IsSampling(r) && r.NodesToRead[0].NodeID.Namespace() != 0 {
					lost := &ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: ua.StatusBadNoCommunication}
					response.(*ua.ReadResponse).Results[0] = lost
				}
				return response
			})
			p.pollFor(5)
			p.corrupt.Store(nil)
			time.AfterFunc(990*time.Millisecond, func() { p.Set("V0", value) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
				p.pollFor(3)
				for value := range int32(5) {
					time.Sleep(time.Duration(value) * 230 * time.Millisecond)
					disturb(p, value+1)
					p.pollFor(6)
					require.Empty(t, p.subscriptionProblem())
				}
			})
		})
	}
}

// Req: F-13
func TestChangeJustBeforeEachReadIsNoMiss(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		// A read has the time of its request, and a notification the earlier time of the change.
		began := time.Now()
		p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
			response := execute()
			if read, ok := response.(*ua.ReadResponse); ok {
				stamped := &ua.DataValue{Value: read.Results[0].Value, Status: read.Results[0].Status, SourceTimestamp: time.Now()}
				if opcuatest.IsSampling(request) {
					stamped.SourceTimestamp = began
				}
				stamped.UpdateMask()
				read.Results[0] = stamped
			}
			return response
		})
		for value := range int32(5) {
			time.Sleep(5 * time.Second)
			p.Set("V0", value)
			_, err := p.poll()
			require.NoError(t, err)
		}
		assert.Empty(t, p.subscriptionProblem())
	})
}

// Req: F-12
func TestDeviceWithoutSubscriptionsSharesTheSession(t *testing.T) {
	for _, lazy := range []bool{false, true} {
		inPlant(t, 2, opcuatest.Options{Lazy: lazy}, func(t *testing.T, p *plant) {
			config := Config{Endpoint: p.Endpoint(), SecurityPolicy: PolicyNone, WithoutSubscriptions: true}
			polling := &plant{t: t, channels: p.channels, device: opened(t, p.driver, config)}
			require.Same(t, p.device.connection, polling.device.connection)
			p.Set("V0", int32(2500))
			assert.Equal(t, driver.StatusGood, polling.follow(1)[0].Status)
			polling.follow(10)
			assert.Zero(t, p.subscribes.Load())

			p.channels = p.channels[:1]
			p.follow(5)
			_, items := p.Monitored()
			assert.Equal(t, 1, items)
			assert.Equal(t, 1, p.countNotified("unit", time.Second))
			assert.Zero(t, polling.countNotified("unit", time.Second))
			assert.Equal(t, lazy, polling.follow(1)[1].Status.Uncertain())
			assert.Equal(t, lazy, len(polling.device.Quirks()) > 0)
		})
	}
}
