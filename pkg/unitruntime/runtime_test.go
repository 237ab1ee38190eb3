package unitruntime_test

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: P-14, P-15
func TestTagsWithSamePeriodAreReadTogether(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		var tags []string
		for i := range 100 {
			name := fmt.Sprint("t", i)
			d.Values[name] = int16(i)
			period := "1s"
			if i%10 == 0 {
				period = "5s"
			}
			tags = append(tags, TagEntry("m/"+name, "io", fmt.Sprintf(`"period":%q`, period)))
		}
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, tags...))
		After(2 * time.Second)
		d.With(func(d *FakeDevice) {
			d.Reads = 0
			d.Checks = 0
		})
		After(100 * time.Second)
		d.With(func(d *FakeDevice) {
			assert.Equal(t, 120, d.Reads, "want 100 and 20 of tags, and no check")
			assert.Zero(t, d.Checks)
		})
		for i := range 100 {
			assert.Equal(t, fmt.Sprint(i, " Good"), s.Show(fmt.Sprint("m/t", i)), i)
		}
	})
}

// Req: P-16b
func TestDeviceWithoutReadableTagsIsChecked(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		slow := s.Device("uid-slow")
		slow.Values["a"] = true
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1), ModuleEntry("slow", 1)},
			TagEntry("m/out", "io", `"access":"Write"`), TagEntry("m/a", "slow", `"period":"1h"`)))
		After(5 * time.Second)
		for _, m := range s.ReportedState().Modules {
			assert.True(t, m.Known)
			assert.True(t, m.Connected)
		}
		assert.Equal(t, "- Bad_NotReadable", s.Show("m/out"))
		d.Cut()
		slow.Cut()
		After(7 * time.Second)
		for _, m := range s.ReportedState().Modules {
			assert.False(t, m.Connected)
			assert.Equal(t, "Refused", m.Reason)
		}
		assert.Equal(t, "true Bad_NoCommunication", s.Show("m/a"))
		d.Restore()
		After(4 * time.Second)
		assert.False(t, s.ReportedState().Modules[0].Connected, "before the device is stable")
		After(5 * time.Second)
		m := s.ReportedState().Modules[0]
		assert.True(t, m.Connected)
		assert.Empty(t, m.Reason)
	})
}

// Req: P-16b
func TestShortPeriodsDoNotLoseDeviceSooner(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		d.Values["a"] = true
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/a", "io", `"period":"100ms"`)))
		After(5 * time.Second)
		d.Cut()
		After(4900 * time.Millisecond)
		assert.True(t, s.ReportedState().Modules[0].Connected, "after 4.9 s")
		assert.Equal(t, "true Bad_NoCommunication", s.Show("m/a"))
		After(1200 * time.Millisecond)
		assert.False(t, s.ReportedState().Modules[0].Connected, "after the limit")
	})
}

