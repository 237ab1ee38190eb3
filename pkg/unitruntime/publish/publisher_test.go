package publish

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// Req: R-02
func TestValuesOfEachTypeArrive(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.settings.Tags = []string{"pump/*"}
		s.start("pump/value", "tank/level")
		assert.Equal(t, v1alpha1.ReasonBrokerConnected, s.reason())
		for _, raw := range []any{
			int8(-1), int64(math.MinInt64), uint32(math.MaxUint32), uint64(math.MaxUint64), float32(0.1), -1.5e300, true, false,
			"", "a \"b\"\\\n\x00°", strings.Repeat("\x01", 1024),
		} {
			s.set("pump/value", raw)
			after(2 * batchPeriod)
			assert.Equal(t, strings.TrimSpace(fmt.Sprint(raw, " Good")), s.history.Current("pump/value"))
		}
		s.change("pump/value", func(c *values.Change) {
			c.Value = valueOf(t, "\xff")
			c.Unit = "°C"
		})
		after(2 * batchPeriod)
		assert.Equal(t, "\uFFFD Good °C", s.history.Current("pump/value"))
		assert.Empty(t, s.history.Of("tank/level"))
	})
}

// Req: R-02
func TestDeadbandNeverHidesDriftOrQuality(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.settings.Deadbands = []v1alpha1.Deadband{{Tags: "tank/exact"}, {Tags: "tank/*", Absolute: 0.1}}
		s.start("tank/exact", "tank/level")
		for _, number := range []float64{20, 20.05, 20.1, 20.15, 20.1, 20.2, 20.04} {
			s.set("tank/exact", number)
			s.set("tank/level", number)
			after(time.Second)
		}
		assert.Len(t, s.texts("tank/exact"), 8)
		assert.Equal(t, []string{"0", "20", "20.15", "20.04"}, s.texts("tank/level"))
		s.setStatus("tank/level", driver.StatusUncertainLastUsableValue)
		after(time.Second)
		assert.Equal(t, "20.04 Uncertain", s.history.Current("tank/level"))
		s.setStatus("tank/level", driver.StatusBadSensorFailure)
		after(time.Second)
		assert.Equal(t, "<nil> Bad", s.history.Current("tank/level"))

		s.set("tank/level", 20.0)
		s.set("tank/level", 20.01)
		s.settings.Deadbands = nil
		s.apply("tank/exact", "tank/level")
		after(time.Second)
		assert.Equal(t, "20.01 Good", s.history.Current("tank/level"), "without the deadband")
	})
}

// Req: R-02
func TestStateIsUncertainWithoutTheServer(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.start()
		assert.Equal(t, "Running Good", s.history.Current("State"))
		s.setUnit(func(u *outputs.UnitStatus) {
			*u = outputs.UnitStatus{State: isa88.Holding, HeldLocally: true, IsActiveRuntime: true}
		})
		after(time.Second)
		assert.Equal(t, "Holding Uncertain", s.history.Current("State"))
		assert.Equal(t, "true Good", s.history.Current("HeldByRuntime"))
	})
}

// Req: E-05
func TestSafeStateIsPublishedWithoutNotification(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.start()
		for _, safe := range []string{"Unknown", "True", "False", ""} {
			// Readings get too old without any event.
			s.with(func() { s.unit.SafeState = safe })
			after(checkPeriod + batchPeriod)
			assert.Equal(t, strings.TrimSpace(safe+" Good"), s.history.Current("SafeState"))
			if s.settings.Format == v1alpha1.PublishJSON {
				assert.Contains(t, s.consumer.State(), `"safeState":"`+safe+`"`)
			}
		}
	})
}

