package channellist

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// meaning is the content of a column. Its text is used in flags, and as the header of exported lists.
type meaning string

const (
	columnName        meaning = "name"
	columnAddress     meaning = "address"
	columnLastAddress meaning = "lastAddress"
	columnTable       meaning = "table"
	columnFunction    meaning = "function"
	columnType        meaning = "type"
	columnSigned      meaning = "signed"
	columnBit         meaning = "bit"
	columnBitFrom1    meaning = "bitFrom1"
	columnElements    meaning = "elements"
	columnRegisters   meaning = "registers"
	columnBytes       meaning = "bytes"
	columnBits        meaning = "bits"
	columnWordOrder   meaning = "wordOrder"
	columnAccess      meaning = "access"
	columnWritable    meaning = "writable"
	columnFactor      meaning = "factor"
	columnDivisor     meaning = "divisor"
	columnExponent    meaning = "exponent"
	columnDecimals    meaning = "decimals"
	columnScaleFrom   meaning = "scaleFrom"
	columnOffset      meaning = "offset"
	columnRawOffset   meaning = "rawOffset"
	columnScalingMode meaning = "scalingMode"
	columnRawLow      meaning = "rawLow"
	columnRawHigh     meaning = "rawHigh"
	columnRawSpan     meaning = "rawSpan"
	columnScaledLow   meaning = "scaledLow"
	columnScaledHigh  meaning = "scaledHigh"
	columnNegate      meaning = "negate"
	columnUnit        meaning = "unit"
	columnMin         meaning = "min"
	columnMax         meaning = "max"
	columnRange       meaning = "range"
	columnRawMin      meaning = "rawMin"
	columnRawMax      meaning = "rawMax"
	columnRawRange    meaning = "rawRange"
	columnValidLow    meaning = "validLow"
	columnValidHigh   meaning = "validHigh"
	columnNoValue     meaning = "noValue"
	columnTexts       meaning = "texts"
	columnDescription meaning = "description"
	columnRemark      meaning = "remark"
	columnIgnore      meaning = "ignore"
)

// oneOf returns an expression that matches a whole text with one of the patterns.
func oneOf(patterns ...string) *regexp.Regexp {
	return regexp.MustCompile("^(?:" + strings.Join(patterns, "|") + ")$")
}

// comments are the headers of remarks that can serve as descriptions.
var comments = oneOf("remarks?|comments?|notes?|kommentar|bemerkung|备注")

// headers has, for each meaning, the headers that vendors use for it, in the form that normalize returns: "Start Address (hex)" is
// "startaddresshex". A pattern must match the whole header, because an unknown word could change the meaning. If a header matches
// several meanings, the cells of the column decide: see fits.
var headers = map[meaning]*regexp.Regexp{
	columnName: oneOf("(channel|tag|signal|variable|parameter|point|datapoint)(name)?",
		"(reg|register|symbolicregister|field|volttronpoint|documented|display|short)?name|bezeichnung|nom|nombre|nome|名称"),
	columnAddress: oneOf("(hex|dec|decimal)?(start|starting)?"+
		"((reg|register|bus|pdu)?(address|addr|adr|adresse)|(reg|register)(number|num|no|nr|start)?)(hex|hexadecimal|dec|decimal|dez)?",
		"reference(number)?|nodeid|(寄存器)?地址"),
	columnLastAddress: oneOf("(last|end)(address|addr|register)|(address|addr|register)end"),
	columnTable:       oneOf("table|(register|reg|object)?type?|area"),
	columnFunction:    oneOf("(read)?(function(codes?)?|fc)|funktionscode|功能码"),
	columnType:        oneOf("(data|value|daten|register)?(type?|format)|dtype|encoding|size(ofvariable)?|数据类型"),
	columnSigned:      oneOf("signed|sign"),
	columnBit:         oneOf("bit(number|no|nr|index|offset|position)?"),
	columnBitFrom1:    oneOf("bitfrom1"),
	columnElements:    oneOf("elements|arraysize"),
	columnRegisters:   oneOf("(numberof|noof|num|size|length)?(registers|regs|words)|(register|word)?count|length|len|size|quantity|länge"),
	columnBytes:       oneOf("(numberof|noof|num|size|length)?bytes"),
	columnBits:        oneOf("(numberof|size|length)bits"),
	columnWordOrder:   oneOf("(word|byte)order|endian(ness)?"),
	columnAccess:      oneOf("(client)?access(type|mode)?|rw|rdwr|readwrite|writeread(wr)?|mode|permissions?|zugriff|type|读写"),
	columnWritable:    oneOf("write?able"),
	columnFactor: oneOf(
		"(scale|scaling|conversion)?factor|scaling|scale|multiplier|mul|resolution|gain|transform|faktor|skalierung|sf"),
	columnDivisor:     oneOf("divisor|divideby|divider|divisionfactor|teiler"),
	columnExponent:    oneOf("exponent"),
	columnDecimals:    oneOf("decimals|decimalplaces|precision"),
	columnScaleFrom:   oneOf("scalefrom"),
	columnOffset:      oneOf("offset"),
	columnRawOffset:   oneOf("rawoffset"),
	columnScalingMode: oneOf("scaling(mode)?"),
	columnRawLow:      oneOf("rawlow"),
	columnRawHigh:     oneOf("rawhigh"),
	columnRawSpan:     oneOf("rawspan"),
	columnScaledLow:   oneOf("scaledlow"),
	columnScaledHigh:  oneOf("scaledhigh"),
	columnNegate:      oneOf("negate(value)?"),
	columnUnit:        oneOf("(eng|engineering)?units?|uom|unitofmeasure(ment)?|einheit|单位"),
	columnMin:         oneOf("(min|minimum)(value)?|lowerlimit"),
	columnMax:         oneOf("(max|maximum)(value)?|upperlimit"),
	columnRange:       oneOf("(value|setting)?range|limits|(werte)?bereich|values"),
	columnRawMin:      oneOf("rawmin"),
	columnRawMax:      oneOf("rawmax"),
	columnRawRange:    oneOf("rawrange"),
	columnValidLow:    oneOf("validlow"),
	columnValidHigh:   oneOf("validhigh"),
	columnNoValue:     oneOf("novalue|invalidvalue|nan"),
	columnTexts:       oneOf("texts|enums?|enumeration|states|valuetable|texte"),
	columnDescription: oneOf("(signal|object|register|parameter)?(description|designation)|desc|title|label|content|meaning|beschreibung"),
	columnRemark:      oneOf(comments.String(), "info|details|group|category|section"),
	columnIgnore: oneOf("(default|initial)(value)?|scanrate|(poll|read|scan)interval|respectdatatype|version|icon|(device|state)class",
		"clamp(low|high)|scaleddatatype"),
}

