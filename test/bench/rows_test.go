package bench

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/bench/result"
)

func atMost(limit float64) result.Goal  { return result.Goal{Limit: limit} }
func atLeast(limit float64) result.Goal { return result.Goal{Limit: limit, AtLeast: true} }

// limitRow adds a row to the table whose goal is a limit for our figure. what has at most 60 characters.
//
//	limitRow(b, "detected fault until all are Holding", 430, "ms", atMost(1000))
func limitRow(b *testing.B, what string, ours float64, unit string, goal result.Goal) {
	b.Helper()
	addRow(b, result.Row{What: what, Ours: ours, Unit: unit, Goal: goal})
}

// baselineRow adds a row whose goal is a limit for the ratio to another figure of fieldplane from the same run.
//
//	baselineRow(b, "read S7 tags: CPU", 0.07, "cores", "Modbus", 0.06, atMost(1.5))
func baselineRow(b *testing.B, what string, ours float64, unit, baseline string, figure float64, goal result.Goal) {
	b.Helper()
	addRow(b, result.Row{What: what, Ours: ours, Unit: unit, Reference: baseline, Theirs: figure, Goal: goal})
}

// peerRow adds a row whose goal is a limit for ours / theirs. A peer is another product that does the same work in the same run.
//
//	peerRow(b, "create with a controller's status", 410, "/s", "CRD", 320, atLeast(1.2))
func peerRow(b *testing.B, what string, ours float64, unit, peer string, theirs float64, goal result.Goal) {
	b.Helper()
	addRow(b, result.Row{What: what, Ours: ours, Unit: unit, Reference: peer, Theirs: theirs, IsPeer: true, Goal: goal})
}

func addRow(b *testing.B, row result.Row) {
	b.Helper()
	hideTotalTime(b)
	require.NoError(b, result.Results{Rows: []result.Row{row}}.Print(os.Stdout), "%+v", row)
}

// addPoint adds a point to a line of a plot in docs/reference/performance.md. A line has three sizes.
//
//	addPoint(b, result.Plot{File: "server-memory", X: "Units", Y: "MiB"}, "server", 200, 310)
func addPoint(b *testing.B, plot result.Plot, line string, x, y float64) {
	b.Helper()
	require.NoError(b, result.Results{Points: []result.Point{{Plot: plot, Line: line, X: x, Y: y}}}.Print(os.Stdout))
}

// report adds a detail to the log. It is not in the table.
func report(b *testing.B, value float64, unit, budget string) {
	if budget != "" {
		unit += "(" + budget + ")"
	}
	b.ReportMetric(value, unit)
}

// hideTotalTime removes the total time from the log. It has no meaning for a benchmark that measures several things.
func hideTotalTime(b *testing.B) { b.ReportMetric(0, "ns/op") }
