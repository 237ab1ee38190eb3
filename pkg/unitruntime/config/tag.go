package config

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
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
	// Index is the position in Config.Tags.
	Index int32
	// InCondition is true if an interlock, completeWhen, safeWhen or a step compares the value.
	InCondition bool
	// WrittenByStep is true if a step writes the tag. Users then cannot write it in an automatic run, unless it is a Setpoint.
	WrittenByStep bool
	// isCounter is true if completeWhen counts the amount of a run with the tag.
	isCounter bool
	*settings
}

// WithAlarm returns a copy of the tag with its own settings and another alarm.
func (t *Tag) WithAlarm(alarm *v1alpha1.TagAlarm) *Tag {
	changed := *t
	changed.settings = new(*t.settings)
	changed.Alarm = alarm
	return &changed
}

// WithoutHelpTexts returns the tag without its description and the texts of its alarm.
func (t *Tag) WithoutHelpTexts() *Tag {
	if t.Alarm == nil {
		return t
	}
	stripped := t.WithAlarm(plantconfig.AlarmWithoutTexts(t.Alarm))
	stripped.Description = ""
	return stripped
}

// settings are the settings of a tag. Tags of equal devices share them, which saves memory.
type settings struct {
	// Point is how the value is read and converted.
	reading.Point
	Address string
	Unit    string
	Access  driver.Access
	Period  time.Duration
	// SafeValue is in engineering units, or nil.
	SafeValue *string
	// OnDifference is what the runtime does if the device shows another value than was written.
	OnDifference v1alpha1.DifferencePolicy
	// Role is empty for a tag that is never written.
	Role v1alpha1.TagRole
	// RefreshPeriod is 0 unless an Output or a Setpoint has one. Pulse is 0 unless a Command has one.
	RefreshPeriod, Pulse time.Duration
	// Alarm has the limits of the tag's alarm, or nil. Only such a tag has a Description.
	Alarm       *v1alpha1.TagAlarm
	Description string
	// Problem is the error of an invalid entry. Such a tag is neither read nor written.
	Problem string
	// Limits are the declared ranges for users' values.
	Limits []plantconfig.Limit
}

// newTag returns the tag for an entry. If the entry is invalid, it sets Tag.Problem.
func newTag(entry *plantconfig.Tag, channels map[string]plantconfig.Channels) *Tag {
	t := &Tag{TagKey: entry.TagKey, IOModule: entry.IOModule, settings: &settings{
		Period:       plantconfig.DefaultPeriod,
		SafeValue:    entry.SafeValue,
		Role:         v1alpha1.RoleOf(entry.Role, entry.SafeValue),
		Alarm:        entry.Alarm,
		Description:  entry.Description,
		OnDifference: cmp.Or(entry.OnDifference, v1alpha1.DifferenceRewrite),
	}}
	if entry.Period != nil {
		t.Period = entry.Period.Duration
	}
	if entry.RefreshPeriod != nil && t.RetainsValue() {
		t.RefreshPeriod = max(entry.RefreshPeriod.Duration, minPeriod)
	}
	if entry.Pulse != nil && t.Role == v1alpha1.TagRoleCommand {
		t.Pulse = entry.Pulse.Duration
	}
	resolved, problem := channels[t.IOModule].Resolve(entry)
	t.Point = reading.PointOf(&resolved)
	// Without the name of the ControlModule, equal devices have equal channels and can share them.
	t.Channel.Name = cmp.Or(entry.Channel, entry.Name)
	t.Address = resolved.Address
	t.Unit = resolved.EngineeringUnit
	t.Access = t.Channel.Access
	t.Limits = resolved.Limits
	noAddress := entry.Address == "" && entry.Channel == ""
	validAccess := slices.Contains([]driver.Access{driver.AccessRead, driver.AccessWrite, driver.AccessReadWrite}, t.Access)
	validPeriod := t.Period >= minPeriod && t.Period <= maxPeriod
	switch {
	case t.IOModule == "" || noAddress:
		t.Problem = "entry in the config file: ioModule or address or channel is missing"
	case problem != nil:
		t.Problem = problem.Error()
	case !validAccess:
		t.Problem = fmt.Sprintf("access %q must be Read, Write or ReadWrite", t.Access)
	case !validPeriod:
		t.Problem = fmt.Sprintf("period %s must be from %s to %s", t.Period, minPeriod, maxPeriod)
	default:
		scaled := t.Scaling.On() || resolved.ScaleFrom != ""
		t.Problem = cmp.Or(t.scalingProblem(ptr.Deref(resolved.Scaling, v1alpha1.Scaling{}), scaled), t.roleProblem(scaled))
	}
	if !validPeriod {
		t.Period = plantconfig.DefaultPeriod
	}
	return t
}

// scalingProblem returns why the tag cannot have its scaling, or "".
func (t *Tag) scalingProblem(scaling v1alpha1.Scaling, scaled bool) string {
	factor := ptr.Deref(scaling.Factor, 1)
	finite := driver.Finite(factor) && driver.Finite(ptr.Deref(scaling.Offset, 0))
	switch {
	case factor == 0 || !finite:
		return "scaling.factor must not be 0, and its numbers must be finite"
	case scaled && t.isBoolOrString():
		return fmt.Sprintf("scaling is not possible for dataType %s", t.Channel.DataType)
	default:
		return ""
	}
}