// Req: E-05
func TestSafeStateEndsWithItsRuntime(t *testing.T) {
	for name, end := range map[string]func(*site){
		"stop":        func(s *site) { s.Stop() },
		"replacement": func(s *site) { s.setUnit(func(u *outputs.UnitStatus) { u.IsActiveRuntime = false }) },
		"lost socket": func(s *site) { s.with(func() { _ = s.sockets[0].Close() }) },
	} {
		t.Run(name, func(t *testing.T) {
			inBothFormats(t, func(t *testing.T, s *site) {
				s.setUnit(func(u *outputs.UnitStatus) { u.SafeState = "True" })
				s.start()
				require.Equal(t, "True Good", s.history.Current("SafeState"))
				end(s)
				after(firstPause / 2)
				if s.settings.Format == v1alpha1.PublishJSON {
					assert.JSONEq(t, `{"online":false}`, s.consumer.State())
				} else {
					assert.NotEmpty(t, s.history.Of("NDEATH"))
				}
			})
		})
	}
}

// Req: R-02
func TestJSONServesLateSubscribers(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.settings.Format = v1alpha1.PublishJSON
		s.start("pump/speed")
		assert.JSONEq(t, `{"online":true,"state":"Running","mode":"Automatic","heldByRuntime":false,"safeState":"","stopFailed":false,`+
			`"alarmCount":0,`+
			`"quality":"Good","time":946684800100}`,
			s.consumer.State())
		for range 3 {
			s.consumer.TakeKinds()
			after(time.Minute)
			assert.Contains(t, s.consumer.TakeKinds(), "values/pump")
		}
		s.Stop()
		after(0)
		assert.JSONEq(t, `{"online":false}`, s.consumer.State())
	})
}

// All values arrive after a link has dropped its packets for ten minutes without an error.
//
// Req: R-02 (node-red-contrib-mqtt-sparkplug-plus#76: "connected" with the cable pulled)
//
//test:extended
func TestBlackholeOfTenMinutesLosesNothing(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		tags := manyTags(10, testkit.Cases(10, 100))
		const seconds = 20 + 600
		indexes := map[string]int{}
		for i, tag := range tags {
			indexes[tag] = i
		}
		arrived := make([][seconds + 1]bool, len(tags))
		replayed := map[int64]int{}
		s.consumer = mqtttest.NewConsumer(t, func(v mqtttest.Value) {
			if index, isTag := indexes[v.Tag]; isTag {
				number, _ := strconv.Atoi(fmt.Sprint(v.Value))
				arrived[index][number] = true
			}
			if v.Historical {
				replayed[time.Now().Unix()]++
			}
		})
		s.start(tags...)
		s.count(tags, 1, 10, time.Second)
		s.broker.Cut(true)
		s.count(tags, 11, 25, time.Second)
		assert.Equal(t, v1alpha1.ReasonBrokerUnreachable, s.reason())
		s.count(tags, 26, 610, time.Second)
		s.broker.Cut(false)
		s.count(tags, 611, seconds, time.Second)
		after(90 * time.Second)

		assert.Equal(t, v1alpha1.ReasonBrokerConnected, s.reason())
		for index, tag := range tags {
			require.Equal(t, -1, slices.Index(arrived[index][:], false), "a lost value of %s", tag)
		}
		total := 0
		for _, count := range replayed {
			total += count
			assert.LessOrEqual(t, count, 30_000, "values in one second of the replay")
		}
		assert.GreaterOrEqual(t, total, 600*len(tags))
		assert.Zero(t, s.recorder.counts().Dropped)
	})
}

// A full queue drops its oldest values, and leaves no hole in the sequence numbers.
//
// Req: R-02 (smartme_mqtt#92: a full queue left a hole in seq). The consumer checks each seq.
//
//test:extended
func TestOverflowDropsOldestAndKeepsSequence(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.settings.QueueSize = "1Mi"
		tags := manyTags(10, 100)
		s.start(tags...)
		s.broker.Cut(true)
		s.count(tags, 1, 200, 100*time.Millisecond)
		assert.LessOrEqual(t, s.recorder.counts().Bytes, 1<<20)
		assert.Contains(t, s.Status().Message, "the oldest values are dropped")
		s.broker.Cut(false)
		after(30 * time.Second)
		assert.Equal(t, v1alpha1.ReasonQueueFull, s.reason())
		after(time.Minute)
		assert.Equal(t, v1alpha1.ReasonBrokerConnected, s.reason())

		lost := 0
		for _, tag := range tags {
			texts := s.texts(tag)[1:]
			require.Equal(t, numbers(201-len(texts), 200), texts)
			lost += 200 - len(texts)
		}
		assert.Positive(t, lost)
		assert.EqualValues(t, lost, s.recorder.counts().Dropped)
		assert.Greater(t, len(s.consumer.TakeKinds()), 256, "seq must wrap")
	})
}

