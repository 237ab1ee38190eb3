package channellist

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// This file scales a raw span to the range of its line. With the span 0..4095 and the range 0..300, the raw value 546 reads 40.

// noSpan as a rawSpan means that a remark about raw values changes nothing.
const noSpan = "none"

// readRawSpan applies the line's rawSpan, which replaces any other scaling. Without one, it asks about a remark that suggests one. It
// reports whether it has done either.
func (e *entry) readRawSpan(s *v1alpha1.Scaling) bool {
	if !e.isScalable() {
		return false
	}
	text := e.cell(columnRawSpan)
	if strings.EqualFold(text, noSpan) {
		return false
	}
	if text == "" {
		return e.askAboutRawRemark(s)
	}
	if raw, ok := e.rawSpanIn(text); ok {
		e.scaleToRange(s, raw)
		e.readNegation(s)
	}
	return true
}

// hasRawSpan reports whether the line is scaled by a raw span, or has a question about one.
func (e *entry) hasRawSpan() bool { return e.scaledSpan != nil || e.asksForSpan }

// rawSpanIn reads a cell such as "0..4095" or "raw 0-4095", or asks about it.
func (e *entry) rawSpanIn(text string) (span, bool) {
	if groups := equalRanges(printable(text)); len(groups) == 1 && len(groups[0]) == 1 {
		r := groups[0][0]
		low := e.numberIn(columnRawSpan, r.low, decimal.number)
		high := e.numberIn(columnRawSpan, r.high, decimal.number)
		if low == nil || high == nil {
			return span{}, false
		}
		if *low != *high {
			return span{*low, *high}, true
		}
	}
	e.askCell(columnRawSpan, `must be two different raw values, such as "0..4095", or `+noSpan)
	return span{}, false
}

// rawRemark returns the most certain statement about raw values in the line's free text, or else in its title.
func (e *entry) rawRemark() rawRemark {
	var best rawRemark
	for _, c := range e.columns {
		// "device export" marks the remarks that need no question.
		if !c.meaning.isFreeText() || e.exported && isLiteral(c.cell(e.row)) {
			continue
		}
		if remark := rawRemarkOf(c.cell(e.row)); remark.evidence > best.evidence {
			best = remark
		}
	}
	for _, title := range []rawRemark{e.sectionRemark, e.listRemark} {
		if best.raw == nil && title.evidence > best.evidence {
			best = title
			best.inTitle = true
		}
	}
	return best
}

// askAboutRawRemark asks whether a raw range in a remark is the line's rawSpan, and reports whether it has asked. All lines with the same
// raw range get one question.
func (e *entry) askAboutRawRemark(s *v1alpha1.Scaling) bool {
	remark := e.rawRemark()
	if remark.evidence == noEvidence || e.scalingIsSettled() || !e.mayLackSpan(s, remark) {
		return false
	}
	subject := "a remark"
	switch {
	case remark.inTitle:
		subject = "a title or footnote"
	case isScaled(s):
		subject = "the factor does not fit a remark that"
	}
	question := subject + " mentions raw values. Which raw values are at the ends of each line's range?"
	proposal := "LOW..HIGH"
	if remark.raw != nil {
		proposal = remark.raw.String()
		question = fmt.Sprintf("%s has the raw range %s. Is it scaled to each line's range?", subject, proposal)
	}
	e.awaitsAnswer = true
	e.asksForSpan = true
	e.ask(question, "set", fmt.Sprintf("%s=<%s|%s>", columnRawSpan, proposal, noSpan), e.row.line)
	return true
}

// mayLackSpan reports whether a remark suggests that the line needs another scaling than s.
func (e *entry) mayLackSpan(s *v1alpha1.Scaling, remark rawRemark) bool {
	target, hasTarget := e.scaledEndsIn(remark)
	if !hasTarget {
		target, hasTarget = e.rangeOfLine()
	}
	switch {
	case hasTarget && remark.raw != nil && turnsInto(s, *remark.raw, target):
		return false
	case isScaled(s):
		// A factor alone is wrong for a span such as 4000..20000.
		return hasTarget && remark.evidence >= typical && !remark.inTitle
	case remark.evidence == vague:
		return hasTarget
	}
	// A title is also above counters and codes, which have no unit and no range.
	return hasTarget || e.channel.EngineeringUnit != "" || remark.evidence == explicit && !remark.inTitle
}

// scalingIsSettled reports whether the scaling of the line comes from the user, from another channel, or from two points.
func (e *entry) scalingIsSettled() bool {
	rawLow, _, _ := e.source(columnRawLow)
	rawSpan, _, _ := e.source(columnRawSpan)
	factor, _, c := e.source(columnFactor)
	factorIsSetOrOpen := factor != "" && (c == nil || c.unclear)
	return rawLow != "" || rawSpan != "" || factorIsSetOrOpen || e.channel.ScaleFrom != ""
}

