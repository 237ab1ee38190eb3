package result

import (
	"cmp"
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

// The size of a plot, and the edges of the area inside its axes.
const (
	plotWidth, plotHeight = 400, 270
	left, right           = 52, 370
	top, bottom           = 56, 226
	// ink and the colours of lines have enough contrast on white and on black, so that a plot needs no background.
	ink = "#747d88"
)

// Plots returns the plots that have points.
func (r Results) Plots() []Plot {
	var plots []Plot
	for _, point := range r.Points {
		if !slices.Contains(plots, point.Plot) {
			plots = append(plots, point.Plot)
		}
	}
	return plots
}

// axis is a linear scale that begins at zero.
type axis struct {
	step  float64
	steps int
}

// axisFor returns an axis with at most five round steps that includes a value.
func axisFor(highest float64) axis {
	if highest <= 0 {
		return axis{1, 1}
	}
	step := math.Pow(10, math.Floor(math.Log10(highest))-1)
	for _, factor := range []float64{2, 5, 10, 20} {
		if highest <= 5*factor*step {
			step *= factor
			break
		}
	}
	return axis{step, int(math.Ceil(highest/step - 1e-9))}
}

// coordinate returns the coordinate of a value on an axis that goes from begin to end.
func (a axis) coordinate(value, begin, end float64) float64 {
	return begin + (end-begin)*max(value, 0)/(a.step*float64(a.steps))
}

// SVG draws a plot.
func (r Results) SVG(plot Plot) string {
	var names []string
	lines := map[string][]Point{}
	var highest Point
	for _, point := range r.Points {
		if point.Plot != plot {
			continue
		}
		if lines[point.Line] == nil {
			names = append(names, point.Line)
		}
		lines[point.Line] = append(lines[point.Line], point)
		highest.X = max(highest.X, point.X)
		highest.Y = max(highest.Y, point.Y)
	}
	xAxis := axisFor(highest.X)
	yAxis := axisFor(highest.Y)

	var svg strings.Builder
	add := func(format string, arguments ...any) { fmt.Fprintf(&svg, format+"\n", arguments...) }
	label := func(x, y float64, anchor, text string) {
		add(`<text x="%.1f" y="%.1f" text-anchor="%s">%s</text>`, x, y, anchor, html.EscapeString(text))
	}
	add(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="12" fill="%s">`,
		plotWidth, plotHeight, ink)
	add(`<text x="8" y="18" font-size="14" font-weight="bold">%s</text>`, html.EscapeString(plot.Y))
	label((left+right)/2, bottom+36, "middle", plot.X)
	for i := range xAxis.steps + 1 {
		value := float64(i) * xAxis.step
		label(xAxis.coordinate(value, left, right), bottom+18, "middle", number(value))
	}
	for i := range yAxis.steps + 1 {
		value := float64(i) * yAxis.step
		y := yAxis.coordinate(value, bottom, top)
		add(`<path d="M%d %.1fH%d" stroke="%s" stroke-opacity="0.35"/>`, left, y, right, ink)
		label(left-8, y+4, "end", number(value))
	}
	colours := []string{"#2f81f7", "#d4690f", "#2a9d64", "#b160d6"}
	legend := 8.0
	for i, name := range names {
		const letterWidth = 7
		colour := colours[i%len(colours)]
		add(`<rect x="%.1f" y="32" width="12" height="4" fill="%s"/>`, legend, colour)
		label(legend+16, 38, "start", name)
		legend += 26 + letterWidth*float64(len(name))
		var corners []string
		for _, point := range slices.SortedFunc(slices.Values(lines[name]), func(a, b Point) int { return cmp.Compare(a.X, b.X) }) {
			x := xAxis.coordinate(point.X, left, right)
			y := yAxis.coordinate(point.Y, bottom, top)
			add(`<circle cx="%.1f" cy="%.1f" r="3.5" fill="%s"/>`, x, y, colour)
			corners = append(corners, fmt.Sprintf("%.1f,%.1f", x, y))
		}
		add(`<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/>`, strings.Join(corners, " "), colour)
	}
	add(`</svg>`)
	return svg.String()
}
