package reading

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// scaledMeter has values that all mean 5000. Its factor changes after a number of requests.
type scaledMeter struct {
	random           *rand.Rand
	requests, period int
	joins            bool
}

// read has one request for all channels, or one for each in any order.
func (m *scaledMeter) read(_ context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	samples := make([]driver.Sample, len(channels))
	for n, i := range m.random.Perm(len(channels)) {
		if n == 0 || !m.joins {
			m.requests++
		}
		factor := m.requests / m.period % 2
		samples[i].Value = []int16{5000, 500}[factor]
		if channels[i].Address == "factor" {
			samples[i].Value = int16(factor)
		}
		samples[i].Request = uint32(m.requests)
	}
	return samples, nil
}

func scaledPoints(count int) (points []*Point) {
	for i := range count {
		points = append(points, &Point{Channel: driver.Channel{Address: fmt.Sprint(i)}, Exponent: driver.Channel{Address: "factor"}})
	}
	return points
}

// Req: F-12
func TestChangingFactorNeverCorruptsAValue(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		meter := &scaledMeter{random: random, period: 2 + random.IntN(30)}
		points := scaledPoints(1 + random.IntN(100))
		for range 10 {
			samples, err := NewBatch(points).Read(t.Context(), meter.read)
			require.NoError(t, err)
			for i, p := range points {
				value, status, message := p.Convert(samples[i])
				if meter.period < 10 && status.Bad() {
					require.Contains(t, message, "changes during each read")
					continue
				}
				require.Equal(t, "5000 Good ", fmt.Sprint(value.Text(), " ", status, " ", message), "seed %d", seed)
			}
		}
	}
}

func TestValuesOfOneResponseAreReadOnce(t *testing.T) {
	meter := &scaledMeter{random: rand.New(rand.NewPCG(0, 0)), period: 1, joins: true}
	_, err := NewBatch(scaledPoints(20)).Read(t.Context(), meter.read)
	require.NoError(t, err)
	assert.Equal(t, 1, meter.requests)
}

// Req: F-12
func TestPartOfUnreadableWholeIsBad(t *testing.T) {
	point := &Point{Channel: driver.Channel{Address: "part"}, Whole: driver.Channel{Address: "whole"}}
	samples, err := NewBatch([]*Point{point}).Read(t.Context(), func(context.Context, []driver.Channel) ([]driver.Sample, error) {
		return []driver.Sample{{Value: true}, driver.Refused(driver.ConfigurationError("missing"))}, nil
	})
	require.NoError(t, err)
	assert.True(t, samples[0].Status.Bad())
}