// Req: P-14
func TestReloadKeepsUnchangedModulesAndTags(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		other := s.Device("uid-other")
		d.Values["a"] = int16(1)
		d.Values["b"] = int16(2)
		d.Values["c"] = int16(3)
		other.Values["x"] = int16(4)
		modules := []string{ModuleEntry("io", 1), ModuleEntry("other", 1)}
		slow := `"period":"1h"`
		s.Configure(ConfigFile(modules, TagEntry("m/a", "io", slow), TagEntry("m/b", "io", slow), TagEntry("m/x", "other", slow)))
		After(5 * time.Second)
		readAt := s.Tag("m/a").SourceTime
		d.With(func(d *FakeDevice) {
			d.Values["a"] = int16(10)
			d.Values["b"] = int16(20)
		})
		other.With(func(d *FakeDevice) { d.Values["x"] = int16(40) })

		unchanged := func(what string, keys ...string) {
			t.Helper()
			for _, key := range keys {
				want := map[string]string{"m/a": "1 Good", "m/b": "2 Good", "m/x": "4 Good"}[key]
				assert.Equal(t, want, s.Show(key), "%s: %s", what, key)
			}
			got := s.Tag("m/a").SourceTime
			assert.True(t, got.Equal(readAt), "%s: read at %s, want %s", what, got, readAt)
		}
		reads := func() (n int) {
			d.With(func(d *FakeDevice) {
				n = d.Reads
				d.Reads = 0
			})
			return n
		}
		_ = reads()
		s.Configure(ConfigFile(modules, TagEntry("m/a", "io", slow), TagEntry("m/b", "io", slow), TagEntry("m/x", "other", slow)))
		After(time.Minute)
		unchanged("the same file", "m/a", "m/b", "m/x")
		s.Configure(ConfigFile([]string{ModuleEntry("io", 2), ModuleEntry("other", 1)}, TagEntry("m/a", "io", slow),
			TagEntry("m/b", "io", slow+`,"unit":"bar"`), TagEntry("m/x", "other", slow)))
		After(time.Minute)
		unchanged("new generation and unit", "m/a", "m/b", "m/x")
		assert.Equal(t, "bar", s.Tag("m/b").Unit)
		assert.LessOrEqual(t, reads(), 0, "want 0 and 1")
		assert.Equal(t, 1, s.Opened["uid-io"])
		s.Configure(ConfigFile(modules,
			TagEntry("m/a", "io", slow), TagEntry("m/c", "io", `"period":"2h"`), TagEntry("m/x", "other", slow)))
		After(5 * time.Second)
		unchanged("removed and new tag", "m/a", "m/x")
		assert.Equal(t, "3 Good", s.Show("m/c"), "new tag")
		s.Configure(ConfigFile(modules, TagEntry("m/a", "io", slow), TagEntry("m/c", "io", `"period":"2h","scaling":{"factor":2}`),
			TagEntry("m/x", "other", slow)))
		assert.Equal(t, "- Bad_WaitingForInitialData", s.Show("m/c"), "another scaling, at once")
		unchanged("another scaling", "m/a", "m/x")

		// Change the IOModule.
		s.Configure(ConfigFile([]string{
			ModuleEntry("io", 2, `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"},"probe":{"period":"2s"}}`),
			ModuleEntry("other", 1),
		},
			TagEntry("m/a", "io", slow), TagEntry("m/x", "other", slow)))
		assert.Equal(t, "1 Good", s.Show("m/a"), "the same device with other probe settings")
		assert.Equal(t, 2, s.Opened["uid-io"])
		assert.Equal(t, 1, s.Opened["uid-other"])
		m := s.ReportedState().Modules[0]
		assert.True(t, m.Known, "after new probe settings")
		assert.True(t, m.Connected, "after new probe settings")
		s.Configure(ConfigFile(
			[]string{ModuleEntry("io", 3, `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.2:502"}}`), ModuleEntry("other", 1)},
			TagEntry("m/a", "io", slow), TagEntry("m/x", "other", slow)))
		assert.Equal(t, "- Bad_WaitingForInitialData", s.Show("m/a"), "another device")
		s.Configure(ConfigFile([]string{ModuleEntry("other", 1)}, TagEntry("m/a", "io", slow), TagEntry("m/x", "other", slow)))
		assert.Equal(t, "- Bad_ConfigurationError", s.Show("m/a"), "no such module")
		unchangedOther := s.Show("m/x")
		assert.Equal(t, "4 Good", unchangedOther, "the other tag")
		s.Refuse(errors.New("half a file"))
		info := s.Info()
		assert.Equal(t, "half a file", info.ConfigError)
		assert.NotEmpty(t, info.ConfigHash)
	})
}

// Req: P-14, S-04
func TestProbeWithNewOrUnknownAddress(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		s.Device("uid-io").Values["a"] = true
		via := func(address string) string {
			return ConfigFile([]string{strings.TrimSuffix(ModuleEntry("io", 1), "}") + fmt.Sprintf(`,"via":{"address":%q}}`, address)},
				TagEntry("m/a", "io", ""))
		}
		s.Configure(via(""))
		After(30 * time.Second)
		m := s.ReportedState().Modules[0]
		assert.False(t, m.Known, "before the probe is known")
		assert.Equal(t, "probe", m.Via, "before the probe is known")
		for _, address := range []string{"127.0.0.1:9443", "127.0.0.2:9443"} {
			s.Configure(via(address))
			After(3 * time.Second)
			got := s.Show("m/a")
			m := s.ReportedState().Modules[0]
			assert.Equal(t, "true Good", got, "through %s", address)
			assert.True(t, m.Connected, "through %s", address)
		}
		assert.Equal(t, 3, s.Opened["uid-io"], "want once for each address")
	})
}

