package opcua

import (
	"context"
	"fmt"
	"math"
	"slices"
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

// plant is a server with the variables V0, V1 and so on, and a device for it.
type plant struct {
	*opcuatest.Server
	t        *testing.T
	driver   *Driver
	device   *device
	channels []driver.Channel
	// subscribes counts the CreateSubscription requests.
	subscribes atomic.Int32
	corrupt    atomic.Pointer[opcuatest.Interceptor]
}

func inPlant(t *testing.T, variables int, options opcuatest.Options, test func(*testing.T, *plant)) {
	synctest.Test(t, func(t *testing.T) {
		p := &plant{t: t}
		options.Address = "127.0.0.1:0"
		for i := range variables {
			path := fmt.Sprint("V", i)
			options.Variables = append(options.Variables, opcuatest.Variable{Path: path, Value: int32(0), Writable: true})
			p.channels = append(p.channels, driver.Channel{Name: path, Address: opcuatest.NodeID(path)})
		}
		var err error
		p.Server, err = opcuatest.New(options)
		require.NoError(t, err)
		p.Intercept(p.respond)
		require.NoError(t, p.StartIn(&network))
		t.Cleanup(p.Stop)
		config := Config{Endpoint: p.Endpoint(), SecurityPolicy: PolicyNone}
		p.driver = testDriver(Options{TokenLifetime: 10 * time.Second})
		p.device = opened(t, p.driver, config)
		test(t, p)
	})
}

func (p *plant) respond(request ua.Request, execute func() ua.Response) ua.Response {
	if _, subscribes := request.(*ua.CreateSubscriptionRequest); subscribes {
		p.subscribes.Add(1)
	}
	if corrupt := p.corrupt.Load(); corrupt != nil {
		return (*corrupt)(request, execute)
	}
	return execute()
}

// Set changes a variable after all other events of this instant. Otherwise it would race with the server's sampling.
func (p *plant) Set(path string, value any) {
	synctest.Wait()
	p.Server.Set(path, value)
}

func (p *plant) intercept(corrupt opcuatest.Interceptor) { p.corrupt.Store(&corrupt) }

// onMessage passes each message to change. Only if that returns true, the message is sent.
func (p *plant) onMessage(change func(*ua.PublishResponse) bool) {
	p.intercept(func(_ ua.Request, execute func() ua.Response) ua.Response {
		response := execute()
		if message, ok := response.(*ua.PublishResponse); ok && !change(message) {
			return nil
		}
		return response
	})
}

func (p *plant) readAs(reader string, period time.Duration) []driver.Sample {
	samples, err := p.device.Read(driver.WithRead(p.t.Context(), driver.ReadOptions{
		Schedule: driver.Schedule{Reader: reader, Period: period},
	}), p.channels)
	require.NoError(p.t, err)
	return samples
}

// follow reads once a second, and returns the last samples.
func (p *plant) follow(seconds int) (samples []driver.Sample) {
	for range seconds {
		time.Sleep(time.Second)
		samples = p.readAs("unit", time.Second)
	}
	for i := range samples {
		// Tests compare whole samples.
		samples[i].Request = 0
		samples[i].Delay = 0
	}
	return samples
}

// stepThrough gives V0 each value for 150 ms.
func (p *plant) stepThrough(values ...int32) {
	for _, value := range values {
		p.Set("V0", value)
		time.Sleep(150 * time.Millisecond)
	}
}

func changesOf(sample driver.Sample) (values []int32) {
	for _, change := range sample.Changes.All() {
		values = append(values, change.Value.(int32))
	}
	return values
}

func notified(samples []driver.Sample) (n int) {
	for _, sample := range samples {
		if sample.Age > 0 {
			n++
		}
	}
	return n
}

// countNotified returns the number of channels that come from notifications. It needs several reads, because each compares some.
func (p *plant) countNotified(reader string, period time.Duration) int {
	seen := map[int]bool{}
	for range minRounds + 1 {
		for i, sample := range p.readAs(reader, period) {
			if sample.Age > 0 {
				seen[i] = true
			}
		}
	}
	return len(seen)
}

// Req: F-13
func TestEachReaderGetsAllChangesInOrder(t *testing.T) {
	inPlant(t, 2, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.SetLimits(opcuatest.Limits{FirstSequenceNumber: math.MaxUint32 - 2})
		p.channels = append(p.channels, p.channels[0])
		p.follow(3)
		p.readAs("other", time.Minute)
		for range 10 {
			p.stepThrough(1, 2, 0)
			samples := p.follow(1)
			assert.Equal(t, []int32{1, 2, 0}, changesOf(samples[0]))
			assert.Empty(t, samples[1].Changes)
			assert.Equal(t, samples[0].Changes, samples[2].Changes)
		}
		assert.Equal(t, slices.Repeat([]int32{1, 2, 0}, 10), changesOf(p.readAs("other", time.Minute)[0]))
		assert.EqualValues(t, 1, p.subscribes.Load(), "new tokens and the wrap of the sequence number are no failures")
	})
}

