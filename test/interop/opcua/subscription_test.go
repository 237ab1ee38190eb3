//go:build extended

package opcua

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// Req: F-13
func TestSubscriptionDeliversAcrossRestart(t *testing.T) {
	s := start(t, settings{Variables: 10, Flat: 300})
	config := opcua.Config{Endpoint: s.endpoint(), TrustedThumbprint: s.Thumbprint, Timeout: 5 * time.Second}
	device := open(t, newDriver(nil), config)
	channels := []driver.Channel{
		{Address: plant + "s=Odd.Switch"}, {Address: plant + "s=Odd.Lazy"},
		{Address: plant + "s=Plant/Area0/Unit0.V4[2]"}, {Address: plant + "s=Odd.Range.High"},
	}
	want := []any{1.0, 2500.0, int32(3), 7.5}
	for i := range 300 {
		channels = append(channels, driver.Channel{Address: fmt.Sprint(plant, "s=Flat.", i)})
		want = append(want, float64(i))
	}
	ctx := driver.WithRead(t.Context(), driver.ReadOptions{Schedule: driver.Schedule{Reader: "unit", Period: 2 * time.Second}})
	patiently := testkit.Within(time.Minute).Every(200 * time.Millisecond)

	awaitNotified := func() {
		// Each read also compares some of the values. The member of a structure is always read.
		const member = 3
		notified := map[int]bool{member: true}
		patiently.NoError(t, func() error {
			samples, err := device.Read(ctx, channels)
			for i, sample := range samples {
				notified[i] = notified[i] || sample.Age > 0
				if sample.Status.Good() {
					require.Equal(t, want[i], sample.Value, channels[i].Address)
				}
			}
			for i, sample := range samples {
				if !notified[i] {
					return fmt.Errorf("%s is not notified: %+v", channels[i].Address, sample)
				}
			}
			return err
		})
	}
	awaitPulse := func() {
		s.ask(t, "pulse", &struct{}{})
		var changes []any
		patiently.NoError(t, func() error {
			samples, err := device.Read(ctx, channels)
			require.NoError(t, err)
			for _, change := range samples[0].Changes.All() {
				changes = append(changes, change.Value)
			}
			if !slices.Equal(changes, []any{2.0, 1.0}) {
				return fmt.Errorf("the changes are %v", changes)
			}
			return nil
		})
	}
	awaitNotified()
	awaitPulse()

	s.stop()
	s = start(t, settings{Variables: 10, Flat: 300, Port: s.Port})
	awaitNotified()
	awaitPulse()
	answer, err := device.Check(t.Context())
	require.NoError(t, err)
	require.Empty(t, answer.SubscriptionProblem)
}
