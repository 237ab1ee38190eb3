package conditions

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

func TestOutlookAndPermissiveFindTheSameProblems(t *testing.T) {
	logic := levelInterlock(`"above":90,"for":"1m"`) + `,"safeWhen":[{"tag":"m/flow","below":1}],` + batchOf100("Batch")
	bad := func(tag string) runtimeapi.Outlook { return runtimeapi.Outlook{BadQualityTags: []string{tag}} }
	for name, c := range map[string]struct {
		tag     string
		value   float64
		outlook runtimeapi.Outlook
		// automatic and manual are the objects that block a START. bypass removes that blocker.
		automatic, manual, bypass string
	}{
		"ready":             {"level", 50, runtimeapi.Outlook{}, "", "", ""},
		"true interlock":    {"level", 93, runtimeapi.Outlook{TrueInterlocks: []string{"full"}}, "full", "full", "full"},
		"bad interlock":     {"level", badValue, bad("m/level"), "full", "full", "full"},
		"false safeWhen":    {"flow", 5, runtimeapi.Outlook{UnsafeTags: []string{"m/flow"}}, "", "", ""},
		"bad safeWhen":      {"flow", badValue, bad("m/flow"), "safeWhen", "safeWhen", "m/flow"},
		"meter not cleared": {"meter", 40, runtimeapi.Outlook{AlreadyComplete: true}, "completeWhen", "", ""},
		"bad meter":         {"meter", badValue, bad("m/meter"), "completeWhen", "", ""},
	} {
		withRig(t, name, logic, func(t *testing.T, r *rig) {
			blockers := func(start Start) (objects string) {
				for _, blocker := range r.Permissive(start).Blockers {
					objects += blocker.Object
				}
				return objects
			}
			r.feed(c.tag, c.value, c.value)
			assert.Equal(t, c.outlook, r.Outlook())
			assert.Equal(t, c.automatic, blockers(startCheck(v1alpha1.CommandStart, false, "")))
			assert.Equal(t, c.manual, blockers(startCheck(v1alpha1.CommandStart, true, "")))
			if c.bypass != "" {
				start := startCheck(v1alpha1.CommandStart, false, c.bypass)
				assert.Empty(t, blockers(start))
				assert.Len(t, r.PermissiveTags(start), 2)
				assert.NotContains(t, r.PermissiveTags(start), runtimeapi.ParseTagKey("m/"+c.tag))
			}
			r.setState(isa88.Running)
			assert.Empty(t, r.Outlook())
		})
	}
}
