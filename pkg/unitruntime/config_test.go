package unitruntime_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// Req: P-14
func TestParseConfig(t *testing.T) {
	c, err := config.Parse([]byte(ConfigFile(
		[]string{
			ModuleEntry("io", 3,
				`{"protocol":"modbus","modbus":{"endpoint":"tcp://h:1"},"channels":[{"name":"x","address":"level","dataType":"float32",`+
					`"wordOrder":"CDAB"}]}`),
			`{"name":"new","uid":"n","generation":1,"spec":{"protocol":"modbus"},"via":{"address":""}}`,
			`{"name":"far","uid":"f","generation":1,"spec":{"protocol":"modbus"},"probe":"127.0.0.1:9443"}`,
			`{"name":"shared","uid":"u","generation":1,"spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://h:1"}},` +
				`"via":{"address":"127.0.0.1:9443"}}`,
		},
		TagEntry("b/level", "io", ""),
		TagEntry("a/set", "io",
			`"dataType":"int16","access":"ReadWrite","period":"250ms","scaling":{"factor":0.1},"unit":"bar","safeValue":"0"`),
		TagEntry("a/elsewhere", "nowhere", ""),
	)))
	require.NoError(t, err)
	require.Equal(t, "mixer", c.Unit.Name)
	require.NotEmpty(t, c.Hash)
	require.Len(t, c.Modules, 4)
	require.Len(t, c.Tags, 3)
	for name, want := range map[string]string{
		"io": "shared false, fallback false", "far": "127.0.0.1:9443 shared false, fallback true",
		"new": "shared true, fallback true", "shared": "127.0.0.1:9443 shared true, fallback true",
	} {
		m := c.Modules[name]
		_, fallback := m.OtherPath()
		assert.Equal(t, want, strings.TrimSpace(fmt.Sprintf("%s shared %t, fallback %t", m.Probe, m.Shared, fallback)), name)
		assert.Nil(t, m.Err, name)
	}
	elsewhere := c.Tags[0]
	set := c.Tags[1]
	level := c.Tags[2]
	assert.Equal(t, "elsewhere", elsewhere.Name)
	assert.Empty(t, elsewhere.Problem)
	assert.Equal(t, 250*time.Millisecond, set.Period)
	assert.Equal(t, driver.AccessReadWrite, set.Access)
	assert.Equal(t, driver.NewScaling(0.1, 0), set.Scaling)
	assert.Equal(t, "0", *set.SafeValue)
	assert.Equal(t, "bar", set.Unit)
	assert.Equal(t, driver.Int16, set.Channel.DataType)
	assert.Equal(t, time.Second, level.Period, "the settings that the module declares are missing")
	assert.Equal(t, driver.AccessRead, level.Access, "the settings that the module declares are missing")
	assert.Equal(t, driver.Float32, level.Channel.DataType, "the settings that the module declares are missing")
	assert.Equal(t, "CDAB", level.Channel.WordOrder, "the settings that the module declares are missing")
}

