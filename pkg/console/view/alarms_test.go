package view

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

const (
	high   = physical.AlarmHigh
	medium = physical.AlarmMedium
	low    = physical.AlarmLow
)

// holds adds the hold of a Unit as a consequence.
func holds(unit string) func(*physical.Alarm) {
	return func(a *physical.Alarm) {
		suppresses("Unit/" + unit)(a)
		a.Status.Consequences[0].Source.Reason = isa18.ReasonHeld
	}
}

// outline returns alarms as NAME or NAME<GROUP.
func outline(all []*Alarm) string {
	return strings.Join(names(all, func(a *Alarm) string { return strings.TrimSuffix(a.Name+"<"+a.Group, "<") }), " ")
}

// Req: R-05, U-02
func TestAlarmsAreSortedAndGrouped(t *testing.T) {
	voltages := func(count int, edits ...func(*physical.Alarm)) []metav1.Object {
		var all []metav1.Object
		for i := range count {
			all = append(all, raised(fmt.Sprint("v", i), fmt.Sprintf("Unit/line-%d/meter-%d/voltage", i, i), medium, edits...))
		}
		return all
	}
	notSafe := because(physical.ReasonNotSafe)
	for name, test := range map[string]struct {
		objects []metav1.Object
		want    string
	}{
		"active, ended, shelved": {[]metav1.Object{
			raised("a", "Unit/a", high, shelved), raised("b", "Unit/b", high, returned), raised("c", "Unit/c", low),
			raised("d", "Unit/d", high, acknowledged), raised("e", "Unit/e", high),
		}, "d e c b a"},
		"ended and acknowledged": {[]metav1.Object{raised("a", "Unit/a", high, returned, acknowledged)}, ""},
		"unsafe, holds, others": {[]metav1.Object{
			raised("cooler", "Unit/a", high), raised("held", "Unit/b", high, because(isa18.ReasonHeld)),
			raised("pump", "IOModule/pump", high, holds("c")), raised("unsafe", "Unit/d", high, notSafe),
		}, "unsafe held pump cooler"},
		"many unsafe": {voltages(5, notSafe), "v0 v1 v2 v3 v4"},
		"few equal":   {voltages(4), "v0 v1 v2 v3"},
		"many equal":  {voltages(5), "v0 v1<v0 v2<v0 v3<v0 v4<v0"},
	} {
		assert.Equal(t, test.want, outline(alarmsOf(plantOf(test.objects...)).list), name)
	}
}

// Req: R-05
func TestNoAlarmHidesAnother(t *testing.T) {
	const count = 300
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		var objects []metav1.Object
		for i := range count {
			state := []func(*physical.Alarm){func(*physical.Alarm) {}, acknowledged, returned, shelved}[random.IntN(4)]
			objects = append(objects, raised(fmt.Sprint(i), fmt.Sprintf("Unit/%d/a/%d", i%7, i%3),
				[]physical.AlarmPriority{high, medium, low}[random.IntN(3)], state))
		}
		list := alarmsOf(plantOf(objects...)).list
		require.Len(t, list, count, "seed %d", seed)
		first := map[string]*Alarm{}
		for _, alarm := range list {
			if alarm.Group == "" && !alarm.shelved() {
				first[alarm.Name] = alarm
			}
		}
		for _, alarm := range list {
			if alarm.Group != "" {
				require.Contains(t, first, alarm.Group, "seed %d: %s is in no listed group", seed, alarm.Name)
				assert.LessOrEqual(t, first[alarm.Group].stage(), alarm.stage(), "seed %d: %s", seed, alarm.Name)
			}
		}
	}
}

// Req: R-05, U-02
func TestAlarmsAreShownWithTheirUnits(t *testing.T) {
	a := alarmsOf(plantOf(
		mixer("mixing"), wire("mixing", "pump"), mixer("drying"),
		raised("pump", "IOModule/pump", medium), raised("spare", "IOModule/spare", low), raised("aside", "IOModule/old", low, shelved),
		raised("node", "Controller/rack", medium, suppresses("Unit/drying")), raised("held", "Unit/drying", high),
		raised("deleted", "Unit/deleted", low, returned),
		raised("hot", "Unit/mixing/tank/t", low), raised("hotter", "Unit/mixing/tank/t", high),
		raised("full", "Unit/mixing/tank/level", high, shelved),
	))
	assert.Equal(t, "hotter pump hot full", outline(a.ofUnit["mixing"]))
	assert.Equal(t, "held node", outline(a.ofUnit["drying"]))
	assert.Equal(t, "spare deleted", outline(a.ofNoUnit))
	assert.Equal(t, []TagValue{{Name: "tank/t", Alarm: 1}, {Name: "tank/level"}},
		a.markTags("mixing", []TagValue{{Name: "tank/t"}, {Name: "tank/level"}}))
}

