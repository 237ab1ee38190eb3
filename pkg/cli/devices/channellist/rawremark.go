package channellist

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file finds the raw range of an analog value in free text, such as "raw 0-4095". rawspan.go asks the user about it.

// span has the two ends of a range. For an inverted signal, low is above high.
type span struct{ low, high float64 }

func (s span) String() string {
	return strconv.FormatFloat(s.low, 'f', -1, 64) + ".." + strconv.FormatFloat(s.high, 'f', -1, 64)
}

// evidence is how surely a text states a raw range.
type evidence int

const (
	noEvidence evidence = iota
	// vague is a text such as "12-bit ADC" or "0-65535", which also fits a value that needs no scaling.
	vague
	// typical is the range of a converter, such as "0..27648".
	typical
	// explicit is a text such as "raw 0-4095" or "0-1000 = 0-10 bar".
	explicit
)

// rawRemark is what a text says about raw values.
type rawRemark struct {
	evidence evidence
	// raw is nil if the text has no readable range.
	raw *span
	// scaled has the ranges that the text equates with raw.
	scaled []rangeInText
	// rest is the text without these ranges.
	rest string
	// inTitle is set if the text is not in the line itself.
	inTitle bool
}

// rangeInText is a range such as "0..10 bar".
type rangeInText struct {
	low, high, unit string
	// start and end are the position of the numbers. unitEnd is the position after the unit.
	start, end, unitEnd int
}

const (
	numberInText = `0x[0-9a-f]+|[0-9]{1,3}(?:[ '][0-9]{3})+\b|[0-9]+(?:[.,][0-9]+)?`
	rawWords     = `(?:\braw|\broh-?werte?|\bbrute?|\bunscaled|\badc|\bdac|原始值)`
	rawNouns     = `(?:values?|ranges?|counts?|data|readings?|signal|input|output|span|scale|bereich)`
)

var (
	// rangeOrTolerance matches "0-4095" or "±27648". Its groups are: low, high, and the number after the tolerance sign.
	rangeOrTolerance = regexp.MustCompile(`(?i)(?:^|[^a-z0-9])(?:([-+]?(?:` + numberInText + `)) ?` +
		`(?:\.\.+|\.*…\.*|[-–—~～]|to|bis|à) ?([-+]?(?:` + numberInText + `))|(?:±|\+/-) ?(` + numberInText + `))`)
	unitAfterRange = regexp.MustCompile(`^ ?([\pL°%℃℉][\pL\pN°%/]*)`)
	// rawBefore and rawAfter match the words next to a raw range. "Raw water 0-100" has none.
	rawBefore = regexp.MustCompile(`(?i)` + rawWords + `(?: ` + rawNouns + `)*[-–:：=,(\[ ]*(?:is |of |from |von )?$`)
	rawAfter  = regexp.MustCompile(`(?i)^[ (\[]*raw(?: ` + rawNouns + `)* ?(?:$|[^a-z ]|for |is )`)
	// countUnit matches the unit of a raw range.
	countUnit = regexp.MustCompile(`(?i)^(?:counts?|cts|digits?|lsb|points|steps|inc|increments)$`)
	// equation matches the text between two ranges that mean the same.
	equation = regexp.MustCompile(`(?i)^[\])]? ?(?:[=≙≡→⇒↔]|\^=|<?[-=]+>|for|equals?|means?|represents?|entspr(?:icht|echen|\.)|` +
		`(?:corresponds?|corresponding|maps?|mapped|scaled) to) ?[(\[]?$`)
	// rawHint matches a mention of raw values without a range.
	rawHint = regexp.MustCompile(`(?i)\braw(?: (?:` + rawNouns + `|min|max|low|high)\b|\W*[0-9]|\W*$)|\broh-?wert|\bunscaled|\badc\b|` +
		`(?:^|[^-\w])(?:4095|27648)\b|[0-9] ?mA ?= ?[0-9]{3}|[0-9]{3} ?= ?(?:4|20) ?mA|[0-9] ?= ?full.?scale`)

	// converterLimits are the highest values of common analog inputs. typeLimits can also be the limits of a data type.
	converterLimits = []float64{1023, 4095, 8191, 16383, 27648}
	typeLimits      = []float64{255, 1024, 2047, 4000, 4096, 16384, 20000, 32000, 32767, 65535}
)

