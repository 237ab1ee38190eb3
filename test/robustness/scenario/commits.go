package scenario

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// Reapply lets the tool apply the unchanged manifests until the scenario ends.
type Reapply struct{}

// commit is the part that all changes of the tool have. Random edits rarely hit what a stopped Unit writes, so these aim at it.
type commit struct{}

// By implements Change.
func (commit) By() history.User { return history.Tool }

// ChangeSafeValue makes an Output take another value in a hold.
type ChangeSafeValue struct {
	commit
	ControlModule, Tag string
	// ByScaling keeps the safe value of a number, and changes its meaning.
	ByScaling bool
}

// Edits implements Change.
func (c ChangeSafeValue) Edits(objects []history.Object, _ []history.Device) []history.Edit {
	return updates(c, objects, "changes what "+c.Tag+" holds", func(object history.Object) {
		module, ok := object.(*v1alpha1.ControlModule)
		if !ok || module.Name != c.ControlModule {
			return
		}
		for i := range module.Spec.Tags {
			switch tag := &module.Spec.Tags[i]; {
			case tag.Name != c.Tag || tag.SafeValue == nil:
			case *tag.SafeValue == "false":
				tag.SafeValue = new("true")
			case c.ByScaling:
				tag.Scaling = &v1alpha1.Scaling{Offset: new(-1.0)}
			default:
				tag.SafeValue = new(fmt.Sprint(history.FirstUserValue - 1))
			}
		}
	})
}

// SwapPoints swaps two addresses of a device, in each object that has them.
type SwapPoints struct {
	commit
	Device, A, B int
}

// Edits implements Change.
func (s SwapPoints) Edits(objects []history.Object, started []history.Device) []history.Edit {
	addresses := started[s.Device].Addresses
	return updates(s, objects, fmt.Sprintf("swaps the points %d and %d", s.A, s.B), func(object history.Object) {
		if strings.HasSuffix(object.GetName(), fmt.Sprint(s.Device)) {
			swap(SpecOf(object), addresses[s.A], addresses[s.B])
		}
	})
}

// SwapSteps swaps two tags in the steps of all Units.
type SwapSteps struct {
	commit
	A, B string
}

// Edits implements Change.
func (s SwapSteps) Edits(objects []history.Object, _ []history.Device) []history.Edit {
	return updates(s, objects, fmt.Sprintf("swaps %s and %s", s.A, s.B), func(object history.Object) {
		if unit, ok := object.(*v1alpha1.Unit); ok {
			swap(reflect.ValueOf(unit.Spec.Sequences), s.A, s.B)
		}
	})
}

// DelayInterlock lets the first interlock of a Unit trip later.
type DelayInterlock struct {
	User  history.User
	Unit  string
	Added time.Duration
}

// By implements Change.
func (d DelayInterlock) By() history.User { return d.User }

// Edits implements Change.
func (d DelayInterlock) Edits(objects []history.Object, _ []history.Device) []history.Edit {
	return updates(d, objects, fmt.Sprint("delays an interlock by ", d.Added), func(object history.Object) {
		if unit, ok := object.(*v1alpha1.Unit); ok && unit.Name == d.Unit && len(unit.Spec.Interlocks) > 0 {
			unit.Spec.Interlocks[0].For = duration(unit.Spec.Interlocks[0].Delay() + d.Added)
		}
	})
}

// updates returns an update for each object that a function changes.
func updates(c Change, objects []history.Object, text string, change func(history.Object)) (edits []history.Edit) {
	for _, object := range objects {
		changed := Clone(object)
		if change(changed); !reflect.DeepEqual(changed, object) {
			edits = append(edits, history.Edit{User: c.By(), Method: http.MethodPut, Object: changed, Change: text})
		}
	}
	return edits
}

func swap(value reflect.Value, a, b string) {
	visitStrings(value, "", func(_ string, text reflect.Value) {
		switch text.String() {
		case a:
			text.SetString(b)
		case b:
			text.SetString(a)
		}
	})
}

// addCommits adds the tool. Its commits arrive shortly before a command stops a Unit, and wait. They would ruin a process once its Unit is
// Idle, so only accidents have them there.
func (g *generator) addCommits(r *rand.Rand) {
	for _, step := range g.Steps {
		command, _ := step.Event.(history.Command)
		if !command.Name.Stops() || g.Plant.Equipment != nil || oneIn(r, 2) {
			continue
		}
		unit := g.Plant.Units[slices.IndexFunc(g.Plant.Units, func(u Unit) bool { return u.Name == command.Unit })]
		at := step.At - upTo(r, 3*time.Second)
		lasts := pick(r, long/2, long/2, 2*long)
		g.addAt(at, aimedCommit(r, unit), lasts)
		for i := range time.Duration(r.IntN(4)) {
			g.addAt(at+(i+1)*100*time.Millisecond, Edit{User: history.Tool, Seed: r.Uint64()}, lasts)
		}
		unlock := history.Override{Type: v1alpha1.OverrideUnlock, Unit: unit.Name, Subject: string(history.Tool), For: time.Second}
		switch r.IntN(5) {
		case 0:
			g.addAt(at-2*time.Second, unlock, 0)
		case 1:
			g.addAt(at-2*time.Second, unlock.Lasting(time.Hour), time.Second)
		case 2:
			unlock.Subject = "colleague"
			g.addAt(at-time.Second, unlock.Lasting(lasts), 0)
		case 3:
			// Only this one lets the commit pass.
			g.addAt(at+upTo(r, lasts), unlock.Lasting(3*time.Second), 0)
		}
	}
	g.addAt(0, Reapply{}, 0)
}

func aimedCommit(r *rand.Rand, unit Unit) Change {
	output := pick(r, slices.DeleteFunc(slices.Clone(unit.Tags), func(t Tag) bool { return t.Access == v1alpha1.AccessRead })...)
	other := pick(r, slices.DeleteFunc(slices.Clone(unit.Tags), func(t Tag) bool { return t.Device != output.Device || t == output })...)
	changes := []Change{
		ChangeSafeValue{ControlModule: controlModuleName(unit, output.Device), Tag: output.Name, ByScaling: oneIn(r, 2)},
		SwapPoints{Device: output.Device, A: output.Point, B: other.Point},
	}
	if unit.hasLogic() {
		changes = append(changes, DelayInterlock{User: history.Tool, Unit: unit.Name, Added: time.Minute})
	}
	return pick(r, changes...)
}

// upTo returns a time above 0 and up to a limit.
func upTo(r *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(1 + r.Int64N(int64(limit)))
}