// Req: P-14
func TestParseConfigKeepsValidEntriesBesideInvalidOnes(t *testing.T) {
	for _, c := range []struct {
		name, more string
		message    string
	}{
		{"an unknown member", `"period":"1s","colour":"red"`, `unknown field "colour"`},
		{"a member twice", `"period":"1s","period":"2s"`, "duplicate"},
		{"invalid period", `"period":"soon"`, "must be a duration"},
		{"zero period", `"period":"0s"`, "must be from"},
		{"a negative period", `"period":"-1s"`, "must be from"},
		{"period too long", `"period":"1000000h"`, "must be from"},
		{"invalid access", `"access":"Execute"`, "must be Read, Write or ReadWrite"},
		{"unknown role", `"access":"Write","role":"Counter"`, "must be Output, Setpoint, Command or Watchdog"},
		{"Setpoint with safe value", `"access":"Write","role":"Setpoint","safeValue":"0"`, "no other role can have one"},
		{"a factor of zero", `"scaling":{"factor":0}`, "scaling.factor must not be 0"},
		{"a bool that is scaled", `"dataType":"bool","scaling":{"factor":2}`, "scaling is not possible"},
		{"read-only tag with safe value", `"safeValue":"0"`, "need access"},
		{"number instead of text", `"unit":7`, "cannot unmarshal"},
	} {
		t.Run(c.name, func(t *testing.T) {
			parsed, err := config.Parse(
				[]byte(ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/bad", "io", c.more), TagEntry("m/good", "io", ""))))
			require.NoError(t, err)
			bad := parsed.Tags[0]
			good := parsed.Tags[1]
			assert.Contains(t, bad.Problem, c.message)
			assert.False(t, bad.Readable())
			assert.False(t, bad.Writable())
			assert.Empty(t, good.Problem)
		})
	}
	for _, c := range []struct {
		name, module string
		message      string
	}{
		{"an unknown member", `{"name":"io","uid":"u","generation":1,"spec":{"protocol":"modbus"},"colour":1}`, "unknown field"},
		{"no spec", `{"name":"io","uid":"u","generation":1}`, "spec is missing"},
		{"a timeout that is too long", `{"name":"io","uid":"u","generation":1,"spec":{"protocol":"modbus","probe":{"timeout":"31s"}}}`,
			"at most"},
		{"named twice", ModuleEntry("io", 1) + "," + ModuleEntry("io", 2), "two IOModules"},
	} {
		t.Run("module: "+c.name, func(t *testing.T) {
			parsed, err := config.Parse([]byte(ConfigFile([]string{c.module, ModuleEntry("other", 1)})))
			require.NoError(t, err)
			e := parsed.Modules["io"].Err
			require.NotNil(t, e)
			assert.Contains(t, e.Error(), c.message)
			assert.Nil(t, parsed.Modules["other"].Err)
		})
	}
	parsed, err := config.Parse(
		[]byte(ConfigFile([]string{`{"uid":"u"}`}, `{"name":"x"}`, `7`, TagEntry("m/a", "io", ""), TagEntry("m/a", "io", ""))))
	require.NoError(t, err)
	assert.Error(t, parsed.NotUnderstood)
	require.Len(t, parsed.Tags, 1)
	assert.Contains(t, parsed.Tags[0].Problem, "two tags")
}

// Req: P-14
func TestParseConfigRejectsInvalidFiles(t *testing.T) {
	for name, file := range map[string]string{
		"empty file":               "",
		"truncated file":           ConfigFile(nil)[:20],
		"two documents":            ConfigFile(nil) + ConfigFile(nil),
		"no unit":                  `{"modules":[],"tags":[]}`,
		"a unit without a uid":     `{"unit":{"name":"a"},"modules":[],"tags":[]}`,
		"no modules":               `{"unit":{"name":"a","uid":"b"},"tags":[]}`,
		"null for tags":            `{"unit":{"name":"a","uid":"b"},"modules":[],"tags":null}`,
		"a member in another case": `{"Unit":{"name":"a","uid":"b"},"modules":[],"tags":[]}`,
		"JSON array":               `[]`,
	} {
		_, err := config.Parse([]byte(file))
		assert.Error(t, err, "%s was accepted", name)
	}
}

func FuzzConfigFilesNeverPanic(f *testing.F) {
	f.Add([]byte(
		ConfigFile([]string{ModuleEntry("io", 1)}, TagEntry("m/a", "io", `"scaling":{"factor":0.1},"safeValue":"0","access":"Write"`))))
	f.Add([]byte(`{"unit":{"name":"a","uid":"b"},"modules":[{"name":"x","via":{}},null,7],"tags":[null,{"name":"x","controlModule":"y",` +
		`"period":1}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := config.Parse(data)
		if err != nil {
			return
		}
		for _, tag := range c.Tags {
			require.Positive(t, tag.Period, tag)
			require.NotEmpty(t, tag.Name)
			require.NotEmpty(t, tag.ControlModule)
		}
		for _, m := range c.Modules {
			if m.Err == nil && m.Spec.Probe.Period.Duration <= 0 {
				t.Fatalf("%+v has no period", m)
			}
		}
	})
}
