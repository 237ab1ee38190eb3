//go:build extended

package console

import (
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/test/framework/browser"
)

// Req: S-13, U-02
func TestCauseOfUnsafeEquipmentNeedsNoClick(t *testing.T) {
	s := newSite()
	equip := func(u *physical.Unit) {
		// The key values leave out both tags that can be a cause.
		s.add(t, u, device(u.Name, "192.0.2.60", physical.ModuleOnline, "Connected", time.Hour), s.equip(u.Name, u.Name,
			declared{name: "compressor", description: "Compressor", value: "true"},
			declared{name: "enable", description: "Heating", value: "true", writable: true},
			declared{name: "flow", value: "18", high: 60}, declared{name: "inlet", value: "30", high: 80},
			declared{name: "outlet", value: "35", high: 80}, declared{name: "pressure", value: "2", high: 4}))
	}
	for name, failure := range map[string]struct{ reason, tags, message string }{
		"moving":  {physical.ReasonNotReached, "compressor", "the equipment does not show its safe state: moving/compressor is not false"},
		"latched": {physical.ReasonStopFailed, "compressor enable", "Not safe now: latched/compressor, latched/enable"},
		"lost":    {physical.ReasonSafeValuesNotKept, "enable", "safe values are missing: lost/enable of lost (the device reported true)"},
		"refused": {physical.ReasonSafeValuesRefused, "enable", "safe values are missing: refused/enable of refused (not accepted)"},
	} {
		held := unit(name, physical.UnitHeld, 2*time.Hour)
		held.Status.Advice = plugintest.AdviceTo(physical.CommandHold)
		for tag := range strings.FieldsSeq(failure.tags) {
			held.Status.UnsafeTags = append(held.Status.UnsafeTags, name+"/"+tag)
		}
		check := physical.AdviceStep{Action: physical.AdviceCheck, Object: held.Status.UnsafeTags[0], Message: "Find out why."}
		held.Status.Advice.Steps = slices.Insert(held.Status.Advice.Steps, 0, check)
		plugintest.UnitCondition(physical.ConditionSafeState, metav1.ConditionFalse, failure.reason, failure.message)(held)
		equip(held)
		s.add(t, alarm("Unit "+name+" NotSafe", physical.AlarmHigh, "NOT SAFE", "Make the equipment safe locally.",
			func(a *physical.Alarm) { a.Status.Details = prose.Capitalize(failure.message) }))
	}
	idle := unit("idle", physical.UnitIdle, time.Hour)
	idle.Spec.SafeWhen = []physical.TagCondition{{Tag: "idle/compressor", In: []string{"false"}}}
	idle.Status.Blockers = []physical.UnitBlocker{{Reason: physical.ReasonInterlockTripped, Object: "door", Message: "the door is open"}}
	equip(idle)
	browser.Run(t, "causes.mjs", s.serve(t), nil)
}
