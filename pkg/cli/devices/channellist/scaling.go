package channellist

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// This file reads how the raw value of a device becomes a value in engineering units: value = raw × factor + offset.

// number returns the number in the line's cell with the meaning m, such as columnOffset. It returns nil for an empty or invalid cell.
func (e *entry) number(m meaning) *float64 { return e.numberIn(m, e.cell(m), decimal.number) }

// numberIn parses text, which comes from the cell with the meaning m. It returns nil if the text is empty or invalid. For an invalid
// text, it also records a question for the user.
func (e *entry) numberIn(m meaning, text string, parse func(decimal, string) (float64, error)) *float64 {
	if text == "" {
		return nil
	}
	// A spreadsheet stores a typed 100% as 1, which is wrong as the limit of a channel in percent.
	_, _, c := e.source(m)
	if !e.isAnswered(m) && c != nil && strings.HasSuffix(e.row.shown[c.index], "%") && strings.Contains(e.cell(columnUnit), "%") {
		e.askLine(m, fmt.Sprintf("%s is shown as %s and stored as %s, and the unit is percent", m, printable(e.row.shown[c.index]), text))
		return nil
	}
	value, err := parse(e.decimalOf(m, text), text)
	if err != nil {
		e.askCell(m, err.Error())
		return nil
	}
	return &value
}

// decimalOf returns the decimal separator for text, which comes from the cell with the meaning m.
func (e *entry) decimalOf(m meaning, text string) decimal {
	if e.isAnswered(m) {
		// The user has typed the text, so the separator of the list does not apply. 1.500 is clear only if 1500 is impossible.
		if whole, err := decimal(',').number(text); err == nil && strings.Contains(text, ".") && e.isImpossibleLimit(m, whole) {
			return '.'
		}
		return unknownDecimal
	}
	if _, _, c := e.source(m); c != nil && e.row.isNumber(c.index) {
		return '.'
	}
	return e.decimal
}

var (
	// channelName matches a cell that names another channel, such as "W_SF".
	channelName = regexp.MustCompile(`^\pL[\w ]+$`)
	// multiplication matches "x10" or "*100".
	multiplication = regexp.MustCompile(`^[xX×*] ?10+$`)
)

// readFactor returns the factor by which the raw value is multiplied. Lists state it in one of four variants. These all mean 0.01:
//
//	factor 0.01, divisor 100, exponent -2, decimals 2
//
// It returns nil if the line has no factor, if the cell needs a question, or if another channel supplies the exponent (ScaleFrom).
func (e *entry) readFactor() *float64 {
	text := e.cell(columnFactor)
	// scale_reg_pow_10(NAME) means that the channel NAME has the exponent.
	if name, found := argumentOf("scale_reg_pow_10", text); found {
		e.channel.ScaleFrom = name
		return nil
	}
	_, variant, factorColumn := e.source(columnFactor)
	otherCellsDivide := factorColumn != nil && factorColumn.hasFractions
	switch {
	case strings.EqualFold(text, "none"):
		return nil
	case otherCellsDivide && multiplication.MatchString(text):
		// Some lists write "1/10" for values that are read and "*10" for values that are written. Both then mean the factor 0.1, so "*10"
		// is ambiguous in a column that also has divisions.
		e.askCell(variant, "can apply to reading or to writing, because other cells divide. Use the format a plain number")
		return nil
	case variant == columnFactor:
		return e.numberIn(columnFactor, text, decimal.factor)
	case variant == columnExponent && channelName.MatchString(text):
		e.channel.ScaleFrom = text
		return nil
	}
	return e.convertToFactor(variant, text)
}

