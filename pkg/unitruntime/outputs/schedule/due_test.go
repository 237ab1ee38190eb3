package schedule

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
func pointOf(t *testing.T, members, value string, now time.Time) *Point {
	c, err := config.Parse([]byte(`{"unit":{"name":"u","uid":"u"},"modules":[{"name":"io","uid":"io","spec":{"protocol":"modbus",` +
		`"modbus":{"endpoint":"tcp://127.0.0.1:502"}}}],"tags":[{"controlModule":"m","name":"t","ioModule":"io","address":"holding:1",` +
		`"dataType":"uint16","access":"ReadWrite",` + members + `}]}`))
	require.NoError(t, err)
	p := &Point{Tag: c.Tags[0]}
	require.True(t, p.Tag.Writable(), p.Tag.Problem)
	if value != "" {
		p.RecordWrite(Write{Value: value}, delivery.Result{Response: delivery.Accepted}, now, now, time.Second)
	}
	return p
}

// Req: E-08
func TestGoalAndWriteOfEachRole(t *testing.T) {
	now := time.Unix(1e9, 0)
	columns := []struct {
		name   string
		change func(*Inputs)
	}{
		{"running", func(*Inputs) {}},
		{"no lease", func(c *Inputs) { c.Authority = permit.Fenced }},
		{"stop sequence", func(c *Inputs) { c.Phase = PhaseStopSteps }},
		{"held", func(c *Inputs) { c.Phase = PhaseSafeValues }},
		{"held, out of service", func(c *Inputs) { c.Phase, c.Service = PhaseSafeValues, Released }},
		{"held, values missing", func(c *Inputs) { c.Phase, c.Stop = PhaseSafeValues, stopstate.Overdue }},
		{"held, stop failed", func(c *Inputs) { c.Phase, c.Stop = PhaseSafeValues, stopstate.Failed }},
		{"device lost", func(c *Inputs) { c.Link = LinkDown }},
		{"standby", func(c *Inputs) { c.Authority = permit.Standby }},
		{"standby, held", func(c *Inputs) { c.Authority, c.Phase = permit.Standby, PhaseSafeValues }},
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
			c := Inputs{Inputs: safevalue.Inputs{Now: now.Add(time.Hour)}, Authority: permit.Leased}
			column.change(&c)
			points := []*Point{pointOf(t, row.members, row.value, now)}
			have := map[goal]string{noGoal: "-", keepCommanded: "K", reachSafeValue: "H"}[goalOfTag(points[0], c)]
			have += map[Action]string{RefreshCommanded: "r", EndPulse: "p", FeedWatchdog: "w"}[Due(points, Task{}, c).Action]
			if DueHoldWork(points, c).HasWrites() {
				have += "h"
			}
			assert.Equal(t, cells[i], have, "%s: %s", row.name, column.name)
		}
	}
}

// Req: E-08
func TestEndOfPulseGoesFirst(t *testing.T) {
	now := time.Unix(1e9, 0)
	points := []*Point{pointOf(t, `"role":"Watchdog"`, "", now), pointOf(t, `"role":"Command","pulse":"1s"`, "1", now)}
	request := Task{Action: ServeRequest, At: now}
	c := Inputs{Inputs: safevalue.Inputs{Now: now}, Authority: permit.Fenced}
	assert.Equal(t, FeedWatchdog, Due(points, request, c).Action, "the oldest")
	points[0].Watchdog.Due = now.Add(time.Millisecond)
	assert.Equal(t, ServeRequest, Due(points, request, c).Action, "the oldest")
	c.Now = now.Add(time.Second)
	assert.Equal(t, EndPulse, Due(points, request, c).Action)
}

func TestTasksAndSafeValuesTakeTurns(t *testing.T) {
	for name, tc := range map[string]struct {
		action          Action
		work            *HoldWork
		afterTask, want bool
	}{
		"no task":           {NoAction, nil, false, false},
		"no safe values":    {ServeRequest, nil, true, true},
		"end of a pulse":    {EndPulse, &HoldWork{First: true}, true, true},
		"first safe values": {FeedWatchdog, &HoldWork{First: true}, false, false},
		"after safe values": {FeedWatchdog, &HoldWork{}, false, true},
		"after a task":      {FeedWatchdog, &HoldWork{}, true, false},
	} {
		assert.Equal(t, tc.want, Task{Action: tc.action}.GoesBefore(tc.work, tc.afterTask), name)
	}
}

func TestDisconnectingOutputsAreRefreshedLast(t *testing.T) {
	var points []*Point
	for _, disconnects := range []int{3, 1, 0} {
		p := pointOf(t, `"safeValue":"0","refreshPeriod":"1s"`, "", start)
		p.Hold.RecordWrite(start, delivery.Accepted, delivery.Problem{})
		p.Hold.Disconnects = disconnects
		points = append(points, p)
	}
	work := DueHoldWork(points, inputsAfter(time.Second, PhaseSafeValues))
	assert.Equal(t, []*Point{points[2], points[1]}, work.Refreshes)
	assert.Equal(t, points[:1], work.LastRefreshes)
	assert.Equal(t, points, work.Reads)
}

func TestOnlyUnsentSafeValuesCountAsFirst(t *testing.T) {
	p := pointOf(t, `"safeValue":"0"`, "", start)
	in := inputsAfter(time.Minute, PhaseSafeValues)
	assert.True(t, DueHoldWork([]*Point{p}, in).First)
	p.Hold.RecordWrite(start, delivery.Refused, delivery.Problem{})
	retry := DueHoldWork([]*Point{p}, in)
	assert.True(t, retry.HasWrites())
	assert.False(t, retry.First)
}