// alternatives are groups of meanings for one property. A list has at most one column of each group.
var alternatives = [][]meaning{
	{columnFactor, columnDivisor, columnExponent, columnDecimals},
	{columnTable, columnFunction},
	{columnBit, columnBitFrom1},
	{columnRegisters, columnBytes, columnBits},
	{columnAccess, columnWritable},
	{columnOffset, columnRawOffset},
	{columnMin, columnRawMin},
	{columnMax, columnRawMax},
	{columnRange, columnRawRange},
}

// group returns a meaning together with its alternatives.
func (m meaning) group() []meaning {
	for _, group := range alternatives {
		if slices.Contains(group, m) {
			return group
		}
	}
	return []meaning{m}
}

// isFreeText reports whether cells with this meaning are words for people. A list may have several such columns.
func (m meaning) isFreeText() bool {
	return slices.Contains([]meaning{columnName, columnDescription, columnRemark}, m)
}

// fits reports whether a cell is typical of a meaning. It settles ambiguous headers: a column "Type" has data types if a cell is
// "int16", Modbus tables if a cell is "holding", and the access if a cell is "RW".
func (m meaning) fits(cell string) bool {
	switch m {
	case columnType:
		_, ok := encodingOf(cell, 1)
		return ok
	case columnTable:
		isNumber := atoi(cell) >= 0
		return !isNumber && tablesOf(cell) != nil
	case columnAccess:
		return accesses[normalize(cell)] != ""
	case columnScalingMode:
		return slices.Contains([]string{"linear", "none", "squareroot"}, normalize(cell))
	default:
		// For all other meanings, such as a factor or a number of registers, a typical cell is a number.
		_, err := decimal('.').factor(cell)
		return err == nil
	}
}

// normalize returns a text without case, spaces and punctuation. It keeps the signs of arithmetic, except "/" and "-".
func normalize(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.In(r, unicode.Letter, unicode.Number) && !strings.ContainsRune("%÷×^+", r) {
			return -1
		}
		return unicode.ToLower(r)
	}, text)
}

// meaningsOf returns the possible meanings of a header.
func meaningsOf(header string) []meaning {
	name := strings.TrimPrefix(normalize(header), "modbus")
	var found []meaning
	for m, pattern := range headers {
		if pattern.MatchString(name) {
			found = append(found, m)
		}
	}
	return found
}

// knownHeaders counts the cells of a line that are known headers. It returns 0 if a cell is a number, because such a line has data.
func knownHeaders(row record) int {
	if slices.ContainsFunc(row.cells, registerNumber.MatchString) {
		return 0
	}
	return len(slices.DeleteFunc(row.filled(), func(cell string) bool { return meaningsOf(cell) == nil }))
}
