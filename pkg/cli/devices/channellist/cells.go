package channellist

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/driver"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// decimal is the decimal separator of a list.
type decimal rune

// unknownDecimal means that the numbers do not show which separator the list uses.
const unknownDecimal decimal = 0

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
		switch d {
		case unknownDecimal:
			return 0, fmt.Errorf("can mean %s or %s", asThousands, asFraction)
		case decimal(separator):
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
	if notOnlyUnit.MatchString(digitsOfUnit.ReplaceAllString(name, "")) || bareMultiple {
		err = errors.New(`must be a unit such as "V", or the value of one step such as "0.1 V"`)
	}
	return name, factor, err
}

var accesses = map[string]v1alpha1.Access{
	"r":              v1alpha1.AccessRead,
	"rd":             v1alpha1.AccessRead,
	"ro":             v1alpha1.AccessRead,
	"read":           v1alpha1.AccessRead,
	"readonly":       v1alpha1.AccessRead,
	"lesen":          v1alpha1.AccessRead,
	"w":              v1alpha1.AccessWrite,
	"wo":             v1alpha1.AccessWrite,
	"write":          v1alpha1.AccessWrite,
	"writeonly":      v1alpha1.AccessWrite,
	"schreiben":      v1alpha1.AccessWrite,
	"rw":             v1alpha1.AccessReadWrite,
	"wr":             v1alpha1.AccessReadWrite,
	"rdwr":           v1alpha1.AccessReadWrite,
	"readwrite":      v1alpha1.AccessReadWrite,
	"lesenschreiben": v1alpha1.AccessReadWrite,
}

var wordOrders = map[string]v1alpha1.WordOrder{
	"abcd":          v1alpha1.WordOrderABCD,
	"highwordfirst": v1alpha1.WordOrderABCD,
	"cdab":          v1alpha1.WordOrderCDAB,
	"lowwordfirst":  v1alpha1.WordOrderCDAB,
	"badc":          v1alpha1.WordOrderBADC,
	"dcba":          v1alpha1.WordOrderDCBA,
}

var booleans = map[string]bool{
	"1": true, "true": true, "yes": true, "y": true, "ja": true, "wahr": true, "signed": true,
	"0": false, "false": false, "no": false, "n": false, "nein": false, "falsch": false, "unsigned": false,
}

var (
	tables = map[string]string{
		"coil": "coil", "coilstatus": "coil", "0x": "coil",
		"discrete": "discrete", "discreteinput": "discrete", "inputstatus": "discrete", "di": "discrete", "1x": "discrete",
		"holding": "holding", "hold": "holding", "hr": "holding", "4x": "holding",
		"input": "input", "ir": "input", "3x": "input",
	}
	// tablesByCode has the table of each Modbus function code. Hexadecimal codes begin with x.
	tablesByCode = map[string]string{
		"1": "coil", "5": "coil", "15": "coil", "x1": "coil", "x5": "coil", "xf": "coil",
		"2": "discrete", "x2": "discrete",
		"3": "holding", "6": "holding", "16": "holding", "23": "holding", "x3": "holding", "x6": "holding", "x10": "holding",
		"4": "input", "x4": "input",
	}
	// functionCode matches 3, FC03 or 0x10. Its two groups together are a key of tablesByCode.
	functionCode = regexp.MustCompile(`(?i)\b(?:fc? ?)?(?:0(x))?0*([0-9]+|f)\b`)
	// aroundTable matches the filler words around the name of a table, as in "read holding registers".
	aroundTable = regexp.MustCompile(`modbus|read|registers?|regs?|functions?`)
)

// tablesOf returns the tables that a cell names in words or by function codes. It returns nil if a part is unknown.
func tablesOf(cell string) []string {
	var found []string
	for _, code := range functionCode.FindAllStringSubmatch(strings.ToLower(cell), -1) {
		found = append(found, tablesByCode[code[1]+code[2]])
	}
	if name := aroundTable.ReplaceAllString(normalize(functionCode.ReplaceAllString(cell, "")), ""); name != "" {
		found = append(found, cmp.Or(tables[name], tables[strings.TrimSuffix(name, "s")]))
	}
	if slices.Contains(found, "") {
		return nil
	}
	slices.Sort(found)
	return slices.Compact(found)
}

var (
	// keyOfText matches the number and the separator before a text, such as "1=", "0x10:" or "2 - ".
	keyOfText = regexp.MustCompile(`(?:^|[\s;,|]+)(0x[0-9a-fA-F]+|-?(?:0|[1-9][0-9]*))\s*(?:[=:：]|\s[-–]\s)\s*`)
	// notOnlyText matches the rest of a range, or of an entry in another notation.
	notOnlyText = regexp.MustCompile(`(?i)^$|=|[0-9]\s*:|[;,|\n]\s*[0-9]|\bbit$`)
)

// textsOf reads the texts for numbers: "0=Off; 1=Running", or a JSON object. It returns nil for other cells.
func textsOf(cell string) map[string]string {
	texts := map[string]string{}
	if strings.HasPrefix(cell, "{") && json.Unmarshal([]byte(cell), &texts) == nil {
		return texts
	}
	keys := keyOfText.FindAllStringSubmatchIndex(cell, -1)
	beginsWithKey := len(keys) > 0 && keys[0][0] == 0
	if !beginsWithKey {
		return nil
	}
	for i, key := range keys {
		keyEnd, numberStart, numberEnd := key[1], key[2], key[3]
		// The text reaches from the end of its key to the start of the next key.
		end := len(cell)
		if i+1 < len(keys) {
			end = keys[i+1][0]
		}
		text := strings.Trim(cell[keyEnd:end], " ;,|\n")
		value, err := strconv.ParseInt(cell[numberStart:numberEnd], 0, 64)
		number := strconv.FormatInt(value, 10)
		if err != nil || texts[number] != "" {
			return nil
		}
		// Refuse a single entry with digits in its text, because "1 = 0.1 V" is a factor, and "0 - 100" is a range.
		looksNumeric := len(keys) == 1 && strings.ContainsAny(text, "0123456789")
		if notOnlyText.MatchString(text) || looksNumeric {
			return nil
		}
		texts[number] = strings.Join(strings.Fields(text), " ")
	}
	return texts
}

// noValueItem matches a quoted text or a word.
var noValueItem = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[^ ;|\n]+`)

// noValuesOf reads a cell such as `0xFFFF 0` or `"" "not set"`.
func noValuesOf(cell string) []string {
	values := noValueItem.FindAllString(cell, -1)
	for i, value := range values {
		if text, err := strconv.Unquote(value); err == nil {
			values[i] = text
		}
	}
	return values
}

// noValueCell returns the cell that noValuesOf reads. Numbers need no quotes.
func noValueCell(values []string) string {
	items := slices.Clone(values)
	for i, value := range values {
		if _, err := driver.ParseNoValue(value, ""); err != nil {
			items[i] = strconv.Quote(value)
		}
	}
	return strings.Join(items, " ")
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
