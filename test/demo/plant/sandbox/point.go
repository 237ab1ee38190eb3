package sandbox

import (
	"context"
	"errors"
	"math"
	"strconv"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// point is a tag, a channel or a heartbeat. It converts between engineering units and its cell.
type point struct {
	reading.Point

	module    *Module
	resolved  plantconfig.Resolved
	safeValue *string
	// examples are the values that the manifests name for it.
	examples []string
	// inferred is true if no manifest has its data type.
	inferred bool
	// total is true for the counter of a Unit that is a Total.
	total bool
}

func (p *point) cell() cell { return p.module.cells[p.Channel] }

func (p *point) place(device simulator) error {
	for _, channel := range []driver.Channel{p.Whole, p.Exponent, p.Channel} {
		if channel.Address == "" {
			continue
		}
		typed := channel
		if typed.DataType == "" {
			typed.DataType = driver.Int64 // Only the integer around a bit can still lack its type.
		}
		placed, err := device.place(p.module.Spec, typed)
		if err != nil {
			return err
		}
		p.module.cells[channel] = placed
	}
	return nil
}

// get converts the raw value with the code of the runtime. It also returns a value outside validRange.
func (p *point) get() (string, error) {
	read := func(_ context.Context, channels []driver.Channel) ([]driver.Sample, error) {
		samples := make([]driver.Sample, len(channels))
		for i, channel := range channels {
			if source := p.module.cells[channel]; source.get != nil {
				samples[i].Value = source.get()
			}
		}
		return samples, nil
	}
	samples, err := reading.NewBatch([]*reading.Point{&p.Point}).Read(context.Background(), read)
	if err != nil {
		return "", err
	}
	atDevice := p.Point
	atDevice.ValidRange = nil
	value, _, problem := atDevice.Convert(samples[0])
	if !value.Exists() {
		return "", errors.New(problem)
	}
	return value.Text(), nil
}

// set returns the rule that the text breaks. It ignores the range, as a sensor does.
func (p *point) set(text string) error {
	target := p.cell()
	switch {
	case text == "NaN" && target.dataType.Float():
		raw, _ := driver.FromBits(target.dataType, math.MaxUint64)
		return target.set(raw)
	case p.Exponent.Address != "":
		return p.setWithExponent(text)
	case p.total && target.dataType.Integer():
		return target.setWrapped(text, p.Scaling)
	default:
		return target.setText(text, p.Scaling)
	}
}

// beat counts, or toggles if the cell is too small for that.
func (p *point) beat(count int) {
	if p.cell().setText(strconv.Itoa(count%100), driver.Scaling{}) != nil {
		_ = p.cell().setText(strconv.Itoa(count%2), driver.Scaling{})
	}
}

// moveInto moves a value that is outside a range to the nearest bound. An integer may be unable to have that value, so it then tries
// the next raw step, and the next whole number.
func (p *point) moveInto(valid driver.Range) {
	step := math.Abs(ptr.Deref(ptr.Deref(p.resolved.Scaling, v1alpha1.Scaling{}).Factor, 1))
	for _, target := range []driver.Range{
		valid,
		{Low: valid.Low + step, High: valid.High - step},
		{Low: math.Ceil(valid.Low), High: math.Floor(valid.High)},
	} {
		if text, _ := p.get(); valid.Excludes(text) {
			value, _ := strconv.ParseFloat(text, 64)
			_ = p.set(reading.FormatReal(min(max(value, target.Low), target.High), 64))
		}
	}
}

// initialize puts a device at rest. A value that does not fit its cell stays at the raw value 0.
func initialize(points []*point) {
	for _, p := range points {
		if p.cell().get == nil {
			continue
		}
		rest := 0.0
		for _, limit := range p.resolved.Limits {
			allowed := limit.In(p.Scaling)
			rest = min(max(rest, allowed.Low), allowed.High)
		}
		if rest != 0 || p.Scaling.On() {
			_ = p.set(reading.FormatReal(rest, 64))
		}
		if driver.IsNoValue(p.cell().get(), p.NoValue) {
			_ = p.cell().setText("1", driver.Scaling{})
		}
	}
	// A point without a range may have overwritten the value of one that shares its memory.
	for _, p := range points {
		if p.cell().get == nil {
			continue
		}
		for _, limit := range p.resolved.Limits {
			p.moveInto(limit.In(p.Scaling))
		}
		if p.ValidRange != nil {
			p.moveInto(*p.ValidRange)
		}
	}
	// Safe values come last, because other points may share their memory.
	for _, p := range points {
		if p.safeValue != nil && p.cell().get != nil {
			_ = p.set(*p.safeValue)
		}
	}
}
