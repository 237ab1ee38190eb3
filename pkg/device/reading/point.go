package reading

import (
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// Point describes how the value of one tag or channel is read from a device, and converted to engineering units.
type Point struct {
	Channel driver.Channel
	Scaling driver.Scaling
	// NoValue are raw values that mean "no value". Texts are the texts for numbers.
	NoValue []string
	Texts   map[string]string
	// ValidRange has the readings of a working sensor in engineering units, or is nil.
	ValidRange *driver.Range
	// Plausibility is nil if every value is plausible.
	Plausibility *plantconfig.Plausibility
	// Exponent is the channel with the power of ten of the value. Its address is empty if there is none.
	Exponent        driver.Channel
	ExponentNoValue []string
	// Whole is set if the value is some bits of a larger channel, and that channel has raw values that mean "no value", such as 0xFFFF.
	// The bits are then meaningless too. Otherwise its address is empty.
	Whole        driver.Channel
	WholeNoValue []string
}

// missingPart is a marker in Sample.Value. Batch.Read stores it for a point whose Whole has no value, and Convert reports it as Bad.
type missingPart struct{}

// PointOf returns the point of a resolved tag or channel.
func PointOf(r *plantconfig.Resolved) Point {
	p := Point{Channel: protocol.DriverChannel(&r.Channel), Scaling: plantconfig.ScalingOf(r.Scaling), NoValue: r.NoValue, Texts: r.Texts}
	if r.HasValidRange() {
		p.ValidRange = new(r.ValidReadings())
	}
	p.Plausibility = r.Plausibility()
	if r.Exponent != nil {
		p.Exponent = protocol.DriverChannel(r.Exponent)
		p.ExponentNoValue = r.Exponent.NoValue
	}
	if r.Whole != nil {
		p.Whole = protocol.DriverChannel(r.Whole)
		p.WholeNoValue = r.Whole.NoValue
	}
	return p
}

// HasRelated reports whether the value also depends on an Exponent or a Whole.
func (p *Point) HasRelated() bool { return p.Exponent.Address != "" || p.Whole.Address != "" }

// Convert returns the value of a sample and its status. Without a usable value, it returns the zero value, and a message with the reason.
func (p *Point) Convert(s driver.Sample) (value Value, status driver.StatusCode, message string) {
	status = s.Status
	if s.Err != nil {
		message = driver.CauseOf(s.Err)
		if status.Good() {
			status = driver.StatusOf(s.Err)
		}
	}
	switch {
	case status.Bad():
		// A value with a Bad status must not be used.
		return Value{}, status, message
	case s.Value == nil && status.Good():
		return Value{}, driver.StatusBadNoCommunication, "the device returned no value"
	case s.Value == nil:
		return Value{}, status, message
	case s.Value == missingPart{} || driver.IsNoValue(s.Value, p.NoValue):
		return Value{}, driver.StatusBadNoData, "the device has no value"
	}
	value, invalid := ValueOf(s.Value, p.Scaling)
	if invalid == nil && p.ValidRange != nil {
		invalid = p.checkValidRange(value)
	}
	if invalid != nil {
		return Value{}, invalid.Status, invalid.Message
	}
	return value, status, message
}

func (p *Point) checkValidRange(value Value) *Error {
	switch number, isNumber := value.Number(); {
	case !isNumber || value.kind == KindBool:
		return &Error{driver.StatusBadConfigurationError, "the device sent a bool or a string, but validRange needs a number"}
	case number < p.ValidRange.Low || number > p.ValidRange.High:
		return &Error{driver.StatusBadSensorFailure, fmt.Sprintf("the reading %s is outside validRange, %s", value.Text(), p.ValidRange)}
	}
	return nil
}

// Implausible reports whether a value is a number far outside the declared range.
func (p *Point) Implausible(value Value) bool {
	if p.Plausibility == nil {
		return false
	}
	number, isNumber := value.Number()
	return isNumber && value.kind != KindBool && p.Plausibility.Excludes(number)
}

// TextFor returns the text for a value, or "".
func (p *Point) TextFor(value string) string {
	switch value {
	case "false":
		value = "0"
	case "true":
		value = "1"
	}
	return p.Texts[value]
}
