package runtime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// Req: S-07
func TestValuesBeforeHoldAreReported(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		_, drive := plant(s)
		before := func(when, set, speed string) {
			t.Helper()
			after(3 * time.Second)
			for key, want := range map[string]string{"m/set": set, "m/speed": speed, "m/valve": "", "m/level": ""} {
				got := ""
				if value := s.tag(key).BeforeHold; value != nil {
					got = *value
				}
				assert.Equal(t, want, got, "%s: %s: have %q before the hold, want %q", when, key, got, want)
			}
		}
		before("at first", "", "")
		s.putState(1, isa88.Running, "")
		before("Running", "", "")
		s.putState(2, isa88.Holding, "e1")
		before("Holding", "55", "40")
		s.putState(3, isa88.Held, "e1")
		before("Held", "55", "40")

		s.stop()
		s.boot()
		s.apply(plantConfig())
		before("after a restart of the program", "55", "40")

		s.putState(4, isa88.Restarting, "")
		s.putState(5, isa88.Running, "")
		before("Running again", "55", "40")
		result, failure := s.write("m/set", "12")
		require.Nil(t, failure)
		require.True(t, result.Done)
		before("after a write", "", "40")
		s.putState(6, isa88.Holding, "e2")
		before("held again: one tag still had its hold value", "12", "40")
		s.putState(7, isa88.Running, "")
		drive.with(func(d *fakeDevice) { d.values["speed"] = uint16(7) })
		before("another value at the device", "12", "")
		result, failure = s.write("m/set", "7.5")
		require.Nil(t, failure)
		require.True(t, result.Done)
		before("after a user wrote the hold value", "", "")
	})
}

// A new tag may have the name of a removed one but write to another address.
//
// Req: S-07
func TestValuesBeforeHoldEndWithTheirTag(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		io, _ := plant(s)
		s.putState(1, isa88.Running, "")
		after(3 * time.Second)
		s.putState(2, isa88.Aborting, "")
		after(3 * time.Second)
		was := s.tag("m/set").BeforeHold
		require.NotNil(t, was)
		require.Equal(t, "55", *was)
		s.apply(configFile([]string{moduleEntry("io", 1)}))
		io.with(func(d *fakeDevice) { d.values["other"] = int16(0) })
		s.apply(configFile([]string{moduleEntry("io", 1)},
			`{"controlModule":"m","name":"set","ioModule":"io","address":"other","dataType":"int16","access":"ReadWrite","holdValue":"0"}`))
		after(3 * time.Second)
		assert.Nil(t, s.tag("m/set").BeforeHold, "new tag")
	})
}
