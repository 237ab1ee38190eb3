package values

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/internal/notify"
)

const (
	// unmeasuredLimit is how long requests may show nothing about a device, for example because they cannot be sent, before the device
	// counts as lost. It equals the default time for which an IOModule may be Unknown.
	unmeasuredLimit = time.Minute
	// editGrace is how long a read may go on after an edit of the tags. Without it, frequent edits could cancel every read.
	editGrace = time.Second
	// viaProbe is the value of ModuleConnection.Via for devices that are used through their probe.
	viaProbe = "probe"
)

// Device is the open device of an IOModule, with all that the runtime knows about its health and identity.
//
// There are two paths to a device: the runtime's own connection, and through the probe pod that monitors the device. The usual path is the
// direct connection, unless the device has too few connections and is shared. A hold falls back on the other path.
type Device struct {
	*device.Monitor
	// Driver is the usual path to the device.
	Driver driver.Device

	// shared is nil unless the device is used through its probe.
	shared *sharedPath
	// probeBusyUntil is until when the probe may still execute a write that it has not responded to. It outlives edits.
	probeBusyUntil *atomic.Pointer[time.Time]

	options  *Options
	source   *source
	settings atomic.Pointer[settings]
	// wake notifies of new tags, and that the device has recovered.
	wake notify.Broadcaster
	// These are texts for the reported state, or nil before the first read or check.
	unreadableTags, oldTags, subscriptionProblem atomic.Pointer[string]
	// needsSubscription is true once a check has reported that the device refreshes values only for subscribers.
	needsSubscription atomic.Bool

	mu       sync.Mutex
	health   health
	identity identity
	halt     halt
	// ranges are the ranges that the device reports for the writable tags, or nil before they were read.
	ranges ranges
}

// settings are the parts of the config that change without a new connection.
type settings struct {
	module config.Module
	*tagList
	// latest are the tags in the latest config.
	latest []*config.Tag
}

// tagList describes the tags of a device. It is replaced when one of them changes. It does not have the tags themselves, because that would
// keep those of a previous config in memory.
type tagList struct {
	batches *reading.Batches
	// hasUrgent is true if the device has a tag whose value can cause a hold, such as the tag of an interlock.
	hasUrgent bool
	// valid is canceled editGrace after the list was replaced. That ends long reads of the previous tags.
	valid      context.Context
	invalidate context.CancelFunc
}

func newTagList(tags []*config.Tag, batches *reading.Batches) *tagList {
	valid, invalidate := context.WithCancel(context.Background()) //nolint:gosec // The list keeps invalidate for the next edit.
	hasUrgent := slices.ContainsFunc(tags, func(t *config.Tag) bool { return t.InCondition || t.HoldsIfLost() })
	return &tagList{batches, hasUrgent, valid, invalidate}
}

func newDevice(o *Options, m config.Module, opened driver.Device, random *rand.Rand) *Device {
	d := &Device{Driver: opened, options: o, source: &source{}, probeBusyUntil: &atomic.Pointer[time.Time]{}}
	d.settings.Store(&settings{module: m, tagList: newTagList(nil /* tags */, nil /* batches */)})
	d.Monitor = device.NewMonitor(m.Module, device.Options{
		Clock: o.Clock, Rand: random, Grid: o.grid, Log: o.Log, Stalls: o.Stalls, UnmeasuredLimit: unmeasuredLimit,
		Pace: func(period time.Duration, lost bool) driver.Pace { return driver.PaceOf(opened, period, lost) },
		ProgramChanged: func() {
			d.updateHalt()
			o.Changed()
		},
	})
	return d
}

// share wraps Driver, which leads through the probe, so that it falls back on the runtime's own connection. Call it before d is in use.
func (d *Device) share(line *turns, random *rand.Rand) {
	d.shared = &sharedPath{
		device: d, turns: line, address: d.Module().Probe, probe: d.Driver, subscribedAt: map[string]time.Time{},
		jitter: func(mean time.Duration) time.Duration { return mean/2 + time.Duration(random.Int64N(int64(mean))) },
	}
	d.Driver = sharedDriver{sharedPath: d.shared}
}