// Req: R-02
func TestDroppedCountChangesOnceAMinute(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.settings.QueueSize = "1Mi"
		s.consumer = mqtttest.NewConsumer(t, func(mqtttest.Value) {})
		s.start("pump/text")
		shown := func() (count int64) {
			_, text, _ := strings.Cut(s.Status().Message, "at least ")
			_, _ = fmt.Sscan(text, &count)
			return count
		}
		for outage := range 2 {
			earlier := s.recorder.counts().Dropped
			s.broker.Cut(true)
			var changedAt []time.Time
			for second := range 300 {
				before := shown()
				for i := range 40 {
					s.set("pump/text", fmt.Sprintf("%500d%500d", second, i))
				}
				after(time.Second)
				if shown() != before {
					changedAt = append(changedAt, time.Now())
				}
			}
			require.Len(t, changedAt, 5, "outage %d", outage)
			for i := range changedAt[1:] {
				assert.GreaterOrEqual(t, changedAt[i+1].Sub(changedAt[i]), time.Minute)
			}
			after(5 * time.Minute)
			assert.Equal(t, s.recorder.counts().Dropped-earlier, shown(), "the count stays until the outage ends")
			s.broker.Cut(false)
			after(5 * time.Minute)
			assert.Equal(t, v1alpha1.ReasonBrokerConnected, s.reason())
			assert.Zero(t, shown())
		}
	})
}

// Req: R-02
func TestDroppedLastChangeIsNotMissed(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.settings.QueueSize = "1Mi"
		s.consumer = mqtttest.NewConsumer(t, func(v mqtttest.Value) {
			if v.Tag == "tank/level" {
				s.history.Add(v)
			}
		})
		s.start("pump/text", "tank/level")
		s.set("tank/level", int16(7))
		for i := range 2000 {
			s.set("pump/text", fmt.Sprintf("%1000d", i))
		}
		after(2 * rebirthPause)
		assert.Equal(t, "7 Good", s.history.Current("tank/level"))
	})
}

// Req: R-02
func TestGeneratedFaultsAndEditsLoseNothing(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inBothFormats(t, func(t *testing.T, s *site) {
				r := rand.New(rand.NewPCG(seed, 0))
				tags := manyTags(3, 2)
				s.start(tags...)
				want := map[string][]string{}
				for _, tag := range tags {
					want[tag] = []string{"0"}
				}
				for step := 1; step < 300; step++ {
					tag := tags[r.IntN(len(tags))]
					switch r.IntN(20) {
					case 0:
						s.broker.Cut(r.IntN(3) == 0)
					case 1:
						s.broker.DropClients()
					case 2:
						s.broker.Publish(commandTopic, mqtttest.Command(rebirthMetric, true), false)
					case 3:
						s.apply(append(slices.Clone(tags), fmt.Sprintf("module-%d/new-%d", r.IntN(5), r.IntN(2)))...)
					case 4, 5, 6, 7, 8, 9:
						s.setStatus(tag, driver.StatusBadNoCommunication)
						want[tag] = append(want[tag], "<nil>")
					default:
						s.set(tag, []any{int32(step), int32(step), int32(step), float64(step)}[r.IntN(4)])
						want[tag] = append(want[tag], fmt.Sprint(step))
					}
					after([]time.Duration{1, 1, 100, 3000}[r.IntN(4)] * time.Millisecond)
				}
				s.broker.Cut(false)
				after(time.Minute)
				for _, tag := range tags {
					assert.Subset(t, s.texts(tag), want[tag], tag)
					assert.Equal(t, want[tag][len(want[tag])-1], strings.Fields(s.history.Current(tag))[0], tag)
				}
				assert.Zero(t, s.recorder.counts().Queued)
			})
		})
	}
}

