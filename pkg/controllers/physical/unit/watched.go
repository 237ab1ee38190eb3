package unit

import (
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// A Unit keeps running while the server or its runtime restarts, because the other program watches its devices. If both are lost, as in a
// power cut, the devices may have restarted unnoticed. Each program records only in memory that it has watched the Unit, so a wrong clock
// or an old file cannot hide such a gap. If neither has that record, the runtime holds the Unit: see runtimeapi.DesiredState.Unwatched.

// watchedUnits has the UID of each Unit that this leader knows to be watched without a gap.
type watchedUnits struct{ uids sync.Map }

// check reports whether a Unit is watched without a gap, and remembers that.
func (w *watchedUnits) check(unit *v1alpha1.Unit, contacts []runtimelink.Contact) bool {
	if uid, _ := w.uids.Load(work.Key(unit)); uid == unit.UID {
		return true
	}
	// A runtime that has found a gap is active too, but has a latch.
	hasWatched := func(c runtimelink.Contact) bool {
		return c.Reported.Runtime.UID == string(unit.UID) && c.Reported.IsActiveRuntime && c.Reported.Latch == nil
	}
	if isa88.Holdable(stateOf(unit)) && !slices.ContainsFunc(contacts, hasWatched) {
		return false
	}
	w.uids.Store(work.Key(unit), unit.UID)
	return true
}

func (w *watchedUnits) forget(key types.NamespacedName) { w.uids.Delete(key) }