func TestFullQueueKeepsTheExtremes(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.follow(3)
		p.stepThrough(1000, -1000)
		for i := range int32(2 * maxChanges) {
			p.stepThrough(i)
		}
		changes := changesOf(p.follow(1)[0])
		require.Len(t, changes, maxChanges)
		assert.Equal(t, []int32{1000, -1000}, changes[:2])
		assert.True(t, slices.IsSorted(changes[1:]))
	})
}

// Req: F-12
func TestReadWithoutScheduleAsksTheServer(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.follow(3)
		require.Equal(t, 1, p.countNotified("unit", time.Second))
		require.NoError(t, p.device.Write(t.Context(), p.channels[0], 7))
		samples, err := p.device.Read(t.Context(), p.channels)
		require.NoError(t, err)
		assert.Equal(t, []driver.Sample{{Value: int32(7), Request: samples[0].Request, Delay: samples[0].Delay}}, samples)
	})
}

// Req: F-12
func TestLazyServerNeverGivesOldValueAsGood(t *testing.T) {
	for name, ctx := range map[string]context.Context{
		"once": context.Background(),
		"hold": driver.With(context.Background(), driver.Options{Hold: true}),
		"scheduled": driver.WithRead(context.Background(), driver.ReadOptions{
			Schedule: driver.Schedule{Reader: "unit", Period: time.Second},
		}),
		"fast": driver.WithRead(context.Background(), driver.ReadOptions{
			Schedule: driver.Schedule{Reader: "unit", Period: 100 * time.Millisecond},
		}),
	} {
		t.Run(name, func(t *testing.T) {
			inPlant(t, 1, opcuatest.Options{Lazy: true}, func(t *testing.T, p *plant) {
				// expect restarts the server with a new level, and returns the last sample.
				expect := func(level int32) (last driver.Sample) {
					p.Stop()
					synctest.Wait()
					p.Set("V0", level)
					require.NoError(t, p.StartIn(&network))
					for range 100 {
						samples, err := p.device.Read(ctx, p.channels)
						require.NoError(t, err)
						last = samples[0]
						for _, sample := range append(last.Changes.All(), last) {
							require.True(t, !sample.Status.Good() || sample.Value == level, "%+v", sample)
						}
						time.Sleep(100 * time.Millisecond)
					}
					return last
				}
				assert.True(t, expect(2500).Status.Good())
				assert.Contains(t, p.device.Quirks()[0].Evidence, "only for subscribers: ns=1;s=V0 went from 0 to 2500")
				response, err := p.device.Check(ctx)
				require.NoError(t, err)
				assert.True(t, response.NeedsSubscription)
				assert.True(t, expect(2600).Status.Good())

				p.SetLimits(opcuatest.Limits{Unsupported: true})
				assert.True(t, expect(2700).Status.Uncertain())
				assert.Contains(t, p.device.Quirks()[0].Evidence, "BadServiceUnsupported")
				p.SetLimits(opcuatest.Limits{Sampling: time.Minute})
				assert.True(t, expect(2800).Status.Uncertain())
			})
		})
	}
}

// Req: F-13
func TestLimitsOfTheServerAreRespected(t *testing.T) {
	const variables = 90
	for name, c := range map[string]struct {
		limits   opcuatest.Limits
		notified int
	}{
		"no subscriptions": {opcuatest.Limits{Unsupported: true}, 0},
		"few items":        {opcuatest.Limits{Items: 50}, 50},
		"small messages":   {opcuatest.Limits{ItemsPerCall: 3, NotificationsPerPublish: 7, QueueSize: 1}, variables},
		"slow sampling":    {opcuatest.Limits{Sampling: 5 * time.Second}, 0},
		"slow publishing":  {opcuatest.Limits{Publishing: 10 * time.Second}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inPlant(t, variables, opcuatest.Options{}, func(t *testing.T, p *plant) {
				p.SetLimits(c.limits)
				p.follow(6)
				for value := range int32(5) {
					for _, channel := range p.channels {
						p.Set(channel.Name, value)
					}
					samples := p.follow(1)
					assert.Equal(t, c.notified, p.countNotified("unit", time.Second))
					for _, sample := range samples {
						require.Equal(t, driver.StatusGood, sample.Status)
						require.Equal(t, value, sample.Value)
					}
				}
				assert.LessOrEqual(t, p.subscribes.Load(), int32(2))
			})
		})
	}
}

