package config

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/field/effective"
	"github.com/fieldplane/fieldplane/pkg/field/reading"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// The limits of a tag's period.
const (
	minPeriod = 10 * time.Millisecond
	maxPeriod = 24 * time.Hour
)

// Tag is an immutable tag of one of the Unit's ControlModules.
type Tag struct {
	runtimeapi.TagKey
	IOModule string
	// Index is the place in Config.Tags.
	Index int32
	// InCondition is true if an interlock, completeWhen, safeWhen or a step compares the value.
	InCondition bool
	// WrittenByStep is true if the tag belongs to the sequences. It is never restored after a hold.
	WrittenByStep bool
	// pulsed is true if a sequence sets the tag and later sets it back.
	pulsed bool
	*settings
}

// settings are the settings of a tag. Tags of equal devices share them, which saves memory.
type settings struct {
	// Point is how the value is read and converted.
	reading.Point
	Address string
	Unit    string
	Access  driver.Access
	Period  time.Duration
	// HoldValue is in engineering units, or nil.
	HoldValue *string
	// OnDifference is what the runtime does if the device shows another value than was written.
	OnDifference v1alpha1.DifferencePolicy
	// refreshPeriod is the declared one, or 0.
	refreshPeriod time.Duration
	// Watchdog tags get a new value in each period.
	Watchdog bool
	// Parameter tags can also be written in Idle and Held.
	Parameter bool
	// Alarm has the limits of the tag's alarm, or nil.
	Alarm *v1alpha1.TagAlarm
	// Problem is the error of an invalid entry. Such a tag is neither read nor written.
	Problem string
	// Limits are the declared ranges for users' values.
	Limits []effective.Limit
}

// newTag returns the tag for an entry. If the entry is invalid, it sets Tag.Problem.
func newTag(entry *effective.Tag, channels map[string]effective.Channels) *Tag {
	t := &Tag{TagKey: entry.TagKey, IOModule: entry.IOModule, settings: &settings{
		Period:       effective.DefaultPeriod,
		HoldValue:    entry.HoldValue,
		Watchdog:     entry.Role == v1alpha1.TagRoleWatchdog,
		Parameter:    entry.Role == v1alpha1.TagRoleParameter,
		Alarm:        entry.Alarm,
		OnDifference: cmp.Or(entry.OnDifference, v1alpha1.DifferenceRewrite),
	}}
	if entry.Period != nil {
		t.Period = entry.Period.Duration
	}
	if entry.RefreshPeriod != nil {
		t.refreshPeriod = entry.RefreshPeriod.Duration
	}
	resolved, problem := channels[t.IOModule].Resolve(entry)
	t.Point = reading.PointOf(&resolved)
	// Without the name of the ControlModule, equal devices have equal channels and can share them.
	t.Channel.Name = cmp.Or(entry.Channel, entry.Name)
	t.Address = resolved.Address
	t.Unit = resolved.EngineeringUnit
	t.Access = t.Channel.Access
	t.Limits = resolved.Limits
	scaled := t.Scaling.On() || resolved.ScaleFrom != ""
	canCount := t.Channel.DataType == driver.Bool || t.Channel.DataType.Integer()
	fitsWatchdog := canCount && !scaled && t.Access != driver.AccessRead && t.HoldValue == nil
	noAddress := entry.Address == "" && entry.Channel == ""
	switch scaling := ptr.Deref(resolved.Scaling, v1alpha1.Scaling{}); {
	case t.IOModule == "" || noAddress:
		t.Problem = "entry in the config file: ioModule or address or channel is missing"
	case problem != nil:
		t.Problem = problem.Error()
	case t.Access != driver.AccessRead && t.Access != driver.AccessWrite && t.Access != driver.AccessReadWrite:
		t.Problem = fmt.Sprintf("access %q must be Read, Write or ReadWrite", t.Access)
	case t.Period < minPeriod || t.Period > maxPeriod:
		t.Problem = fmt.Sprintf("period %s must be from %s to %s", t.Period, minPeriod, maxPeriod)
	case ptr.Deref(scaling.Factor, 1) == 0 || !driver.Finite(ptr.Deref(scaling.Factor, 1)) || !driver.Finite(ptr.Deref(scaling.Offset, 0)):
		t.Problem = "scaling.factor must not be 0, and its numbers must be finite"
	case scaled && (t.Channel.DataType == driver.Bool || t.Channel.DataType == driver.String):
		t.Problem = fmt.Sprintf("scaling is not possible for dataType %s", t.Channel.DataType)
	case t.HoldValue != nil && t.Access == driver.AccessRead:
		t.Problem = "holdValue needs access Write or ReadWrite"
	case entry.Role != "" && !t.Watchdog && !t.Parameter:
		t.Problem = fmt.Sprintf("role %q must be Watchdog or Parameter", entry.Role)
	case t.Parameter && t.HoldValue != nil:
		t.Problem = "role Parameter is not possible with holdValue"
	case t.Watchdog && !fitsWatchdog:
		t.Problem = "role Watchdog needs access Write or ReadWrite and dataType bool or an integer, without scaling and holdValue"
	}
	if t.Period < minPeriod || t.Period > maxPeriod {
		t.Period = effective.DefaultPeriod
	}
	return t
}