// convertToFactor returns the factor for a divisor, an exponent or a number of decimals. It returns nil for an empty or invalid text.
func (e *entry) convertToFactor(variant meaning, text string) *float64 {
	n := e.numberIn(variant, strings.TrimLeft(text, "xX×*/÷ "), decimal.number)
	switch {
	case n == nil:
		// The cell is empty, or numberIn has asked about it.
	case variant == columnDivisor && *n == 0:
		e.askCell(variant, "must not be 0")
	case variant == columnDivisor:
		return new(quotient(1, *n))
	case *n != math.Trunc(*n) || math.Abs(*n) > 20:
		e.askCell(variant, "must be a whole number from -20 to 20")
	case variant == columnExponent:
		return new(math.Pow10(int(*n)))
	default: // The number of decimals.
		return new(math.Pow10(-int(*n)))
	}
	return nil
}

// readUnit sets the engineering unit, and returns the factor that the cell includes: 0.1 for "0.1 V", and 1 for "V".
func (e *entry) readUnit() float64 {
	text := e.cell(columnUnit)
	// "device export" escapes a unit that would be misread, such as "10 V", with a leading apostrophe. e.cell has removed the apostrophe,
	// so the two texts differ. Take such a unit literally.
	if raw, _, _ := e.source(columnUnit); raw != text && e.exported {
		e.channel.EngineeringUnit = text
		return 1
	}
	// Some lists use the column of the unit for texts such as "0=Off; 1=On".
	e.channel.Texts = textsOf(text)
	if e.channel.Texts != nil {
		return 1
	}
	name, factor, err := e.decimal.unit(text)
	firstWord, rest, found := strings.Cut(text, " ")
	beginsWithNumber := found && plainNumber.MatchString(firstWord)
	if beginsWithNumber && e.isAnswered(columnUnit) {
		// The user has written this text with --set or --cell, so any leading number is a factor: "25 ms" means 25 ms per raw count. The
		// list itself is not read in this way, because there "230 V" could also be the nominal value of the channel.
		name = rest
		factor, err = unknownDecimal.number(firstWord)
	}
	if err != nil {
		e.askCell(columnUnit, err.Error())
		return 1
	}
	e.channel.EngineeringUnit = printable(name)
	return factor
}

// readScaling sets the factor and the offset. A list can state them in their own columns, in the unit, in the type, or as two points.
func (e *entry) readScaling() {
	e.channel.ScaleFrom = e.cell(columnScaleFrom)
	s := v1alpha1.Scaling{Factor: e.readFactor(), Offset: e.number(columnOffset)}
	e.confirmFactorOfFloat(ptr.Deref(s.Factor, 1))
	factorInUnit := e.readUnit()
	factorInType := cmp.Or(e.encoding.factor, 1)
	e.mergeFactor(&s, factorInUnit)
	e.mergeFactor(&s, factorInType)
	if s.Offset != nil && e.variant(columnOffset) == columnRawOffset {
		// The list adds the offset before the factor, but the API adds it afterwards: (raw + 40) × 0.1 is raw × 0.1 + 4.
		s.Offset = new(scaleValue(*s.Offset, ptr.Deref(s.Factor, 1), 0))
	}
	if !e.readRawSpan(&s) {
		e.readTwoPoints(&s)
	}
	// Store the scaling if it changes values. A scaling without effect, such as the factor 1, is stored only for a number. Many lists also
	// have that factor in the lines of bools and strings, which cannot be scaled.
	declaresScaling := s != (v1alpha1.Scaling{}) && e.isScalable()
	if isScaled(&s) || declaresScaling {
		e.channel.Scaling = &s
	}
}

// confirmFactorOfFloat asks about the factor of a float. A float needs no factor to have decimals, so 0.1 in its line may only state the
// precision.
func (e *entry) confirmFactorOfFloat(factor float64) {
	if factor == 1 || !strings.HasPrefix(string(e.channel.DataType), "float") {
		return
	}
	if strings.Contains(e.cell(columnFactor), "(") {
		return // An explicit form such as "scale(0.1)" is clear.
	}
	e.askToConfirmColumn(columnFactor, "has numbers for floats. Do they scale the value, or only state its precision?")
}

