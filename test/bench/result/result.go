// Package result holds the results of benchmarks, and shows them as tables and as plots.
package result

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
)

// marker precedes each result in the output of go test.
const marker = "bench-result: "

// Row is one line of the table.
type Row struct {
	What string
	Ours float64
	Unit string
	// Reference names what Ours is compared with in the same run, and Theirs is its figure. Without it, the goal is a limit for Ours.
	Reference string
	Theirs    float64
	// IsPeer means that the reference is another product. Otherwise it is a baseline: fieldplane with another workload.
	IsPeer bool
	Goal   Goal
	// Problem says why there is no figure.
	Problem string
}

// Goal is a limit for a figure, or for its ratio to the figure of a reference.
type Goal struct {
	Limit   float64
	AtLeast bool
}

// Point is one point of a plot. Points with the same Plot and Line are connected.
type Point struct {
	Plot Plot
	Line string
	X, Y float64
}

// Plot names a plot and its axes.
type Plot struct {
	// File is the name of the picture, without a suffix.
	File string
	X, Y string
}

// Results are rows and points in the order of their measurement.
type Results struct {
	// Machine says where and when the benchmarks ran.
	Machine string  `json:",omitempty"`
	Rows    []Row   `json:",omitempty"`
	Points  []Point `json:",omitempty"`
}

// Print writes results as one line.
func (r Results) Print(out io.Writer) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "%s%s\n", marker, text)
	return err
}

// Parse returns the results in the output of go test.
func Parse(output string) (Results, error) {
	var all Results
	var processor string
	for line := range strings.Lines(output) {
		if name, found := strings.CutPrefix(line, "cpu: "); found {
			processor = strings.TrimSpace(name) + ", "
		}
		// The name of a benchmark may precede the result on its line.
		_, text, found := strings.Cut(line, marker+"{")
		if !found {
			continue
		}
		var next Results
		if err := json.Unmarshal([]byte("{"+text), &next); err != nil {
			return Results{}, fmt.Errorf("line %q: %w", line, err)
		}
		all.Machine = cmp.Or(all.Machine, next.Machine)
		all.Rows = append(all.Rows, next.Rows...)
		all.Points = append(all.Points, next.Points...)
	}
	all.Machine = processor + all.Machine
	return all, nil
}

// Met reports whether the row has a figure that reaches its goal.
func (r Row) Met() bool {
	limit := r.Goal.Limit
	if r.Reference != "" {
		limit *= r.Theirs
	}
	switch {
	case r.Problem != "":
		return false
	case r.Goal.AtLeast:
		return r.Ours >= limit
	default:
		return r.Ours <= limit
	}
}
