package unitruntime_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: I-06
func TestTagValuesAsMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		s.Device("uid-io").With(func(f *FakeDevice) {
			f.Values = map[string]any{
				"open": true, "level": int16(-55), "batch": "A7", "total": uint32(7), "speed": float32(1450), "wrong": int16(1),
			}
			f.Units = map[string]string{"total": "m³\xff"}
			f.Refused["wrong"] = &driver.Error{Reason: driver.ReasonConfigurationError, Responded: true}
		})
		config := ConfigFile([]string{ModuleEntry("io", 1, `{"protocol":"opcua","opcua":{"endpoint":"opc.tcp://127.0.0.1:4840"}}`)},
			TagEntry("tank/open", "io", ""), TagEntry("tank/level", "io", `"unit":"m","scaling":{"factor":0.1}`),
			TagEntry("tank/batch", "io", ""),
			TagEntry("tank/total", "io", ""), TagEntry("tank/wrong", "io", ""), TagEntry("tank/command", "io", `"access":"Write"`),
			TagEntry("drive/speed", "io", `"unit":"rpm"`))
		read := func() []string {
			t.Helper()
			code, text := s.do(t, s.namespace, "GET", pod.MetricsPath, nil)
			require.Equal(t, 200, code, text)
			return slices.DeleteFunc(strings.Split(strings.TrimSpace(text), "\n"), func(line string) bool {
				return line == "" || strings.HasPrefix(line, "#")
			})
		}
		await := func(want ...string) {
			t.Helper()
			testkit.Within(20*time.Second).Every(10*time.Millisecond).Until(t, func() string {
				have := read()
				return testkit.Unless(slices.Equal(have, want), "have\n%s\nwant\n%s", strings.Join(have, "\n"), strings.Join(want, "\n"))
			})
		}

		s.Configure(config)
		assert.Empty(t, read())
		s.Configure(strings.Replace(config, `"generation":1}`, `"generation":2,"metrics":["tank/*"]}`, 1))
		await(
			`fieldplane_tag_value{control_module="tank",engineering_unit="",tag="open",unit="mixer"} 1`,
			`fieldplane_tag_value{control_module="tank",engineering_unit="m",tag="level",unit="mixer"} -5.5`,
			`fieldplane_tag_value{control_module="tank",engineering_unit="m³",tag="total",unit="mixer"} 7`,
		)
		s.Device("uid-io").Cut()
		await()
	})
}
