package outputs

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/safevalue"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// pointOf returns a point with the given JSON members. value is its last written value, or "".
func pointOf(t *testing.T, members, value string, now time.Time) *point {
	c, err := config.Parse([]byte(`{"unit":{"name":"u","uid":"u"},"modules":[{"name":"io","uid":"io","spec":{"protocol":"modbus",` +
		`"modbus":{"endpoint":"tcp://127.0.0.1:502"}}}],"tags":[{"controlModule":"m","name":"t","ioModule":"io","address":"holding:1",` +
		`"dataType":"uint16","access":"ReadWrite",` + members + `}]}`))
	require.NoError(t, err)
	p := &point{tag: c.Tags[0]}
	require.True(t, p.tag.Writable(), p.tag.Problem)
	if value != "" {
		p.recordWrite(&request{value: value}, delivery.Result{Response: delivery.Accepted}, now, now, time.Second)
	}
	return p
}

// Req: E-08
func TestGoalAndWriteOfEachRole(t *testing.T) {
	now := time.Unix(1e9, 0)
	columns := []struct {
		name   string
		change func(*writeInputs)
	}{
		{"running", func(*writeInputs) {}},
		{"no lease", func(c *writeInputs) { c.authority = permit.Fenced }},
		{"stop sequence", func(c *writeInputs) { c.phase = phaseStopSteps }},
		{"held", func(c *writeInputs) { c.phase = phaseSafeValues }},
		{"held, out of service", func(c *writeInputs) { c.phase, c.service = phaseSafeValues, released }},
		{"held, values missing", func(c *writeInputs) { c.phase, c.stop = phaseSafeValues, stopstate.Overdue }},
		{"held, stop failed", func(c *writeInputs) { c.phase, c.stop = phaseSafeValues, stopstate.Failed }},
		{"device lost", func(c *writeInputs) { c.link = linkDown }},
		{"standby", func(c *writeInputs) { c.authority = permit.Standby }},
		{"standby, held", func(c *writeInputs) { c.authority, c.phase = permit.Standby, phaseSafeValues }},
	}
	// A cell has the goal (K: keep the commanded value, H: reach the safe value), and what is due an hour after the last write (r: refresh,
	// p: end of a pulse, w: watchdog, h: safe value).
	const refreshed = `,"refreshPeriod":"1s"`
	for _, row := range []struct{ name, members, value, want string }{
		{"Output, not written", `"safeValue":"0"` + refreshed, "", "-  -  -  Hh -  Hh Hh -  -  Hh"},
		{"Output, on", `"safeValue":"0"`, "1", "K  K  -  Hh -  Hh Hh K  -  Hh"},
		{"Output, on, refreshed", `"safeValue":"0"` + refreshed, "1", "Kr K  -  Hh -  Hh Hh K  -  Hh"},
		{"Output, off, refreshed", `"safeValue":"0"` + refreshed, "0", "Kr Kr Kr Hh Kr Hh Hh K  -  Hh"},
		{"Setpoint, not written", `"role":"Setpoint"` + refreshed, "", "-  -  -  -  -  -  -  -  -  -"},
		{"Setpoint", `"role":"Setpoint"`, "1", "K  K  K  K  K  K  K  K  -  -"},
		{"Setpoint, refreshed", `"role":"Setpoint"` + refreshed, "1", "Kr K  Kr Kr K  Kr Kr K  -  -"},
		{"Command", `"role":"Command"`, "1", "-  -  -  -  -  -  -  -  -  -"},
		{"Command, pressed", `"role":"Command","pulse":"1s"`, "1", "-p -p -p -p -p -p -p -p -p -p"},
		{"Command, released", `"role":"Command","pulse":"1s"`, "0", "-  -  -  -  -  -  -  -  -  -"},
		{"Watchdog", `"role":"Watchdog"`, "", "-w -w -w -w -w -  -  -  -  -"},
	} {
		cells := strings.Fields(row.want)
		require.Len(t, cells, len(columns), row.name)
		for i, column := range columns {
			c := writeInputs{Inputs: safevalue.Inputs{Now: now.Add(time.Hour)}, authority: permit.Leased}
			column.change(&c)
			points := []*point{pointOf(t, row.members, row.value, now)}
			have := map[goal]string{noGoal: "-", keepCommanded: "K", reachSafeValue: "H"}[goalOfTag(points[0], c)]
			have += map[action]string{refreshCommanded: "r", endPulse: "p", feedWatchdog: "w"}[due(points, nil, c).action]
			if dueHoldWork(points, c).hasWrites() {
				have += "h"
			}
			assert.Equal(t, cells[i], have, "%s: %s", row.name, column.name)
		}
	}
}

// Req: E-08
func TestEndOfPulseGoesFirst(t *testing.T) {
	now := time.Unix(1e9, 0)
	points := []*point{pointOf(t, `"role":"Watchdog"`, "", now), pointOf(t, `"role":"Command","pulse":"1s"`, "1", now)}
	requests := []*request{{at: now}}
	c := writeInputs{Inputs: safevalue.Inputs{Now: now}, authority: permit.Fenced}
	assert.Equal(t, feedWatchdog, due(points, requests, c).action, "the oldest")
	points[0].watchdog.due = now.Add(time.Millisecond)
	assert.Equal(t, serveRequest, due(points, requests, c).action, "the oldest")
	c.Now = now.Add(time.Second)
	assert.Equal(t, endPulse, due(points, requests, c).action)
}
