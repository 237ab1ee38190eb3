package v1alpha1

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Comparisons returns all comparisons of a condition as one list. Users write the first comparison directly in the condition, and any
// others in its field "and". This condition has two:
//
//	{tag: dosing/flow, below: 1, and: [{tag: dosing/pump-running, in: ["true"]}]}
func (c *TagCondition) Comparisons() []TagComparison {
	return append([]TagComparison{c.firstComparison()}, c.And...)
}

// firstComparison returns the comparison that is written directly in the condition.
func (c *TagCondition) firstComparison() TagComparison {
	return TagComparison{
		Tag: c.Tag, In: c.In, Above: c.Above, Below: c.Below,
		AboveParameter: c.AboveParameter, BelowParameter: c.BelowParameter, AboveTag: c.AboveTag, BelowTag: c.BelowTag,
	}
}

// Describe returns a string such as "tank/level is above 90 for 2s".
func (c *TagCondition) Describe() string { return c.Tag + " is " + c.Comparison() }

// Describe returns a string such as "dosing/dosed has counted at least parameter size (Batch)".
func (c *CompleteWhen) Describe() string {
	afterHold := map[AfterHoldPolicy]string{AfterHoldContinue: " in total", AfterHoldRepeat: " without a break"}[c.AfterHold]
	if c.Counter == "" {
		return c.TagCondition.Describe() + afterHold
	}
	// Users write the target of a counter as "above", but the run already ends when the amount equals it. So the text says "at least".
	target := strings.TrimPrefix(c.Comparison(), "above ")
	return fmt.Sprintf("%s has counted at least %s%s (%s)", c.Tag, target, afterHold, c.Counter)
}

// Comparison returns the text of Describe without the leading "TAG is", such as "below 1 and dosing/pump-running is true for 3s".
func (c *TagCondition) Comparison() string {
	var text strings.Builder
	text.WriteString(c.firstComparison().Describe())
	for _, other := range c.And {
		text.WriteString(" and " + other.Tag + " is " + other.Describe())
	}
	if delay := c.Delay(); delay > 0 {
		text.WriteString(" for " + delay.String())
	}
	return text.String()
}

// Delay returns how long the comparisons must be true.
func (c *TagCondition) Delay() time.Duration {
	if c.For == nil {
		return 0
	}
	return c.For.Duration
}

// Parameter returns the name of the parameter with which the value is compared, or "" if it is compared with something else.
func (c TagComparison) Parameter() string { return cmp.Or(c.AboveParameter, c.BelowParameter) }

// LimitTag returns the other tag with which the value is compared, or "" if it is compared with something else.
func (c TagComparison) LimitTag() string { return cmp.Or(c.AboveTag, c.BelowTag) }

// IsAbove reports whether the value must be greater than a limit.
func (c TagComparison) IsAbove() bool {
	aboveVariable := c.AboveParameter != "" || c.AboveTag != ""
	return c.Above != nil || aboveVariable
}

// Describe returns a string such as "above 90" or "below parameter size".
func (c TagComparison) Describe() string {
	side := "below "
	if c.IsAbove() {
		side = "above "
	}
	switch limit := cmp.Or(c.Above, c.Below); {
	case limit != nil:
		return side + FormatNumber(*limit)
	case c.Parameter() != "":
		return side + "parameter " + c.Parameter()
	case c.LimitTag() != "":
		return side + c.LimitTag()
	case len(c.In) > 2:
		last := len(c.In) - 1
		return strings.Join(c.In[:last], ", ") + " or " + c.In[last]
	default:
		return strings.Join(c.In, " or ")
	}
}

// FormatNumber returns a limit or the value of a parameter as a string.
func FormatNumber(number float64) string { return strconv.FormatFloat(number, 'f', -1, 64) }
