//go:build extended

package opcua

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
)

// Req: P-13, P-15 (one Read within the server's limits; its own status and source time)
func TestJoinedReadsMatchSingleReads(t *testing.T) {
	for _, c := range []struct {
		name  string
		limit int
	}{{"no limit", 0}, {"few nodes in a request", 20}} {
		t.Run(c.name, func(t *testing.T) {
			s := start(t, settings{Variables: 300, MaxNodesPerRead: c.limit})
			device := open(t, newDriver(nil), s.plain())
			check(t, device)
			list, _ := channels(t, device, 0)
			var all []driver.Channel
			for _, item := range list.Items {
				if item.Count == 1 {
					all = append(all, driver.Channel{Name: item.Name, Address: item.Address, DataType: item.DataType})
				}
			}
			for _, address := range []string{"s=Odd.Uncertain", "s=Odd.Broken", "s=Odd.NotThere", "s=Plant/Area0/Unit0.V4"} {
				all = append(all, driver.Channel{Name: address, Address: plant + address})
			}
			require.GreaterOrEqual(t, len(all), 200)
			samples, err := device.Read(t.Context(), all)
			require.NoError(t, err)
			dated := 0
			for i, sample := range samples {
				want, err := drivertest.ReadOne(t.Context(), device, all[i])
				assert.Equal(t, sample.Err == nil, err == nil, all[i].Name)
				if err == nil {
					assert.Equal(t, fmt.Sprintf("%T", sample.Value), fmt.Sprintf("%T", want), all[i].Name)
				}
				if !sample.SourceTime.IsZero() {
					dated++
				}
			}
			assert.GreaterOrEqual(t, dated, 200)
			odd := samples[len(samples)-4:]
			for i, want := range []struct{ uncertain, bad, value bool }{
				{true, false, true}, {false, true, false}, {false, true, false}, {false, true, false},
			} {
				if odd[i].Status.Uncertain() != want.uncertain || odd[i].Status.Bad() != want.bad || (odd[i].Err == nil) != want.value {
					t.Errorf("%s: %+v", all[len(all)-4+i].Name, odd[i])
				}
			}
			assert.EqualValues(t, 0x80340000, odd[2].Status, "a node that is not there")
			assert.Equal(t, 1, s.counts(t).Cumulated)
		})
	}
}