// Req: P-14, P-15
func TestHangingDeviceBlocksNothing(t *testing.T) {
	before := runtime.NumGoroutine()
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		other := s.Device("uid-other")
		d.Values["a"] = int16(1)
		other.Values["b"] = int16(2)
		tags := []string{
			TagEntry("m/a", "io", `"access":"ReadWrite","safeValue":"0"`), TagEntry("m/b", "other", `"access":"ReadWrite","safeValue":"0"`),
		}
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1), ModuleEntry("other", 1)}, tags...))
		After(3 * time.Second)
		hangs := make(chan struct{})
		d.With(func(d *FakeDevice) { d.Hangs = hangs })
		After(3 * time.Second)
		quick := func(what string, within time.Duration, f func()) {
			t.Helper()
			began := time.Now()
			f()
			assert.LessOrEqual(t, time.Since(began), within, what)
		}
		quick("a desired state", 100*time.Millisecond, func() { s.PutState(1, isa88.Running, "") })
		quick("the tags", time.Millisecond, func() { _ = s.Store().List(s.Config().Tags) })
		quick("a write to another device", time.Millisecond, func() {
			result, failure := s.WriteTag("m/b", "5")
			if assert.Nil(t, failure) {
				assert.True(t, result.Done)
			}
		})
		quick("a reload without it", device.EndWait+100*time.Millisecond, func() {
			s.Configure(ConfigFile([]string{ModuleEntry("other", 1)}, tags[1]))
		})
		quick("a hold", 100*time.Millisecond, func() { s.PutState(2, isa88.Holding, "e") })
		After(time.Second)
		assert.Equal(t, "b=5 b=0", other.Writes())
		quick("the end", 2*device.EndWait, s.Stop)
		d.With(func(d *FakeDevice) { d.Hangs = nil })
		close(hangs)
		After(time.Second)
		d.With(func(d *FakeDevice) {
			assert.Equal(t, 1, d.Closed)
			assert.Zero(t, d.InCall)
		})
	})
	assert.LessOrEqual(t, runtime.NumGoroutine(), before+2)
}

// Req: P-15
func TestPanickingDriverCountsAsLostDevice(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		d.Values["a"] = int16(1)
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)},
			TagEntry("m/a", "io", `"dataType":"int16","access":"ReadWrite","role":"Setpoint"`)))
		After(3 * time.Second)
		s.PutState(1, isa88.Running, "")
		d.With(func(d *FakeDevice) { d.Panics = true })
		result, failure := s.WriteTag("m/a", "5")
		require.Nil(t, failure)
		assert.True(t, result.Uncertain)
		After(5 * time.Second)
		assert.Equal(t, "1 Bad_NoCommunication", s.Show("m/a"))
		d.With(func(d *FakeDevice) { d.Panics = false })
		After(3 * time.Second)
		assert.Equal(t, "1 Good", s.Show("m/a"))
	})
}

// Req: P-15
func TestUnmeasuredDeviceIsLostAfterLimit(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		d.Values["a"] = int16(1)
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/a", "io", "")))
		After(3 * time.Second)
		d.With(func(d *FakeDevice) {
			d.Link = &driver.Error{Reason: driver.ReasonNotMeasured}
			d.Reads = 0
			d.Checks = 0
		})
		After(4500 * time.Millisecond)
		assert.Equal(t, "1 Uncertain_LastUsableValue", s.Show("m/a"))
		assert.True(t, s.ReportedState().Modules[0].Connected)
		After(30 * time.Second)
		assert.Equal(t, "1 Bad_NoCommunication", s.Show("m/a"))
		assert.True(t, s.ReportedState().Modules[0].Connected)
		d.With(func(d *FakeDevice) {
			assert.LessOrEqual(t, d.Reads+d.Checks, 80, "want at most 80")
		})
		After(time.Minute)
		m := s.ReportedState().Modules[0]
		assert.True(t, m.Known, "unmeasured for more than a minute")
		assert.False(t, m.Connected, "unmeasured for more than a minute")
		assert.False(t, m.Responds, "unmeasured for more than a minute")
	})
}

// Req: P-15
func TestMissedReadsAreRepeatedSoon(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		d.Values["a"] = int16(1)
		d.Values["b"] = int16(2)
		d.Link = &driver.Error{Reason: driver.ReasonNotMeasured}
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)},
			TagEntry("m/a", "io", `"period":"1h"`), TagEntry("m/b", "io", `"period":"30m"`)))
		After(10 * time.Second)
		d.Restore()
		After(2 * time.Second)
		a := s.Show("m/a")
		b := s.Show("m/b")
		assert.Equal(t, "1 Good", a)
		assert.Equal(t, "2 Good", b)
	})
}

