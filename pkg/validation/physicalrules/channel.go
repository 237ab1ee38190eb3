package physicalrules

import (
	"strconv"

	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// ValidateChannel checks a declared channel, or a tag that has the settings of its channel, against the IOModule's protocol.
func ValidateChannel(channel *physical.Channel, spec *physical.IOModuleSpec, path *field.Path) field.ErrorList {
	errs := validateScaling(channel.Scaling, channel.DataType, path.Child("scaling"))
	errs = append(errs, validateRange(channel.Range, channel.DataType, path.Child("range"))...)
	errs = append(errs, validateNoValue(channel.NoValue, channel.DataType, path.Child("noValue"))...)
	errs = append(errs, validateValidRange(channel.ValidRange, channel.DataType, channel.Access, path.Child("validRange"))...)
	errs = append(errs, validateTexts(channel.Texts, channel.DataType, path.Child("texts"))...)
	errs = append(errs, validateDescription(channel.Description, path)...)
	notNumeric := channel.DataType == physical.DataTypeBool || channel.DataType == physical.DataTypeString
	if channel.ScaleFrom != "" && notNumeric {
		errs = append(errs, field.Forbidden(path.Child("scaleFrom"), "must be absent: a "+string(channel.DataType)+" has no scale"))
	}

	support := protocol.Of(spec)
	hasWordOrder := support.Registers != nil
	hasBCD := support.Memory != nil // Only protocols that address raw memory, such as Modbus and S7, have binary-coded decimals.
	if channel.WordOrder != "" && !hasWordOrder {
		errs = append(errs,
			field.Invalid(path.Child("wordOrder"), channel.WordOrder, "must be absent: only Modbus devices have a word order"))
	}
	if driver.DataType(channel.DataType).BCD() && !hasBCD {
		errs = append(errs, field.Invalid(path.Child("dataType"), channel.DataType, "must be another type: this protocol has no BCD"))
	}
	if channel.Address == "" {
		return errs
	}
	return append(errs, support.ValidateAddress(spec, protocol.DriverChannel(channel), path)...)
}

// validateDeclaredChannel checks a channel of an IOModule or of a DeviceProfile.
func validateDeclaredChannel(channel *physical.Channel, spec *physical.IOModuleSpec, path *field.Path) field.ErrorList {
	errs := ValidateChannel(channel, spec, path)
	if err := protocol.CheckEncoding(spec, channel, path); err != nil {
		errs = append(errs, err)
	}
	return errs
}

// validateScaling checks that scaling can be applied and reversed. It checks for NaN and infinity, because a request in protobuf can
// contain them.
func validateScaling(scaling *physical.Scaling, dataType physical.DataType, path *field.Path) field.ErrorList {
	if scaling == nil {
		return nil
	}
	if dataType == physical.DataTypeBool || dataType == physical.DataTypeString {
		return field.ErrorList{field.Forbidden(path, "must be absent: a "+string(dataType)+" has no scale")}
	}
	var errs field.ErrorList
	// The error contains the number as text, because JSON has no NaN.
	if factor := scaling.Factor; factor != nil && !isReversible(*factor) {
		errs = append(errs, field.Invalid(path.Child("factor"), number(*factor), "must be a finite number other than 0"))
	}
	if offset := scaling.Offset; offset != nil && !driver.Finite(*offset) {
		errs = append(errs, field.Invalid(path.Child("offset"), number(*offset), "must be a finite number"))
	}
	return errs
}

// validateChannelNames checks that each name is unique, and that each scaleFrom names a suitable channel. Some devices send a value and its
// power of ten in two channels: 2305 and -1 mean 230.5. scaleFrom names the channel with the exponent. With hasProfile an unknown name is
// accepted, because the DeviceProfile may declare that channel.
func validateChannelNames(channels []physical.Channel, hasProfile bool, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	byName := make(map[string]*physical.Channel, len(channels))
	for i := range channels {
		name := channels[i].Name
		if byName[name] != nil {
			errs = append(errs, field.Duplicate(path.Index(i).Child("name"), name))
		}
		byName[name] = &channels[i]
	}
	for i := range channels {
		name := channels[i].ScaleFrom
		at := path.Index(i)
		if name == "" {
			continue
		}
		from := byName[name]
		unknown := from == nil && !hasProfile
		notAnExponent := from != nil && !canBeExponent(from)
		if unknown || notAnExponent {
			errs = append(errs, field.Invalid(at.Child("scaleFrom"), name,
				"must be the name of another channel, with an integer dataType and without scaleFrom"))
		}
		if channels[i].Range != nil {
			errs = append(errs,
				field.Forbidden(at.Child("range"), "must be absent: a range limits writes, but a channel with scaleFrom is read-only"))
		}
	}
	return errs
}

func number(f float64) string { return strconv.FormatFloat(f, 'g', -1, 64) }

func isReversible(factor float64) bool { return factor != 0 && driver.Finite(factor) }

func canBeExponent(channel *physical.Channel) bool {
	return channel.ScaleFrom == "" && driver.DataType(channel.DataType).Integer()
}
