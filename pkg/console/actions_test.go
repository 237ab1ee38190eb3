package console

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// sessionFor returns a session that runs an action of the page, and stores the problem that the page gets.
func sessionFor(t *testing.T, request string, problem *string) *plugintest.Session {
	var action Action
	require.NoError(t, json.Unmarshal([]byte(request), &action))
	return plugintest.NewSession(plugintest.Root(func(env connection.Environment) []*cobra.Command {
		return []*cobra.Command{{Use: "act", RunE: func(cmd *cobra.Command, _ []string) error {
			target, err := env.Connect()
			require.NoError(t, err)
			if _, err := action.run(cmd.Context(), env, target); err != nil {
				*problem = explain(err)
			}
			return nil
		}}}
	}), plugintest.Mixer(plugintest.InState(physical.UnitIdle)))
}

// Req: E-06
func TestPageGetsLateResultOfStart(t *testing.T) {
	for outcome, want := range map[physical.CommandOutcome]string{
		physical.CommandDone:     "",
		physical.CommandRefused:  "START was not executed: Refused: tank/level is Bad.",
		physical.CommandAccepted: "The server has stored START, but has not executed it.",
	} {
		var problem string
		s := sessionFor(t, `{"command": {"unit": "mixer", "name": "START"}}`, &problem)
		s.AnswerUnits(plugintest.AnsweredWith(physical.CommandAccepted, physical.UnitIdle), nil, nil).ThenUnit(t)
		s.ThenUnit(t, func(u *physical.Unit) {
			u.Status.LastCommand = plugintest.Recorded(physical.CommandStart, outcome, "tank/level is Bad")
		})
		s.Run(t, "act").WantOK(t)
		assert.Equal(t, want, problem)
		assert.Len(t, s.Commands(), 1)
	}
}

// Req: E-07
func TestPageGetsRefusalOfWrite(t *testing.T) {
	resource := physical.Resource("units")
	cause := errors.New("pump/on belongs to the sequences")
	for _, refusal := range []error{apierrors.NewConflict(resource, "mixer", cause), apierrors.NewForbidden(resource, "mixer", cause)} {
		var problem string
		s := sessionFor(t, `{"write": {"unit": "mixer", "values": {"pump/on": "true"}}}`, &problem)
		s.AnswerUnits(nil, nil, refusal).Run(t, "act").WantOK(t)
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
	client := fake.NewSimpleClientset()
	client.PrependReactor("create", "alarms", func(action clienttesting.Action) (bool, runtime.Object, error) {
		create := action.(clienttesting.CreateActionImpl)
		spec := create.Object.(*physical.AlarmAcknowledgeRequest).Spec
		sent = append(sent, create.Name+" "+spec.OccurrenceID+" "+spec.Reason)
		return true, create.Object, answers[create.Name]
	})
	target := connection.Target{Client: client, Namespace: "site-a"}

	begunAgain, err := acknowledge(t.Context(), target, []Occurrence{{"again", "1"}, {"gone", "2"}, {"hot", "3"}}, "seen")
	require.NoError(t, err)
	assert.Equal(t, 1, begunAgain)
	assert.Equal(t, []string{"again 1 seen", "gone 2 seen", "hot 3 seen"}, sent)

	_, err = acknowledge(t.Context(), target, []Occurrence{{"secret", "4"}}, "")
	assert.True(t, apierrors.IsForbidden(err), err)
}