// Req: R-02
func TestEditsCauseOnlyNecessaryBirthsAndConnections(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.settings.Tags = []string{"pump/*"}
		s.start("pump/speed")
		effect := func(tags ...string) []string {
			s.consumer.TakeKinds()
			s.apply(tags...)
			after(time.Second)
			return s.consumer.TakeKinds()
		}
		s.settings.QueueSize = "2Mi"
		s.settings.Deadbands = []v1alpha1.Deadband{{Tags: "*", Absolute: 1}}
		assert.Empty(t, effect("agitator/speed", "pump/speed"))
		assert.Equal(t, []string{"NBIRTH", "DBIRTH/pump", "DDATA/pump"}, effect("pump/current", "pump/speed"))
		assert.Equal(t, 1, s.dials())

		s.set("pump/current", int16(7))
		assert.Equal(t, []string{"NBIRTH", "DBIRTH/pump"}, effect("pump/speed"))
		assert.EqualValues(t, 1, s.recorder.counts().Discarded)
		s.settings.Format = v1alpha1.PublishJSON
		assert.Equal(t, []string{"NDEATH", "NDEATH", "state", "values", "values/pump", "history/pump"}, effect("pump/new", "pump/speed"),
			"the previous target must not get the new tag")
		s.settings.Broker = ""
		assert.Equal(t, []string{"state"}, effect("pump/speed"))
		assert.Nil(t, s.Status())
		assert.Zero(t, s.network.Open())
	})
}

// Req: R-02
func TestMessagesFitTheLimitsOfTheBroker(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.serve(mqtttest.Options{Limits: packets.Properties{MaximumPacketSize: new(uint32(8192)), ReceiveMaximum: new(uint16(1))}})
		tags := manyTags(1, 100)
		s.apply(tags...)
		after(time.Second)
		s.count(tags, 1, 50, time.Millisecond)
		after(time.Second)
		assert.Equal(t, numbers(0, 50), s.texts(tags[99]))
		assert.Equal(t, 1, s.dials())

		s.apply(manyTags(1, 1000)...)
		after(time.Minute)
		if s.settings.Format == v1alpha1.PublishJSON {
			assert.Equal(t, "0 Good", s.history.Current("module-0/tag-999"))
		} else {
			assert.Equal(t, v1alpha1.ReasonBrokerRefused, s.reason(), "a birth cannot be split")
		}
	})
}

// Req: R-02
func TestSwitchoverHasOneSessionAndNoLoss(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.start("pump/speed")
		next := s.newNode()
		next.settings = s.settings
		next.setUnit(func(u *outputs.UnitStatus) { u.IsActiveRuntime = false })
		next.apply("pump/speed")
		count := func(first, last int) {
			for number := first; number <= last; number++ {
				s.set("pump/speed", int16(number))
				next.set("pump/speed", int16(number))
				after(30 * time.Millisecond)
			}
		}
		count(1, 100)
		next.setUnit(func(u *outputs.UnitStatus) {
			*u = outputs.UnitStatus{State: isa88.Running, InContact: true, IsActiveRuntime: true, Fencing: true}
		})
		assert.Zero(t, next.dials())
		s.setUnit(func(u *outputs.UnitStatus) { u.IsActiveRuntime = false })
		next.setUnit(func(u *outputs.UnitStatus) { u.Fencing = false })
		count(101, 200)
		after(time.Minute)
		assert.Equal(t, numbers(0, 200), s.texts("pump/speed"))
		assert.Equal(t, [2]int{1, 1}, [2]int{s.dials(), next.dials()})
		assert.Equal(t, v1alpha1.ReasonBrokerConnected, next.reason())
	})
}

// Req: R-02
func TestReplacedRuntimeWithoutServerDoesNotFight(t *testing.T) {
	bubbleIn(t, v1alpha1.MQTTVersion5, func(t *testing.T, s *site) {
		s.start()
		s.setUnit(func(u *outputs.UnitStatus) { u.InContact = false })
		next := s.newNode()
		next.apply()
		after(time.Hour)
		assert.Equal(t, [2]int{1, 1}, [2]int{s.dials(), next.dials()})
		assert.Equal(t, v1alpha1.ReasonSessionTakenOver, s.reason())

		next.Stop()
		s.setUnit(func(u *outputs.UnitStatus) { u.InContact = true })
		after(5 * time.Second)
		assert.Equal(t, v1alpha1.ReasonBrokerConnected, s.reason(), "the server confirms that it is the active runtime")
	})
}

