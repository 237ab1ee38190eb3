package runtime

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/runtime/config"
)

// Req: P-14
func TestParseConfig(t *testing.T) {
	c, err := config.Parse([]byte(configFile(
		[]string{
			moduleEntry("io", 3, `{"protocol":"modbus","modbus":{"endpoint":"tcp://h:1"},"channels":[{"name":"x","address":"level","dataType":"float32","wordOrder":"CDAB"}]}`),
			`{"name":"new","uid":"n","generation":1,"spec":{"protocol":"modbus"},"via":{"address":""}}`,
			`{"name":"far","uid":"f","generation":1,"spec":{"protocol":"modbus"},"probe":"127.0.0.1:9443"}`,
			`{"name":"shared","uid":"u","generation":1,"spec":{"protocol":"modbus","modbus":{"endpoint":"tcp://h:1"}},"via":{"address":"127.0.0.1:9443"}}`,
		},
		tagEntry("b/level", "io", ""),
		tagEntry("a/set", "io", `"dataType":"int16","access":"ReadWrite","period":"250ms","scaling":{"factor":0.1},"unit":"bar","holdValue":"0"`),
		tagEntry("a/elsewhere", "nowhere", ""),
	)))
	if err != nil {
		t.Fatal(err)
	}
	if c.Unit.Name != "mixer" || c.Hash == "" || len(c.Modules) != 4 || len(c.Tags) != 3 {
		t.Fatalf("%+v", c)
	}
	for name, want := range map[string]string{
		"io": "shared false, fallback false", "far": "127.0.0.1:9443 shared false, fallback true",
		"new": "shared true, fallback true", "shared": "127.0.0.1:9443 shared true, fallback true",
	} {
		m := c.Modules[name]
		_, fallback := m.OtherPath()
		if have := strings.TrimSpace(fmt.Sprintf("%s shared %t, fallback %t", m.Probe, m.Shared, fallback)); have != want || m.Err != nil {
			t.Errorf("%s: have %q, want %q; %v", name, have, want, m.Err)
		}
	}
	elsewhere, set, level := c.Tags[0], c.Tags[1], c.Tags[2]
	if elsewhere.Name != "elsewhere" || elsewhere.Problem != "" {
		t.Errorf("%+v", elsewhere)
	}
	if set.Period != 250*time.Millisecond || set.Access != driver.AccessReadWrite || set.Scaling != driver.NewScaling(0.1, 0) || *set.HoldValue != "0" || set.Unit != "bar" || set.Channel.DataType != driver.Int16 {
		t.Errorf("%+v", set)
	}
	if level.Period != time.Second || level.Access != driver.AccessRead || level.Channel.DataType != driver.Float32 || level.Channel.WordOrder != "CDAB" {
		t.Errorf("the settings that the module declares are missing: %+v", level)
	}
}

