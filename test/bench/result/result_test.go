package result

import (
	"encoding/xml"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRowsShowWhetherTheGoalIsMet(t *testing.T) {
	for want, row := range map[string]Row{
		"500 ms ≤ 500 ms yes":                     {Ours: 500, Unit: "ms", Goal: Goal{Limit: 500}},
		"2,712 ms ≤ 500 ms MISSED":                {Ours: 2712.3, Unit: "ms", Goal: Goal{Limit: 500}},
		"81.2 % ≥ 100 % MISSED":                   {Ours: 81.23, Unit: "%", Goal: Goal{Limit: 100, AtLeast: true}},
		"0/s ≤ 0/s yes":                           {Unit: "/s"},
		"100,000/s ≤ 0/s MISSED":                  {Ours: 1e5, Unit: "/s"},
		"300/s 1.50 × CRD (200/s) ≥ 1.2 × yes":    {Ours: 300, Unit: "/s", Reference: "CRD", Theirs: 200, Goal: Goal{1.2, true}},
		"220/s 1.10 × CRD (200/s) ≥ 1.2 × MISSED": {Ours: 220, Unit: "/s", Reference: "CRD", Theirs: 200, Goal: Goal{1.2, true}},
		"3 s 1.50 × 1 Unit (2 s) ≤ 1.2 × MISSED":  {Ours: 3, Unit: "s", Reference: "1 Unit", Theirs: 2, Goal: Goal{Limit: 1.2}},
		"not possible MISSED":                     {Problem: "not possible"},
	} {
		_, line, _ := strings.Cut(Text([]Row{row}), "met\n")
		assert.Equal(t, want, strings.Join(strings.Fields(line), " "))
	}
}

func TestRowsAreGroupedByQuestion(t *testing.T) {
	rows := []Row{
		{What: "list", Unit: "ms", Reference: "CRD", IsPeer: true},
		{What: "watch", Problem: "failed"},
		{What: "outage", Unit: "s", Reference: "1 Unit"},
		{What: "S7", Unit: "cores", Reference: "Modbus"},
		{What: "hold", Unit: "ms"},
		{What: "memory", Unit: "MiB"},
	}
	want := []string{"", hardware, "S7", "memory", "", reaction, "outage", "hold", "", comparison, "list", "", failures, "watch", ""}
	const firstColumn = "%[1]s\n"
	assert.Equal(t, want, strings.Split(tables(rows, firstColumn, "", ""), "\n"))
	assert.NotContains(t, Text(rows[1:]), comparison, "goals and baselines are not peers")
}

func TestResultsGoFromLogToPage(t *testing.T) {
	var log strings.Builder
	require.NoError(t, Results{Machine: "a laptop"}.Print(&log))
	log.WriteString("goos: linux\ncpu: Example @ 2.00GHz\nBenchmarkRead-2 \t")
	require.NoError(t, Results{Rows: []Row{{What: "read", Ours: 3, Goal: Goal{Limit: 2}}, {What: "write"}}}.Print(&log))
	require.NoError(t, Results{Points: []Point{{Plot: Plot{"read", "tags", "cores"}, X: 1, Y: 2}}}.Print(&log))
	results, err := Parse(log.String())
	require.NoError(t, err)

	page, err := results.Page("before\n"+pageBegin+"outdated\n"+pageEnd+"after\n", "plots")
	require.NoError(t, err)
	assert.Regexp(t, `(?s)^before\n.*after\n$`, page)
	assert.NotContains(t, page, "outdated")
	assert.Contains(t, page, "| read | 3 |  | ≤ 2 | **missed** |\n")
	assert.Contains(t, page, "Missed goals: 1 of 2. Measured on Example @ 2.00GHz, a laptop.")
	assert.Contains(t, page, "![cores by tags](plots/read.svg)")
	again, err := results.Page(page, "plots")
	require.NoError(t, err)
	assert.Equal(t, page, again)

	_, err = results.Page("a page without the two lines", "plots")
	assert.ErrorContains(t, err, "no place")
}

func TestPointsAreInsideTheAxes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	plot := Plot{X: "<tags>", Y: "CPU & memory"}
	for range 200 {
		var results Results
		for range 3 {
			point := Point{Plot: plot, X: math.Pow(10, float64(random.IntN(6))), Y: math.Pow(10, 8*random.Float64()-4)}
			results.Points = append(results.Points, point)
		}
		var svg struct {
			Circles []struct {
				X float64 `xml:"cx,attr"`
				Y float64 `xml:"cy,attr"`
			} `xml:"circle"`
		}
		require.NoError(t, xml.Unmarshal([]byte(results.SVG(plot)), &svg))
		require.Len(t, svg.Circles, 3)
		highest := float64(bottom)
		for _, circle := range svg.Circles {
			assert.True(t, circle.X >= left && circle.X <= right && circle.Y >= top && circle.Y <= bottom, "%v", results.Points)
			highest = min(highest, circle.Y)
		}
		assert.Less(t, highest, float64(top+bottom)/2, "the axis is too long for %v", results.Points)
	}
}