// Req: P-14, P-15
func TestEachWriteHasItsOwnResult(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		d.Values["a"] = int16(1)
		d.Values["b"] = int16(2)
		d.Values["learned"] = uint16(9)
		d.Refused["refused"] = &driver.Error{Reason: driver.ReasonAccessDenied, Responded: true, Err: errors.New("no")}
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1), ModuleEntry("other", 1), `{"name":"broken","uid":"u"}`},
			TagEntry("m/a", "io", `"dataType":"int16","access":"ReadWrite","role":"Setpoint","scaling":{"factor":0.5}`),
			TagEntry("m/b", "io", `"dataType":"int16"`),
			TagEntry("m/refused", "io", `"access":"Write","role":"Setpoint"`),
			TagEntry("m/learned", "io", `"access":"ReadWrite","role":"Setpoint"`),
			TagEntry("m/x", "other", `"access":"Write","role":"Setpoint"`),
			TagEntry("m/y", "other", `"access":"Write","role":"Setpoint"`),
			TagEntry("m/z", "broken", `"access":"Write","role":"Setpoint"`),
		))
		After(3 * time.Second)
		s.Device("uid-other").With(func(d *FakeDevice) { d.Link = &driver.Error{Reason: driver.ReasonTimeout} })
		s.PutState(1, isa88.Running, "")
		request := runtimeapi.WriteRequest{UID: "unit-1"}
		wanted := []struct{ key, value, want string }{
			{"a", "21.5", "done"},
			{"a", "22", "done"},
			{"a", "40000", "InvalidValue"},
			{"b", "1", "NotWritable"},
			{"none", "1", "NotFound"},
			{"refused", "1", "AccessDenied"},
			{"learned", "7", "done"},
			{"learned", "-7", "InvalidValue"},
			{"x", "1", "uncertain Timeout"},
			{"y", "1", "uncertain Timeout"},
			{"z", "1", "NotWritable"},
		}
		for _, w := range wanted {
			request.Writes = append(request.Writes, runtimeapi.TagWrite{
				TagKey: runtimeapi.TagKey{ControlModule: "m", Name: w.key}, Value: w.value,
			})
		}
		response, failure := s.Write(t.Context(), request)
		require.Nil(t, failure)
		assert.Equal(t, "0.5", response.Results[0].Previous)
		assert.Equal(t, "21.5", response.Results[1].Previous)
		assert.Empty(t, response.Results[4].Previous)
		for i, w := range wanted {
			r := response.Results[i]
			got := r.Reason
			if r.Done {
				got = "done"
			}
			if r.Uncertain {
				got = "uncertain " + r.Reason
			}
			assert.Equal(t, w.want, got, "%s=%s", w.key, w.value)
			assert.Equal(t, w.key, r.Name, w.value)
			if got != "done" && r.Message == "" {
				assert.NotEmpty(t, r.Reason, "%s=%s", w.key, w.value)
			}
		}
		assert.Equal(t, "a=43 a=44 learned=7", d.Writes(), "want a=43 a=44 learned=7")
		request.UID = "unit-2"
		_, failure = s.Write(t.Context(), request)
		require.NotNil(t, failure, "write for another Unit")
		assert.Equal(t, 409, failure.Code, "write for another Unit")
	})
}

// Req: P-15, P-16b
func TestDeviceWithInvalidTagsIsChecked(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		d := s.Device("uid-io")
		d.Refused["a"] = driver.ConfigurationError("no such table")
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/a", "io", `"period":"100ms"`)))
		After(5 * time.Second)
		m := s.ReportedState().Modules[0]
		assert.True(t, m.Known)
		assert.True(t, m.Connected)
		assert.Equal(t, "- Bad_ConfigurationError", s.Show("m/a"))
		d.With(func(d *FakeDevice) {
			assert.GreaterOrEqual(t, d.Checks, 4, "want 4 to 6")
			assert.LessOrEqual(t, d.Checks, 6)
			// Reads of the invalid channel do not reach the device. Now checks fail too.
			d.Link = LinkDown
		})
		After(7 * time.Second)
		assert.False(t, s.ReportedState().Modules[0].Connected)
	})
}

