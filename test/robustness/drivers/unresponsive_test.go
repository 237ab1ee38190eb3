package drivers

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
)

// poll reads once and waits for the rest of a second. It returns an error unless the unresponsive points are Bad, and the others
// right. Those may also be Bad if they can share a request with an unresponsive point.
func (s site) poll(client driver.Device, channels []driver.Channel, silent []int) error {
	next := time.After(time.Second)
	samples, err := client.Read(s.within(callTime), channels)
	<-next
	for point, sample := range samples {
		ignored := sample.Status.Bad() && !sample.Err.Responded && strings.Contains(sample.Err.Error(), "device doctor")
		if slices.Contains(silent, point) {
			if !ignored {
				return fmt.Errorf("silent point %d: %+v", point, sample)
			}
			continue
		}
		excused := ignored && s.joinsPoints && len(silent) > 0
		if !excused && sample.Value != int16(point) {
			return fmt.Errorf("silent points %v, point %d: %+v", silent, point, sample)
		}
	}
	return err
}

// settle polls until three polls in a row succeed. The first of them must begin within the limit.
func (s site) settle(client driver.Device, channels []driver.Channel, silent []int, limit time.Duration) {
	s.Helper()
	started := time.Now()
	for successes := 0; successes < 3; successes++ {
		late := time.Since(started) > limit
		if err := s.poll(client, channels, silent); err != nil {
			require.False(s, late, err)
			successes = -1
		}
	}
}

// Req: S-15
//
//test:extended
func TestUnresponsiveAddressesAffectOnlyTheirRequests(t *testing.T) {
	for seed := range testkit.Cases[uint64](8, 16) {
		overProtocols(t, fmt.Sprint(seed), func(s site) {
			random := rand.New(rand.NewPCG(seed, 0))
			scattered := seed&1 != 0
			s.joinsPoints = !scattered || s.protocol != v1alpha1.ProtocolModbus
			plc, channels := s.start(3+random.IntN(20), scattered)
			order := random.Perm(len(channels))
			silent := order[:1+random.IntN(2)]
			spec := plc.Spec()
			if seed&2 != 0 {
				// The check reads an unresponsive point.
				for _, point := range order {
					declared := v1alpha1.Channel{
						Name: fmt.Sprint("p", point), Address: plc.Address(point), DataType: v1alpha1.DataTypeInt16,
					}
					spec.Channels = append(spec.Channels, declared)
				}
			}
			client := s.open(spec)[0]
			if seed&4 != 0 {
				require.NoError(s, s.poll(client, channels, nil))
			}
			for _, point := range silent {
				plc.OnRead(point, devices.IgnoreReads)
			}
			s.settle(client, channels, silent, 10*time.Second)
			started := time.Now()
			for range 40 {
				other := order[len(order)-1]
				samples, err := client.Read(s.within(callTime), channels[other:other+1])
				require.NoError(s, err)
				require.Equal(s, int16(other), samples[0].Value, "a read without silent points")
				require.NoError(s, s.poll(client, channels, silent))
			}
			if took := time.Since(started); took > 44*time.Second {
				s.Errorf("40 reads with a period of 1s took %s", took)
			}

			plc.Blackhole(true)
			for range 3 {
				started = time.Now()
				_, err := client.Read(s.within(callTime), channels)
				if took := time.Since(started); err == nil || (!s.viaProbe && took > time.Second) {
					s.Errorf("dead device: have %v after %s, want an error after one timeout", err, took)
				}
			}
			plc.Blackhole(false)
			s.settle(client, channels, silent, 6*time.Second)
			plc.OnAllReads(devices.ServeReads)
			s.settle(client, channels, nil, 6*time.Second)
		})
	}
}

// Req: S-14, S-15
func TestDeviceThatIgnoresAllReadsIsHeld(t *testing.T) {
	overProtocols(t, "int16", func(s site) {
		plc, channels := s.start(3, false)
		plc.OnAllReads(devices.IgnoreReads)
		client := s.open(plc.Spec())[0]
		s.settle(client, channels, []int{0, 1, 2}, 8*time.Second)
		require.NoError(s, client.Write(s.hold(), channels[1], int16(77)))
		if have := plc.Value(1); have != 77 {
			s.Errorf("have %v, want the safe value", have)
		}
	})
}

// Req: S-14
func TestSafeValuesNeedNoRead(t *testing.T) {
	for _, quirk := range []devices.ReadQuirk{devices.FailReads, devices.IgnoreReads} {
		overProtocols(t, quirk.String(), func(s site) {
			plc, channels := s.start(3, false)
			plc.OnRead(1, quirk)
			require.NoError(s, s.open(plc.Spec())[0].Write(s.hold(), channels[1], int16(77)))
			if have := plc.Value(1); have != 77 {
				s.Errorf("have %v, want the safe value", have)
			}
		})
	}
}
