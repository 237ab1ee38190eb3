package outputs

import (
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// This file gives a new config to the writer of a device. The writer has a point for each written tag, with the history of its writes. An
// edit must erase the part of that history that no longer proves anything.

// apply takes the device and the tags from a new config. all are the written tags, and held are those of them with a safe value, in the
// declared order. A tag keeps its point unless its role has changed. The caller holds the lock.
func (w *writer) apply(set *values.Set, module string, held, all []*config.Tag) {
	d := set.Devices[module]
	edit := editOf(w.device, d)
	if edit == otherDevice {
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
	w.byKey = make(map[runtimeapi.TagKey]*point, len(all))
	for _, t := range slices.Concat(held, config.Filter(all, func(t *config.Tag) bool { return t.SafeValue == nil })) {
		p := previous[t.TagKey]
		if p == nil || p.tag.Role != t.Role {
			p = &point{tag: t}
		}
		p.edit(t, edit, w.now())
		// Make the next watchdog value due at once.
		p.watchdog.due = time.Time{}
		w.points = append(w.points, p)
		w.byKey[t.TagKey] = p
	}
}

// deviceEdit is what a new config changes at a device.
type deviceEdit uint8

const (
	// sameWrites: the edit does not affect writes.
	sameWrites deviceEdit = iota
	// otherWrites: the same device is written with other settings.
	otherWrites
	// otherDevice: the writes may now reach different hardware, so earlier results prove nothing.
	otherDevice
)

// editOf compares two versions of a device. Both may be nil.
func editOf(before, after *values.Device) deviceEdit {
	switch {
	case !after.SameSource(before):
		return otherDevice
	case !after.Module().SameWrites(*before.Module()):
		return otherWrites
	default:
		return sameWrites
	}
}

// edit sets a new version of the tag, and forgets what no longer applies.
func (p *point) edit(t *config.Tag, device deviceEdit, now time.Time) {
	// Forget that the safe value was written if the tag now has another target or safe value. Also forget it if the write settings have
	// changed and no reading has confirmed the value, because the device may respond differently to the new request.
	sameTag := p.tag.SameHold(t) && p.tag.Access == t.Access
	moved := !sameTag || device == otherDevice
	responseOutdated := device == otherWrites && p.hold.DependsOnRequest()
	if moved || responseOutdated {
		p.hold = heldOutput{}
		p.evidence = stopstate.Evidence{}
	}
	sameRequest := sameTag && device == sameWrites
	refreshGoesOn := sameRequest && p.tag.RefreshPeriod > 0
	p.tag = t
	// Give up the commanded value of an open-loop point unless exactly the same refresh continues. It is unknown whether the edited target
	// has the value, so a refresh could start equipment.
	if p.openLoop() && !refreshGoesOn {
		p.lose(causeEdit, now)
	}
}
