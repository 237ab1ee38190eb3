//go:build extended

package ethernetip

import (
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/drivertest"
)

// Req: P-13, P-15 (Multiple Service Packets: the other client's are answered as ours are)
func TestGroupReadsMatchSingleReads(t *testing.T) {
	d := controller(t)
	for i := range 1100 {
		d.Set(fmt.Sprintf("Tag%04d", i), int32(i))
	}
	host, _, _ := net.SplitHostPort(d.Addr())
	names := []string{"Level", "Counts[3]", "Mixer.Speed", "Small", "Program:Main.Step"}
	for i := range 300 {
		names = append(names, fmt.Sprintf("Tag%04d", i))
	}
	theirs := run(t, clientInput{Host: host, Slot: 2, Connected: true, Group: names})
	require.Empty(t, theirs.Error)
	require.NotEmpty(t, fmt.Sprintf("%x", d.Services()))
	require.Len(t, theirs.Values, len(names))

	ours := open(t, d.Endpoint())
	var channels []driver.Channel
	for _, name := range append(names, "NoSuchTag", "Mixer") {
		channels = append(channels, driver.Channel{Name: name, Address: name})
	}
	samples, err := ours.Read(t.Context(), channels)
	require.NoError(t, err)
	assert.LessOrEqual(t, len(d.Services()), 3)
	for i, s := range samples {
		alone, err := drivertest.ReadOne(t.Context(), ours, channels[i])
		assert.Equal(t, alone, s.Value, channels[i].Name)
		assert.Equal(t, err == nil, s.Err == nil, channels[i].Name)
		if i < len(names) {
			assert.Equal(t, fmt.Sprint(theirs.Values[names[i]]), fmt.Sprint(s.Value),
				"%s is %v to us and %v to st-ethernet-ip", names[i], s.Value, theirs.Values[names[i]])
		}
		if i >= len(names) {
			require.NotNil(t, s.Err, channels[i].Name)
			assert.True(t, s.Err.Responded, channels[i].Name)
		}
	}
}
