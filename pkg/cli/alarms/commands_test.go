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
)

// newSession returns a session with an alarm in each state.
func newSession(more ...runtime.Object) *plugintest.Session {
	root := plugintest.Root(func(env connection.Environment) []*cobra.Command { return []*cobra.Command{NewCommand(env)} })
	return plugintest.NewSession(root, append(more,
		plugintest.TagAlarm("filler", "a/low", v1alpha1.AlarmLow, func(a *v1alpha1.Alarm) { a.Status.Description = "Level\x1b" }),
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
	plugintest.WantText(t, s.Out, `ALARM                PRIORITY   STATE            SINCE
mixer.c.new.high     High       Unacknowledged   5m
  c/new: above 80. Close valve V7.
mixer.b.seen.high    High       Acknowledged     5m
  b/seen: above 80. Close valve V7. Acknowledged by bob.
filler.a.low.high    Low        Unacknowledged   5m
  a/low (Level`+"\uFFFD"+`): above 80. Close valve V7.
mixer.a.ended.high   High       Returned         5m
  a/ended: above 80. Ended 60s ago.
`)
	assert.Equal(t, "Shelved alarms: 1. List them with --shelved.\n", s.ErrOut)
	assert.Contains(t, run(t, s, "list --shelved -o wide").Out, "Shelved by bob until 2026-11-29 13:00:00: loose sensor\n")
	assert.Equal(t, "alarm.physical.fieldplane.dev/filler.a.low.high\n", run(t, s, "list filler -o name").Out)
	assert.Contains(t, run(t, s, "list -A -n other -o json").Out, `"name": "mixer.c.new.high"`)
	assert.Contains(t, s.Run(t, "__complete", "alarm", "unshelve", "").Out, "mixer.d.shelved.high\td/shelved: above 80\n:")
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
	lines := strings.Split(run(t, s, "list -w -o wide").WantOK(t).Out, "\n")
	require.Len(t, lines, 1+4+3+1)
	assert.Regexp(t, `^filler.a.low.high +Low +Unacknowledged +5m6s +2 `, lines[5])
	assert.Regexp(t, `^mixer.c.new.high +High +Shelved `, lines[6])
	assert.Regexp(t, `^mixer.b.seen.high +High +Normal `, lines[7])
	plugintest.WantContains(t, s.ErrOut, "may be out of date", "Connected again.")
}

// Req: R-05
func TestAcknowledgeSendsWhatItPrints(t *testing.T) {
	for args, want := range map[string][]string{
		"--all":                               {"mixer.c.new.high", "filler.a.low.high", "mixer.a.ended.high"},
		"--unit mixer":                        {"mixer.c.new.high", "mixer.a.ended.high"},
		"filler.a.low.high mixer.b.seen.high": {"filler.a.low.high"},
	} {
		s := run(t, newSession(), "acknowledge --reason seen "+args).WantOK(t)
		var sent []string
		for _, write := range s.Writes() {
			create := write.(clienttesting.CreateActionImpl)
			sent = append(sent, create.Name)
			assert.Equal(t, "seen", create.Object.(*v1alpha1.AlarmAcknowledgeRequest).Spec.Reason)
			assert.Contains(t, s.Out, create.Name+" acknowledged: ")
		}
		assert.Equal(t, want, sent)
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
	assert.Contains(t, s.ErrOut, "have begun again, and are not acknowledged: filler.a.low.high\n")
	assert.NotContains(t, s.Out, "filler")
	assert.Contains(t, s.Out, "mixer.a.ended.high acknowledged")
}

// Req: R-05
func TestShelveAndUnshelve(t *testing.T) {
	s := run(t, newSession(), "shelve filler.a.low.high --for 2h --reason repair").WantOK(t)
	assert.Equal(t, "filler.a.low.high is shelved until 2026-11-29 14:00:00\n", s.Out)
	assert.Contains(t, run(t, s, "list filler --shelved -o wide").Out, "Shelved by alice until 2026-11-29 14:00:00: repair")
	run(t, s, "unshelve alarm.physical.fieldplane.dev/filler.a.low.high").WantOK(t)
	assert.Contains(t, run(t, s, "list filler -o wide").Out, "Acknowledged by alice")
}

func TestErrorsSayWhatToDo(t *testing.T) {
	for args, want := range map[string][2]string{
		"list typo":                      {"there is no Unit typo", "kubectl get units"},
		"list -w -o json":                {"cannot be used with -w", "journal"},
		"acknowledge":                    {"choose the alarms", "--all"},
		"acknowledge a --all":            {"choose the alarms", "--all"},
		"acknowledge mixer.c.new.high a": {`there is no alarm "a"`, "alarm list"},
		"shelve a --reason repair":       {"needs --for", "2h"},
		"shelve a --for 2h":              {"needs --reason", "next shift"},
		"unshelve":                       {"takes the name of one alarm", "alarm unshelve NAME"},
		"unshelve tank/level":            {"there is no alarm", "alarm list"},
		"report --since 1m":              {"less than 10 minutes", "24h"},
	} {
		run(t, newSession(), args).WantRefused(t, want[0], want[1])
	}
	assert.Contains(t, run(t, newSession(), "unshelve gone").ErrOut, `there is no alarm "gone"`)

	forbidden := apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("no"))
	run(t, newSession().Deny("alarms", forbidden), "list").WantRefused(t, "cannot read the alarms", "fieldplane-view")
	for _, args := range []string{"acknowledge --all", "unshelve a"} {
		for err, want := range map[error]int{forbidden: terminal.ExitFailed, io.ErrUnexpectedEOF: terminal.ExitUnfinished} {
			s := newSession()
			s.Client.PrependReactor("create", "alarms", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, err })
			assert.Equal(t, want, run(t, s, args).Code)
			assert.Equal(t, want == terminal.ExitFailed, strings.Contains(s.ErrOut, "fieldplane-unit-operator"))
		}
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
	stale := plugintest.TagAlarm("mixer", "c/old", v1alpha1.AlarmLow, func(a *v1alpha1.Alarm) {
		a.Status = isa18.Begin(a.Status, "old", plugintest.Now().Add(-25*time.Hour))
	})
	s := run(t, newSession(stale).UseJournal(j), "report").WantOK(t)
	plugintest.WantText(t, s.Out, `Alarms from 2026-11-28 12:00:00 to 2026-11-29 12:00:00

FIGURE                  VALUE   TARGET               ALARMS
Alarms                  20
Average in 10 minutes   0.14    about 1, at most 2
Most in 10 minutes      18      at most 10
Floods                  1
Time in floods          0.7 %   below 1 %
Chattering              1       0                    mixer a/level
Stale                   1       below 5              mixer.c.old.high

COUNT   SHARE   MOST FREQUENT ALARMS
18      90 %    mixer a/level
2       10 %    mixer b/speed
`)
	assert.Contains(t, s.ErrOut, "Gaps in the journal: 1.")
}
