package runtimetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// FakeDevice is a device without a network. Tests can cut its link, make it refuse, delay or hang, and read what was written.
type FakeDevice struct {
	Mu      sync.Mutex
	Values  map[string]any
	Refused map[string]*driver.Error
	Times   map[string]time.Time
	Ranges  map[string]*driver.Range
	Units   map[string]string
	Link    *driver.Error
	Delay   time.Duration
	// CloseDelay is how long Close takes.
	CloseDelay time.Duration
	// LinePeriod is how often the line has time for the device.
	LinePeriod time.Duration
	// Hangs blocks all calls until it is closed.
	Hangs chan struct{}
	// WriteHangs blocks only writes.
	WriteHangs chan struct{}
	Panics     bool
	Written    []string
	Reads      int
	Checks     int
	InCall     int
	Closed     int
	// LastRead is the number of channels in the last read.
	LastRead int
	// RefusesWrite reports whether the device refuses a write. Unlike Refused, it does not affect reads. It may be nil.
	RefusesWrite func(address string) bool
	// WriteError is the error of those writes. The default is DeviceFailure.
	WriteError *driver.Error
	// Ignored are the addresses whose writes get no response.
	Ignored   map[string]bool
	OnIgnored func()
	Identity  driver.Identity
	// CheckResult is the result of a check.
	CheckResult driver.CheckResult
	OnWrite     func(address string, value any)
	// OnRead can change each sample.
	OnRead func(address string, sample *driver.Sample)
}

func newFake() *FakeDevice {
	return &FakeDevice{Values: map[string]any{}, Refused: map[string]*driver.Error{}, Times: map[string]time.Time{}}
}

// path is a path to a fake device, through its probe or direct.
type path struct {
	*FakeDevice
	down func() *driver.Error
}

func (f *FakeDevice) enter(ctx context.Context, hangs func() chan struct{}) error {
	f.Mu.Lock()
	f.InCall++
	delay := f.Delay
	link := f.Link
	panics := f.Panics
	wait := hangs()
	f.Mu.Unlock()
	if panics {
		panic("unexpected bytes")
	}
	if wait != nil {
		<-wait
	}
	if delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return &driver.Error{Reason: driver.ReasonTimeout, Err: ctx.Err()}
		}
	}
	if link != nil {
		return link
	}
	return nil
}

func (f *FakeDevice) leave() {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.InCall--
}

func (f *FakeDevice) Check(ctx context.Context) (driver.CheckResult, error) {
	defer f.leave()
	err := f.enter(ctx, func() chan struct{} { f.Checks++; return f.Hangs })
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.CheckResult, err
}

func (f *FakeDevice) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	defer f.leave()
	if err := f.enter(ctx, func() chan struct{} { f.Reads++; return f.Hangs }); err != nil {
		return nil, err
	}
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.LastRead = len(channels)
	samples := make([]driver.Sample, len(channels))
	for i, c := range channels {
		if e := f.Refused[c.Address]; e != nil {
			samples[i] = driver.Refused(e)
		} else {
			samples[i] = driver.Sample{Value: f.Values[c.Address], Request: 1, SourceTime: f.Times[c.Address]}
		}
		if f.OnRead != nil {
			f.OnRead(c.Address, &samples[i])
		}
		if c.WithProperties {
			samples[i].Range = f.Ranges[c.Address]
			samples[i].Unit = f.Units[c.Address]
		}
	}
	return samples, nil
}

func (f *FakeDevice) Write(ctx context.Context, c driver.Channel, value any) error {
	defer f.leave()
	err := f.enter(ctx, func() chan struct{} {
		if f.Hangs != nil {
			return f.Hangs
		}
		return f.WriteHangs
	})
	if err != nil {
		return err
	}
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if e := f.Refused[c.Address]; e != nil {
		return e
	}
	if f.RefusesWrite != nil && f.RefusesWrite(c.Address) {
		return cmp.Or(f.WriteError, DeviceFailure)
	}
	if f.Ignored[c.Address] {
		if f.OnIgnored != nil {
			f.OnIgnored()
		}
		return &driver.Error{Reason: driver.ReasonTimeout}
	}
	f.Values[c.Address] = value
	f.Written = append(f.Written, fmt.Sprintf("%s=%v", c.Address, value))
	if f.OnWrite != nil {
		f.OnWrite(c.Address, value)
	}
	return nil
}

func (f *FakeDevice) Pace(period time.Duration, _ bool) driver.Pace {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return driver.Pace{Period: max(period, f.LinePeriod)}
}

func (f *FakeDevice) Identify(ctx context.Context) (driver.Identity, error) {
	defer f.leave()
	err := f.enter(ctx, func() chan struct{} { return f.Hangs })
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.Identity, err
}

func (f *FakeDevice) Channels(context.Context, int) (driver.ChannelList, error) {
	return driver.ChannelList{}, errors.ErrUnsupported
}

func (f *FakeDevice) Close() error {
	time.Sleep(f.CloseDelay)
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Closed++
	return nil
}

// With changes the device.
func (f *FakeDevice) With(change func(*FakeDevice)) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	change(f)
}

func (f *FakeDevice) Set(address string, value any) {
	f.With(func(f *FakeDevice) { f.Values[address] = value })
}

func (f *FakeDevice) Cut() { f.With(func(f *FakeDevice) { f.Link = LinkDown }) }

func (f *FakeDevice) Restore() { f.With(func(f *FakeDevice) { f.Link = nil }) }

// Writes returns the values that were written since the last call.
func (f *FakeDevice) Writes() string {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	text := strings.Join(f.Written, " ")
	f.Written = nil
	return text
}

func (p *path) Check(ctx context.Context) (driver.CheckResult, error) {
	if err := p.down(); err != nil {
		return driver.CheckResult{}, err
	}
	return p.FakeDevice.Check(ctx)
}

func (p *path) Read(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error) {
	if err := p.down(); err != nil {
		return nil, err
	}
	return p.FakeDevice.Read(ctx, channels)
}

func (p *path) Write(ctx context.Context, c driver.Channel, value any) error {
	if err := p.down(); err != nil {
		return err
	}
	return p.FakeDevice.Write(ctx, c, value)
}

var (
	LinkDown     = &driver.Error{Reason: driver.ReasonRefused, Err: errors.New("connection refused")}
	ProbeUnknown = &driver.Error{Reason: driver.ReasonNotMeasured, Err: errors.New("the address of the IOModule's probe is not known yet")}
	ProbeLost    = &driver.Error{Reason: driver.ReasonProbeUnavailable, Err: errors.New("the probe cannot be reached")}
)

var DeviceFailure = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}

func BreakSensor(f *FakeDevice) {
	f.Refused["level"] = &driver.Error{Reason: driver.ReasonDeviceFailure, Responded: true}
}

// ShowValveLate lets reads of the valve show each write after a delay.
func ShowValveLate(plc *FakeDevice, delay time.Duration) {
	plc.With(func(d *FakeDevice) {
		shown := d.Values["valve"]
		d.OnWrite = func(address string, value any) {
			if address != "valve" {
				return
			}
			d.Values[address] = shown
			time.AfterFunc(delay, func() {
				d.With(func(d *FakeDevice) {
					shown = value
					d.Values[address] = value
				})
			})
		}
	})
}
