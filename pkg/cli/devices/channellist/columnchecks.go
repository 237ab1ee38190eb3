package channellist

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Vendors use the same header for different things. In a column "Scale", 10 can mean a multiplication or a division. This file finds such
// columns, and records a question that the user answers with --column in the next run.

// checkColumns asks about columns that are repeated, ambiguous or missing.
func (p *parser) checkColumns() {
	p.askAboutRawColumns()
	for _, c := range p.columns {
		// Channels need names. If no column has them, use the descriptions, unless the user has chosen that meaning.
		assumedDescription := !c.confirmed && c.meaning == columnDescription
		if assumedDescription && p.column(columnName) == nil {
			c.meaning = columnName
		}
		p.askIfRepeated(c)
		if ambiguity := p.ambiguityOf(c); ambiguity != "" && !c.confirmed {
			p.askColumn(c, ambiguity)
		}
	}
	if p.column(columnAddress) == nil && !p.hasUnclearColumn() {
		p.ask("Which column has the addresses?", "column", "<COLUMN>=address")
	}
}

// askAboutRawColumns asks about columns such as "Raw min". Until the answer, they count as points of the scaling, so that they do not
// compete with a column such as "Min".
func (p *parser) askAboutRawColumns() {
	points := map[meaning]meaning{columnRawMin: columnRawLow, columnRawMax: columnRawHigh, columnRawRange: columnRawSpan}
	for _, c := range p.columns {
		if limit := c.meaning; points[limit] != "" && !c.confirmed {
			c.meaning = points[limit]
			question := fmt.Sprintf("can be scaled to the range (%s), or only limit the raw value (%s). Which one?", c.meaning, limit)
			p.askColumn(c, question, limit)
		}
	}
}

// askIfRepeated asks about both columns if an earlier column has the same meaning as c. Unused columns and free text may repeat.
func (p *parser) askIfRepeated(c *column) {
	unused := c.meaning == "" || c.meaning == columnIgnore
	if unused || c.meaning.isFreeText() {
		return
	}
	if first := p.column(c.meaning); first != c {
		p.askColumn(first, fmt.Sprintf("has the same purpose as %q. Which one applies?", c.key))
		p.askColumn(c, fmt.Sprintf("has the same purpose as %q. Which one applies?", first.key))
	}
}

func (p *parser) hasUnclearColumn() bool {
	return slices.ContainsFunc(p.columns, func(c *column) bool { return c.unclear })
}

// ambiguityOf returns a question if data sheets use the header of a column in several ways, and its cells do not decide.
func (p *parser) ambiguityOf(c *column) string {
	const scaleQuestion = "can mean raw × n (factor), raw ÷ n (divisor), raw × 10^n (exponent) or raw ÷ 10^n (decimals). Which one?"
	switch c.meaning {
	case columnFactor:
		if slices.ContainsFunc(c.values, func(cell string) bool { return p.isUnclearFactor(c, cell) }) {
			return scaleQuestion
		}
	case columnDecimals, columnExponent:
		if c.hasCellOtherThan("0") {
			return scaleQuestion
		}
	case columnOffset:
		if c.hasCellOtherThan("0", "0.0") {
			return "can be added after the factor (offset) or before it (rawOffset), or be an address. Which one?"
		}
	case columnBit:
		beginsAtBitZero := func(cell string) bool { return cell == "0" || strings.HasPrefix(cell, "0-") }
		if !slices.ContainsFunc(c.values, beginsAtBitZero) {
			return "has no bit 0. Is the lowest bit 0 (bit) or 1 (bitFrom1)?"
		}
	}
	// Exports of the OPC server Kepware have the columns "Clamp Low", "Clamp High" and "Scaled Data Type". They are ignored without a
	// question only if they change no value.
	header := normalize(c.header)
	clamps := strings.HasPrefix(header, "clamp") && c.hasCellOtherThan("0")
	rounds := header == "scaleddatatype" && c.hasCellOtherThan("Float", "Double")
	if clamps || rounds {
		return "limits or rounds scaled values, but channels do not. Can it be ignored?"
	}
	return ""
}

func (c *column) hasCellOtherThan(texts ...string) bool {
	return slices.ContainsFunc(c.values, func(cell string) bool { return !slices.Contains(texts, cell) })
}

// isUnclearFactor reports whether a cell in a column of factors could also be a divisor or an exponent.
func (p *parser) isUnclearFactor(c *column, cell string) bool {
	header := normalize(c.header)
	mayBeExponent := header == "sf" // In SunSpec, a "scale factor" is an exponent.
	factor, err := cmp.Or(p.decimal, likelyPoint).factor(cell)
	if err != nil {
		return mayBeExponent
	}
	if _, explicit := argumentOf("scale", cell); explicit {
		return false
	}
	switch {
	case mayBeExponent:
		return true
	case factor == 1:
		return false // Multiplying and dividing by 1 give the same value.
	case factor > 0 && factor < 1:
		// A fraction such as 0.1 is a factor, unless the header suggests a division.
		return header == "gain" || strings.Contains(c.header, "/")
	default:
		return true // A number such as 10 or -1 could be a divisor or an exponent.
	}
}
