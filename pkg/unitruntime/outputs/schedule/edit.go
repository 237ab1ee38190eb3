package schedule

import (
	"time"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/stopstate"
)

// DeviceEdit is what a new config changes at a device.
type DeviceEdit uint8

// The kinds of edits.
const (
	// SameWrites: the edit does not affect writes.
	SameWrites DeviceEdit = iota
	// OtherWrites: the same device is written with other settings.
	OtherWrites
	// OtherDevice: the writes may now reach different hardware, so earlier results prove nothing.
	OtherDevice
)

// Edit sets a new version of the tag, and forgets what no longer applies.
func (p *Point) Edit(t *config.Tag, device DeviceEdit, now time.Time) {
	// Forget that the safe value was written if the tag now has another target or safe value. Also forget it if the write settings have
	// changed and no reading has confirmed the value, because the device may respond differently to the new request.
	sameTag := p.Tag.SameHold(t) && p.Tag.Access == t.Access
	moved := !sameTag || device == OtherDevice
	responseOutdated := device == OtherWrites && p.Hold.DependsOnRequest()
	if moved || responseOutdated {
		p.Hold = HeldOutput{}
		p.Evidence = stopstate.Evidence{}
	}
	sameRequest := sameTag && device == SameWrites
	refreshGoesOn := sameRequest && p.Tag.RefreshPeriod > 0
	p.Tag = t
	// Give up the commanded value of an open-loop point unless exactly the same refresh continues. It is unknown whether the edited target
	// has the value, so a refresh could start equipment.
	if p.OpenLoop() && !refreshGoesOn {
		p.Lose(CauseEdit, now)
	}
}
