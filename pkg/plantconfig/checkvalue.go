package plantconfig

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// CheckValue returns errors of a value that a user wants to write to a tag, in engineering units.
func (c Channels) CheckValue(tag *v1alpha1.Tag, text string, path *field.Path) field.ErrorList {
	t := tagOf("", tag)
	r, problem := c.Resolve(&t)
	if problem != nil {
		return field.ErrorList{field.Invalid(path, physicalrules.Cut(text), "cannot be written: "+problem.Error())}
	}
	return c.checkValue(&r, text, path)
}

// acceptsZero reports whether 0 or false can be written to a tag.
func (c Channels) acceptsZero(r *Resolved) bool {
	return r.DataType != v1alpha1.DataTypeString && len(c.checkValue(r, "0", nil)) == 0
}

// checkValue checks a value, in engineering units, against the data type, the ranges and the text length of a tag.
func (c Channels) checkValue(r *Resolved, text string, path *field.Path) field.ErrorList {
	scaling := ScalingOf(r.Scaling)
	dataType := driver.DataType(r.DataType)
	_, err := scaling.Raw(text, dataType)
	value, parseErr := strconv.ParseFloat(text, 64)
	// rule is the rule that the value breaks, or "" while the value is valid.
	rule := ""
	if err != nil {
		rule = err.Error()
	}
	// If the user wrote the display text of a number, such as "On" for 1, name the number in the message.
	isText := false
	untypedText := dataType == "" && parseErr != nil
	if err != nil || untypedText {
		for _, number := range slices.Sorted(maps.Keys(r.Texts)) {
			if strings.EqualFold(r.Texts[number], text) {
				rule = fmt.Sprintf("is the text for %s: write %s", number, number)
				isText = true
			}
		}
	}
	numericType := dataType != driver.Bool && dataType != driver.String
	isNumber := parseErr == nil && driver.Finite(value) && numericType
	// A declared range comes before that of the data type, because the user sees it.
	if isNumber && !isText {
		for _, limit := range r.Limits {
			if limit.In(scaling).Excludes(text) {
				rule = fmt.Sprintf("must be in the range of %s: %s", limit.Owner, limit.Range)
				break
			}
		}
	}
	hasMaxLength := c.isSizedText(r.DataType) && r.Count != nil
	if rule == "" && hasMaxLength {
		rule = c.memory.CheckText(text, int(*r.Count))
	}
	if rule == "" {
		return nil
	}
	return field.ErrorList{field.Invalid(path, physicalrules.Cut(text), rule)}
}
