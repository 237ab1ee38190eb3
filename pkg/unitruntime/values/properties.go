package values

import (
	"context"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// rangesPeriod is how often the runtime reads the ranges that a device reports. After a failure it waits for rangesRetry.
const (
	rangesPeriod = 5 * time.Minute
	rangesRetry  = 30 * time.Second
	// unitsAtOnce is the number of tags whose units are read together. Slow servers need seconds for some hundred.
	unitsAtOnce = 100
)

// ranges are the ranges that a device reports. A tag without a range has a nil entry.
type ranges map[runtimeapi.TagKey][]plantconfig.Limit

// hasProperties reports whether devices with this protocol report ranges and units.
func (d *Device) hasProperties() bool {
	return protocol.Named(d.Module().Spec.Protocol).ReportsProperties
}

// KnownRange returns the range that the device has reported for a writable tag, and false if it was not read yet.
func (d *Device) KnownRange(t *config.Tag) ([]plantconfig.Limit, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	limits, known := d.ranges[t.TagKey]
	return limits, known
}

// Range returns the range that the device reports for a writable tag. It reads it if necessary.
func (d *Device) Range(ctx context.Context, t *config.Tag) []plantconfig.Limit {
	if limits, known := d.KnownRange(t); known || !d.hasProperties() {
		return limits
	}
	return d.readRanges(ctx, []*config.Tag{t})[t.TagKey]
}

// followProperties reads the ranges of the writable tags when the tags change, when the device has recovered, and every rangesPeriod. It
// reads the units of tags that declare none once.
func (d *Device) followProperties(ctx context.Context) {
	if !d.hasProperties() {
		return
	}
	woken, cancel := d.wake.Subscribe()
	defer cancel()
	var known *tagList
	var writable, withoutUnit []*config.Tag
	for {
		if current := d.settings.Load(); current.tagList != known {
			known = current.tagList
			writable = slices.DeleteFunc(slices.Clone(current.latest), func(t *config.Tag) bool { return !t.Writable() })
			withoutUnit = slices.DeleteFunc(slices.Clone(current.latest), func(t *config.Tag) bool { return !t.InheritsUnit() })
		}
		wait := rangesRetry
		canReadRanges := len(writable) > 0 && !d.State().Failing
		if canReadRanges && d.updateRanges(ctx, writable) {
			wait = rangesPeriod
		}
		withoutUnit = d.readUnits(ctx, withoutUnit)
		if !wakeup.Wait(ctx, d.options.Clock, wait, woken) {
			return
		}
	}
}

// updateRanges stores the ranges of tags. It reports whether the device responded.
func (d *Device) updateRanges(ctx context.Context, tags []*config.Tag) bool {
	reported := d.readRanges(ctx, tags)
	if reported == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ranges = reported
	d.options.Changed()
	return true
}

// ReadUnits stores the units that the device reports now for tags.
func (d *Device) ReadUnits(ctx context.Context, tags []*config.Tag) {
	if d.hasProperties() {
		d.readUnits(ctx, tags)
	}
}

// readUnits stores the units of tags until the device fails. It returns the remaining tags.
func (d *Device) readUnits(ctx context.Context, tags []*config.Tag) []*config.Tag {
	for len(tags) > 0 && !d.State().Failing {
		part := tags[:min(unitsAtOnce, len(tags))]
		samples, err := d.readProperties(ctx, part)
		if err != nil {
			break
		}
		d.options.Store.setUnits(part, samples)
		tags = tags[len(part):]
	}
	return tags
}

// readRanges reads the ranges of tags from the device. It returns nil if the device does not respond.
func (d *Device) readRanges(ctx context.Context, tags []*config.Tag) ranges {
	samples, err := d.readProperties(ctx, tags)
	if err != nil {
		return nil
	}
	reported := ranges{}
	for i, t := range tags {
		reported[t.TagKey] = nil
		if r := samples[i].Range; r != nil {
			reported[t.TagKey] = []plantconfig.Limit{{Range: *r, Owner: "IOModule " + d.Module().Name + " itself"}}
		}
	}
	return reported
}

func (d *Device) readProperties(ctx context.Context, tags []*config.Tag) ([]driver.Sample, error) {
	channels := xslices.Map(tags, func(t *config.Tag) driver.Channel { return t.Channel })
	for i := range channels {
		channels[i].WithProperties = true
	}
	return d.tryRead(driver.WithRead(ctx, driver.ReadOptions{WithoutSubscription: true}), d.Driver, channels)
}