func TestRefusalIsShownAndTriedAgain(t *testing.T) {
	for name, limits := range map[string]opcuatest.Limits{"subscription": {Unsupported: true}, "item": {Items: 1}} {
		t.Run(name, func(t *testing.T) {
			inPlant(t, 2, opcuatest.Options{}, func(t *testing.T, p *plant) {
				p.SetLimits(limits)
				p.follow(3)
				assert.Less(t, p.countNotified("unit", time.Second), 2)
				assert.Contains(t, p.device.Quirks()[0].Evidence, "no value has changed")
				p.SetLimits(opcuatest.Limits{})
				for range 67 {
					assert.True(t, p.follow(1)[1].Status.Good())
				}
				assert.Equal(t, 2, p.countNotified("unit", time.Second))
				assert.Empty(t, p.device.Quirks())
			})
		})
	}
}

// Req: F-12
func TestMissingKeepAliveLeadsToReads(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.follow(3)
		p.onMessage(func(*ua.PublishResponse) bool { return false })
		p.Set("V0", int32(1))
		began := time.Now()
		for range 30 {
			sample := p.follow(1)[0]
			assert.Equal(t, driver.StatusGood, sample.Status)
			if sample.Value == int32(0) {
				assert.Greater(t, sample.Age, time.Since(began))
			}
		}
		assert.Empty(t, p.subscriptionProblem())
		assert.Equal(t, driver.Sample{Value: int32(1)}, p.follow(1)[0], "it is read")
	})
}

// Req: F-12
func TestBrokenSubscriptionIsReplaced(t *testing.T) {
	for name, corrupt := range map[string]func(*ua.PublishResponse){
		"gap": func(r *ua.PublishResponse) {
			r.NotificationMessage.SequenceNumber++
			r.NotificationMessage.NotificationData = nil
		},
		"status change": func(r *ua.PublishResponse) {
			change := &ua.StatusChangeNotification{Status: ua.StatusBadTimeout, DiagnosticInfo: &ua.DiagnosticInfo{}}
			r.NotificationMessage.NotificationData = []*ua.ExtensionObject{ua.NewExtensionObject(change)}
		},
		"no subscription":    func(r *ua.PublishResponse) { r.ResponseHeader.ServiceResult = ua.StatusBadNoSubscription },
		"no session":         func(r *ua.PublishResponse) { r.ResponseHeader.ServiceResult = ua.StatusBadSessionIDInvalid },
		"too many requests":  func(r *ua.PublishResponse) { r.ResponseHeader.ServiceResult = ua.StatusBadTooManyPublishRequests },
		"other subscription": func(r *ua.PublishResponse) { r.SubscriptionID += 100 },
		"unknown content":    func(r *ua.PublishResponse) { r.NotificationMessage.NotificationData[0] = ua.NewExtensionObject(nil) },
	} {
		t.Run(name, func(t *testing.T) {
			inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
				p.follow(3)
				var spoiled atomic.Bool
				p.onMessage(func(r *ua.PublishResponse) bool {
					if len(r.NotificationMessage.NotificationData) > 0 && !spoiled.Swap(true) {
						corrupt(r)
					}
					return true
				})
				p.Set("V0", int32(1))
				sample := p.follow(3)[0]
				assert.Equal(t, int32(1), sample.Value)
				assert.Equal(t, 1, p.countNotified("unit", time.Second))
				subscriptions, _ := p.Monitored()
				assert.Equal(t, 1, subscriptions)
			})
		})
	}
}

// Req: F-12
func TestUndecodableNotificationsLeadToReads(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.onMessage(func(r *ua.PublishResponse) bool {
			for _, data := range r.NotificationMessage.NotificationData {
				data.Value = &struct{}{}
			}
			return true
		})
		p.follow(3)
		for value := range int32(100) {
			p.Set("V0", value)
			require.Equal(t, driver.Sample{Value: value}, p.follow(1)[0])
		}
	})
}

// Req: F-13
func TestNotificationsMayPrecedeTheirItems(t *testing.T) {
	inPlant(t, 2, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
			response := execute()
			if _, creates := request.(*ua.CreateMonitoredItemsRequest); creates {
				time.Sleep(500 * time.Millisecond)
			}
			return response
		})
		all := p.channels
		for n := 1; n <= len(all); n++ {
			p.channels = all[:n]
			p.follow(4)
			assert.Equal(t, n, p.countNotified("unit", time.Second))
		}
	})
}

