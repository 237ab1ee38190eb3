package console

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/console/view"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// problemOf runs an action of the page, and returns the problem that the page gets.
func problemOf(t *testing.T, request string, server *fake.Clientset) string {
	var action Action
	require.NoError(t, json.Unmarshal([]byte(request), &action))
	if _, err := action.run(t.Context(), frontend.RealTimers(), frontend.Target{Client: server, Namespace: "site-a"}); err != nil {
		return snapshot.ExplainError(err)
	}
	return ""
}

// Req: E-06
func TestPageGetsLateResultOfStart(t *testing.T) {
	for outcome, want := range map[physical.CommandOutcome]string{
		physical.CommandDone:     "",
		physical.CommandRefused:  "START is refused: tank/level is Bad.",
		physical.CommandAccepted: "The server has stored the command, but has not executed it.",
	} {
		synctest.Test(t, func(t *testing.T) {
			var sent []string
			server := fake.NewSimpleClientset()
			server.PrependReactor("create", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
				sent = append(sent, action.(clienttesting.CreateAction).GetObject().(*physical.UnitCommand).Spec.ID)
				accepted := physical.UnitCommandStatus{Record: &physical.UnitCommandRecord{Outcome: physical.CommandAccepted}}
				return true, &physical.UnitCommand{Status: accepted}, nil
			})
			decidedAt := time.Now().Add(time.Second)
			server.PrependReactor("get", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
				unit := mixer("mixer")
				if time.Now().After(decidedAt) {
					unit.Status.LastCommand = &physical.UnitCommandRecord{
						ID: sent[0], Command: physical.CommandStart, Outcome: outcome, Message: "tank/level is Bad",
					}
				}
				return true, unit, nil
			})
			assert.Equal(t, want, problemOf(t, `{"command": {"unit": "mixer", "name": "START"}}`, server))
			assert.Len(t, sent, 1)
		})
	}
}

// Req: S-13
func TestRefusedHoldIsHarmlessOnlyAtRest(t *testing.T) {
	unsafe := []metav1.Condition{{Type: physical.ConditionSafeState, Status: metav1.ConditionFalse}}
	waiting := &physical.UnitCommandRecord{ID: "other", Outcome: physical.CommandAccepted}
	for name, test := range map[string]struct {
		status   physical.UnitStatus
		harmless bool
	}{
		"idle":            {physical.UnitStatus{State: physical.UnitIdle}, true},
		"complete":        {physical.UnitStatus{State: physical.UnitComplete}, true},
		"stopping":        {physical.UnitStatus{State: physical.UnitStopping}, true},
		"running":         {physical.UnitStatus{State: physical.UnitRunning}, false},
		"completing":      {physical.UnitStatus{State: physical.UnitCompleting}, false},
		"resetting":       {physical.UnitStatus{State: physical.UnitResetting}, false},
		"not safe":        {physical.UnitStatus{State: physical.UnitStopped, Conditions: unsafe}, false},
		"a command waits": {physical.UnitStatus{State: physical.UnitIdle, LastCommand: waiting}, false},
	} {
		server := fake.NewSimpleClientset(&physical.Unit{ObjectMeta: named("mixer"), Status: test.status})
		server.PrependReactor("create", "units", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, apierrors.NewConflict(physical.Resource("units"), "mixer", errors.New("HOLD is not allowed"))
		})
		err := execute(t.Context(), frontend.Command{
			Timers: frontend.RealTimers(), Target: frontend.Target{Client: server, Namespace: "site-a"}, Unit: "mixer",
			Spec: physical.UnitCommandSpec{Command: physical.CommandHold}, Timeout: frontend.CommandTimeout,
		})
		assert.Equal(t, "HOLD is not allowed.", snapshot.ExplainError(err), name)
		_, harmless := errors.AsType[harmlessRefusal](err)
		assert.Equal(t, test.harmless, harmless, name)
	}
}

