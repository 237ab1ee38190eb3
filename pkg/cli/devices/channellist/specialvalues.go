package channellist

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// This file reads the cells that give single values a special meaning: a text to display, or that the device has no value.

var (
	// keyOfText matches the number and the separator before a text, such as "1=", "0x10:" or "2 - ".
	keyOfText = regexp.MustCompile(`(?:^|[\s;,|]+)(0x[0-9a-fA-F]+|-?(?:0|[1-9][0-9]*))\s*(?:[=:：]|\s[-–]\s)\s*`)
	// notOnlyText matches a text that shows that the cell was not split correctly. It is empty, ends with "bit", or still has a part of
	// another entry, as in "Off; 1 On".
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
			items[i] = strconv.QuoteToGraphic(value)
		}
	}
	return strings.Join(items, " ")
}
