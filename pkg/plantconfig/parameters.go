package plantconfig

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// With returns the logic of a run: each use of a parameter is replaced by its value, or by its default if values lacks it.
func (l Logic) With(values []v1alpha1.ParameterValue) Logic {
	if len(l.Parameters) == 0 {
		return l
	}
	numbers := parameterNumbers{}
	for _, value := range v1alpha1.ParameterValues(l.Parameters, values) {
		numbers[value.Name] = new(value.Value)
	}
	l.Interlocks = slices.Clone(l.Interlocks)
	for i := range l.Interlocks {
		numbers.setCondition(&l.Interlocks[i].TagCondition)
	}
	if l.CompleteWhen = l.CompleteWhen.DeepCopy(); l.CompleteWhen != nil {
		numbers.setCondition(&l.CompleteWhen.TagCondition)
	}
	l.Sequences = l.Sequences.DeepCopy()
	for _, name := range v1alpha1.SequenceNames() {
		for _, step := range l.Sequences.Declared(name) {
			numbers.setStep(step)
		}
	}
	return l
}

// samplesOf returns the values with which checks try a parameter: its lowest, highest and default value. It is empty for an unknown name.
func (l Logic) samplesOf(name string) []float64 {
	var samples []float64
	for _, parameter := range l.Parameters {
		if parameter.Name != name || parameter.Range == nil {
			continue
		}
		for _, number := range []*float64{parameter.Range.Low, parameter.Range.High, parameter.Default} {
			if number != nil {
				samples = append(samples, *number)
			}
		}
	}
	return samples
}

// parameterNumbers has the value of each parameter by its name.
type parameterNumbers map[string]*float64

func (n parameterNumbers) setStep(step v1alpha1.Step) {
	if step.Until != nil {
		n.setCondition(&step.Until.TagCondition)
	}
	if write := step.Write; write != nil && n[write.ValueParameter] != nil {
		write.Value = v1alpha1.FormatNumber(*n[write.ValueParameter])
		write.ValueParameter = ""
	}
}

func (n parameterNumbers) setCondition(c *v1alpha1.TagCondition) {
	n.setLimit(&c.Above, &c.AboveParameter)
	n.setLimit(&c.Below, &c.BelowParameter)
	c.And = slices.Clone(c.And)
	for i := range c.And {
		n.setLimit(&c.And[i].Above, &c.And[i].AboveParameter)
		n.setLimit(&c.And[i].Below, &c.And[i].BelowParameter)
	}
}

// setLimit replaces the name of a parameter by its value: it sets the field limit, and clears the field parameter.
func (n parameterNumbers) setLimit(limit **float64, parameter *string) {
	if number := n[*parameter]; number != nil {
		*limit = number
		*parameter = ""
	}
}