// Req: E-10, E-11
func TestPageSendsParametersAndManualRun(t *testing.T) {
	var sent physical.UnitCommandSpec
	server := fake.NewSimpleClientset()
	server.PrependReactor("create", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		command := action.(clienttesting.CreateAction).GetObject().(*physical.UnitCommand)
		sent = command.Spec
		response, err := plugintest.Done(physical.UnitRunning)(command)
		return true, response, err
	})
	assert.Empty(t, problemOf(t, `{"command": {"unit": "mixer", "name": "START", "parameters": {"size": 40}}}`, server))
	assert.Equal(t, []physical.ParameterValue{{Name: "size", Value: 40}}, sent.Parameters)
	assert.False(t, sent.Manual)

	assert.Empty(t, problemOf(t, `{"command": {"unit": "mixer", "name": "START", "manual": true, "manualMinutes": 5}}`, server))
	assert.True(t, sent.Manual)
	assert.Equal(t, &metav1.Duration{Duration: 5 * time.Minute}, sent.ManualFor)
}

// Req: E-10
func TestTypedParametersReplaceTheirDefaults(t *testing.T) {
	unit := plugintest.Mixer(plugintest.WithSize)
	unit.Spec.Parameters[0].Description = "Batch size"
	unit.Spec.Parameters[0].Range.High = new(5000.0)
	for text, want := range map[string]string{
		" 40 ":  "",
		"1.000": "Nothing was sent: the value 1.000 for Batch size is ambiguous. Write 1000 or 1.0000.",
		"12,5":  "Nothing was sent: the value 12,5 for Batch size has a comma. Write a number such as 12.5 or 1250.",
		"9":     "Nothing was sent: Batch size must be from 10 to 5000 l.",
	} {
		var action Action
		request := `{"command": {"name": "START", "parameters": {"size": 60, "rate": 1.125}, "typed": {"size": "` + text + `"}}}`
		require.NoError(t, json.Unmarshal([]byte(request), &action))
		if err := action.readTyped(unit); want != "" {
			require.Error(t, err, text)
			assert.Equal(t, want, snapshot.ExplainError(err))
		} else {
			require.NoError(t, err)
			assert.Equal(t, map[string]float64{"size": 40, "rate": 1.125}, action.Command.Parameters)
		}
	}
}

func TestOnlyTypedWritesCanBeAmbiguous(t *testing.T) {
	server := fake.NewSimpleClientset(partOf("oven", tagOf("speed", "io")))
	(&plugintest.Session{Client: server}).HandleUnits(nil, &physical.UnitTags{}, nil)
	const write = `{"write": {"unit": "oven", "tag": "oven/speed", "value": "2.125"`
	assert.Contains(t, problemOf(t, write+`}}`, server), "Write 2125 or 2.1250.")
	assert.Empty(t, problemOf(t, write+`, "prefilled": true}}`, server))
}

func TestPageGetsRefusalOfWrite(t *testing.T) {
	resource := physical.Resource("units")
	cause := errors.New("pump/on belongs to the sequences")
	for _, refusal := range []error{apierrors.NewConflict(resource, "mixer", cause), apierrors.NewForbidden(resource, "mixer", cause)} {
		server := fake.NewSimpleClientset()
		server.PrependReactor("update", "units", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, refusal })
		problem := problemOf(t, `{"write": {"unit": "mixer", "tag": "pump/on", "value": "true"}}`, server)
		assert.Contains(t, problem, "/on belongs to the sequences")
	}
}

