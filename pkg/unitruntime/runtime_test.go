package unitruntime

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
)

// Req: P-14, P-15
func TestTagsWithSamePeriodAreReadTogether(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		var tags []string
		for i := range 100 {
			name := fmt.Sprint("t", i)
			d.values[name] = int16(i)
			period := "1s"
			if i%10 == 0 {
				period = "5s"
			}
			tags = append(tags, tagEntry("m/"+name, "io", fmt.Sprintf(`"period":%q`, period)))
		}
		s.apply(configFile([]string{moduleEntry("io", 1)}, tags...))
		after(2 * time.Second)
		d.with(func(d *fakeDevice) {
			d.reads = 0
			d.checks = 0
		})
		after(100 * time.Second)
		d.with(func(d *fakeDevice) {
			assert.Equal(t, 120, d.reads, "want 100 and 20 of tags, and no check")
			assert.Zero(t, d.checks)
		})
		for i := range 100 {
			assert.Equal(t, fmt.Sprint(i, " Good"), s.show(fmt.Sprint("m/t", i)), i)
		}
	})
}

// Req: P-16b
func TestDeviceWithoutReadableTagsIsChecked(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		slow := s.device("uid-slow")
		slow.values["a"] = true
		s.apply(configFile([]string{moduleEntry("io", 1), moduleEntry("slow", 1)},
			tagEntry("m/out", "io", `"access":"Write"`), tagEntry("m/a", "slow", `"period":"1h"`)))
		after(5 * time.Second)
		for _, m := range s.ReportedState().Modules {
			assert.True(t, m.Known)
			assert.True(t, m.Connected)
		}
		assert.Equal(t, "- Bad_NotReadable", s.show("m/out"))
		d.cut()
		slow.cut()
		after(7 * time.Second)
		for _, m := range s.ReportedState().Modules {
			assert.False(t, m.Connected)
			assert.Equal(t, "Refused", m.Reason)
		}
		assert.Equal(t, "true Bad_NoCommunication", s.show("m/a"))
		d.restore()
		after(4 * time.Second)
		assert.False(t, s.ReportedState().Modules[0].Connected, "before the device is stable")
		after(5 * time.Second)
		m := s.ReportedState().Modules[0]
		assert.True(t, m.Connected)
		assert.Empty(t, m.Reason)
	})
}

// Req: P-16b
func TestShortPeriodsDoNotLoseDeviceSooner(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		d.values["a"] = true
		s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/a", "io", `"period":"100ms"`)))
		after(5 * time.Second)
		d.cut()
		after(4900 * time.Millisecond)
		assert.True(t, s.ReportedState().Modules[0].Connected, "after 4.9 s")
		assert.Equal(t, "true Bad_NoCommunication", s.show("m/a"))
		after(1200 * time.Millisecond)
		assert.False(t, s.ReportedState().Modules[0].Connected, "after the limit")
	})
}