// Req: P-12, P-15
func TestHealthAndMetricsHaveNoNames(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		registry := s.Registry()
		get := func(path string, ready error) (int, string) {
			reply := httptest.NewRecorder()
			s.HealthHandler(registry, func() error { return ready }).ServeHTTP(reply, httptest.NewRequest("GET", path, nil))
			return reply.Code, reply.Body.String()
		}
		code, _ := get("/readyz", nil)
		assert.Equal(t, 503, code, "ready without a config")
		s.Device("uid-io").Values["secret"] = int16(1)
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/secret", "io", "")))
		After(3 * time.Second)
		code, text := get("/readyz", nil)
		assert.Equal(t, 503, code, "without a desired state")
		assert.Contains(t, text, "not made this pod the active runtime", "without a desired state")
		s.PutState(1, isa88.Running, "")
		s.Refuse(errors.New("half a file"))
		code, _ = get("/readyz", nil)
		assert.Equal(t, 200, code, "not ready")
		code, text = get("/readyz", errors.New("no certificate"))
		assert.Equal(t, 503, code)
		assert.Contains(t, text, "no certificate")
		code, _ = get("/livez", errors.New("no certificate"))
		assert.Equal(t, 200, code, "not alive")
		_, text = get(pod.MetricsPath, nil)
		for _, want := range []string{
			`fieldplane_runtime_tags{quality="Good"} 1`, `fieldplane_runtime_modules{state="Connected"} 1`,
			`fieldplane_runtime_desired_states_total{outcome="Accepted"} 1`,
			`fieldplane_runtime_config_errors_total 1`, `fieldplane_runtime_config_valid 0`,
			`fieldplane_runtime_reads_total{reason="Done"}`,
			`fieldplane_runtime_since_desired_state_seconds`, `fieldplane_runtime_local_holds_total 0`,
			`fieldplane_runtime_state_file_errors_total 0`,
		} {
			assert.Contains(t, text, want)
		}
		assert.NotContains(t, text, "secret")
		assert.NotContains(t, text, "uid-io")
		assert.NotContains(t, text, "mixer")
	})
}

// Req: P-16b
func TestEditsDoNotHideLostDevice(t *testing.T) {
	for name, lose := range map[string]func(*FakeDevice){
		"unresponsive": func(d *FakeDevice) {
			d.Delay = time.Second
			d.Link = LinkDown
		},
		"a driver hangs": func(d *FakeDevice) { d.Hangs = make(chan struct{}) },
	} {
		t.Run(name, func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				generation := 0
				edit := func() {
					generation++
					s.Configure(ConfigFile([]string{
						ModuleEntry("io", generation, fmt.Sprintf(
							`{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502","maxConnections":%d}}`, 64-generation%60)),
					},
						TagEntry("m/a", "io", "")))
				}
				d := s.Device("uid-io")
				d.Values["a"] = true
				edit()
				After(5 * time.Second)
				d.With(lose)
				began := time.Now()
				for s.ReportedState().Modules[0].Connected {
					require.LessOrEqual(t, time.Since(began), 30*time.Second, "after %d edits", generation)
					edit()
					After(time.Second)
				}
				for range 5 {
					edit()
					m := s.ReportedState().Modules[0]
					assert.True(t, m.Known, "after another edit")
					assert.False(t, m.Connected, "after another edit")
				}
				d.With(func(d *FakeDevice) {
					if d.Hangs != nil {
						close(d.Hangs)
					}
					d.Hangs = nil
					d.Delay = 0
					d.Link = nil
				})
				After(10 * time.Second)
				assert.True(t, s.ReportedState().Modules[0].Connected, "after recovery")
			})
		})
	}
}

// Other devices need the new config too.
//
// Req: P-15
func TestLongReadDoesNotDelayConfig(t *testing.T) {
	Bubble(t, func(t *testing.T, s *Site) {
		tags := make([]string, 2000)
		for i := range tags {
			tags[i] = TagEntry(fmt.Sprintf("m/a%d", i), "io", "")
		}
		s.Configure(ConfigFile([]string{ModuleEntry("io", 1)}, tags...))
		After(3 * time.Second)
		s.Device("uid-io").With(func(d *FakeDevice) { d.Delay = time.Minute })
		After(3 * time.Second)
		began := time.Now()
		s.Configure(ConfigFile([]string{
			ModuleEntry("io", 2, `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502","maxConnections":7}}`),
		}, tags...))
		assert.LessOrEqual(t, time.Since(began), 10*time.Second, "want at most 10 s")
	})
}