// roleProblem returns why the tag cannot have its role, or "".
func (t *Tag) roleProblem(scaled bool) string {
	roles := []v1alpha1.TagRole{v1alpha1.TagRoleOutput, v1alpha1.TagRoleSetpoint, v1alpha1.TagRoleCommand, v1alpha1.TagRoleWatchdog}
	canCount := t.Channel.DataType == driver.Bool || t.Channel.DataType.Integer()
	isOutput := t.Role == v1alpha1.TagRoleOutput
	hasSafeValue := t.SafeValue != nil
	fitsWatchdog := canCount && !scaled
	switch {
	case t.Role != "" && t.Access == driver.AccessRead:
		return "safeValue and role need access Write or ReadWrite"
	case t.Role != "" && !slices.Contains(roles, t.Role):
		return fmt.Sprintf("role %q must be Output, Setpoint, Command or Watchdog", t.Role)
	case isOutput != hasSafeValue:
		return "role Output needs safeValue, and no other role can have one"
	case t.Role == v1alpha1.TagRoleWatchdog && !fitsWatchdog:
		return "role Watchdog needs dataType bool or an integer, without scaling"
	default:
		return ""
	}
}

func (t *Tag) isBoolOrString() bool {
	return t.Channel.DataType == driver.Bool || t.Channel.DataType == driver.String
}

// Readable reports whether the runtime reads the tag.
func (t *Tag) Readable() bool { return t.Problem == "" && t.Access != driver.AccessWrite }

// Writable reports whether the tag may be written.
func (t *Tag) Writable() bool { return t.Problem == "" && t.Role != "" }

// Supervised reports whether a decision depends on the tag's value. Only such tags have their readings passed to alarms, conditions and
// outputs, and they are requested from the device in each period. So a new use of values must be added here.
func (t *Tag) Supervised() bool { return t.Compared() || t.Writable() }

// Compared reports whether an alarm or a condition compares the tag's value.
func (t *Tag) Compared() bool { return t.Alarm != nil || t.InCondition }

// RetainsValue reports whether the tag is an Output or a Setpoint. The device keeps the value of such a tag.
func (t *Tag) RetainsValue() bool {
	return t.Role == v1alpha1.TagRoleOutput || t.Role == v1alpha1.TagRoleSetpoint
}

// HoldsIfLost reports whether the tag is an Output whose readings hold the Unit if the device has lost its value.
func (t *Tag) HoldsIfLost() bool {
	enforced := t.Role == v1alpha1.TagRoleOutput && t.OnDifference == v1alpha1.DifferenceRewrite
	return enforced && t.Readable()
}

// CheckRange returns an error if a number is outside one of the limits. Other texts are checked when they are encoded.
func (t *Tag) CheckRange(text string, limits []plantconfig.Limit) error {
	if t.isBoolOrString() {
		return nil
	}
	for _, l := range limits {
		if l.In(t.Scaling).Excludes(text) {
			return fmt.Errorf("%s is outside the range of %s: %s", text, l.Owner, l.Range)
		}
	}
	return nil
}

// Implausible reports whether a value is far outside the range of the tag. A counter has its own rules for that, because a batch can run on
// beyond the range.
func (t *Tag) Implausible(value reading.Value) bool {
	return !t.isCounter && t.Point.Implausible(value)
}

// InheritsUnit reports whether the tag has the unit that the device reports. A scaled value has another one.
func (t *Tag) InheritsUnit() bool {
	lacksUnit := t.Problem == "" && t.Unit == ""
	unscaled := t.Scaling == driver.Scaling{} && t.Exponent.Address == ""
	return lacksUnit && unscaled
}

// SameOutput reports whether writes to both tags have the same effect.
func (t *Tag) SameOutput(o *Tag) bool {
	sameChannel := t.IOModule == o.IOModule && t.Channel == o.Channel
	return sameChannel && t.Scaling == o.Scaling
}

// SameValue reports whether a value of one tag is valid for the other.
func (t *Tag) SameValue(o *Tag) bool {
	if !t.SameOutput(o) || !slices.Equal(t.NoValue, o.NoValue) || !ptr.Equal(t.ValidRange, o.ValidRange) {
		return false
	}
	sameExponent := t.Exponent == o.Exponent && slices.Equal(t.ExponentNoValue, o.ExponentNoValue)
	sameWhole := t.Whole == o.Whole && slices.Equal(t.WholeNoValue, o.WholeNoValue)
	return sameExponent && sameWhole
}

// SameHold reports whether a confirmed safe value of one tag is valid for the other.
func (t *Tag) SameHold(o *Tag) bool {
	sameWrite := t.SameOutput(o) && ptr.Equal(t.SafeValue, o.SafeValue)
	sameRole := t.Role == o.Role && t.Writable() == o.Writable()
	return sameWrite && sameRole
}

// SameTag reports whether two versions of a tag have the same name, IOModule and settings. a may be nil.
func SameTag(a, b *Tag) bool {
	sameName := a != nil && a.TagKey == b.TagKey
	if !sameName || a.IOModule != b.IOModule {
		return false
	}
	return a.settings == b.settings || reflect.DeepEqual(a.settings, b.settings)
}