// Req: R-02
func TestReplacedRuntimeRarelyReturnsIn311(t *testing.T) {
	bubbleIn(t, v1alpha1.MQTTVersion311, func(t *testing.T, s *site) {
		s.start()
		s.setUnit(func(u *outputs.UnitStatus) { u.InContact = false })
		next := s.newNode()
		next.apply()
		after(10 * time.Minute)
		before := s.dials()
		after(time.Hour)
		assert.LessOrEqual(t, s.dials()-before, int(time.Hour/takeoverPause))
		assert.Contains(t, s.Status().Message, "another client with this ID")
	})
}

// Req: R-02
func TestFailoverDoesNotWaitForever(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.start()
		s.setUnit(func(u *outputs.UnitStatus) { u.InContact = false })
		next := s.newNode()
		next.settings = s.settings
		next.setUnit(func(u *outputs.UnitStatus) {
			*u = outputs.UnitStatus{State: isa88.Held, InContact: true, IsActiveRuntime: true, Fencing: true}
		})
		next.apply()
		after(maxFencing - time.Second)
		assert.Zero(t, next.dials())
		after(10 * time.Minute)
		assert.Equal(t, "Held Good", s.history.Current("State"))
		if s.version == v1alpha1.MQTTVersion5 {
			assert.Equal(t, [2]int{1, 1}, [2]int{s.dials(), next.dials()})
		}
	})
}

// Req: R-03
func TestFlappingBrokerRarelyChangesTheStatus(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.start()
		changes := 0
		for range 600 {
			before := s.Status()
			after(time.Second)
			if s.Status() != before {
				changes++
			}
			if s.reason() == v1alpha1.ReasonBrokerConnected {
				s.broker.DropClients()
			}
		}
		assert.Greater(t, changes, 2)
		assert.Less(t, changes, 30)

		// The alarm of a link that keeps failing must not end.
		for range 100 {
			s.broker.DropClients()
			after(10 * time.Second)
			require.NotEqual(t, v1alpha1.ReasonBrokerConnected, s.reason())
		}
		after(3 * time.Minute)
		assert.Equal(t, v1alpha1.ReasonBrokerConnected, s.reason())
	})
}

// The figure includes the broker.
//
// Req: R-02
func BenchmarkCostPublishedValue(b *testing.B) {
	rarely := testkit.Within(time.Minute).Every(2 * batchPeriod)
	for _, format := range []v1alpha1.PublishFormat{v1alpha1.PublishSparkplugB, v1alpha1.PublishJSON} {
		for _, version := range []v1alpha1.MQTTVersion{v1alpha1.MQTTVersion5, v1alpha1.MQTTVersion311} {
			b.Run(fmt.Sprint(format, "/", version), func(b *testing.B) {
				s := &site{t: b, version: version}
				s.node = s.newNode()
				s.settings.Format = format
				mqtttest.Serve(b, s.listen(), mqtttest.Options{Receive: func(*packets.Publish) {}})
				tags := manyTags(2, 1000)
				s.apply(tags...)
				testkit.Eventually(b, "the broker", func() bool { return s.reason() == v1alpha1.ReasonBrokerConnected })
				changes := make([]values.Change, len(tags))
				number := 0.5
				allocations := testing.AllocsPerRun(10, func() {
					number++
					value := valueOf(b, number)
					for i := range changes {
						changes[i] = values.Change{Index: i, Value: value, At: time.Now()}
					}
					want := s.recorder.counts().Published + int64(len(tags))
					s.handle(changes)
					// Each check allocates too.
					rarely.For(b, "the delivery", func() bool { return s.recorder.counts().Published >= want })
				})
				testkit.Report(b, allocations/float64(len(tags)), 0.5, "allocs/value")
			})
		}
	}
}
