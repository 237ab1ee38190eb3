package alarms

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/isa18"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

// newSession returns a session with an alarm in each state.
func newSession(more ...runtime.Object) *plugintest.Session {
	root := plugintest.Root(func(env connection.Environment) []*cobra.Command { return []*cobra.Command{NewCommand(env)} })
	return plugintest.NewSession(root, append(more,
		plugintest.TagAlarm("filler", "a/low", v1alpha1.AlarmLow, func(a *v1alpha1.Alarm) { a.Status.Details = "Level\x1b" }),
		plugintest.TagAlarm("mixer", "a/ended", v1alpha1.AlarmHigh, plugintest.AlarmEnded),
		plugintest.TagAlarm("mixer", "b/seen", v1alpha1.AlarmHigh, plugintest.AlarmAcknowledged),
		plugintest.TagAlarm("mixer", "c/new", v1alpha1.AlarmHigh),
		plugintest.TagAlarm("mixer", "d/shelved", v1alpha1.AlarmHigh, plugintest.AlarmShelved),
		plugintest.TagAlarm("mixer", "e/normal", v1alpha1.AlarmHigh, plugintest.AlarmAcknowledged, plugintest.AlarmEnded),
	)...)
}

func run(t *testing.T, s *plugintest.Session, args string) *plugintest.Session {
	t.Helper()
	return s.Run(t, strings.Fields("alarm "+args)...)
}

// edit changes a stored alarm.
func edit(t *testing.T, s *plugintest.Session, name string, change func(*v1alpha1.Alarm)) {
	resource := v1alpha1.SchemeGroupVersion.WithResource("alarms")
	stored, err := s.Client.Tracker().Get(resource, "site-a", name)
	require.NoError(t, err)
	change(stored.(*v1alpha1.Alarm))
	require.NoError(t, s.Client.Tracker().Update(resource, stored, "site-a"))
}

func beginAgain(alarm *v1alpha1.Alarm) {
	alarm.Status.OccurrenceID = "second"
	alarm.Status.Count++
}

// Req: R-05
func TestAlarmsAreListedMostUrgentFirst(t *testing.T) {
	s := run(t, newSession(), "list").WantOK(t)
	run(t, s, "list --shelved -o wide")
	run(t, s, "list filler -o name")
	run(t, s, "list -A -n other -o jsonpath={.items[*].metadata.name}")
	s.Run(t, "__complete", "alarm", "unshelve", "")
}

func TestHoldIsListedBeforeOtherAlarms(t *testing.T) {
	var all []v1alpha1.Alarm
	for _, reason := range []string{isa18.ReasonHeld, v1alpha1.ReasonNotSafe, v1alpha1.ReasonOutsideLimits} {
		all = append(all, v1alpha1.Alarm{Spec: v1alpha1.AlarmSpec{Reason: reason}})
		all[len(all)-1].Status = isa18.Begin(v1alpha1.AlarmStatus{}, "first", plugintest.Now().Add(time.Duration(len(all))*time.Second))
	}
	assert.Equal(t, []v1alpha1.Alarm{all[1], all[0], all[2]}, Select(all, ""))
}

// Req: R-07
func TestCauseIsListedWithItsConsequences(t *testing.T) {
	s := newSession(plugintest.TagAlarm("", "", v1alpha1.AlarmMedium, func(a *v1alpha1.Alarm) {
		a.Spec = v1alpha1.AlarmSpec{Kind: isa18.KindIOModule, Name: "plc", Reason: isa18.ReasonNotOnline}
		a.Status.Summary = "plc does not answer"
		a.Status.Instruction = "Check its cable."
		a.Status.Details = "Timeout after 3s."
		a.Status.ConsequenceCount = 21
		a.Status.Consequences = []v1alpha1.AlarmConsequence{
			{Source: v1alpha1.AlarmSpec{Kind: isa18.KindUnit, Name: "dryer"}, Summary: "Level has no value"},
		}
	}))
	run(t, s, "list dryer").WantOK(t)
	run(t, s, "list dryer -o wide").WantOK(t)
}

func TestWatchPrintsChanges(t *testing.T) {
	s := newSession()
	var failure error
	s.Client.PrependReactor("list", "alarms", func(clienttesting.Action) (bool, runtime.Object, error) {
		return failure != nil, nil, failure
	})
	s.Steps = []func(){
		func() { failure = io.ErrUnexpectedEOF },
		func() { failure = nil },
		func() { edit(t, s, "filler.a.low.high", beginAgain) },
		func() { edit(t, s, "mixer.c.new.high", plugintest.AlarmShelved) },
		func() { edit(t, s, "mixer.c.new.high", beginAgain) },
		func() { edit(t, s, "mixer.b.seen.high", plugintest.AlarmEnded) },
		func() { s.Interrupt() },
	}
	run(t, s, "list -w -o wide").WantOK(t)
}

// Req: R-05
func TestAcknowledgeSendsWhatItPrints(t *testing.T) {
	for args, want := range map[string][]string{
		"--all":                               {"mixer.c.new.high", "filler.a.low.high", "mixer.a.ended.high"},
		"--unit mixer":                        {"mixer.c.new.high", "mixer.a.ended.high"},
		"filler.a.low.high mixer.b.seen.high": {"mixer.b.seen.high", "filler.a.low.high"},
	} {
		t.Run(args, func(t *testing.T) {
			s := run(t, newSession(), "acknowledge --reason seen "+args).WantOK(t)
			var sent []string
			for _, write := range s.Writes() {
				create := write.(clienttesting.CreateActionImpl)
				sent = append(sent, create.Name)
				assert.Equal(t, "seen", create.Object.(*v1alpha1.AlarmAcknowledgeRequest).Spec.Reason)
			}
			assert.Equal(t, want, sent)
		})
	}
}

