package unit

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// alarm returns an alarm of tag tank/NAME that began with the test.
func alarm(name string) runtimeapi.Alarm {
	return runtimeapi.Alarm{
		TagKey:   runtimeapi.TagKey{ControlModule: "tank", Name: name},
		Message:  "above 80 bar",
		Priority: "High",
		Response: "Close valve V7.",
		Since:    begin(),
	}
}

// raise sets the alarms that the runtime of a Unit reports.
func (p *plant) raise(unit string, alarms ...runtimeapi.Alarm) {
	p.runtimes.set(unit, func(u *fakeRuntime) {
		u.reported.Alarms = alarms
		u.reported.AlarmCount = len(alarms)
	})
}

// Req: U-01
func TestStatusHasAlarmsOfActiveRuntime(t *testing.T) {
	inPlant(t, func(t *testing.T, p *plant) {
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Running, "flow")
		p.lead()
		want := func(step string, names ...string) {
			t.Helper()
			time.Sleep(2 * alarmPause)
			unit := p.want("reactor", isa88.Running)
			var got []string
			for _, a := range unit.Status.Alarms {
				got = append(got, strings.TrimPrefix(a.Tag, "tank/"))
			}
			assert.Equal(t, names, got, step)
			assert.Equal(t, len(names), int(unit.Status.AlarmCount), step)
			// A new runtime continues the alarms.
			var continued []runtimeapi.Alarm
			p.runtimes.mu.Lock()
			text := p.runtimes.of("reactor").desired.Alarms
			p.runtimes.mu.Unlock()
			if text != "" {
				require.NoError(t, json.Unmarshal([]byte(text), &continued))
			}
			if assert.Len(t, continued, len(names), "%s: %s", step, text) {
				if len(names) > 0 {
					assert.Equal(t, alarm(names[0]), continued[0], step)
				}
			}
		}
		want("no alarm")
		p.raise("reactor", alarm("level"))
		want("one alarm", "level")
		p.raise("reactor", alarm("level"), alarm("pressure"))
		want("another alarm", "level", "pressure")

		p.runtimes.mu.Lock()
		p.runtimes.away["reactor"] = true
		p.runtimes.mu.Unlock()
		p.raise("reactor")
		want("silent runtime", "level", "pressure")
		p.runtimes.mu.Lock()
		p.runtimes.away["reactor"] = false
		p.runtimes.mu.Unlock()
		p.runtimes.set("reactor", func(u *fakeRuntime) { u.reported.AlarmsKnown = false })
		want("runtime that has just started", "level", "pressure")
		p.runtimes.set("reactor", func(u *fakeRuntime) {
			desired := u.desired
			desired.ActiveRuntime = "another"
			u.reported.Desired = &desired
			u.reported.AlarmsKnown = true
		})
		want("runtime that is not the active runtime", "level", "pressure")
		p.runtimes.set("reactor", func(u *fakeRuntime) { desired := u.desired; u.reported.Desired = &desired })
		want("all alarms ended")

		p.raise("reactor", alarm("level"))
		want("the first alarm again", "level")
		if got, want := p.events.WithReason(v1alpha1.ReasonAlarmBegan), []string{
			"Unit " + ns + "/reactor Warning AlarmBegan: tank/level above 80 bar: Close valve V7.",
			"Unit " + ns + "/reactor Warning AlarmBegan: tank/pressure above 80 bar: Close valve V7.",
		}; !slices.Equal(got, want) {
			t.Errorf("have Events\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

// slowStore is a client of a store that makes one write at a time.
type slowStore struct {
	physicalclient.PhysicalV1alpha1Interface
	free chan struct{}
}

// slowWrite is the duration of a write in a slowStore.
const slowWrite = 5 * time.Millisecond

func (s slowStore) Units(namespace string) physicalclient.UnitInterface {
	return slowUnits{s.PhysicalV1alpha1Interface.Units(namespace), s.free}
}

type slowUnits struct {
	physicalclient.UnitInterface
	free chan struct{}
}

func (s slowUnits) wait() {
	s.free <- struct{}{}
	time.Sleep(slowWrite)
	<-s.free
}

func (s slowUnits) UpdateStatus(ctx context.Context, unit *v1alpha1.Unit, options metav1.UpdateOptions) (*v1alpha1.Unit, error) {
	s.wait()
	return s.UnitInterface.UpdateStatus(ctx, unit, options)
}

func (s slowUnits) Patch(
	ctx context.Context, name string, kind types.PatchType, data []byte, options metav1.PatchOptions, subresources ...string,
) (*v1alpha1.Unit, error) {
	s.wait()
	return s.UnitInterface.Patch(ctx, name, kind, data, options, subresources...)
}

// Every Unit has 32 new alarms all the time.
//
// Req: P-16, I-08
func TestFloodOfAlarmsDelaysNoHold(t *testing.T) {
	const (
		units   = 300
		seconds = 20
	)
	inPlant(t, func(t *testing.T, p *plant) {
		p.client = slowStore{p.fake.PhysicalV1alpha1(), make(chan struct{}, 1)}
		p.module("shared", v1alpha1.ModuleOnline)
		p.module("flow", v1alpha1.ModuleOnline)
		p.unit("reactor", isa88.Running, "flow")
		name := func(i int) string { return fmt.Sprintf("unit-%d", i) }
		for i := range units {
			p.unit(name(i), isa88.Running, "shared")
		}
		p.lead()
		time.Sleep(time.Minute)

		var mu sync.Mutex
		stored := map[string]int{}
		var held time.Time
		p.mu.Lock()
		p.stored = func(u *v1alpha1.Unit) {
			mu.Lock()
			defer mu.Unlock()
			if u.Status.State == v1alpha1.UnitHolding && held.IsZero() {
				held = time.Now()
			}
			stored[u.Name]++
		}
		p.mu.Unlock()
		var failed time.Time
		for tick := range 4 * seconds {
			var alarms []runtimeapi.Alarm
			for j := range runtimeapi.MaxAlarms {
				alarms = append(alarms, alarm(fmt.Sprintf("t%d-%d", tick, j)))
			}
			for i := range units {
				p.raise(name(i), alarms...)
			}
			if tick == 2*seconds {
				failed = time.Now()
				p.module("flow", v1alpha1.ModuleFault)
			}
			time.Sleep(time.Second / 4)
		}
		synctest.Wait()

		mu.Lock()
		defer mu.Unlock()
		// The write in progress, and that of the hold.
		assert.False(t, held.IsZero())
		assert.LessOrEqual(t, held.Sub(failed), 2*slowWrite)
		writes := 0
		for i := range units {
			times := stored[name(i)]
			writes += times
			assert.NotZero(t, times, "%s: have no alarms", name(i))
			assert.LessOrEqual(t, times, seconds+1, name(i))
		}
		assert.LessOrEqual(t, writes, (seconds+1)*alarmWrites)
	})
}
