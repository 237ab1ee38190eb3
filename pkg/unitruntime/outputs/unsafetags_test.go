package outputs_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// latchSaw holds a saw whose parts keep running, until its stop has failed. Each part has its own device. belt and blade are sensors, and
// feed and fan are Outputs.
func latchSaw(s *Site, running ...string) {
	var modules, tags []string
	for _, part := range []string{"belt", "blade", "feed", "fan"} {
		modules = append(modules, ModuleEntry(part, 1))
		settings := `"dataType":"bool"`
		if part == "feed" || part == "fan" {
			settings += `,"access":"ReadWrite","safeValue":"false"`
		}
		tags = append(tags, TagEntry("m/"+part, part, settings))
		s.Device("uid-"+part).Set(part, false)
	}
	s.RunDevices(modules, `"safeWhen":[{"tag":"m/belt","in":["false"]},{"tag":"m/blade","in":["false"]}]`, tags...)
	for _, part := range running {
		s.Device("uid-" + part).With(func(d *FakeDevice) {
			d.Values[part] = true
			d.OnWrite = func(string, any) { d.Values[part] = true }
		})
	}
	s.Next(isa88.Holding)
	After(3 * time.Second)
	require.Empty(s.T, s.ReportedState().UnsafeTags, "the equipment still has time to stop")
	After(12 * time.Second)
	require.NotNil(s.T, s.ReportedState().FailedStop)
}

func stopPart(s *Site, part string) {
	s.Device("uid-" + part).With(func(d *FakeDevice) { d.Values[part], d.OnWrite = false, nil })
	After(2 * time.Second)
}

// Req: S-13, S-23
func TestUnsafeTagsFollowTheEquipment(t *testing.T) {
	parts := []string{"belt", "blade", "feed", "fan"}
	for _, first := range parts {
		for _, second := range slices.DeleteFunc(slices.Clone(parts), func(part string) bool { return part == first }) {
			t.Run(first+" stops before "+second, func(t *testing.T) {
				Bubble(t, func(t *testing.T, s *Site) {
					defer s.KeepAlive()()
					latchSaw(s, first, second)
					assert.ElementsMatch(t, []string{"m/" + first, "m/" + second}, s.ReportedState().UnsafeTags)
					stopPart(s, first)
					assert.Equal(t, []string{"m/" + second}, s.ReportedState().UnsafeTags)
					assert.Equal(t, []string{"m/" + second}, s.Next(isa88.Holding, RepeatedCommand).UnsafeTags)
					stopPart(s, second)
					assert.Empty(t, s.ReportedState().UnsafeTags)
					assert.Empty(t, s.ReportedState().UnknownTags)
				})
			})
		}
	}
}

// Req: S-13, S-23
func TestUnsafeTagsNeedSupervisedValues(t *testing.T) {
	cut := func(part string) func(*Site) { return func(s *Site) { s.Device("uid-" + part).Cut() } }
	failReads := func(part string) func(*Site) {
		return func(s *Site) { s.Device("uid-" + part).With(func(d *FakeDevice) { d.Refused[part] = DeviceFailure }) }
	}
	bypass := func(s *Site) { s.Next(isa88.Holding, bypassOf("m/belt", time.Hour)) }
	leaveService := func(part string) func(*Site) {
		module := ModuleEntry(part, 1)
		return func(s *Site) {
			s.Configure(strings.Replace(string(s.Config().File), module, outOfService(module, time.Hour), 1))
		}
	}
	for name, c := range map[string]struct {
		event           func(*Site)
		unsafe, unknown string
	}{
		"sensor's device lost":  {cut("belt"), "m/feed", "m/belt"},
		"sensor broken":         {failReads("belt"), "m/feed", "m/belt"},
		"Output's device lost":  {cut("feed"), "m/belt", "m/feed"},
		"Output unreadable":     {failReads("feed"), "m/belt", "m/feed"},
		"sensor bypassed":       {bypass, "m/feed", ""},
		"sensor out of service": {leaveService("belt"), "m/feed", ""},
		"Output out of service": {leaveService("feed"), "m/belt", ""},
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				defer s.KeepAlive()()
				latchSaw(s, "belt", "feed")
				c.event(s)
				After(7 * time.Second)
				reported := s.ReportedState()
				assert.Equal(t, c.unsafe, strings.Join(reported.UnsafeTags, " "))
				assert.Equal(t, c.unknown, strings.Join(reported.UnknownTags, " "))
			})
		})
	}
}