// Req: R-05
func TestAcknowledgementNamesWhatThePageHadShown(t *testing.T) {
	resource := physical.Resource("alarms")
	answers := map[string]error{
		"again":  apierrors.NewConflict(resource, "again", errors.New("it has begun again")),
		"gone":   apierrors.NewNotFound(resource, "gone"),
		"secret": apierrors.NewForbidden(resource, "secret", errors.New("no")),
	}
	var sent []string
	server := fake.NewSimpleClientset()
	server.PrependReactor("create", "alarms", func(action clienttesting.Action) (bool, runtime.Object, error) {
		create := action.(clienttesting.CreateActionImpl)
		spec := create.Object.(*physical.AlarmAcknowledgeRequest).Spec
		sent = append(sent, create.Name+" "+spec.OccurrenceID+" "+spec.Reason)
		return true, create.Object, answers[create.Name]
	})
	target := frontend.Target{Client: server, Namespace: "site-a"}

	shown := []view.Occurrence{{Name: "again", ID: "1"}, {Name: "gone", ID: "2"}, {Name: "hot", ID: "3"}}
	require.Error(t, acknowledge(t.Context(), target, shown, "seen"))
	assert.ElementsMatch(t, []string{"again 1 seen", "gone 2 seen", "hot 3 seen"}, sent)

	for _, test := range []struct {
		alarms, note string
		outcome      Outcome
		problem      string
	}{
		{"hot", "seen", OutcomeDone, "^$"},
		{"gone hot", "", OutcomeDone, "^$"},
		{"gone", "seen", OutcomeRefused, "^Your note is not recorded for 1 alarm .* normal.$"},
		{"gone hot", "seen", OutcomeFailed, "^Your note is not recorded for 1 alarm .* acknowledged 1 other alarm.$"},
		{"again", "", OutcomeRefused, "^Still unacknowledged: 1 alarm began again"},
		{"again gone", "seen", OutcomeRefused, "^Still unacknowledged.* Your note is not recorded"},
		{"secret gone", "", OutcomeRefused, "."},
		{"hot secret", "", OutcomeUnknown, "."},
	} {
		var seen []view.Occurrence
		for name := range strings.FieldsSeq(test.alarms) {
			seen = append(seen, view.Occurrence{Name: name})
		}
		reply := replyOf(&Action{}, nil, acknowledge(t.Context(), target, seen, test.note))
		assert.Equal(t, test.outcome, reply.Outcome, "%+v", test)
		assert.Regexp(t, test.problem, reply.Error, "%+v", test)
	}
}

// Req: F-08, U-03
func TestPageAddsOneFoundDevice(t *testing.T) {
	server := fake.NewSimpleClientset(&physical.DeviceScan{ObjectMeta: named("a"), Status: plugintest.Found()})
	found := func(device string) frontend.Addition {
		return frontend.Addition{Target: frontend.Target{Client: server, Namespace: "site-a"}, Scan: "a", Devices: []string{device}}
	}
	created := func() []string {
		list, err := server.PhysicalV1alpha1().IOModules("site-a").List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		names := []string{}
		for _, module := range list.Items {
			names = append(names, module.Name)
		}
		return names
	}
	manifest, err := deviceManifest(t.Context(), found("192.0.2.7:502/3"))
	require.NoError(t, err)
	assert.Equal(t, "IOModule modbus-192-0-2-7-3 is new.", manifest.Notes[0])
	text := manifest.Text
	assert.Contains(t, text, "kind: IOModule")
	assert.Contains(t, text, "unitID: 3")
	assert.NotContains(t, text, "status")
	assert.Empty(t, created())
	require.NoError(t, add(t.Context(), found("192.0.2.7:502/3")))
	assert.Error(t, add(t.Context(), found("192.0.2.70:502/1")), "a device with an IOModule was added")
	// The scan does not name the new IOModule yet.
	assert.ErrorContains(t, add(t.Context(), found("192.0.2.7:502/3")), "is IOModule modbus-192-0-2-7-3 already")
	_, err = deviceManifest(t.Context(), found("192.0.2.7:502/3"))
	assert.Error(t, err)
	assert.Equal(t, []string{"modbus-192-0-2-7-3"}, created())
}

// Req: A-13
func TestPageBeginsAndEndsOverrides(t *testing.T) {
	for request, want := range map[string]physical.OverrideRequestSpec{
		`"name": "mixing", "type": "Unlock", "subject": "bob", "reason": " limit ", "minutes": 15`: {
			Type: physical.OverrideUnlock, Subject: "bob", Reason: "limit", Duration: &metav1.Duration{Duration: 15 * time.Minute},
		},
		`"name": "pump", "type": "OutOfService", "minutes": 0`: {Type: physical.OverrideOutOfService, End: true},
	} {
		s := plugintest.NewSession(nil, mixer("mixing"), device("pump", physical.ModuleOnline))
		assert.Empty(t, problemOf(t, `{"timedOverride": {`+request+`}}`, s.Client))
		require.Len(t, s.Writes(), 1)
		assert.Equal(t, want, s.Writes()[0].(clienttesting.CreateAction).GetObject().(*physical.OverrideRequest).Spec)
	}
}
