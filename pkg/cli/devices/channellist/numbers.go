package channellist

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// decimal is the decimal separator of a list.
type decimal rune

const (
	// unknownDecimal means that the numbers do not show which separator the list uses.
	unknownDecimal decimal = iota
	// likelyPoint means the same, but commas separate the cells. Then 1.500 is a fraction, and only "1,500" is ambiguous.
	likelyPoint
)

var (
	// plainNumber matches 12, -1,5 or 1.5e3.
	plainNumber = regexp.MustCompile(`^[-+]?[0-9]+([.,][0-9]+)?([eE][-+]?[0-9]+)?$`)
	// groupedNumber matches thousands that are grouped by spaces or apostrophes: 1 500 or 1'500.
	groupedNumber = regexp.MustCompile(`^[-+]?[0-9]{1,3}([\pZ'][0-9]{3})+([.,][0-9]+)?$`)
	// thousands matches a number such as 1,500, whose separator can also group thousands.
	thousands = regexp.MustCompile(`^[-+]?[1-9][0-9]{0,2}[.,][0-9]{3}$`)
	// rangeOfValues matches "0..100", "[0; 10]" or "4 to 20 mA". Its groups are: low, high, unit.
	rangeOfValues = regexp.MustCompile(
		`^\[?\s*([-+]?[0-9][0-9.,]*)\s*(?:\.\.+|\.*…\.*|to|bis|-|–|;|~)\s*([-+]?[0-9][0-9.,]*)\s*\]?\s*([\pL°%]*)$`)
)

// decimalIn returns the decimal separator that a number shows, if any: "1,5" does, "1,500" does not.
func decimalIn(cell string) decimal {
	if !plainNumber.MatchString(cell) || thousands.MatchString(cell) {
		return unknownDecimal
	}
	if i := strings.IndexAny(cell, ".,"); i >= 0 {
		return decimal(cell[i])
	}
	return unknownDecimal
}

// number reads a number with a decimal point or comma. The list's separator d matters only for a cell such as "1,500": that is 1.5 if d
// is the comma, 1500 if d is the point, and an error if d is unknown.
func (d decimal) number(cell string) (float64, error) {
	cell = strings.ReplaceAll(cell, "−", "-") // The minus sign of Unicode.
	if groupedNumber.MatchString(cell) {
		cell = strings.ReplaceAll(strings.Join(strings.Fields(cell), ""), "'", "")
	}
	if digits, found := strings.CutPrefix(cell, "0x"); found {
		const exactBitsOfFloat64 = 53
		if value, err := strconv.ParseUint(digits, 16, exactBitsOfFloat64); err == nil {
			return float64(value), nil
		}
	}
	point := strings.LastIndexByte(cell, '.')
	comma := strings.LastIndexByte(cell, ',')
	switch {
	case point >= 0 && comma >= 0:
		// The last one is the decimal separator.
		if point > comma {
			cell = strings.ReplaceAll(cell, ",", "")
		} else {
			cell = strings.ReplaceAll(strings.ReplaceAll(cell, ".", ""), ",", ".")
		}
	case thousands.MatchString(cell):
		separator := rune(cell[strings.IndexAny(cell, ".,")])
		asThousands := strings.Replace(cell, string(separator), "", 1)
		asFraction := strings.Replace(cell, string(separator), ".", 1)
		switch {
		case d == unknownDecimal, d == likelyPoint && separator == ',':
			return 0, fmt.Errorf("can mean %s or %s0. Write one of these", asThousands, asFraction)
		case d == likelyPoint, d == decimal(separator):
			cell = asFraction
		default:
			cell = asThousands
		}
	default:
		cell = strings.Replace(cell, ",", ".", 1)
	}
	value, err := strconv.ParseFloat(cell, 64)
	finite := !math.IsNaN(value) && !math.IsInf(value, 0)
	if err != nil || !finite {
		return 0, errors.New(`must be a number, such as "0.1"`)
	}
	return value, nil
}