// Req: P-14
func TestReloadKeepsUnchangedModulesAndTags(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		other := s.device("uid-other")
		d.values["a"] = int16(1)
		d.values["b"] = int16(2)
		d.values["c"] = int16(3)
		other.values["x"] = int16(4)
		modules := []string{moduleEntry("io", 1), moduleEntry("other", 1)}
		slow := `"period":"1h"`
		s.apply(configFile(modules, tagEntry("m/a", "io", slow), tagEntry("m/b", "io", slow), tagEntry("m/x", "other", slow)))
		after(5 * time.Second)
		readAt := s.tag("m/a").SourceTime
		d.with(func(d *fakeDevice) {
			d.values["a"] = int16(10)
			d.values["b"] = int16(20)
		})
		other.with(func(d *fakeDevice) { d.values["x"] = int16(40) })

		unchanged := func(what string, keys ...string) {
			t.Helper()
			for _, key := range keys {
				want := map[string]string{"m/a": "1 Good", "m/b": "2 Good", "m/x": "4 Good"}[key]
				assert.Equal(t, want, s.show(key), "%s: %s", what, key)
			}
			got := s.tag("m/a").SourceTime
			assert.True(t, got.Equal(readAt), "%s: read at %s, want %s", what, got, readAt)
		}
		reads := func() (n int) {
			d.with(func(d *fakeDevice) {
				n = d.reads
				d.reads = 0
			})
			return n
		}
		_ = reads()
		s.apply(configFile(modules, tagEntry("m/a", "io", slow), tagEntry("m/b", "io", slow), tagEntry("m/x", "other", slow)))
		after(time.Minute)
		unchanged("the same file", "m/a", "m/b", "m/x")
		s.apply(configFile([]string{moduleEntry("io", 2), moduleEntry("other", 1)}, tagEntry("m/a", "io", slow),
			tagEntry("m/b", "io", slow+`,"unit":"bar"`), tagEntry("m/x", "other", slow)))
		after(time.Minute)
		unchanged("new generation and unit", "m/a", "m/b", "m/x")
		assert.Equal(t, "bar", s.tag("m/b").Unit)
		assert.LessOrEqual(t, reads(), 0, "want 0 and 1")
		assert.Equal(t, 1, s.opened["uid-io"])
		s.apply(configFile(modules, tagEntry("m/a", "io", slow), tagEntry("m/c", "io", `"period":"2h"`), tagEntry("m/x", "other", slow)))
		after(5 * time.Second)
		unchanged("removed and new tag", "m/a", "m/x")
		assert.Equal(t, "3 Good", s.show("m/c"), "new tag")
		s.apply(configFile(modules, tagEntry("m/a", "io", slow), tagEntry("m/c", "io", `"period":"2h","scaling":{"factor":2}`),
			tagEntry("m/x", "other", slow)))
		assert.Equal(t, "- Bad_WaitingForInitialData", s.show("m/c"), "another scaling, at once")
		unchanged("another scaling", "m/a", "m/x")

		// Change the IOModule.
		s.apply(configFile([]string{
			moduleEntry("io", 2, `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502"},"probe":{"period":"2s"}}`),
			moduleEntry("other", 1),
		},
			tagEntry("m/a", "io", slow), tagEntry("m/x", "other", slow)))
		assert.Equal(t, "1 Good", s.show("m/a"), "the same device with other probe settings")
		assert.Equal(t, 2, s.opened["uid-io"])
		assert.Equal(t, 1, s.opened["uid-other"])
		m := s.ReportedState().Modules[0]
		assert.True(t, m.Known, "after new probe settings")
		assert.True(t, m.Connected, "after new probe settings")
		s.apply(configFile(
			[]string{moduleEntry("io", 3, `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.2:502"}}`), moduleEntry("other", 1)},
			tagEntry("m/a", "io", slow), tagEntry("m/x", "other", slow)))
		assert.Equal(t, "- Bad_WaitingForInitialData", s.show("m/a"), "another device")
		s.apply(configFile([]string{moduleEntry("other", 1)}, tagEntry("m/a", "io", slow), tagEntry("m/x", "other", slow)))
		assert.Equal(t, "- Bad_ConfigurationError", s.show("m/a"), "no such module")
		unchangedOther := s.show("m/x")
		assert.Equal(t, "4 Good", unchangedOther, "the other tag")
		s.Refuse(errors.New("half a file"))
		info := s.Info()
		assert.Equal(t, "half a file", info.ConfigError)
		assert.NotEmpty(t, info.ConfigHash)
	})
}

// Req: P-14, S-04
func TestProbeWithNewOrUnknownAddress(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		s.device("uid-io").values["a"] = true
		via := func(address string) string {
			return configFile([]string{strings.TrimSuffix(moduleEntry("io", 1), "}") + fmt.Sprintf(`,"via":{"address":%q}}`, address)},
				tagEntry("m/a", "io", ""))
		}
		s.apply(via(""))
		after(30 * time.Second)
		m := s.ReportedState().Modules[0]
		assert.False(t, m.Known, "before the probe is known")
		assert.Equal(t, "probe", m.Via, "before the probe is known")
		for _, address := range []string{"127.0.0.1:9443", "127.0.0.2:9443"} {
			s.apply(via(address))
			after(3 * time.Second)
			got := s.show("m/a")
			m := s.ReportedState().Modules[0]
			assert.Equal(t, "true Good", got, "through %s", address)
			assert.True(t, m.Connected, "through %s", address)
		}
		assert.Equal(t, 3, s.opened["uid-io"], "want once for each address")
	})
}

// Req: P-14, P-15
func TestHangingDeviceBlocksNothing(t *testing.T) {
	before := runtime.NumGoroutine()
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		other := s.device("uid-other")
		d.values["a"] = int16(1)
		other.values["b"] = int16(2)
		tags := []string{
			tagEntry("m/a", "io", `"access":"ReadWrite","safeValue":"0"`), tagEntry("m/b", "other", `"access":"ReadWrite","safeValue":"0"`),
		}
		s.apply(configFile([]string{moduleEntry("io", 1), moduleEntry("other", 1)}, tags...))
		after(3 * time.Second)
		hangs := make(chan struct{})
		d.with(func(d *fakeDevice) { d.hangs = hangs })
		after(3 * time.Second)
		quick := func(what string, within time.Duration, f func()) {
			t.Helper()
			began := time.Now()
			f()
			assert.LessOrEqual(t, time.Since(began), within, what)
		}
		quick("a desired state", 100*time.Millisecond, func() { s.putState(1, isa88.Running, "") })
		quick("the tags", time.Millisecond, func() { _ = s.store.List(s.Config().Tags) })
		quick("a write to another device", time.Millisecond, func() {
			result, failure := s.write("m/b", "5")
			if assert.Nil(t, failure) {
				assert.True(t, result.Done)
			}
		})
		quick("a reload without it", device.EndWait+100*time.Millisecond, func() {
			s.apply(configFile([]string{moduleEntry("other", 1)}, tags[1]))
		})
		quick("a hold", 100*time.Millisecond, func() { s.putState(2, isa88.Holding, "e") })
		after(time.Second)
		assert.Equal(t, "b=5 b=0", other.writes())
		quick("the end", 2*device.EndWait, s.Stop)
		d.with(func(d *fakeDevice) { d.hangs = nil })
		close(hangs)
		after(time.Second)
		d.with(func(d *fakeDevice) {
			assert.Equal(t, 1, d.closed)
			assert.Zero(t, d.inCall)
		})
	})
	assert.LessOrEqual(t, runtime.NumGoroutine(), before+2)
}