// Req: R-05, U-01
func TestButtonsOfAlarmsFollowPermissions(t *testing.T) {
	s := plantOf(raised("a", "Unit/a", high), raised("b", "Unit/b", high), raised("c", "Unit/c", high, acknowledged),
		raised("unsafe", "Unit/d", low, because(physical.ReasonNotSafe)))
	s.Permissions = access.Permissions{access.Acknowledge: {Names: []string{"a", "c"}}, access.Shelve: {Names: []string{"b", "unsafe"}}}
	assert.Equal(t, []string{"true false", "false true", "false false", "false false"},
		names(alarmsOf(s).list, func(a *Alarm) string { return fmt.Sprint(a.MayAcknowledge, a.MayShelve) }))
}

// Req: R-05
func TestOnlyNewUnacknowledgedAlarmsSound(t *testing.T) {
	again := func(a *physical.Alarm) { a.Status.OccurrenceID = "2" }
	hot := func(edits ...func(*physical.Alarm)) *physical.Alarm { return raised("hot", "Unit/a", high, edits...) }
	slow := raised("slow", "Unit/b", low)
	var n Annunciator
	for _, step := range []struct {
		name    string
		silence bool
		alarms  []metav1.Object
		// want has the sound, the counts, and the counts of what blinks.
		want string
	}{
		{"an alarm begins", false, []metav1.Object{hot()}, "1 [1 0 0] [1 0 0]"},
		{"another one begins during the click", true, []metav1.Object{hot(), slow}, "3 [1 0 1] [1 0 1]"},
		{"both are silenced", true, []metav1.Object{hot(), slow}, "0 [1 0 1] [1 0 1]"},
		{"one becomes more urgent", false, []metav1.Object{hot(), raised("slow", "Unit/b", medium)}, "2 [1 1 0] [1 1 0]"},
		{"it becomes less urgent", true, []metav1.Object{hot(), slow}, "0 [1 0 1] [1 0 1]"},
		{"one ends", false, []metav1.Object{hot(returned), slow}, "0 [0 0 1] [0 0 1]"},
		{"it begins again", false, []metav1.Object{hot(again)}, "1 [1 0 0] [1 0 0]"},
		{"it is shelved", true, []metav1.Object{hot(again, shelved)}, "0 [0 0 0] [0 0 0]"},
		{"the shelf expires", false, []metav1.Object{hot(again)}, "1 [1 0 0] [1 0 0]"},
		{"it is acknowledged", false, []metav1.Object{hot(again, acknowledged)}, "0 [1 0 0] [0 0 0]"},
	} {
		if step.silence {
			n.Silence()
		}
		have := n.Update(plantOf(step.alarms...))
		assert.Equal(t, step.want, fmt.Sprint(have.Sound, have.Active, have.Unacknowledged), step.name)
	}
}

// Req: U-02
func TestBannerPrefersUnacknowledgedAlarms(t *testing.T) {
	banner := func(all ...metav1.Object) *Alarm {
		return new(Annunciator).Update(plantOf(all...)).Banner
	}
	seen := raised("seen", "Unit/a", high, acknowledged)
	assert.Equal(t, "hot", banner(seen, raised("slow", "Unit/b", low), raised("hot", "Unit/c", medium)).Name)
	assert.Equal(t, "seen", banner(seen, raised("slow", "Unit/b", low, acknowledged)).Name)
	assert.Nil(t, banner(raised("ended", "Unit/a", high, returned), raised("shelved", "Unit/b", high, shelved)))
}

// Req: U-02
func TestBannerNamesHeldUnitsFirst(t *testing.T) {
	older := func(a *physical.Alarm) { a.Status.RaisedAt = plugintest.Ago(time.Hour) }
	s := plantOf(mixer("a"), mixer("b", heldByOperator), mixer("c"), mixer("d"), raised("cooler", "Unit/a", medium, older),
		raised("held", "Unit/c", medium, because(isa18.ReasonHeld)), raised("pump", "IOModule/pump", medium, holds("d")))
	assert.Equal(t, "held", new(Annunciator).Update(s).Banner.Name)
	assert.Equal(t, []string{"c", "d", "a", "b"},
		names(AbnormalUnitsOf(s, now).First, func(unit UnitSummary) string { return unit.Name }))
}

// Req: R-05
func TestSuppressedAlarmsAreListed(t *testing.T) {
	whileRunning := func(unit string) *physical.ControlModule {
		part := wire(unit, "flow", "level")
		part.Spec.Tags[0].Alarm = &physical.TagAlarm{When: physical.AlarmWhileRunning}
		part.Spec.Tags[1].Alarm = &physical.TagAlarm{}
		return part
	}
	s := plantOf(mixer("runs"), whileRunning("runs"), mixer("rests", plugintest.InState(physical.UnitIdle)), whileRunning("rests"),
		device("flow", "192.0.2.1:502", physical.ModuleOnline, ""),
		device("level", "192.0.2.2:502", physical.ModuleFault, "", plugintest.OutOfService))
	assert.Equal(t, []string{"level is out of service: New seal.", "rests is not Running. These limits do not apply: rests/flow."},
		names(suppressed(s, now), func(n Notice) string { return n.Subject + " " + n.What }))
}