// Req: R-05
func TestAcknowledgeDoesNotSwallowALaterOccurrence(t *testing.T) {
	s := newSession()
	s.Client.PrependReactor("create", "alarms", func(clienttesting.Action) (bool, runtime.Object, error) {
		edit(t, s, "filler.a.low.high", beginAgain)
		return false, nil, nil
	})
	run(t, s, "acknowledge --all")
	assert.Equal(t, terminal.ExitUnfinished, s.Code)
	assert.NotContains(t, s.Out, "filler")
}

// Req: R-05
func TestShelveAndUnshelve(t *testing.T) {
	s := run(t, newSession(), "shelve filler.a.low.high --for 2h --reason repair").WantOK(t)
	run(t, s, "list filler --shelved -o wide")
	run(t, s, "unshelve alarm.physical.fieldplane.dev/filler.a.low.high").WantOK(t)
	run(t, s, "list filler -o wide")
}

func TestErrorsSayWhatToDo(t *testing.T) {
	for _, args := range []string{
		"list typo",
		"list typo -w",
		"list typo -o json",
		"list -w -o json",
		"acknowledge",
		"acknowledge a --all",
		"acknowledge mixer.c.new.high a",
		"shelve a --reason repair",
		"shelve a --for 2h",
		"unshelve",
		"unshelve tank/level",
		"report --since 1m",
		"report typo",
		"report typo -o json",
	} {
		run(t, newSession(), args).WantRefused(t)
	}
	run(t, newSession(), "unshelve gone")

	forbidden := apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("no"))
	run(t, newSession().Deny("alarms", forbidden), "list").WantRefused(t)
	for _, args := range []string{"acknowledge --all", "unshelve a"} {
		assert.Equal(t, terminal.ExitFailed, run(t, newSession().Fail("create", "alarms", forbidden), args).Code)
		assert.Equal(t, terminal.ExitUnfinished, run(t, newSession().Fail("create", "alarms", io.ErrUnexpectedEOF), args).Code)
	}
}

// Req: R-05
func TestReportCountsAlarmsOfTheJournal(t *testing.T) {
	j := &plugintest.Journal{}
	add := func(count int, subject, action string, age time.Duration) {
		for range count {
			j.Add(v1alpha1.JournalRecord{
				Type: v1alpha1.RecordAlarm, Action: action, Unit: "mixer", Subject: subject,
				OccurredAt: metav1.NewMicroTime(plugintest.Now().Add(-age)),
			})
		}
	}
	add(5, "c/old", v1alpha1.ActionBegan, 25*time.Hour)
	add(18, "a/level", v1alpha1.ActionBegan, 2*time.Hour)
	add(18, "a/level", v1alpha1.ActionEnded, 2*time.Hour)
	add(2, "b/speed", v1alpha1.ActionBegan, time.Hour)
	j.Add(v1alpha1.JournalRecord{Type: v1alpha1.RecordGap})
	// None of these count.
	j.Add(v1alpha1.JournalRecord{Type: v1alpha1.RecordAlarm, Action: v1alpha1.ActionBegan, Outcome: v1alpha1.ActionSuppressed},
		v1alpha1.JournalRecord{Type: v1alpha1.RecordAlarm, Action: v1alpha1.ActionSuppressed, CorrelationID: "late"},
		v1alpha1.JournalRecord{Type: v1alpha1.RecordAlarm, Action: v1alpha1.ActionBegan, CorrelationID: "late"})
	stale := plugintest.TagAlarm("mixer", "c/old", v1alpha1.AlarmLow, func(a *v1alpha1.Alarm) {
		a.Status = isa18.Begin(a.Status, "old", plugintest.Now().Add(-25*time.Hour))
	})
	run(t, newSession(stale).UseJournal(j), "report").WantOK(t)
}

// Req: R-05
func TestReportCountsSharedAlarmOnce(t *testing.T) {
	j := &plugintest.Journal{}
	for _, unit := range []string{"mixer", "packer"} {
		for _, action := range []string{v1alpha1.ActionBegan, v1alpha1.ActionActive} {
			for _, object := range []v1alpha1.RecordObject{{Kind: "IOModule", Name: "plc"}, {Kind: "Unit", Name: "mixer"}} {
				j.Add(v1alpha1.JournalRecord{
					Type: v1alpha1.RecordAlarm, Action: action, Unit: unit, Object: &object, Subject: "Failed", CorrelationID: "1",
				})
			}
		}
	}
	for _, unit := range []string{"", "packer"} {
		c := &reportCommand{unit: unit}
		c.Client = newSession().UseJournal(j).Client
		began, _, err := c.readBeginnings(t.Context(), plugintest.Now().Add(-time.Hour))
		require.NoError(t, err)
		once := []time.Time{plugintest.Now().Add(-time.Minute)}
		assert.Equal(t, map[string][]time.Time{"IOModule plc Failed": once, "mixer Failed": once}, began, unit)
	}
}