// rawRemarkOf finds the most certain raw range in a text.
func rawRemarkOf(text string) rawRemark {
	// A name or a description never needs more, and the limit bounds the time for a crafted cell.
	const maxSearched = 1000
	text = strings.ReplaceAll(strings.ReplaceAll(printable(text), "_", " "), "−", "-")
	searched := text[:min(len(text), maxSearched)]
	best := rawRemark{rest: text}
	for _, equal := range equalRanges(searched) {
		for i, r := range equal {
			raw, whole := r.counts()
			if found := r.evidence(searched, raw, len(equal) > 1); whole && found > best.evidence {
				rest := text[:equal[0].start] + "…" + text[equal[len(equal)-1].end:]
				best = rawRemark{evidence: found, raw: &raw, scaled: slices.Delete(slices.Clone(equal), i, i+1), rest: rest}
			}
		}
	}
	if best.evidence == noEvidence && rawHint.MatchString(searched) {
		best.evidence = vague
	}
	return best
}

// equalRanges returns the ranges of a text. Those of one equation, such as "0..27648 = 4..20 mA = 0..10 bar", form a group.
func equalRanges(text string) [][]rangeInText {
	var groups [][]rangeInText
	for _, at := range rangeOrTolerance.FindAllStringSubmatchIndex(text, -1) {
		r := rangeInText{end: at[1], unitEnd: at[1]}
		if at[6] < 0 {
			r.low = text[at[2]:at[3]]
			r.high = text[at[4]:at[5]]
			r.start = at[2]
		} else {
			r.high = text[at[6]:at[7]]
			r.low = "-" + r.high
			r.start = len(strings.TrimRight(text[:at[6]], "±+/- "))
		}
		if unit := unitAfterRange.FindStringSubmatch(text[r.end:]); unit != nil {
			r.unit = unit[1]
			r.unitEnd += len(unit[0])
		}
		if last := len(groups) - 1; last >= 0 && groups[last][len(groups[last])-1].linkTo(text, r.start) {
			groups[last] = append(groups[last], r)
		} else {
			groups = append(groups, []rangeInText{r})
		}
	}
	return groups
}

// linkTo reports whether the text equates r with the range at next. It removes a unit that is a word of the equation, such as "means".
func (r *rangeInText) linkTo(text string, next int) bool {
	end := next
	if word := rawBefore.FindStringIndex(text[:next]); word != nil && word[0] >= r.unitEnd {
		end = word[0]
	}
	if r.end <= end && equation.MatchString(text[r.end:end]) {
		r.unit = ""
		return true
	}
	return r.unitEnd <= end && equation.MatchString(text[r.unitEnd:end])
}

// counts returns the ends of a raw range, and reports whether they are two whole numbers. So 27.648 has a thousands separator.
func (r rangeInText) counts() (span, bool) {
	count := func(text string) (float64, bool) {
		if thousands.MatchString(text) {
			text = strings.NewReplacer(".", "", ",", "").Replace(text)
		}
		n, err := unknownDecimal.number(strings.ToLower(text))
		return n, err == nil && !strings.ContainsAny(text, ".,")
	}
	low, lowOK := count(r.low)
	high, highOK := count(r.high)
	return span{low, high}, lowOK && highOK && low != high
}

// evidence returns how surely r is a raw range of the text.
func (r rangeInText) evidence(text string, raw span, inEquation bool) evidence {
	inCounts := countUnit.MatchString(r.unit)
	switch {
	case rawBefore.MatchString(text[:r.start]), rawAfter.MatchString(text[r.end:]), inEquation && inCounts:
		return explicit
	case inEquation && r.unit == "":
		return explicit
	case slices.Contains(converterLimits, raw.high):
		return typical
	case inCounts, slices.Contains(typeLimits, raw.high) && r.unit == "":
		return vague
	}
	return noEvidence
}
