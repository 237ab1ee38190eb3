package values

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
)

func ignore(s7test.Request) []byte { return nil }

func refuse(r s7test.Request) []byte { return r.Refusal(s7test.NotPermitted) }

// startFailingCPU starts a CPU that always reports its mode. While the returned flag is true, reply handles the reads of DB1.
func startFailingCPU(p *plant, reply func(s7test.Request) []byte) *atomic.Bool {
	var fails atomic.Bool
	plc := s7test.New(deviceAddress, s7test.S71500).Set(s7test.DB(1), 0, make([]byte, 100)...)
	plc.Intercept(func(r s7test.Request, execute func() []byte) []byte {
		for _, item := range r.Items {
			for offset := range 100 {
				if fails.Load() && item.Covers(s7test.DB(1), offset) {
					return reply(r)
				}
			}
		}
		return execute()
	})
	p.start(plc, `"protocol":"s7","s7":{"endpoint":"tcp://`+deviceAddress+`"}`)
	return &fails
}

// tagsWithPeriods returns S7 tags with the periods 1 s, 2 s, and so on.
func tagsWithPeriods(count int) (tags []string) {
	for i := range count {
		tags = append(tags, tagEntry(fmt.Sprint("t", i), "a", fmt.Sprint("DB1.DBW", 2*i), time.Duration(1+i)*time.Second))
	}
	return tags
}

// Req: S-15
func TestFaultTimeBeginsWithFirstIgnoredRead(t *testing.T) {
	for periods := 1; periods <= 8; periods++ {
		inPlant(t, fmt.Sprint(periods), func(t *testing.T, p *plant) {
			ignores := startFailingCPU(p, ignore)
			u := p.newUnit(uint64(periods))
			u.apply([]string{"a"}, false, tagsWithPeriods(periods)...)
			time.Sleep(10 * time.Second)
			ignores.Store(true)
			during(v1alpha1.DefaultFaultTime, func() { require.Empty(t, u.Failed()) })
			// One second until the first read, one for the read in progress, and one timeout for each period.
			within(t, time.Duration(2+periods)*time.Second, "the device fails", u.device().Failed)
		})
	}
}

// Req: S-22
func TestBadTagDoesNotShortenFaultTime(t *testing.T) {
	for name, tc := range map[string]struct {
		reply func(s7test.Request) []byte
		gap   time.Duration
	}{
		// A driver never pauses a refused read, so this gap can last for almost the whole fault time.
		"refused": {refuse, v1alpha1.DefaultFaultTime - step},
		// This gap ends before the third trial of a read. The pause after that trial could reach beyond the fault time.
		"ignored": {ignore, 3*time.Second - step},
	} {
		for phase := time.Duration(0); phase < 6*time.Second; phase += 400 * time.Millisecond {
			inPlant(t, fmt.Sprint(name, "/", phase), func(t *testing.T, p *plant) {
				fails := startFailingCPU(p, tc.reply)
				u := p.newUnit(1)
				total := tagEntry("total", "a", "DB1.DBW0", time.Minute)
				u.apply([]string{"a"}, false, tagEntry("missing", "a", "DB2.DBW0", time.Second), total)
				time.Sleep(10 * time.Second)
				// After an edit, the tag fails as if for the first time.
				u.apply([]string{"a"}, false, tagEntry("missing", "a", "DB2.DBW2", time.Second), total)
				time.Sleep(phase)
				fails.Store(true)
				time.AfterFunc(tc.gap, func() { fails.Store(false) })
				during(2*v1alpha1.DefaultFaultTime, func() { require.Empty(t, u.Failed()) })
			})
		}
	}
}