// mergeFactor stores a factor that the unit or the type includes. If the line already has a factor, it asks the user, because the list may
// state the same factor twice or mean their product. A factor of 1 counts as none.
func (e *entry) mergeFactor(s *v1alpha1.Scaling, factor float64) {
	if factor == 1 {
		return
	}
	if ptr.Deref(s.Factor, 1) != 1 {
		// askCell begins the question with the cell of the unit, and this text continues that sentence.
		e.askCell(columnUnit, "or the type includes a factor, and the line has a second one. Keep only one")
		return
	}
	s.Factor = &factor
}

// isScalable reports whether the channel is a number.
func (e *entry) isScalable() bool { return !unscaled(e.channel.DataType) && !e.location.isBit() }

// isScaled reports whether a scaling changes values.
func isScaled(s *v1alpha1.Scaling) bool {
	if s == nil {
		return false
	}
	return ptr.Deref(s.Factor, 1) != 1 || ptr.Deref(s.Offset, 0) != 0
}

// scaleValue returns raw × factor + offset, rounded as a driver does it.
func scaleValue(raw, factor, offset float64) float64 {
	const floatBits, exponent = 64, 0
	return driver.NewScaling(factor, offset).ScaleFloat(raw, floatBits, exponent)
}

// readTwoPoints reads a scaling that maps a raw range to a scaled range. For example, raw 4000..20000 for 0..100 gives the factor 0.00625
// and the offset -25. It then applies the column that negates the value.
//
// Some lists, such as exports of the OPC server Kepware, switch both on and off with a scaling mode. There, they apply only in lines with
// the mode Linear.
func (e *entry) readTwoPoints(s *v1alpha1.Scaling) {
	linear, lineHasMode := lookUp(e, columnScalingMode, map[string]bool{"linear": true, "none": false}, "must be Linear or None")
	listHasModes := e.kepware || e.column(columnScalingMode) != nil
	modeDecides := lineHasMode || listHasModes
	if modeDecides && !linear {
		return
	}
	var points []float64
	for _, m := range []meaning{columnRawLow, columnRawHigh, columnScaledLow, columnScaledHigh} {
		if n := e.number(m); n != nil {
			points = append(points, *n)
		}
	}
	// The mode Linear announces a scaling. If the line has no factor, the points must supply it.
	needsPoints := linear && s.Factor == nil
	// A straight line needs all four numbers, and rawLow must differ from rawHigh.
	twoPoints := len(points) == 4 && points[0] != points[1]
	raw, hasRaw := spanOf(v1alpha1.ValueRange{Low: e.number(columnRawLow), High: e.number(columnRawHigh)})
	onlyRaw := hasRaw && len(points) == 2 && !modeDecides
	switch {
	case len(points) == 0 && !needsPoints:
		// The line does not use this kind of scaling.
	case onlyRaw && strings.EqualFold(e.cell(columnRawSpan), noSpan):
		// The user keeps the raw values.
	case onlyRaw && !isScaled(s):
		e.askToConfirmColumn(columnRawLow, "has no scaled points. Are the raw values scaled to each line's range?")
		e.scaleToRange(s, raw)
	case !twoPoints || isScaled(s):
		e.askLine(columnScalingMode, "needs two different points (rawLow, rawHigh, scaledLow, scaledHigh) and no factor, or the mode None")
	default:
		*s = lineThrough(raw, span{points[2], points[3]})
	}
	e.readNegation(s)
}

// lineThrough returns the scaling that turns the ends of raw into those of scaled.
func lineThrough(raw, scaled span) v1alpha1.Scaling {
	width := raw.high - raw.low
	s := v1alpha1.Scaling{Factor: new(quotient(scaled.high-scaled.low, width))}
	if offset := quotient(scaled.low*raw.high-scaled.high*raw.low, width); offset != 0 {
		s.Offset = &offset
	}
	return s
}

// readNegation reverses the sign of the scaled value if the line asks for that.
func (e *entry) readNegation(s *v1alpha1.Scaling) {
	if negate, _ := lookUp(e, columnNegate, booleans, "must be 0 or 1"); negate {
		s.Factor = new(-ptr.Deref(s.Factor, 1))
		if s.Offset != nil {
			s.Offset = new(-*s.Offset)
		}
	}
}
