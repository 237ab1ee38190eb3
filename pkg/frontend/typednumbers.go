package frontend

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/digits"
)

// The API reads 1.000 as one, but in many countries it means a thousand. This file refuses typed numbers with two meanings.
var (
	ambiguousNumber = regexp.MustCompile(`^([-+]?[1-9]\d{0,2})([.,])(\d{3})$`)
	numberWithComma = regexp.MustCompile(`^[-+]?[\d.,]*,\d+(\.\d*)?([eE][-+]?\d+)?$`)
)

// checkSeparators refuses a number with a comma. It refuses one such as 2.125 if mayMean reports that the user may mean 2125.
func checkSeparators(label, text string, mayMean func(thousands string) bool) error {
	problem := Clean(fmt.Sprintf("nothing was sent: the value %s for %s", text, label))
	if parts := ambiguousNumber.FindStringSubmatch(text); parts != nil {
		thousands := parts[1] + parts[3]
		if parts[2] == "," || mayMean(thousands) {
			return NewError(fmt.Sprintf("%s is ambiguous. Write %s or %s.%s0", problem, thousands, parts[1], parts[3]),
				"A point or a comma before three digits can separate thousands or decimals.")
		}
	}
	if numberWithComma.MatchString(text) {
		return NewError(problem+" has a comma. Write a number such as 12.5 or 1250", "Use a decimal point, and no thousands separator.")
	}
	return nil
}

// DeclaredParameter returns a parameter of a Unit. If the Unit is nil or has no such parameter, the result has only the name.
func DeclaredParameter(unit *physical.Unit, name string) physical.UnitParameter {
	if unit != nil {
		for _, declared := range unit.Spec.Parameters {
			if declared.Name == name {
				return declared
			}
		}
	}
	return physical.UnitParameter{Name: name}
}

// ParseParameter reads the typed value of a parameter, which errors call label. The Unit is nil if it could not be read.
func ParseParameter(unit *physical.Unit, name, label, text string) (float64, error) {
	text = strings.TrimSpace(text)
	value, parseErr := strconv.ParseFloat(text, 64)
	err := checkSeparators(label, text, func(thousands string) bool {
		declared := DeclaredParameter(unit, name)
		// The default and the value of the run are shown to users, who may send them back in that form.
		inRun := unit != nil && slices.Contains(Parameters(unit), physical.ParameterValue{Name: name, Value: value})
		shown := text == physical.FormatNumber(value) && (inRun || ptr.Equal(declared.Default, &value))
		number, _ := strconv.ParseFloat(thousands, 64) // It has only a sign and digits.
		return !shown && plantconfig.RangeRule(declared, number) == ""
	})
	if err != nil {
		return 0, err
	}
	if parseErr != nil || math.IsNaN(value) || math.IsInf(value, 0) {
		return 0, NewError(fmt.Sprintf("nothing was sent: the value %q for %s is not a number such as 12.5 or 1250", text, Clean(label)),
			"Write it without its unit, and without a thousands separator.")
	}
	return value, nil
}

// CheckTypedValue refuses a value for a tag if it has a comma or is ambiguous. Only then does it read from the server.
func CheckTypedValue(ctx context.Context, t Target, unit string, write physical.TagWrite) error {
	text := strings.TrimSpace(write.Value)
	if checkSeparators(write.Tag, text, func(string) bool { return true }) == nil {
		return nil
	}
	ctx, cancel := t.LookupContext(ctx)
	defer cancel()
	key := runtimeapi.ParseTagKey(write.Tag)
	module, err := t.Client.PhysicalV1alpha1().ControlModules(t.Namespace).Get(ctx, key.ControlModule, metav1.GetOptions{})
	// A user may write without the permission to read the declaration. Any number may fit the tag then.
	tag := &physical.Tag{}
	if err == nil || apierrors.IsNotFound(err) {
		tags := ptr.Deref(module, physical.ControlModule{}).Spec.Tags
		i := slices.IndexFunc(tags, func(tag physical.Tag) bool { return tag.Name == key.Name })
		if i < 0 {
			return nil // The server refuses the unknown tag.
		}
		tag = &tags[i]
	}
	channels := SpecLookup(ctx, t, t.Namespace).Channels()(tag.IOModuleRef.Name)
	resolved, _ := channels.ResolveDeclared(key.ControlModule, tag) // The server reports an invalid declaration.
	current := ReadTags(ctx, t, unit, write.Tag)[write.Tag].Value
	if takesText(resolved.DataType, current) {
		return nil
	}
	return checkSeparators(write.Tag, text, func(thousands string) bool {
		// Users may send back the current value, a value that stops the equipment, and the value of the Unit's advice.
		isCurrent := current != nil && digits.Shorten(*current) == text
		if isCurrent || plantconfig.StartsNothing(write, tag.SafeValue, &physical.Sequences{}) {
			return false
		}
		if read, err := GetUnit(ctx, t, unit); err == nil {
			_, brokenRule := plantconfig.ParameterSetBy(read, physical.TagWrite{Tag: write.Tag, Value: thousands})
			if brokenRule != "" || advises(read, write) || plantconfig.StartsNothing(write, tag.SafeValue, read.Spec.Sequences) {
				return false
			}
		}
		return len(channels.CheckValue(tag, thousands, nil)) == 0
	})
}

// takesText reports whether a tag has a string. If only the device knows the type, the current value decides.
func takesText(dataType physical.DataType, current *string) bool {
	if dataType != "" || current == nil {
		return dataType == physical.DataTypeString
	}
	_, err := strconv.ParseFloat(*current, 64)
	return err != nil
}

func advises(unit *physical.Unit, write physical.TagWrite) bool {
	return unit.Status.Advice != nil && slices.ContainsFunc(unit.Status.Advice.Steps, func(step physical.AdviceStep) bool {
		return step.Object == write.Tag && step.Value == write.Value
	})
}