// Req: P-15
func TestPanickingDriverCountsAsLostDevice(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		d.values["a"] = int16(1)
		s.apply(configFile([]string{moduleEntry("io", 1)},
			tagEntry("m/a", "io", `"dataType":"int16","access":"ReadWrite","role":"Setpoint"`)))
		after(3 * time.Second)
		s.putState(1, isa88.Running, "")
		d.with(func(d *fakeDevice) { d.panics = true })
		result, failure := s.write("m/a", "5")
		require.Nil(t, failure)
		assert.True(t, result.Uncertain)
		after(5 * time.Second)
		assert.Equal(t, "1 Bad_NoCommunication", s.show("m/a"))
		d.with(func(d *fakeDevice) { d.panics = false })
		after(3 * time.Second)
		assert.Equal(t, "1 Good", s.show("m/a"))
	})
}

// Req: P-15
func TestUnmeasuredDeviceIsLostAfterLimit(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		d.values["a"] = int16(1)
		s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/a", "io", "")))
		after(3 * time.Second)
		d.with(func(d *fakeDevice) {
			d.link = &driver.Error{Reason: driver.ReasonNotMeasured}
			d.reads = 0
			d.checks = 0
		})
		after(4500 * time.Millisecond)
		assert.Equal(t, "1 Uncertain_LastUsableValue", s.show("m/a"))
		assert.True(t, s.ReportedState().Modules[0].Connected)
		after(30 * time.Second)
		assert.Equal(t, "1 Bad_NoCommunication", s.show("m/a"))
		assert.True(t, s.ReportedState().Modules[0].Connected)
		d.with(func(d *fakeDevice) {
			assert.LessOrEqual(t, d.reads+d.checks, 80, "want at most 80")
		})
		after(time.Minute)
		m := s.ReportedState().Modules[0]
		assert.True(t, m.Known, "unmeasured for more than a minute")
		assert.False(t, m.Connected, "unmeasured for more than a minute")
		assert.False(t, m.Responds, "unmeasured for more than a minute")
	})
}

// Req: P-15
func TestMissedReadsAreRepeatedSoon(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		d.values["a"] = int16(1)
		d.values["b"] = int16(2)
		d.link = &driver.Error{Reason: driver.ReasonNotMeasured}
		s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/a", "io", `"period":"1h"`), tagEntry("m/b", "io", `"period":"30m"`)))
		after(10 * time.Second)
		d.restore()
		after(2 * time.Second)
		a := s.show("m/a")
		b := s.show("m/b")
		assert.Equal(t, "1 Good", a)
		assert.Equal(t, "2 Good", b)
	})
}

// Req: P-14, P-15
func TestEachWriteHasItsOwnResult(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		d.values["a"] = int16(1)
		d.values["b"] = int16(2)
		d.values["learned"] = uint16(9)
		d.refused["refused"] = &driver.Error{Reason: driver.ReasonAccessDenied, Responded: true, Err: errors.New("no")}
		s.apply(configFile([]string{moduleEntry("io", 1), moduleEntry("other", 1), `{"name":"broken","uid":"u"}`},
			tagEntry("m/a", "io", `"dataType":"int16","access":"ReadWrite","role":"Setpoint","scaling":{"factor":0.5}`),
			tagEntry("m/b", "io", `"dataType":"int16"`),
			tagEntry("m/refused", "io", `"access":"Write","role":"Setpoint"`),
			tagEntry("m/learned", "io", `"access":"ReadWrite","role":"Setpoint"`),
			tagEntry("m/x", "other", `"access":"Write","role":"Setpoint"`),
			tagEntry("m/y", "other", `"access":"Write","role":"Setpoint"`),
			tagEntry("m/z", "broken", `"access":"Write","role":"Setpoint"`),
		))
		after(3 * time.Second)
		s.device("uid-other").with(func(d *fakeDevice) { d.link = &driver.Error{Reason: driver.ReasonTimeout} })
		s.putState(1, isa88.Running, "")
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
		assert.Equal(t, "a=43 a=44 learned=7", d.writes(), "want a=43 a=44 learned=7")
		request.UID = "unit-2"
		_, failure = s.Write(t.Context(), request)
		require.NotNil(t, failure, "write for another Unit")
		assert.Equal(t, 409, failure.Code, "write for another Unit")
	})
}

