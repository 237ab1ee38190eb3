package conditions

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/util/digits"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
)

// describe returns the message for a condition that is met, such as "tank/level was 93 %, above 90 for 2s". It has the past tense,
// because it is stored, and users read it beside the current value.
func (m *Monitor) describe(w *watch) string {
	if delay := w.condition.Delay(); delay > 0 {
		return m.describeValues(w) + " for " + delay.String()
	}
	return m.describeValues(w)
}

// describeValues describes comparisons that are true, without their delay.
func (m *Monitor) describeValues(w *watch) string {
	var texts []string
	for _, c := range w.comparisons {
		texts = append(texts, m.describeValue(c, w.input(runtimeapi.ParseTagKey(c.Tag)).value, w.limit(c)))
	}
	// The first comparison of a counter is about the amount of the run, and not about the value of its tag.
	if own := w.comparisons[0]; w.atLeast {
		amount := m.display(w.inputs[0].key, w.inputs[0].value.Rounded())
		texts[0] = fmt.Sprintf("%s had counted %s of %s", own.Tag, amount, v1alpha1.FormatNumber(w.limit(own)))
	}
	return strings.Join(texts, " and ")
}

// describeValue describes one comparison that is true.
func (m *Monitor) describeValue(c v1alpha1.TagComparison, value reading.Value, limit float64) string {
	key := runtimeapi.ParseTagKey(c.Tag)
	if len(c.In) > 0 {
		return c.Tag + " was " + m.display(key, value)
	}
	// Keep all digits of a value that is very near its limit. The message would otherwise be "was 90, above 90".
	if stillTrue, _ := Compare(c, value.Rounded(), digits.Round(limit)); stillTrue {
		value = value.Rounded()
		limit = digits.Round(limit)
	}
	text := fmt.Sprintf("%s was %s, %s", c.Tag, m.display(key, value), c.Describe())
	if c.LimitTag() != "" {
		text += " (" + v1alpha1.FormatNumber(limit) + ")"
	}
	return text
}

func (m *Monitor) display(key runtimeapi.TagKey, value reading.Value) string {
	return Display(m.set.Config.Tag(key), value, m.store.Current(key).Unit)
}

// Display returns a value of a tag with its text, or else with its unit. The tag may be nil.
func Display(t *config.Tag, value reading.Value, unit string) string {
	text := value.Text()
	if t != nil && t.TextFor(text) != "" {
		return physicalrules.Cut(fmt.Sprintf("%s (%s)", text, t.TextFor(text)))
	}
	return physicalrules.Cut(strings.TrimSpace(text + " " + unit))
}

// withReading returns the problem of a tag with the reading that was rejected, if there is one. A real excursion can look like a failed
// sensor, and only the number shows the difference. The text changes with each reading, so it suits no message that is kept up to date.
func (m *Monitor) withReading(key runtimeapi.TagKey, problem string) string {
	current := m.store.Current(key)
	if problem == implausibleProblem {
		return cmp.Or(current.Implausible, problem)
	}
	return cmp.Or(current.SensorFailure, problem)
}

func describeProblem(key runtimeapi.TagKey, problem string) string {
	return fmt.Sprintf("%s has no good value (%s)", key.Path(), problem)
}
