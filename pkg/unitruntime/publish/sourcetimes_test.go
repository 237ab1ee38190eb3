package publish

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish/mqtttest"
)

// Req: R-02
func TestEachValueKeepsItsSourceTime(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inBothFormats(t, func(t *testing.T, s *site) {
				r := rand.New(rand.NewPCG(seed, 0))
				began := time.Now()
				s.settings.IncludeSourceTime = true
				tags := manyTags(2, 2)
				s.start(tags...)
				// want has the source time by value. Each value is used once.
				want := map[string]int64{"0": 0, "<nil>": 0}
				for step := 1; step < 150; step++ {
					tag := tags[r.IntN(len(tags))]
					switch r.IntN(16) {
					case 0:
						s.broker.DropClients()
					case 1:
						s.broker.Publish(commandTopic, mqtttest.Command(rebirthMetric, true), false)
					case 2:
						s.apply(append(slices.Clone(tags), fmt.Sprintf("module-%d/new", r.IntN(3)))...)
					case 3, 4:
						s.setStatus(tag, driver.StatusBadNoCommunication)
					default:
						clocks := []time.Time{
							{}, time.UnixMilli(-5), time.UnixMilli(int64(step)), time.Now(),
							time.Now().Add(-time.Hour), time.Now().AddDate(7000, 0, 0),
						}
						at := clocks[r.IntN(len(clocks))]
						want[fmt.Sprint(step)] = max(0, at.UnixMilli())
						s.setWithTime(tag, []any{int32(step), float64(step)}[r.IntN(2)], at)
					}
					after([]time.Duration{1, 100, 3000}[r.IntN(3)] * time.Millisecond)
				}
				after(2 * time.Minute)

				got := map[string]int64{}
				for _, tag := range tags {
					var lastLive int64
					for _, v := range s.history.Of(tag) {
						got[fmt.Sprint(v.Value)] = v.SourceTime
						require.Equal(t, want[fmt.Sprint(v.Value)], v.SourceTime, "%+v", v)
						require.WithinRange(t, time.UnixMilli(v.Time), began, time.Now(), "the time comes from the node")
						if !v.Historical {
							require.GreaterOrEqual(t, v.Time, lastLive, "%+v", v)
							lastLive = v.Time
						}
					}
				}
				assert.Equal(t, want, got)
			})
		})
	}
}

// Req: R-02
func TestSourceTimeFollowsItsSetting(t *testing.T) {
	inBothFormats(t, func(t *testing.T, s *site) {
		s.start("pump/speed")
		s.setWithTime("pump/speed", int16(7), time.UnixMilli(1234))
		for _, want := range []int64{0, 1234, 0} {
			s.settings.IncludeSourceTime = want != 0
			s.apply("pump/speed")
			after(5 * time.Second)
			all := s.history.Of("pump/speed")
			assert.Equal(t, want, all[len(all)-1].SourceTime)
		}
	})
}
