package outputs

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/permit"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// plan is a config, its devices, and a writer for each IOModule with a tag that is written. It does not change.
type plan struct {
	config        *config.Config
	devices       map[string]*values.Device
	writers       map[string]*writer
	sortedWriters []*writer
	// keyTags are the tags in the result of a run.
	keyTags []*config.Tag
}

// source returns a tag and its device.
func (p *plan) source(key runtimeapi.TagKey) (*config.Tag, *values.Device, error) {
	t := p.config.Tag(key)
	switch {
	case t == nil:
		return nil, nil, errors.New("the Unit does not have this tag")
	case t.Problem != "":
		return nil, nil, errors.New(t.Problem)
	case p.devices[t.IOModule] == nil:
		return nil, nil, fmt.Errorf("IOModule %s cannot be used", t.IOModule)
	default:
		return t, p.devices[t.IOModule], nil
	}
}

// target returns a tag that steps and users may write, and its device.
func (p *plan) target(key runtimeapi.TagKey) (*config.Tag, *values.Device, error) {
	t, d, err := p.source(key)
	switch {
	case err != nil:
		return nil, nil, err
	case t.Role == v1alpha1.TagRoleWatchdog:
		return nil, nil, errors.New("the tag is a watchdog, which only the runtime writes")
	case !t.Writable():
		return nil, nil, fmt.Errorf("the tag has access %s and no role: it must be an Output, a Setpoint or a Command", t.Access)
	default:
		return t, d, nil
	}
}

// byDevice groups the tags that can be read by their device.
func (p *plan) byDevice(keys []runtimeapi.TagKey) map[*values.Device][]*config.Tag {
	tags := map[*values.Device][]*config.Tag{}
	for _, key := range keys {
		t, d, err := p.source(key)
		readable := err == nil && t.Readable()
		if readable && !slices.Contains(tags[d], t) {
			tags[d] = append(tags[d], t)
		}
	}
	return tags
}

// duration returns how long a sequence can take: the sum of its waits, timeouts and pulses.
func (p *plan) duration(name v1alpha1.SequenceName) time.Duration {
	return p.durationOf(p.config.Logic.Sequences.Steps(name)...)
}

// durationOf is like duration for some steps.
func (p *plan) durationOf(steps ...v1alpha1.Step) (total time.Duration) {
	for _, step := range steps {
		switch t := permit.CommandOf(p.config, step); {
		case t != nil:
			total += t.Pulse
		case step.Wait != nil:
			total += step.Wait.Duration
		case step.Until != nil && step.Until.Timeout != nil:
			total += step.Until.Timeout.Duration
		}
	}
	return total
}

// stopSteps returns the steps that are repeated if the equipment has not stopped after the sequence of a goal.
func (p *plan) stopSteps(goal v1alpha1.SequenceName) permit.Steps {
	return permit.StepsOf(p.config, p.config.Logic.Sequences.StopSteps(goal))
}
