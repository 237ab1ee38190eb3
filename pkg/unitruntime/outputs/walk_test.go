package outputs_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	. "github.com/fieldplane/fieldplane/pkg/unitruntime/internal/runtimetest"
)

// walker sends a runtime through random desired states, losses, restarts and reloads, and checks its invariants.
type walker struct {
	*Site
	random     *rand.Rand
	steps      []string
	revision   int64
	state      isa88.State
	episode    string
	fromServer bool
	sentAt     time.Time
	server     bool
	cut        map[string]time.Time
	restored   map[string]time.Time
	changed    time.Time
	decision   string
}

// Req: P-15, P-16b
//
//test:extended
func TestRandomSequences(t *testing.T) {
	for seed := range testkit.Cases(12, 80) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			Bubble(t, func(t *testing.T, s *Site) {
				w := &walker{
					Site:     s,
					random:   rand.New(rand.NewPCG(uint64(seed), 7)),
					state:    isa88.Idle,
					cut:      map[string]time.Time{},
					restored: map[string]time.Time{},
				}
				_, _ = Plant(s)
				w.changed = time.Now()
				w.putState(isa88.Idle)
				for range 80 {
					w.step()
					w.check()
					require.False(t, t.Failed(), "seed %d: %s", seed, strings.Join(w.steps, "\n"))
				}
			})
		})
	}
}

func (w *walker) note(format string, args ...any) {
	w.steps = append(w.steps, fmt.Sprintf("%v ", time.Now().Format("05.000"))+fmt.Sprintf(format, args...))
}

// putState sends a desired state like the controllers, who know the last reported local decision.
func (w *walker) putState(state isa88.State) {
	if state == isa88.Holding && w.state != isa88.Holding {
		w.episode = fmt.Sprint("e", w.revision)
	}
	if state != isa88.Holding && state != isa88.Held {
		w.episode = ""
	}
	w.revision++
	d := runtimeapi.DesiredState{Revision: w.revision, State: state, Episode: w.episode}
	if decision := w.ReportedState().LocalDecision; decision != nil && !isa88.Holdable(state) {
		d.AcknowledgedDecision = decision.ID
	}
	w.note("desired state %+v", d)
	reported := w.PutDesired(d)
	if d.AcknowledgedDecision != "" {
		assert.Nil(w.T, reported.LocalDecision)
	}
	if w.state != state || !w.fromServer {
		w.changed = time.Now()
	}
	w.state = state
	w.fromServer = true
	w.sentAt = time.Now()
	w.server = true
}

func (w *walker) step() {
	names := []string{"io", "drive"}
	name := names[w.random.IntN(2)]
	switch n := w.random.IntN(20); {
	case n < 5:
		states := []isa88.State{w.state}
		for _, c := range isa88.Allowed(w.state) {
			next, _ := isa88.Next(w.state, c)
			states = append(states, next)
		}
		if next, ok := isa88.Completed(w.state); ok {
			states = append(states, next)
		}
		w.putState(states[w.random.IntN(len(states))])
	case n < 8:
		if w.cut[name].IsZero() {
			w.note("cut %s", name)
			w.Device("uid-" + name).Cut()
			w.cut[name] = time.Now()
		} else {
			// The runtime does not notice a loss between two requests.
			if left := 2100*time.Millisecond - time.Since(w.cut[name]); left > 0 {
				After(left)
			}
			w.note("restore %s", name)
			// The device had no power and has lost its values.
			w.Device("uid-" + name).With(func(d *FakeDevice) {
				d.Link = nil
				d.Values["valve"] = true
				d.Values["set"] = int16(500)
				d.Values["speed"] = uint16(40)
			})
			delete(w.cut, name)
			w.restored[name] = time.Now()
		}
	case n < 10:
		w.note("the server is lost")
		w.server = false
	case n < 11:
		w.note("kill")
		// Only the state file remains.
		w.Shutdown()
		w.Boot()
		w.Configure(PlantConfig())
		w.fromServer = false
		w.changed = time.Now()
		w.sentAt = time.Now()
	case n < 12:
		w.note("reload")
		w.Configure(strings.Replace(PlantConfig(), `"generation":1,"spec":{`,
			fmt.Sprintf(`"generation":%d,"spec":{"probe":{"successThreshold":%d},`,
				w.random.IntN(9), 1+w.random.IntN(3)), 1))
		w.changed = time.Now()
	case n < 15:
		w.write()
	}
	for left := time.Duration(w.random.IntN(6000)) * time.Millisecond; left > 0; left -= runtimeapi.KeepAlive {
		if w.server {
			w.PutDesired(runtimeapi.DesiredState{Revision: w.revision, State: w.state, Episode: w.episode})
			w.fromServer = true
			w.sentAt = time.Now()
		}
		After(min(left, runtimeapi.KeepAlive))
	}
}

