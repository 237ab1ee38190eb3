package view

import (
	"slices"
	"time"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Overrides are the timed overrides of a Unit or an IOModule that are in effect, and what the user may do with them.
type Overrides struct {
	TimedOverrides   []TimedOverride `json:"timedOverrides,omitempty"`
	MayBeginOverride bool            `json:"mayBeginOverride,omitempty"`
	MayEndOverride   bool            `json:"mayEndOverride,omitempty"`
}

// TimedOverride is a bypass, an unlock, or a time out of service.
type TimedOverride struct {
	Type    physical.OverrideType `json:"type"`
	Subject string                `json:"subject,omitempty"`
	// Effect is a sentence without its full stop.
	Effect string `json:"effect"`
	User   string `json:"user"`
	Reason string `json:"reason"`
	Until  int64  `json:"until"`
}

// overridesOf returns the overrides of a Unit or an IOModule. request is the permission for its subresource override. To begin an
// override, the user also needs the verb override on the affected units.
func overridesOf(
	p access.Permissions, request access.Permission, name string, units []string, all []physical.TimedOverride, now time.Time,
) Overrides {
	lacksVerb := func(unit string) bool { return !p.Allow(access.Override, unit) }
	onAllUnits := p.Allow(access.Override, "")
	// A device without a Unit needs the verb on all Units, because any of them may use it later.
	onAffectedUnits := len(units) > 0 && !slices.ContainsFunc(units, lacksVerb)
	hasVerb := onAllUnits || onAffectedUnits
	shown := Overrides{MayEndOverride: p.Allow(request, name), MayBeginOverride: p.Allow(request, name) && hasVerb}
	for _, o := range frontend.ActiveOverrides(all, now) {
		shown.TimedOverrides = append(shown.TimedOverrides, TimedOverride{
			Type: o.Type, Subject: o.Subject, Effect: frontend.OverrideEffect("", o.Type, o.Subject, false),
			User: userLabel(o.Actor), Reason: o.Reason, Until: milliseconds(&o.Until),
		})
	}
	return shown
}