// Req: P-14
func TestParseConfigKeepsValidEntriesBesideInvalidOnes(t *testing.T) {
	for _, c := range []struct {
		name, more string
		message    string
	}{
		{"an unknown member", `"period":"1s","colour":"red"`, `unknown field "colour"`},
		{"a member twice", `"period":"1s","period":"2s"`, "duplicate"},
		{"invalid period", `"period":"soon"`, "invalid duration"},
		{"zero period", `"period":"0s"`, "must be from"},
		{"a negative period", `"period":"-1s"`, "must be from"},
		{"period too long", `"period":"1000000h"`, "must be from"},
		{"invalid access", `"access":"Execute"`, "must be Read, Write or ReadWrite"},
		{"a factor of zero", `"scaling":{"factor":0}`, "scaling.factor must not be 0"},
		{"a bool that is scaled", `"dataType":"bool","scaling":{"factor":2}`, "scaling is not possible"},
		{"read-only tag with hold value", `"holdValue":"0"`, "needs access"},
		{"number instead of text", `"unit":7`, "cannot unmarshal"},
	} {
		t.Run(c.name, func(t *testing.T) {
			parsed, err := config.Parse([]byte(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/bad", "io", c.more), tagEntry("m/good", "io", ""))))
			if err != nil {
				t.Fatal(err)
			}
			bad, good := parsed.Tags[0], parsed.Tags[1]
			if !strings.Contains(bad.Problem, c.message) || bad.Readable() || bad.Writable() || good.Problem != "" {
				t.Errorf("have %q, want %q; the other tag: %q", bad.Problem, c.message, good.Problem)
			}
		})
	}
	for _, c := range []struct {
		name, module string
		message      string
	}{
		{"an unknown member", `{"name":"io","uid":"u","generation":1,"spec":{"protocol":"modbus"},"colour":1}`, "unknown field"},
		{"no spec", `{"name":"io","uid":"u","generation":1}`, "spec is missing"},
		{"a timeout that is too long", `{"name":"io","uid":"u","generation":1,"spec":{"protocol":"modbus","probe":{"timeout":"31s"}}}`, "at most"},
		{"named twice", moduleEntry("io", 1) + "," + moduleEntry("io", 2), "two modules"},
	} {
		t.Run("module: "+c.name, func(t *testing.T) {
			parsed, err := config.Parse([]byte(configFile([]string{c.module, moduleEntry("other", 1)})))
			if err != nil {
				t.Fatal(err)
			}
			if e := parsed.Modules["io"].Err; e == nil || !strings.Contains(e.Error(), c.message) || parsed.Modules["other"].Err != nil {
				t.Errorf("have %v, want %q", e, c.message)
			}
		})
	}
	parsed, err := config.Parse([]byte(configFile([]string{`{"uid":"u"}`}, `{"name":"x"}`, `7`, tagEntry("m/a", "io", ""), tagEntry("m/a", "io", ""))))
	if err != nil || parsed.NotUnderstood == nil || len(parsed.Tags) != 1 || !strings.Contains(parsed.Tags[0].Problem, "two tags") {
		t.Errorf("%+v, %v", parsed, err)
	}
}

// Req: P-14
func TestParseConfigRejectsInvalidFiles(t *testing.T) {
	for name, file := range map[string]string{
		"empty file":               "",
		"truncated file":           configFile(nil)[:20],
		"two documents":            configFile(nil) + configFile(nil),
		"no unit":                  `{"modules":[],"tags":[]}`,
		"a unit without a uid":     `{"unit":{"name":"a"},"modules":[],"tags":[]}`,
		"no modules":               `{"unit":{"name":"a","uid":"b"},"tags":[]}`,
		"null for tags":            `{"unit":{"name":"a","uid":"b"},"modules":[],"tags":null}`,
		"a member in another case": `{"Unit":{"name":"a","uid":"b"},"modules":[],"tags":[]}`,
		"JSON array":               `[]`,
	} {
		if _, err := config.Parse([]byte(file)); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}

func FuzzConfigFilesNeverPanic(f *testing.F) {
	f.Add([]byte(configFile([]string{moduleEntry("io", 1)}, tagEntry("m/a", "io", `"scaling":{"factor":0.1},"holdValue":"0","access":"Write"`))))
	f.Add([]byte(`{"unit":{"name":"a","uid":"b"},"modules":[{"name":"x","via":{}},null,7],"tags":[null,{"name":"x","controlModule":"y","period":1}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := config.Parse(data)
		if err != nil {
			return
		}
		for _, tag := range c.Tags {
			if tag.Period <= 0 {
				t.Fatalf("%+v has the period %s", tag, tag.Period)
			}
			if tag.Name == "" || tag.ControlModule == "" {
				t.Fatalf("%+v has no name", tag)
			}
		}
		for _, m := range c.Modules {
			if m.Err == nil && m.Spec.Probe.Period.Duration <= 0 {
				t.Fatalf("%+v has no period", m)
			}
		}
	})
}
