package scenario

import (
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// misconfigure gives the Modbus IOModules a setting with which their devices do not respond.
type misconfigure struct {
	user    history.User
	setting string
}

// By implements Change.
func (m misconfigure) By() history.User { return m.user }

// Edits implements Change.
func (m misconfigure) Edits(objects []history.Object, _ []history.Device) []history.Edit {
	return updates(m, objects, "sets a wrong "+m.setting, func(object history.Object) {
		module, ok := object.(*v1alpha1.IOModule)
		switch {
		case !ok:
		case m.setting == "framing":
			module.Spec.Modbus.Framing = v1alpha1.ModbusFramingRTU
		default:
			module.Spec.Modbus.UnitID = new(int32(99))
		}
	})
}

// obstructedStops: wrong settings do not keep a pending stop from its device in silence.
func obstructedStops() (all []Story) {
	owed := []Act{unplug, takeOut.and(stop), reset.then(StopPending | NoAlarm)}
	delivered := Stands | NothingPending | NoAlarm
	for _, setting := range []string{"framing", "unit ID"} {
		byGit := act("Git sets a wrong "+setting, misconfigure{history.Tool, setting})
		unlocked := act("unlock and set a wrong "+setting, misconfigure{history.Administrator, setting})
		for _, acts := range [][]Act{
			{byGit.then(NoAlarm), byGit.undo("Git gives up").and(plugIn).then(delivered)},
			{unlocked, plugIn.then(Runs | StopPending | NotSafe), unlocked.undo("correct it").then(delivered)},
		} {
			all = append(all, Story{Plant: withOutput, Sample: setting == "framing", Acts: slices.Concat(owed, acts)})
			all = append(all, Story{Plant: withButtons, Acts: slices.Concat(owed, acts)})
		}
	}
	return all
}
