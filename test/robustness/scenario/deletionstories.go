package scenario

import (
	"net/http"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// pruneUnits is a commit that removes the Units from Git. If the server accepts it, the Units are created again.
type pruneUnits struct{ commit }

// Edits implements Change.
func (p pruneUnits) Edits(objects []history.Object, _ []history.Device) (edits []history.Edit) {
	for _, object := range objects {
		if _, ok := object.(*v1alpha1.Unit); ok {
			edits = append(edits, history.Edit{User: p.By(), Method: http.MethodDelete, Object: object})
		}
	}
	return edits
}

// deletedUnits: a pending stop is not dropped by accident.
func deletedUnits() []Story {
	prune := act("Git deletes the Unit", pruneUnits{}).then(StopPending)
	delivered := plugIn.then(Stands | NothingPending)
	return append(
		tell([]StoryPlant{withOutput, withButtons}, unplug, takeOut.and(stop), reset, putBack, prune, delivered),
		Story{Plant: withOutput, Sample: true, Acts: []Act{unplug, takeOut.and(stop), reset, prune, delivered}},
	)
}
