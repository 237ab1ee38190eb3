package channellist

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// formats lists the columns of an exported list in their order, each with the function that returns its cell for a channel.
var formats = []struct {
	column meaning
	cell   func(*v1alpha1.Channel) string
}{
	{columnName, func(c *v1alpha1.Channel) string { return c.Name }},
	{columnAddress, func(c *v1alpha1.Channel) string { return c.Address }},
	{columnType, func(c *v1alpha1.Channel) string { return string(c.DataType) }},
	{columnElements, func(c *v1alpha1.Channel) string {
		if c.Count == nil {
			return ""
		}
		return strconv.Itoa(int(*c.Count))
	}},
	{columnWordOrder, func(c *v1alpha1.Channel) string { return string(c.WordOrder) }},
	{columnAccess, func(c *v1alpha1.Channel) string { return string(c.Access) }},
	{columnFactor, func(c *v1alpha1.Channel) string {
		return scalingCell(c, func(s *v1alpha1.Scaling) *float64 { return s.Factor })
	}},
	{columnOffset, func(c *v1alpha1.Channel) string {
		return scalingCell(c, func(s *v1alpha1.Scaling) *float64 { return s.Offset })
	}},
	{columnUnit, func(c *v1alpha1.Channel) string { return c.EngineeringUnit }},
	{columnMin, func(c *v1alpha1.Channel) string { return numberCell(boundsOf(c.Range).Low) }},
	{columnMax, func(c *v1alpha1.Channel) string { return numberCell(boundsOf(c.Range).High) }},
	{columnValidLow, func(c *v1alpha1.Channel) string {
		if ptr.Equal(c.ValidRange, &v1alpha1.ValueRange{}) {
			return noBounds
		}
		return numberCell(boundsOf(c.ValidRange).Low)
	}},
	{columnValidHigh, func(c *v1alpha1.Channel) string { return numberCell(boundsOf(c.ValidRange).High) }},
	{columnNoValue, func(c *v1alpha1.Channel) string { return noValueCell(c.NoValue) }},
	{columnScaleFrom, func(c *v1alpha1.Channel) string { return c.ScaleFrom }},
	{columnTexts, func(c *v1alpha1.Channel) string { return textsCell(c.Texts) }},
	{columnDescription, func(c *v1alpha1.Channel) string { return c.Description }},
}

// Format returns channels as CSV that Parse reads. It has only the columns that are used.
func Format(channels []v1alpha1.Channel) []byte {
	// Build the table column by column, so that empty columns can be left out. Index 0 of rows and of cells is the header.
	rows := make([][]string, len(channels)+1)
	for _, format := range formats {
		cells := []string{string(format.column)}
		used := format.column == columnName || format.column == columnAddress
		for i := range channels {
			cell := format.cell(&channels[i])
			if format.column == columnAddress && exportedReference.MatchString(cell) {
				cells[0] = referenceHeader
			}
			cells = append(cells, escape(format.column, cell))
			used = used || cell != ""
		}
		if used {
			for i, cell := range cells {
				rows[i] = append(rows[i], cell)
			}
		}
	}
	// Without a byte order mark, Excel reads the file in the code page of Windows.
	return append([]byte("\uFEFF"), terminal.CSV(rows)...)
}

func numberCell(f *float64) string {
	if f == nil {
		return ""
	}
	cell := strconv.FormatFloat(*f, 'g', -1, 64)
	if thousands.MatchString(cell) {
		cell += "0" // With a decimal comma, spreadsheets read 1.125 as 1125.
	}
	return cell
}

func scalingCell(c *v1alpha1.Channel, member func(*v1alpha1.Scaling) *float64) string {
	if c.Scaling == nil {
		return ""
	}
	return numberCell(member(c.Scaling))
}

func boundsOf(r *v1alpha1.ValueRange) v1alpha1.ValueRange { return ptr.Deref(r, v1alpha1.ValueRange{}) }