// write sends a user's write. It must succeed only while the Unit runs and the server is in contact.
func (w *walker) write() {
	heard := time.Since(w.sentAt) <= runtimeapi.Lease
	result, failure := w.Site.WriteTag("m/set", "12.5")
	heldLocally := w.ReportedState().LocalDecision != nil
	allowed := w.state == isa88.Running && w.fromServer && heard && !heldLocally
	w.note("write: %+v, %v", result, failure)
	assert.Equal(w.T, failure == nil, allowed, "a write in %s, from server %v, heard %v, held locally %v",
		w.state, w.fromServer, heard, heldLocally)
	if up := w.cut["io"].IsZero(); failure == nil {
		assert.Equal(w.T, up, result.Done)
	}
}

// since returns how long the state of a device has not changed.
func (w *walker) since(name string) time.Duration {
	at := w.changed
	for _, t := range []time.Time{w.cut[name], w.restored[name]} {
		if t.After(at) {
			at = t
		}
	}
	return time.Since(at)
}

func (w *walker) check() {
	reported := w.ReportedState()
	heldLocally := reported.LocalDecision != nil
	if heldLocally && reported.LocalDecision.ID != w.decision && w.decision != "" && !w.released(reported.LocalDecision.ID) {
		w.T.Errorf("local decision changed from %s to %s", w.decision, reported.LocalDecision.ID)
	}
	if heldLocally {
		w.decision = reported.LocalDecision.ID
	}
	holds := isa88.Holds(w.state)
	sinceContact := time.Since(w.sentAt)

	lost := false
	for _, name := range []string{"io", "drive"} {
		cut := w.cut[name]
		// It takes up to 9 s to notice a loss after a restart or a change.
		lost = lost || (!cut.IsZero() && w.since(name) > 9*time.Second)
		key := map[string]string{"io": "m/level", "drive": "m/speed"}[name]
		switch v := w.Tag(key); {
		case !cut.IsZero() && w.since(name) > 1500*time.Millisecond && !v.Status.Bad():
			w.T.Errorf("%s is lost: have %s with %v, want Bad", name, key, v.Status)
		case cut.IsZero() && w.since(name) > 4500*time.Millisecond && !v.Status.Good():
			w.T.Errorf("%s is connected: have %s with %v (%s), want Good", name, key, v.Status, v.Message)
		}
		if (holds || (heldLocally && sinceContact > time.Second)) && cut.IsZero() && w.since(name) > 4500*time.Millisecond {
			w.Device("uid-" + name).With(func(d *FakeDevice) {
				assert.False(w.T, name == "io" && (d.Values["valve"] != false || d.Values["set"] != int16(25)),
					"%s, %v, %s, %v", name, d.Values, w.state, heldLocally)
				if name == "drive" {
					assert.Equal(w.T, uint16(0), d.Values["speed"], name)
				}
			})
			for _, o := range reported.Outstanding {
				// A corrected difference is reported for five more seconds.
				if o.IOModule == name {
					assert.Equal(w.T, runtimeapi.ReasonNotKept, o.Reason, "outstanding")
					assert.LessOrEqual(w.T, w.since(name), 10*time.Second, "outstanding")
				}
			}
		}
	}
	if isa88.Holdable(w.state) && lost && sinceContact > runtimeapi.ContactTimeout+time.Second && !heldLocally {
		w.T.Errorf("have no local decision in %s with a lost device and no desired state for %s", w.state, sinceContact)
	}
	if holds && w.fromServer && time.Since(w.changed) > 9*time.Second && !reported.Applied && w.since("io") > 9*time.Second {
		assert.LessOrEqual(w.T, w.since("drive"), 9*time.Second, "%s is not applied", w.state)
	}
	if !holds && !heldLocally {
		for _, o := range reported.Outstanding {
			entry, _ := v1alpha1.FindDevice(reported.OutOfService, o.IOModule)
			assert.NotEmpty(w.T, entry.PendingStop, "%+v is outstanding in %s", o, w.state)
		}
	}
}

// released reports whether a new local decision is possible, because the previous one was acknowledged.
func (w *walker) released(id string) bool {
	for _, step := range w.steps {
		if strings.Contains(step, "AcknowledgedDecision:"+w.decision) {
			return true
		}
	}
	return false
}
