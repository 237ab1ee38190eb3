package channellist

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// readLimits sets the range of the channel. Without limits in the list, that is the span to which its raw span is scaled.
func (e *entry) readLimits() {
	limits := e.limits()
	if s := e.scaledSpan; s != nil && limits == (v1alpha1.ValueRange{}) {
		limits = v1alpha1.ValueRange{Low: new(min(s.low, s.high)), High: new(max(s.low, s.high))}
	}
	e.setRange(limits)
}

// limits reads a minimum and a maximum, or one cell such as "0..100".
func (e *entry) limits() v1alpha1.ValueRange {
	low := e.cell(columnMin)
	high := e.cell(columnMax)
	bothZero := low == "0" && high == "0"
	if bothZero && !e.exported {
		e.noteLine(e.row.line, "No limits, because minimum and maximum are 0")
		low = ""
		high = ""
	}
	limits := v1alpha1.ValueRange{Low: e.limit(columnMin, low), High: e.limit(columnMax, high)}
	if text := e.cell(columnRange); text != "" {
		hasMinOrMax := low != "" || high != ""
		e.readRangeCell(text, hasMinOrMax, &limits)
	}
	return limits
}

// noBounds in the column validLow means "validRange: {}".
const noBounds = "{}"

// readValidRange sets validRange only from its own columns. A vendor's "valid range" usually limits writes, and must not stop a plant.
func (e *entry) readValidRange() {
	valid := v1alpha1.ValueRange{High: e.number(columnValidHigh)}
	explicit := e.cell(columnValidLow) == noBounds
	if !explicit {
		valid.Low = e.number(columnValidLow)
	}
	if explicit || valid.Low != nil || valid.High != nil {
		e.channel.ValidRange = &valid
	}
}

// noteMissingRange names the lines that may be sensors, but declare no readings. Two points of a scaling need not be limits, so they do not
// become the range.
func (p *parser) noteMissingRange() {
	var unchecked, withOffset []int
	for _, e := range p.entries {
		_, hasRange := spanOf(boundsOf(e.channel.Range))
		switch {
		case hasRange || e.channel.ValidRange != nil || e.channel.Access.Writable():
		case e.channel.Scaling != nil && ptr.Deref(e.channel.Scaling.Offset, 0) != 0:
			withOffset = append(withOffset, e.row.line)
		case e.isScalable() && e.channel.Texts == nil:
			unchecked = append(unchecked, e.row.line)
		}
	}
	if len(unchecked) > 0 {
		p.note("Without its range, a failed sensor can go unnoticed. Add --set LINES:range=LOW..HIGH for line " +
			texts.ShortenRunes(FormatLines(unchecked), 30))
	}
	if len(withOffset) > 0 {
		p.note("A condition or alarm on a value with an offset needs its range. Add --set LINES:range=LOW..HIGH for line " +
			texts.ShortenRunes(FormatLines(withOffset), 30))
	}
}

// readRangeCell stores a range such as "0..100 bar" in limits. Some lists use the same column for texts such as "0=Off; 1=On".
func (e *entry) readRangeCell(text string, hasMinOrMax bool, limits *v1alpha1.ValueRange) {
	if parts := rangeOfValues.FindStringSubmatch(text); parts != nil && !hasMinOrMax {
		low, high, unit := parts[1], parts[2], parts[3]
		if unitsAgree(unit, e.channel.EngineeringUnit) {
			// In "0...100", the pattern takes the first dot as part of the number.
			limits.Low = e.limit(columnRange, strings.TrimRight(low, "."))
			limits.High = e.limit(columnRange, high)
			e.channel.EngineeringUnit = cmp.Or(e.channel.EngineeringUnit, unit)
			return
		}
	}
	if texts := textsOf(text); texts != nil {
		e.channel.Texts = texts
		return
	}
	e.askCell(columnRange, `must be the only range of the line, such as "0..100", or texts such as "0=Off; 1=On"`)
}

// limit parses one limit, and returns it in engineering units, or nil if the text is empty or invalid. If the column has raw limits, it
// applies the scaling: with the factor 0.1, a rawMax of 500 becomes 50.
func (e *entry) limit(m meaning, text string) *float64 {
	n := e.numberIn(m, text, decimal.number)
	s := e.channel.Scaling
	if n == nil || !isScaled(s) {
		return n
	}
	if !e.hasRawSpan() {
		e.askToConfirmColumn(m, "has limits of scaled values. Do they apply after the scaling, or to the raw value?")
	}
	alreadyScaled := e.variant(m) == m // For example min, and not rawMin.
	if alreadyScaled {
		return n
	}
	return new(scaleValue(*n, ptr.Deref(s.Factor, 1), ptr.Deref(s.Offset, 0)))
}

// setRange stores the limits in the channel. It leaves out the range 0..1 of a bool, because that range limits nothing.
func (e *entry) setRange(limits v1alpha1.ValueRange) {
	if limits.Low == nil && limits.High == nil {
		return
	}
	// For the checks below, replace a missing limit with 0 or 1, because every type can have these values.
	lowest := ptr.Deref(limits.Low, 0)
	highest := ptr.Deref(limits.High, 1)
	isBool := e.channel.DataType == v1alpha1.DataTypeBool || e.location.isBit()
	zeroToOne := lowest == 0 && highest == 1
	if isBool && zeroToOne {
		return
	}
	e.channel.Range = &limits
	if !e.exported && !e.awaitsAnswer {
		e.checkLimitsFitType(lowest, highest)
	}
}

// checkLimitsFitType asks about limits that the channel cannot reach. They indicate a wrong type or a missing factor.
func (e *entry) checkLimitsFitType(lowest, highest float64) {
	t := string(e.channel.DataType)
	s := ptr.Deref(e.channel.Scaling, v1alpha1.Scaling{})
	unsigned := strings.HasPrefix(t, "uint") && ptr.Deref(s.Factor, 1) > 0
	wholeValues := strings.Contains(t, "int") && s.Factor == nil
	wholeLimits := lowest == math.Trunc(lowest) && highest == math.Trunc(highest)
	switch {
	case unsigned && lowest < min(0, ptr.Deref(s.Offset, 0)):
		e.askLine(columnType, "has a negative limit, but the type "+t)
	case wholeValues && !wholeLimits:
		e.askLine(columnFactor, "has an integer with decimals in its limits, but no factor")
	}
}

// isImpossibleLimit reports whether m is a limit of scaled values, and value is beyond the range or the integer type of the channel.
func (e *entry) isImpossibleLimit(m meaning, value float64) bool {
	if !slices.Contains([]meaning{columnMin, columnMax, columnRange, columnValidLow, columnValidHigh}, e.variant(m)) {
		return false
	}
	limits := boundsOf(e.channel.Range)
	outsideRange := value < ptr.Deref(limits.Low, value) || value > ptr.Deref(limits.High, value)
	s := ptr.Deref(e.channel.Scaling, v1alpha1.Scaling{})
	return outsideRange || !e.typeHolds((value-ptr.Deref(s.Offset, 0))/ptr.Deref(s.Factor, 1))
}

// typeHolds reports whether a raw value is within the integer type of the channel. Other types hold any value.
func (e *entry) typeHolds(raw float64) bool {
	sign, bits, isInteger := strings.Cut(string(e.channel.DataType), "int")
	values := math.Exp2(float64(atoi(bits)))
	if sign != "u" {
		raw += values / 2
	}
	return !isInteger || raw >= 0 && raw < values
}

// unitsAgree reports whether two units are equal, or one of them is missing.
func unitsAgree(a, b string) bool {
	missing := a == "" || b == ""
	return missing || a == b
}