// inherit copies what the runtime knew about the same device before an edit of its IOModule. Call it before d is in use.
func (d *Device) inherit(previous *Device) {
	d.Inherit(previous.Monitor)
	d.needsSubscription.Store(previous.needsSubscription.Load())
	// Evaluate the copied halt again, because the edit may have removed the heartbeat that caused it.
	defer d.updateHalt()
	previous.mu.Lock()
	defer previous.mu.Unlock()
	d.health = previous.health
	d.identity = previous.identity
	d.halt = previous.halt
}

// configure applies the parts of a new config that need no new connection.
func (d *Device) configure(m config.Module, tags []*config.Tag, batches *reading.Batches) {
	// The baseline is the device's identity as the server has stored it.
	device.SetBaseline(d.Driver, m.Baseline)
	previous := d.settings.Load()
	if m.Shared && m.Probe != previous.module.Probe {
		d.shared.setProbe(m.Probe)
	}
	list := previous.tagList
	if !slices.EqualFunc(previous.latest, tags, readAlike) {
		time.AfterFunc(editGrace, list.invalidate)
		list = newTagList(tags, batches)
		// Wake the reader only after the new settings are stored.
		defer d.wake.Notify()
	}
	latest := previous.latest
	if !slices.Equal(latest, tags) {
		// Copy the slice, because it shares its array with Config.Tags. It would otherwise keep the tags of all devices in memory.
		latest = slices.Clone(tags)
	}
	d.settings.Store(&settings{module: m, tagList: list, latest: latest})
}

// readAlike reports whether two versions of a tag are read in the same way, so that the schedule can stay.
func readAlike(a, b *config.Tag) bool {
	return a.InCondition == b.InCondition && (config.SameTag(a, b) || config.SameTag(a.WithoutHelpTexts(), b.WithoutHelpTexts()))
}

// Module returns the device's entry in the current config. The caller must not change it.
func (d *Device) Module() *config.Module { return &d.settings.Load().module }

// Subscribes reports whether the driver subscribes to the values of the device.
func (d *Device) Subscribes() bool { return protocol.Subscribes(&d.Module().Spec) }

// SameSource reports whether the values of one device are valid for the other. Each may be nil.
func (d *Device) SameSource(other *Device) bool {
	if d == nil || other == nil {
		return false
	}
	return d.source == other.source
}

// OutOfService reports whether the device is out of service now. The config has the end time, so that it also ends without the server.
func (d *Device) OutOfService() bool {
	return d.options.Clock.Now().Before(d.Module().OutOfServiceUntil)
}

// ProbeAway reports whether the device is used through a probe that is not known or does not respond.
func (d *Device) ProbeAway() bool { return d.shared != nil && d.shared.probeAway() }

// moduleConnection returns the device's part of the reported state.
func (d *Device) moduleConnection() runtimeapi.ModuleConnection {
	module := d.Module()
	s := d.State()
	m := runtimeapi.ModuleConnection{
		Name: module.Name, UID: module.UID, Known: s.Known, Connected: s.Connected, Responds: s.Known && !s.Failing,
		Generation: module.Generation, Reason: s.Reason, Message: s.Message,
	}
	if !s.Known && !s.Failing {
		m.Reason = probeapi.ReasonMeasuring
		m.Message = "not enough checks yet"
	}
	if module.Shared {
		m.Via = viaProbe
	}
	m.MonitorOnly = module.MonitorOnly
	m.UnreadableTags = ptr.Deref(d.unreadableTags.Load(), "")
	m.OldTags = ptr.Deref(d.oldTags.Load(), "")
	m.SubscriptionProblem = ptr.Deref(d.subscriptionProblem.Load(), "")
	m.Problem, m.ProblemMessage = d.problem()
	return m
}
