package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// This file compares a value that was read from a device with a value that was written. The two can differ although the write has worked,
// because devices round and convert values. A raw value is in the device's own type, before scaling. REAL is a PLC's 32-bit float.

// IsSafeValue reports whether a device's raw value is the safe value of a tag.
func (t *Tag) IsSafeValue(raw any) bool {
	if t.SafeValue == nil || driver.TypeOf(raw) == "" {
		return false
	}
	hold, err := t.Scaling.Raw(*t.SafeValue, driver.TypeOf(raw))
	return err == nil && SameRaw(hold, raw)
}

// Shows reports whether a device's raw value equals a written value, or is that value rounded. Rounding is accepted only for floats and
// scaled integers, because a plain integer may be a code or a count.
func (t *Tag) Shows(raw any, written string) bool {
	dataType := driver.TypeOf(raw)
	if sent, err := t.Scaling.Raw(written, dataType); err == nil && SameRaw(sent, raw) {
		return true
	}
	text := t.Display(raw)
	shown, shownErr := strconv.ParseFloat(text, 64)
	wanted, wantedErr := strconv.ParseFloat(strings.TrimSpace(written), 64)
	if shownErr != nil || wantedErr != nil {
		return false
	}
	isCodeOrCount := dataType.Integer() && !t.Scaling.On()
	if dataType == driver.String || isCodeOrCount {
		return false
	}
	// Never take 0 or the safe value for a rounded value, because the device may have dropped the written one.
	if shown == 0 || t.IsSafeValue(raw) {
		return false
	}
	// Accept a difference of half the last shown digit, or of a thousandth of the value, which is the step of a 10-bit converter.
	const resolution = 1e-3
	_, decimals, _ := strings.Cut(v1alpha1.FormatNumber(shown), ".")
	halfDigit := math.Pow10(-len(decimals)) / 2
	// Widen halfDigit a little, so that a difference of exactly half a digit passes in spite of floating-point errors.
	return math.Abs(shown-wanted) <= max(halfDigit*(1+resolution), math.Abs(wanted)*resolution)
}

// Display returns a raw value in engineering units.
func (t *Tag) Display(raw any) string {
	v, invalid := reading.ValueOf(raw, t.Scaling)
	if invalid != nil {
		return fmt.Sprint(raw)
	}
	return v.Text()
}

// SameRaw reports whether a device reports the value that was sent, within the limits of its type: a REAL has fewer digits than a float64,
// and a text of fixed length may end in spaces.
func SameRaw(sent, reported any) bool {
	if sent == reported {
		return true
	}
	if text, ok := reported.(string); ok {
		other, ok := sent.(string)
		return ok && strings.TrimRight(text, " \x00") == strings.TrimRight(other, " \x00")
	}
	t := driver.TypeOf(reported)
	a, fits := driver.ToBits(t, sent)
	if wide, ok := reported.(float64); ok {
		return fits && sameFloat(math.Float64frombits(a), wide)
	}
	b, _ := driver.ToBits(t, reported)
	return fits && a == b
}

// sameFloat reports whether a float64 is the value that was sent. The device may store it as a REAL, or change its last digits when it
// converts it to its own units and back.
func sameFloat(sent, reported float64) bool {
	const conversionError = 1e-14
	narrow := float32(sent)
	// A REAL of 21.1 can come back as 21.100000381469727 (its exact value), or as 21.1 (Widen).
	storedAsReal := reported == float64(narrow) || reported == driver.Widen(narrow)
	if driver.Finite(reported) && storedAsReal {
		return true
	}
	// Keep the tolerance below 1, so that different whole numbers never pass as a conversion error, however large they are.
	return math.Abs(sent-reported) < min(1, math.Abs(sent)*conversionError)
}