// Req: P-15, P-16b
func TestDeviceWithInvalidTagsIsChecked(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		d := s.device("uid-io")
		d.refused["a"] = driver.ConfigurationError("no such table")
		s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/a", "io", `"period":"100ms"`)))
		after(5 * time.Second)
		m := s.ReportedState().Modules[0]
		assert.True(t, m.Known)
		assert.True(t, m.Connected)
		assert.Equal(t, "- Bad_ConfigurationError", s.show("m/a"))
		d.with(func(d *fakeDevice) {
			assert.GreaterOrEqual(t, d.checks, 4, "want 4 to 6")
			assert.LessOrEqual(t, d.checks, 6)
			// Reads of the invalid channel do not reach the device. Now checks fail too.
			d.link = linkDown
		})
		after(7 * time.Second)
		assert.False(t, s.ReportedState().Modules[0].Connected)
	})
}

// Req: P-12, P-15
func TestHealthAndMetricsHaveNoNames(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		registry := s.options.Registry
		get := func(path string, ready error) (int, string) {
			reply := httptest.NewRecorder()
			s.HealthHandler(registry, func() error { return ready }).ServeHTTP(reply, httptest.NewRequest("GET", path, nil))
			return reply.Code, reply.Body.String()
		}
		code, _ := get("/readyz", nil)
		assert.Equal(t, 503, code, "ready without a config")
		s.device("uid-io").values["secret"] = int16(1)
		s.apply(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/secret", "io", "")))
		after(3 * time.Second)
		code, text := get("/readyz", nil)
		assert.Equal(t, 503, code, "without a desired state")
		assert.Contains(t, text, "not made this pod the active runtime", "without a desired state")
		s.putState(1, isa88.Running, "")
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
			`fieldplane_runtime_reads_total{reason="Answered"}`,
			`fieldplane_runtime_since_desired_state_seconds`, `fieldplane_runtime_latches_total 0`,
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
	for name, lose := range map[string]func(*fakeDevice){
		"unresponsive": func(d *fakeDevice) {
			d.delay = time.Second
			d.link = linkDown
		},
		"a driver hangs": func(d *fakeDevice) { d.hangs = make(chan struct{}) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site) {
				generation := 0
				edit := func() {
					generation++
					s.apply(configFile([]string{
						moduleEntry("io", generation, fmt.Sprintf(
							`{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502","maxConnections":%d}}`, 64-generation%60)),
					},
						tagEntry("m/a", "io", "")))
				}
				d := s.device("uid-io")
				d.values["a"] = true
				edit()
				after(5 * time.Second)
				d.with(lose)
				began := time.Now()
				for s.ReportedState().Modules[0].Connected {
					require.LessOrEqual(t, time.Since(began), 30*time.Second, "after %d edits", generation)
					edit()
					after(time.Second)
				}
				for range 5 {
					edit()
					m := s.ReportedState().Modules[0]
					assert.True(t, m.Known, "after another edit")
					assert.False(t, m.Connected, "after another edit")
				}
				d.with(func(d *fakeDevice) {
					if d.hangs != nil {
						close(d.hangs)
					}
					d.hangs = nil
					d.delay = 0
					d.link = nil
				})
				after(10 * time.Second)
				assert.True(t, s.ReportedState().Modules[0].Connected, "after recovery")
			})
		})
	}
}

// Other devices need the new config too.
//
// Req: P-15
func TestLongReadDoesNotDelayConfig(t *testing.T) {
	bubble(t, func(t *testing.T, s *site) {
		tags := make([]string, 2000)
		for i := range tags {
			tags[i] = tagEntry(fmt.Sprintf("m/a%d", i), "io", "")
		}
		s.apply(configFile([]string{moduleEntry("io", 1)}, tags...))
		after(3 * time.Second)
		s.device("uid-io").with(func(d *fakeDevice) { d.delay = time.Minute })
		after(3 * time.Second)
		began := time.Now()
		s.apply(configFile([]string{
			moduleEntry("io", 2, `{"protocol":"modbus","modbus":{"endpoint":"tcp://127.0.0.1:502","maxConnections":7}}`),
		}, tags...))
		assert.LessOrEqual(t, time.Since(began), 10*time.Second, "want at most 10 s")
	})
}
