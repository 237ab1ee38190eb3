package outputs

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/schedule"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// This file gives a new config to the writer of a device. The writer has a point for each written tag, with the history of its writes. An
// edit must erase the part of that history that no longer proves anything.

// apply takes the device and the tags from a new config. all are the written tags, and held are those of them with a safe value, in the
// declared order. A tag keeps its point unless its role has changed. The caller holds the lock.
func (w *writer) apply(set *values.Set, module string, held, all []*config.Tag) {
	d := set.Devices[module]
	edit := editOf(w.device, d)
	if edit == schedule.OtherDevice {
		w.hold.paths = paths{}
	}
	// Assign only a changed device. Otherwise the goroutine still runs and reads the field without the lock, which would be a data race.
	if d != w.device {
		w.device = d
	}
	w.unusable = set.Errors[module]
	previous := w.byKey
	w.points = nil
	w.outputs = len(held)
	w.byKey = make(map[runtimeapi.TagKey]*schedule.Point, len(all))
	for _, t := range slices.Concat(held, config.Filter(all, func(t *config.Tag) bool { return t.SafeValue == nil })) {
		p := previous[t.TagKey]
		if p == nil || p.Tag.Role != t.Role {
			p = &schedule.Point{Tag: t}
		}
		p.Edit(t, edit, w.now())
		// Make the next watchdog value due at once.
		p.Watchdog.Due = time.Time{}
		w.points = append(w.points, p)
		w.byKey[t.TagKey] = p
	}
}

// editOf compares two versions of a device. Both may be nil.
func editOf(before, after *values.Device) schedule.DeviceEdit {
	switch {
	case !after.SameSource(before):
		return schedule.OtherDevice
	case !after.Module().SameWrites(*before.Module()):
		return schedule.OtherWrites
	default:
		return schedule.SameWrites
	}
}