// Readable reports whether the runtime reads the tag.
func (t *Tag) Readable() bool { return t.Problem == "" && t.Access != driver.AccessWrite }

// Writable reports whether the tag may be written.
func (t *Tag) Writable() bool { return t.Problem == "" && t.Access != driver.AccessRead }

// RefreshPeriod returns the time after which the tag is written again, or 0. It ignores the period of a command or a pulse, because
// rejecting such a tag would take its stop commands away.
func (t *Tag) RefreshPeriod() time.Duration {
	command := t.WrittenByStep && t.HoldValue == nil
	hasRole := t.Watchdog || t.Parameter
	if t.refreshPeriod < minPeriod || command || t.pulsed || hasRole || !t.Writable() {
		return 0
	}
	return t.refreshPeriod
}

// InheritsUnit reports whether the tag has the unit that the device reports. A scaled value has another one.
func (t *Tag) InheritsUnit() bool {
	return t.Problem == "" && t.Unit == "" && t.Scaling == driver.Scaling{} && t.Exponent.Address == ""
}

// SameOutput reports whether writes to both tags have the same effect.
func (t *Tag) SameOutput(o *Tag) bool {
	return t.IOModule == o.IOModule && t.Channel == o.Channel && t.Scaling == o.Scaling
}

// SameValue reports whether a value of one tag is valid for the other.
func (t *Tag) SameValue(o *Tag) bool {
	return t.SameOutput(o) && t.Exponent == o.Exponent && slices.Equal(t.NoValue, o.NoValue) &&
		slices.Equal(t.ExponentNoValue, o.ExponentNoValue) && t.Whole == o.Whole && slices.Equal(t.WholeNoValue, o.WholeNoValue)
}

// SameHold reports whether a confirmed hold value of one tag is valid for the other.
func (t *Tag) SameHold(o *Tag) bool {
	return t.SameOutput(o) && ptr.Equal(t.HoldValue, o.HoldValue) && t.Writable() == o.Writable()
}

// SameTag reports whether two versions of a tag are equal, apart from their places. a may be nil.
func SameTag(a, b *Tag) bool {
	if a == nil || a.TagKey != b.TagKey || a.IOModule != b.IOModule {
		return false
	}
	return a.settings == b.settings || reflect.DeepEqual(a.settings, b.settings)
}

// IsHoldValue reports whether a device's raw value is the hold value of a tag.
func (t *Tag) IsHoldValue(raw any) bool {
	if t.HoldValue == nil || driver.TypeOf(raw) == "" {
		return false
	}
	hold, err := t.Scaling.Raw(*t.HoldValue, driver.TypeOf(raw))
	return err == nil && SameRaw(hold, raw)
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
	if driver.Finite(reported) && (reported == float64(narrow) || reported == driver.Widen(narrow)) {
		return true
	}
	return math.Abs(sent-reported) < min(1, math.Abs(sent)*conversionError)
}