// Req: F-12
func TestPolledReaderGetsRequestedValuesAndChanges(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		ctx := driver.WithRead(t.Context(), driver.ReadOptions{
			Schedule: driver.Schedule{Reader: "unit", Period: time.Second, Polled: true},
		})
		_, err := p.device.Read(ctx, p.channels)
		require.NoError(t, err)
		time.Sleep(2 * time.Second)
		p.stepThrough(1, 0, 0, 0)
		p.Set("V0", int32(2))
		samples, err := p.device.Read(ctx, p.channels)
		require.NoError(t, err)
		assert.Equal(t, []int32{1, 0}, changesOf(samples[0]))
		assert.Equal(t, int32(2), samples[0].Value)
		assert.Zero(t, samples[0].Age)
	})
}

func TestServerThatDisconnectsSubscribersIsRead(t *testing.T) {
	for _, fatal := range []ua.Request{&ua.CreateSubscriptionRequest{}, &ua.CreateMonitoredItemsRequest{}, &ua.PublishRequest{}} {
		inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
			p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
				if ua.ServiceTypeID(request) == ua.ServiceTypeID(fatal) {
					p.Reset()
				}
				return execute()
			})
			p.follow(3)
			for range 100 {
				require.True(t, p.follow(1)[0].Status.Good(), "%T", fatal)
			}
			assert.Less(t, p.subscribes.Load(), int32(8))
		})
	}
}

// Req: F-13
func TestResumedSessionKeepsValuesAndChanges(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.SetLimits(opcuatest.Limits{Subscriptions: 1})
		p.follow(3)
		for range 3 {
			p.stepThrough(1, 0, 0, 0)
			p.Reset()
			sample := p.follow(1)[0]
			assert.Equal(t, driver.StatusGood, sample.Status)
			assert.Equal(t, []int32{1, 0}, changesOf(sample))
			p.follow(3)
			assert.Equal(t, 1, p.countNotified("unit", time.Second))
		}
	})
}

func TestItemsFollowTheirReaders(t *testing.T) {
	inPlant(t, 30, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.SetLimits(opcuatest.Limits{ItemsPerCall: 4})
		p.readAs("slow", 10*time.Second)
		time.Sleep(3 * time.Second)
		p.channels = p.channels[:1]
		for range 160 {
			p.readAs("fast", 500*time.Millisecond)
			time.Sleep(500 * time.Millisecond)
		}
		assert.Equal(t, 1, p.countNotified("fast", 500*time.Millisecond))
		_, items := p.Monitored()
		assert.Equal(t, 1, items)
		assert.EqualValues(t, 2, p.subscribes.Load(), "the second one publishes more often")
		time.Sleep(2 * keptFor)
		subscriptions, _ := p.Monitored()
		assert.Zero(t, subscriptions)
	})
}

// Req: F-12
func TestOnlyTheSuspectClearsTheEvidence(t *testing.T) {
	number := func(n int32) sample { return sample{variant: variant{typeID: ua.TypeIDInt32, value: n}} }
	suspect := &item{attribute: attribute{node: numeric(1)}}
	other := &item{attribute: attribute{node: numeric(2)}}
	e := evidence{items: 2}
	e.recordUnmonitored(suspect, number(0))
	e.recordFirst(suspect, number(2500))
	for _, it := range []*item{other, suspect} {
		assert.True(t, e.needsSubscription())
		e.recordUnmonitored(it, number(1))
		e.recordUnmonitored(it, number(2))
	}
	assert.False(t, e.needsSubscription())
}

func TestOverflowBitIsNoStatus(t *testing.T) {
	for status, want := range map[ua.StatusCode]ua.StatusCode{0x480: 0, 0x680: 0x600, 0x40900480: 0x40900000, 0x400: 0x400} {
		encoded, err := (&ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: status}).Encode()
		require.NoError(t, err)
		assert.Equal(t, want, notifiedValue(encoded).status)
	}
}

func TestFloodOfChangesNeedsBoundedMemory(t *testing.T) {
	inPlant(t, 300, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.follow(3)
		m := p.device.connection.monitor
		m.mu.Lock()
		defer m.mu.Unlock()
		for round := range maxChanges {
			text := fmt.Sprintf("%*d", maxNotified-10, round)
			encoded, err := (&ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant(text)}).Encode()
			require.NoError(t, err)
			for handle := range m.byHandle {
				m.notify(handle, encoded, time.Now())
			}
		}
		assert.InEpsilon(t, maxQueued, m.queued, 0.01)
	})
}

func TestNewTokenMayBeUsedBeforeItIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &channel{security: security{policy: PolicyNone, mode: ModeNone}, current: &token{id: 1}}
		pending := &renewal{done: make(chan struct{})}
		c.renewal.Store(pending)
		time.AfterFunc(time.Millisecond, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.current = &token{id: 2}
			close(pending.done)
		})
		_, err := c.unsealMSG([]byte{0, 0, 0, 0, 2, 0, 0, 0}, 'F')
		assert.NoError(t, err)
	})
}
