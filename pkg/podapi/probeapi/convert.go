package probeapi

import (
	"errors"
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// ChannelOf converts a driver's channel for the API.
func ChannelOf(c driver.Channel) Channel { return Channel(c) }

// Driver converts the channel for drivers.
func (c Channel) Driver() driver.Channel { return driver.Channel(c) }

// DeviceErrorOf converts an error of a device for the API; nil stays nil. An error that is not a *driver.Error is an error of the link.
func DeviceErrorOf(err error) *DeviceError {
	if err == nil {
		return nil
	}
	e, ok := errors.AsType[*driver.Error](err)
	switch {
	case !ok:
		return &DeviceError{Reason: driver.LinkReason(err), Message: err.Error()}
	case e.Err == nil:
		return &DeviceError{Reason: e.Reason, Responded: e.Responded}
	default:
		return &DeviceError{Reason: e.Reason, Responded: e.Responded, Message: e.Err.Error()}
	}
}

// Driver converts the error for drivers; nil stays nil.
func (e *DeviceError) Driver() *driver.Error {
	if e == nil {
		return nil
	}
	d := &driver.Error{Reason: e.Reason, Responded: e.Responded}
	if e.Message != "" {
		d.Err = errors.New(e.Message)
	}
	return d
}

// SampleOf converts a driver's sample for the API.
func SampleOf(s driver.Sample) Sample {
	sample := Sample{
		Status: s.Status, Request: s.Request, SourceTime: s.SourceTime, Age: s.Age, Delay: s.Delay, Range: s.Range, Unit: s.Unit,
	}
	if s.Changes != nil {
		sample.Changes = &Changes{Before: SampleOf(s.Changes.Before)}
		for _, change := range s.Changes.Samples {
			sample.Changes.Samples = append(sample.Changes.Samples, SampleOf(change))
		}
	}
	if s.Err != nil {
		sample.Error = DeviceErrorOf(s.Err)
	}
	if s.Value != nil {
		if value, ok := ValueOf(s.Value); ok {
			sample.Value = &value
		} else if sample.Error == nil {
			return SampleOf(driver.Refused(&driver.Error{Reason: driver.ReasonNotSupported, Responded: true,
				Err: fmt.Errorf("values of type %T are not supported", s.Value)}))
		}
	}
	return sample
}

// Driver converts the sample for drivers.
func (s Sample) Driver() (sample driver.Sample, err error) {
	sample = driver.Sample{
		Status: s.Status, Request: s.Request, SourceTime: s.SourceTime, Age: max(s.Age, 0), Range: s.Range, Unit: s.Unit,
		Delay: max(s.Delay, 0), Err: s.Error.Driver(),
	}
	if s.Value != nil {
		sample.Value, err = s.Value.Raw()
	}
	if s.Changes != nil && err == nil {
		sample.Changes, err = s.Changes.driver()
	}
	return sample, err
}

func (c *Changes) driver() (*driver.Changes, error) {
	before, err := c.Before.Driver()
	if err != nil {
		return nil, err
	}
	changes := &driver.Changes{Before: before}
	for _, apiSample := range c.Samples {
		sample, err := apiSample.Driver()
		if err != nil {
			return nil, err
		}
		changes.Samples = append(changes.Samples, sample)
	}
	return changes, nil
}