// factor reads a factor: "0.1", "x0.1", "1/10", "/10", "10^-1" or "scale(0.1)".
func (d decimal) factor(cell string) (float64, error) {
	if argument, found := argumentOf("scale", cell); found {
		return d.number(argument)
	}
	cell = strings.ReplaceAll(strings.TrimLeft(cell, "xX×* "), "÷", "/")
	if exponent, found := strings.CutPrefix(cell, "10^"); found {
		return d.number("1e" + exponent)
	}
	above, below, isFraction := strings.Cut(cell, "/")
	if !isFraction {
		return d.number(cell)
	}
	dividend := 1.0
	if above = strings.TrimSpace(above); above != "" {
		var err error
		if dividend, err = d.number(above); err != nil {
			return 0, err
		}
	}
	divisor, err := d.number(strings.TrimSpace(below))
	if err == nil && divisor == 0 {
		err = errors.New("must not divide by 0")
	}
	return quotient(dividend, divisor), err
}

// argumentOf returns the x of "function(x)".
func argumentOf(function, cell string) (string, bool) {
	rest, begins := strings.CutPrefix(cell, function+"(")
	argument, ends := strings.CutSuffix(rest, ")")
	return argument, begins && ends
}

// atoi returns a whole number without a sign, or -1.
func atoi(text string) int {
	n, err := strconv.ParseUint(text, 10, 24)
	if err != nil {
		return -1
	}
	return int(n)
}

// rounded rounds to 15 digits, which removes the errors of floating-point arithmetic: 0.30000000000000004 becomes 0.3.
func rounded(f float64) float64 {
	// The text of a float is always valid.
	f, _ = strconv.ParseFloat(strconv.FormatFloat(f, 'g', 15, 64), 64)
	return f
}

var (
	// resolution matches the value of one step with an optional unit, such as "0.1 V" or "10 W". Its groups are: a fraction (0.1, 1/10),
	// a power of ten (1, 10, 100), and the unit. Only one of the first two is filled.
	resolution = regexp.MustCompile(`^(?:[x×*]? ?(0[.,][0-9]+|1/10+)|(10*(?:[.,]00?)?))\s*([\pL°%℃℉].*)?$`)
	// digitsOfUnit matches digits that belong to the name of a unit, as in m3 or CO2.
	digitsOfUnit = regexp.MustCompile(`(?i)^1/\pL|(m|s|ft|in)\^?[23]|h2o|co2|min-1`)
	// notOnlyUnit matches signs that a cell also states a scale or a type.
	notOnlyUnit = regexp.MustCompile(`(?i)[0-9,;=+]|^x$|tenth|hundredth|thousand|zehntel|deci[^bm]|centi[^gm]|bcd|signed|float`)
)

// unit reads a unit with the factor that some data sheets write before it: "V" or "0.1 V".
func (d decimal) unit(cell string) (name string, factor float64, err error) {
	name = cell
	factor = 1
	if parts := resolution.FindStringSubmatch(cell); parts != nil {
		name = parts[3]
		factor, err = d.factor(parts[1] + parts[2])
	}
	// Refuse a number such as "10" without a unit, because it could be a factor or a divisor.
	bareMultiple := name == "" && factor > 1
	// Also refuse a name that hides a scale or a type, such as "V x10". The digit in a unit such as "m3" is harmless.
	hidesScaleOrType := notOnlyUnit.MatchString(digitsOfUnit.ReplaceAllString(name, ""))
	// A ditto mark can be inches, or repeat a factor.
	if hidesScaleOrType || bareMultiple || isDitto(name) {
		err = errors.New(`must be a unit such as "V", or the value of one step such as "0.1 V"`)
	}
	return name, factor, err
}

// quotient divides two numbers as exact decimals, and rounds only the result. For example, 0.3 / 0.1 gives 3, whereas a division of
// floats gives 2.9999999999999996. The scaling of the drivers needs this precision to recognize a factor as a fraction.
func quotient(dividend, divisor float64) float64 {
	a, validA := new(big.Rat).SetString(strconv.FormatFloat(dividend, 'g', 15, 64))
	b, validB := new(big.Rat).SetString(strconv.FormatFloat(divisor, 'g', 15, 64))
	finite := validA && validB
	if !finite || divisor == 0 {
		return dividend / divisor
	}
	result, _ := a.Quo(a, b).Float64()
	return result
}