// turnsInto reports whether a scaling turns the ends of raw into those of scaled. Lists round their factors, so it tolerates 1 %.
func turnsInto(s *v1alpha1.Scaling, raw, scaled span) bool {
	isNear := func(raw, want float64) bool {
		have := raw*ptr.Deref(s.Factor, 1) + ptr.Deref(s.Offset, 0)
		return math.Abs(have-want) <= math.Abs(scaled.high-scaled.low)/100
	}
	return isNear(raw.low, scaled.low) && isNear(raw.high, scaled.high)
}

// rangeOfLine returns the line's limits, and reports whether it has two in engineering units.
func (e *entry) rangeOfLine() (span, bool) {
	isRaw := func(m meaning) bool { return e.variant(m) != m && e.cell(m) != "" }
	if slices.ContainsFunc([]meaning{columnMin, columnMax, columnRange}, isRaw) {
		return span{}, false
	}
	return spanOf(e.limits())
}

func spanOf(r v1alpha1.ValueRange) (span, bool) {
	if r.Low == nil || r.High == nil {
		return span{}, false
	}
	return span{*r.Low, *r.High}, *r.Low != *r.High
}

// scaledRangeIn returns the last range in the unit of the line that a remark equates with its raw range.
func (e *entry) scaledRangeIn(remark rawRemark) rangeInText {
	for _, r := range slices.Backward(remark.scaled) {
		if unitsAgree(strings.ToLower(r.unit), strings.ToLower(e.channel.EngineeringUnit)) {
			return r
		}
	}
	return rangeInText{}
}

// scaledEndsIn returns the ends of scaledRangeIn, and reports whether they are clear.
func (e *entry) scaledEndsIn(remark rawRemark) (span, bool) {
	r := e.scaledRangeIn(remark)
	low, lowErr := unknownDecimal.number(r.low)
	high, highErr := unknownDecimal.number(r.high)
	return span{low, high}, lowErr == nil && highErr == nil && low != high
}

// scaleToRange sets the scaling that turns raw into the scaled points of the line. These are in their own columns, in its range, or in a
// remark such as "0..27648 = 0..10 bar".
func (e *entry) scaleToRange(s *v1alpha1.Scaling, raw span) {
	limits, hasLimits := e.rangeOfLine()
	remark := e.rawRemark()
	stated, isStated := e.scaledEndsIn(remark)
	points, hasPoints := spanOf(v1alpha1.ValueRange{Low: e.number(columnScaledLow), High: e.number(columnScaledHigh)})
	switch {
	case hasPoints:
	case hasLimits && isStated && limits == raw:
		e.askLine(columnRange, fmt.Sprintf("has the raw values %s as its range. Give each line its scaled range, such as %s", raw, stated))
		return
	case hasLimits && isStated && stated != limits:
		problem := fmt.Sprintf("has the range %s, but its remark scales to %s. Which values belong to %s?", limits, stated, raw)
		e.askLine(columnScaledLow, problem)
		e.askLine(columnScaledHigh, problem)
		return
	case hasLimits:
		points = limits
	case isStated:
		points = stated
		e.channel.EngineeringUnit = cmp.Or(e.channel.EngineeringUnit, e.scaledRangeIn(remark).unit)
	default:
		if !e.awaitsAnswer {
			e.askLine(columnRange,
				fmt.Sprintf("has no range for the raw values %s. Give each line one, such as 0..10, or rawSpan=none", raw))
		}
		return
	}
	if !e.typeHolds(raw.low) || !e.typeHolds(raw.high) {
		e.askLine(columnType, fmt.Sprintf("has the raw values %s, but the type %s", raw, e.channel.DataType))
	}
	*s = lineThrough(raw, points)
	e.scaledSpan = &points
	e.noteLine(e.row.line, fmt.Sprintf("Scaled from the raw values %s to the range", raw))
}

// rememberRawTitle remembers a title such as "Analog inputs (raw 0-4095)" for the lines of its section.
func (p *parser) rememberRawTitle(text string) {
	remark := rawRemarkOf(text)
	beginsSection := len(p.entries) > p.sectionStart
	if beginsSection || remark.evidence > p.sectionRemark.evidence {
		p.sectionRemark = remark
	}
	p.sectionStart = len(p.entries)
}

// readRawNotes applies the titles above the headers, and the notes below the last channel, to the whole list.
func (p *parser) readRawNotes() {
	for _, row := range slices.Backward(p.rows) {
		texts := slices.Compact(row.filled())
		if len(texts) != 1 {
			break
		}
		p.rememberRawTitle(texts[0])
	}
	p.listRemark = p.sectionRemark
	p.sectionRemark = rawRemark{}
}
