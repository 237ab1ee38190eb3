package unitruntime_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: S-06
func TestUserWritesOutsideRangesAreRefused(t *testing.T) {
	const spec = `{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1:4840"},"channels":[
		{"name":"flow","address":"channel","range":{"high":80}},
		{"name":"heat","address":"scaled","scaling":{"factor":0.1},"range":{"low":0,"high":150}}]}`
	for _, c := range []struct {
		tag, value string
		// owner is the owner of the range that refuses the value, or "".
		owner string
	}{
		{"m/own", "10", ""},
		{"m/own", "20", ""},
		{"m/own", "9.9", "the tag: 10 to 20"},
		{"m/own", "1e3", "the tag: 10 to 20"},
		{"m/channel", "-1e6", ""},
		{"m/channel", "80", ""},
		{"m/channel", "81", "channel flow: at most 80"},
		{"m/narrow", "70", "the tag: at most 50"},
		{"m/scaled", "150", ""},
		{"m/scaled", "151", "channel heat: 0 to 150"},
		{"m/raw", "1500", ""},
		{"m/raw", "1501", "channel heat: 0 to 150"},
		{"m/device", "1000", ""},
		{"m/device", "99999", "IOModule io itself: 0 to 1000"},
		{"m/device", "-1", "IOModule io itself: 0 to 1000"},
		{"m/percent", "100", ""},
		{"m/percent", "101", "IOModule io itself: 0 to 1000"},
		{"m/free", "99999", ""},
	} {
		t.Run(c.tag+"="+c.value, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				defer s.KeepAlive()()
				io := s.Device("uid-io")
				io.Ranges = map[string]*driver.Range{"device": {Low: 0, High: 1000}, "percent": {Low: 0, High: 1000}}
				s.Configure(ConfigFile([]string{ModuleEntry("io", 1, spec)},
					TagEntry("m/own", "io", `"dataType":"float64","access":"Write","role":"Setpoint","range":{"low":10,"high":20}`),
					TagEntry("m/channel", "io", `"dataType":"float64","access":"Write","role":"Setpoint"`),
					strings.Replace(
						TagEntry("m/narrow", "io", `"dataType":"float64","access":"Write","role":"Setpoint","range":{"high":50}`),
						`"address":"narrow"`, `"address":"channel"`, 1),
					TagEntry("m/scaled", "io", `"dataType":"int32","access":"Write","role":"Setpoint"`),
					strings.Replace(TagEntry("m/raw", "io", `"dataType":"int32","access":"Write","role":"Setpoint","scaling":{}`),
						`"address":"raw"`, `"channel":"heat"`, 1),
					TagEntry("m/device", "io", `"dataType":"int32","access":"Write","role":"Setpoint"`),
					TagEntry("m/percent", "io", `"dataType":"int32","access":"Write","role":"Setpoint","scaling":{"factor":0.1}`),
					TagEntry("m/free", "io", `"dataType":"int32","access":"Write","role":"Setpoint"`)))
				s.PutState(1, isa88.Running, "")
				// Before and after the runtime knows the device's ranges.
				for range 2 {
					result, failure := s.WriteTag(c.tag, c.value)
					assert.Nil(t, failure)
					assert.Equal(t, c.owner == "", result.Done)
					assert.True(t, strings.HasSuffix(result.Message, c.owner), "%+v, %q", result, c.owner)
					assert.False(t, !result.Done && result.Reason != "OutOfRange", result)
					assert.Equal(t, result.Done, io.Writes() != "", "written")
					After(5 * time.Second)
				}
			})
		})
	}
}

// Req: S-06 (START is refused, HOLD is not)
func TestSafeValueOutsideRangeIsWrittenAtHold(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		defer s.KeepAlive()()
		io := s.Device("uid-io")
		io.Ranges = map[string]*driver.Range{"speed": {Low: 10, High: 1000}}
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1, `{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1:4840"}}`)},
			TagEntry("m/speed", "io", `"dataType":"int32","access":"ReadWrite","safeValue":"0","range":{"low":5}`),
			TagEntry("m/other", "io", `"dataType":"int32","access":"ReadWrite","safeValue":"0"`)))
		After(5 * time.Second)
		reported := s.ReportedState()
		require.Len(t, reported.OutOfRange, 1, "out of range")
		assert.Equal(t, "speed", reported.OutOfRange[0].Name, "out of range")
		assert.Contains(t, reported.OutOfRange[0].Message, "IOModule io itself: 10 to 1000", "out of range")
		s.PutState(1, isa88.Holding, "e")
		After(5 * time.Second)
		assert.Equal(t, "speed=0 other=0", io.Writes(), "written at HOLD")
		assert.True(t, s.ReportedState().Applied, "written at HOLD")
	})
}

// Each abandoned read keeps its goroutine.
//
// Req: S-06
func TestRangesAreNotReadFromHangingDriver(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		io := s.Device("uid-io")
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1, `{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1:4840"}}`)},
			TagEntry("m/speed", "io", `"dataType":"int32","access":"ReadWrite","role":"Setpoint"`)))
		After(5 * time.Second)
		hangs := make(chan struct{})
		io.With(func(d *FakeDevice) { d.Hangs = hangs })
		After(time.Hour)
		io.With(func(d *FakeDevice) {
			assert.LessOrEqual(t, d.InCall, 2, "want at most 2")
			d.Hangs = nil
		})
		close(hangs)
	})
}

// Req: P-15
func TestTagInheritsUnitFromDevice(t *testing.T) {
	for _, c := range []struct{ name, tag, want string }{
		{"not declared", `"dataType":"int32"`, "bar"},
		{"declared", `"dataType":"int32","unit":"kPa"`, "kPa"},
		{"scaled", `"dataType":"int32","scaling":{"factor":0.1}`, ""},
		{"writable", `"dataType":"int32","access":"ReadWrite","role":"Setpoint"`, "bar"},
	} {
		t.Run(c.name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				io := s.Device("uid-io")
				io.Units = map[string]string{"pressure": "bar"}
				s.Configure(ConfigFile(
					[]string{ModuleEntry("io", 1, `{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1:4840"}}`)},
					TagEntry("m/pressure", "io", c.tag)))
				After(5 * time.Second)
				tags := s.Store().List(s.Config().Tags)
				require.Len(t, tags, 1)
				assert.Equal(t, c.want, tags[0].Unit)
			})
		})
	}
}

// A config with equal tags replaces the tags of the values, but not those of the link.
//
// Req: P-15
func TestUnitIsKeptAfterConfigChange(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		io := s.Device("uid-io")
		io.Units = map[string]string{"pressure": "bar"}
		opcua := ModuleEntry("io", 1, `{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1:4840"}}`)
		tag := TagEntry("m/pressure", "io", `"dataType":"int32"`)
		io.With(func(d *FakeDevice) { d.Link = LinkDown })
		s.Configure(ConfigFile([]string{opcua}, tag))
		After(5 * time.Second)
		s.Configure(ConfigFile([]string{opcua, ModuleEntry("other", 1)}, tag, TagEntry("m/other", "other", "")))
		io.With(func(d *FakeDevice) { d.Link = nil })
		After(time.Minute)
		tags := s.Store().List(s.Config().Tags)
		assert.True(t, slices.ContainsFunc(tags, func(t runtimeapi.TagValue) bool { return t.Name == "pressure" && t.Unit == "bar" }),
			"have %+v, want the unit bar", tags)
	})
}
