package machines

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// Req: L-03
func TestConsentAcceptsExactlyWhatItShowed(t *testing.T) {
	const upgrade = v1alpha1.OperationUpgrade
	sites := []string{"site-a", "site-b"}
	outage := needing(v1alpha1.Consent{Namespaces: sites}, v1alpha1.ReasonHoldUnavailable)
	noDrain := needing(v1alpha1.Consent{AcceptQuorumLoss: true, SkipDrain: true}, v1alpha1.ReasonQuorumLoss, v1alpha1.ReasonDrainImpossible)
	onlyDrain := needing(v1alpha1.Consent{SkipDrain: true}, v1alpha1.ReasonDrainImpossible)
	queued := v1alpha1.Assessment{Blockers: []v1alpha1.Blocker{{Reason: v1alpha1.ReasonWaitingForLock}}, Warnings: plugintest.MovingUnit()}
	for _, test := range []struct {
		name    string
		kind    v1alpha1.OperationType
		effects v1alpha1.Assessment
		given   *v1alpha1.Consent
		flags   string
		sent    *v1alpha1.Consent
		text    string
	}{
		{"outage", upgrade, outage, nil, "--reason agreed", &v1alpha1.Consent{Namespaces: sites, Reason: "agreed"}, "no user can hold"},
		{"new namespace", upgrade, outage, &v1alpha1.Consent{Namespaces: sites[:1]}, "", &v1alpha1.Consent{Namespaces: sites}, "site-b"},
		{"drain without the flag", upgrade, noDrain, nil, "", &v1alpha1.Consent{AcceptQuorumLoss: true}, "still waits for the drain"},
		{"drain", upgrade, noDrain, nil, "--skip-drain", &v1alpha1.Consent{AcceptQuorumLoss: true, SkipDrain: true}, "without a drain"},
		{"reset", v1alpha1.OperationReset, onlyDrain, nil, "--skip-drain", &v1alpha1.Consent{SkipDrain: true}, "without a drain"},
		{"withdrawal", upgrade, outage, &v1alpha1.Consent{Namespaces: sites}, "--withdraw", &v1alpha1.Consent{}, "no longer has consent"},
		{"nothing to withdraw", upgrade, outage, nil, "--withdraw", nil, "Nothing to do"},
		{"given", upgrade, outage, &v1alpha1.Consent{Namespaces: sites, User: "ada"}, "", nil, "ada has given consent"},
		{"Units only move", upgrade, queued, nil, "", nil, "Nothing to do"},
	} {
		t.Run(test.name, func(t *testing.T) {
			machine := member(plugintest.InOperation(test.kind, v1alpha1.StepWaiting))
			machine.Status.Operation.Assessment = test.effects
			machine.Status.Operation.Accept(test.given)
			machine.Status.Operation.Consent = test.given
			s := newSession(machine)
			s.Input = "y\n"
			s.Run(t, strings.Fields("machine consent mixer-1 "+test.flags)...).WantOK(t)
			assert.Contains(t, s.Out, test.text)
			if test.sent == nil {
				assert.Empty(t, s.Writes())
				return
			}
			require.Equal(t, []string{"consent"}, stores(s))
			assert.Equal(t, v1alpha1.ConsentRequestSpec{OperationID: machine.Status.Operation.ID, Consent: *test.sent},
				s.Writes()[0].(clienttesting.CreateActionImpl).Object.(*v1alpha1.ConsentRequest).Spec)
		})
	}
}

// Req: L-03
func TestConsentRefuses(t *testing.T) {
	waits := func(edits ...func(*v1alpha1.MachineOperation)) *v1alpha1.TalosMachine {
		return member(plugintest.InOperation(v1alpha1.OperationUpgrade, v1alpha1.StepWaiting, edits...))
	}
	needed := waits(plugintest.NeededByUnit)
	undrainable := waits(func(o *v1alpha1.MachineOperation) {
		o.Assessment = needing(v1alpha1.Consent{SkipDrain: true}, v1alpha1.ReasonDrainImpossible)
	})
	for _, test := range []struct {
		machine           *v1alpha1.TalosMachine
		flags, what, todo string
	}{
		{member(), "--yes", "no upgrade, reboot or removal that waits", "cluster status plant"},
		{waits(), "--yes", "has not determined the effects", "again"},
		{needed, "", "the answer was not yes", "nothing was written"},
		{needed, "--yes --skip-drain", "no problem with the drain", "Remove --skip-drain"},
		{needed, "--withdraw --skip-drain", "cannot be used with", "only --withdraw"},
		{undrainable, "--yes", "cannot be drained", "add --skip-drain"},
	} {
		t.Run(test.what, func(t *testing.T) {
			newSession(test.machine).Run(t, strings.Fields("machine consent mixer-1 "+test.flags)...).WantRefused(t, test.what, test.todo)
		})
	}
	s := newSession(needed)
	s.Client.PrependReactor("create", "talosmachines", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(v1alpha1.Resource("talosmachines/consent"), plugintest.UUID, errors.New("no"))
	})
	s.Run(t, "machine", "consent", "mixer-1", "--yes")
	plugintest.WantContains(t, s.ErrOut, "the verb create on talosmachines/consent", "the verb override on units/command")
}
