package unit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// Req: L-03, S-11
func TestPlannedMoveInheritsNoSettledDoubt(t *testing.T) {
	type contact = runtimelink.Contact
	start := time.Unix(1e9, 0)
	for name, tc := range map[string]struct {
		// change edits the runtime that replaced the lost one, and now moves.
		change   func(*contact, *v1alpha1.Unit)
		doubtful bool
	}{
		"it switches over": {func(*contact, *v1alpha1.Unit) {}, false},
		"it has stepped down": {func(c *contact, unit *v1alpha1.Unit) {
			c.Reported.SteppedDown = true
			unit.Status.RuntimePodUID = "next"
		}, false},
		"it does not answer":  {func(c *contact, _ *v1alpha1.Unit) { c.InContact = false }, true},
		"it has just started": {func(c *contact, _ *v1alpha1.Unit) { c.Created = start.Add(time.Hour - time.Second) }, true},
		"it found a hold value": {func(c *contact, _ *v1alpha1.Unit) {
			c.Reported.Overwritten = []runtimeapi.TagKey{{Name: "pump"}}
		}, true},
		"it has held the Unit": {func(c *contact, _ *v1alpha1.Unit) { c.Reported.Latch = &runtimeapi.Latch{} }, true},
	} {
		unit := &v1alpha1.Unit{Status: v1alpha1.UnitStatus{State: v1alpha1.UnitRunning, RuntimePodUID: "moving"}}
		contacts := []contact{
			{UID: "lost", Created: start, Gone: true, Silent: 5 * time.Minute},
			{UID: "moving", Created: start.Add(56 * time.Minute), InContact: true},
			{UID: "next", Created: start.Add(time.Hour), InContact: true},
		}
		tc.change(&contacts[1], unit)
		r := runtimeOf(contacts, unit, false)
		assert.EqualValues(t, "next", r.uid, name)
		assert.Equal(t, tc.doubtful, desiredStateOf(unit, r).Doubtful, name)
	}
}