// textsCell returns "0=Off; 1=Running". If Parse would not get the same texts back from that form, it returns a JSON object.
func textsCell(texts map[string]string) string {
	entries := xslices.Map(slices.Sorted(maps.Keys(texts)), func(number string) string { return number + "=" + texts[number] })
	if cell := strings.Join(entries, "; "); maps.Equal(textsOf(cell), texts) {
		return cell
	}
	var object strings.Builder
	encoder := json.NewEncoder(&object)
	encoder.SetEscapeHTML(false)
	// Maps of strings always have a JSON form.
	_ = encoder.Encode(texts)
	return strings.TrimSpace(object.String())
}

// referenceHeader replaces the header "address" if the column has Modbus reference numbers, such as 40001 for holding:0. It tells Parse
// that the first digit of these numbers names the table.
const referenceHeader = "referenceNumber"

// exportedReference matches an address that is a Modbus reference number: 40001, 40001.3 or 40001[4].
var exportedReference = regexp.MustCompile(`^[0-9]{5,6}($|[.\[])`)

var (
	// convertible matches texts that spreadsheets convert to a number or a date, such as 40001.10, 007, 1-2 or MAR1.
	convertible = regexp.MustCompile(`^(?i)([-+.,]*[0-9][-+0-9.,:/ e%]*|(jan|feb|mar|apr|may|jun|jul|aug|sept?|oct|nov|dec)[- ]?[0-9]+)$`)
	// shortInteger matches the numbers that spreadsheets save unchanged.
	shortInteger = oneOf("0|-?[1-9][0-9]{0,10}")
	textColumns  = []meaning{columnName, columnAddress, columnUnit, columnNoValue, columnScaleFrom, columnDescription}
)

// escape makes a cell harmless in spreadsheets and terminals. If Parse or a spreadsheet would change the text, escape marks it as literal
// with a leading apostrophe.
func escape(column meaning, cell string) string {
	// A spreadsheet that splits at semicolons reads a whole line as one cell, so a line must not begin with a sign.
	beginsLineWithSign := column == columnName && strings.HasPrefix(cell, "-")
	converted := slices.Contains(textColumns, column) && convertible.MatchString(cell) && !shortInteger.MatchString(cell)
	escaped := terminal.EscapeCell(cell)
	literal := isLiteral(escaped) || beginsLineWithSign || converted || parseWouldChange(column, cell)
	if cell != "" && literal {
		return terminal.ReversibleCell(cell)
	}
	return escaped
}

// parseWouldChange reports whether Parse would change a cell, or ask about it. For example, it reads "n/a" as an empty cell, and removes
// outer spaces.
func parseWouldChange(column meaning, cell string) bool {
	if column == columnUnit {
		// Parse also splits a unit such as "10 V" into a factor and a name.
		if name, _, err := decimal('.').unit(cell); err != nil || printable(name) != cell {
			return true
		}
	}
	looksLikeRows := isBetweenDittos(cell, ",") || isBetweenDittos(cell, ";")
	mentionsRaw := column.isFreeText() && rawRemarkOf(cell).evidence != noEvidence
	return isEmpty(cell) || clean(cell) != cell || looksLikeRows || mentionsRaw
}

// isLiteral reports whether a cell has the apostrophe that escape adds.
func isLiteral(cell string) bool { return strings.HasPrefix(cell, "'") }

// isExport reports whether a list has the headers and the addresses that Format writes. The cells of such a list mean the same as the
// fields of the API, so the parser need not ask about their notation.
func isExport(header record, rows []record) bool {
	noAddress := header.at(1) != string(columnAddress) && header.at(1) != referenceHeader
	if header.at(0) != string(columnName) || noAddress {
		return false
	}
	// The headers after name and address must be in the order of formats, but some may be missing. Remove each header that matches. Any
	// header that remains is unknown or out of order.
	unmatched := header.cells[2:]
	for _, format := range formats[2:] {
		if len(unmatched) > 0 && unmatched[0] == string(format.column) {
			unmatched = unmatched[1:]
		}
	}
	// Format never writes a bare number below the header "address". Such a list is from another source, despite its headers.
	hasNumber := func(row record) bool { return registerNumber.MatchString(row.at(1)) }
	clearAddresses := header.at(1) == referenceHeader || !slices.ContainsFunc(rows, hasNumber)
	return len(unmatched) == 0 && clearAddresses
}
