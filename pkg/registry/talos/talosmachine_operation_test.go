package talos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/warning"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// storedID is the ID of the operation with which a test begins.
const storedID = "stored"

var dryRun = []string{metav1.DryRunAll}

// world has one stored machine, the result of its checks, and its Events.
type world struct {
	machine  *talos.TalosMachine
	effects  talos.RemovalRequestStatus
	checkErr error
	// silent means that the check of a reboot gets no response.
	silent bool
	// duringCheck, if set, runs between the check and the write.
	duringCheck func()
	admission   error
	events      []string
	ids         int
	// warnings are those of the last request.
	warnings []string
}

func (w *world) AddWarning(_, text string) { w.warnings = append(w.warnings, text) }

// running returns a running machine whose new configuration waits for a reboot.
func running(operation *talos.MachineOperation) *world {
	machine := inPhase(approvedBy("bo"), talos.MachineRunning, true)
	machine.Status.PendingConfigHash = "h2"
	machine.Status.Operation = operation.DeepCopy()
	return &world{machine: machine}
}

func inStep(kind talos.OperationType, step talos.OperationStep) *talos.MachineOperation {
	return &talos.MachineOperation{
		ID: storedID, Type: kind, Step: step, CreatedAt: earlier, RequestedBy: "bo", Consent: &talos.Consent{SkipDrain: true, User: "bo"},
	}
}

// eachOperation calls check for each type in each step.
func eachOperation(t *testing.T, check func(*testing.T, *talos.MachineOperation)) {
	for _, kind := range []talos.OperationType{"Configure", "Upgrade", "Reboot", "Reset", "Replace"} {
		for _, step := range []talos.OperationStep{
			"Waiting", "Checking", "Applying", "Installing", "Draining", "Rebooting", "Removing", "Erasing", "Failed",
		} {
			t.Run(fmt.Sprint(kind, " in ", step), func(t *testing.T) { check(t, inStep(kind, step)) })
		}
	}
}

func requestedNow(kind talos.OperationType) *talos.MachineOperation {
	requested := &talos.MachineOperation{
		ID: "id-1", Type: kind, Step: talos.StepWaiting, CreatedAt: metav1.NewTime(now), RequestedBy: "ada",
	}
	if kind == talos.OperationReboot {
		requested.Change = &talos.MachineChange{ConfigHash: "h2"}
	}
	return requested
}

func (w *world) Get(context.Context, string, *metav1.GetOptions) (runtime.Object, error) {
	return w.machine.DeepCopy(), nil
}

func (w *world) ChangeStatus(_ context.Context, _ string, dryRun []string, change func(runtime.Object) error) (runtime.Object, error) {
	changed := w.machine.DeepCopy()
	err := change(changed)
	if err == nil && len(dryRun) == 0 {
		w.machine = changed.DeepCopy()
	}
	return changed, err
}

func (w *world) CheckRemoval(ctx context.Context, _, _ string, _ talos.OperationType) (talos.RemovalRequestStatus, error) {
	if _, limited := ctx.Deadline(); !limited {
		return w.effects, errors.New("the check has no timeout")
	}
	if w.duringCheck != nil {
		w.duringCheck()
	}
	return w.effects, w.checkErr
}

func (w *world) CheckReboot(ctx context.Context, _, _ string) (talos.Assessment, error) {
	if w.duringCheck != nil {
		w.duringCheck()
	}
	if w.silent {
		<-ctx.Done()
		return talos.Assessment{}, ctx.Err()
	}
	return *w.effects.Assessment.DeepCopy(), w.checkErr
}

func (w *world) Events(string) corev1client.EventInterface { return eventSink{messages: &w.events} }

type eventSink struct {
	corev1client.EventInterface
	messages *[]string
}

func (s eventSink) Create(_ context.Context, event *corev1.Event, _ metav1.CreateOptions) (*corev1.Event, error) {
	*s.messages = append(*s.messages, event.Reason+": "+event.Message)
	return event, nil
}

func (w *world) operations() operations {
	return operations{status: w, checker: w, clock: noon, newID: w.newID, events: w}
}

func (w *world) newID() string {
	w.ids++
	return fmt.Sprint("id-", w.ids)
}

func (w *world) post(to rest.NamedCreater, body runtime.Object, dryRun []string) (runtime.Object, error) {
	admit := func(context.Context, runtime.Object) error { return w.admission }
	w.warnings = nil
	return to.Create(warning.WithWarningRecorder(as("ada", "create", ""), w), uuid, body, admit, &metav1.CreateOptions{DryRun: dryRun})
}

func (w *world) remove(kind talos.OperationType, confirm string, dryRun ...string) (runtime.Object, error) {
	removal := &Removal{operations: w.operations(), kind: kind}
	return w.post(removal, &talos.RemovalRequest{Spec: talos.RemovalRequestSpec{Confirm: confirm}}, dryRun)
}

func (w *world) consent(id string, consent talos.Consent, dryRun ...string) error {
	request := &talos.ConsentRequest{Spec: talos.ConsentRequestSpec{OperationID: id, Consent: consent}}
	_, err := w.post(&Consent{w.operations()}, request, dryRun)
	return err
}

func (w *world) reboot(spec talos.RebootRequestSpec) error {
	_, err := w.post(&Reboot{w.operations()}, &talos.RebootRequest{Spec: spec}, nil)
	return err
}

// Req: L-06, L-07
func TestRemovalReplacesOnlyWhatItMay(t *testing.T) {
	eachOperation(t, func(t *testing.T, previous *talos.MachineOperation) {
		for _, kind := range []talos.OperationType{talos.OperationReset, talos.OperationReplace} {
			w := running(previous)
			_, err := w.remove(kind, uuid)
			failed := previous.Step == talos.StepFailed
			switch {
			case previous.Type == kind && !failed:
				assert.NoError(t, err, kind)
				assert.Equal(t, previous, w.machine.Status.Operation, kind)
				assert.Empty(t, w.events, kind)
			case previous.Type != talos.OperationReplace || failed || previous.Step == talos.StepWaiting:
				assert.NoError(t, err, kind)
				assert.Equal(t, requestedNow(kind), w.machine.Status.Operation, kind)
				assert.Equal(t, []string{`RemovalRequested: user "ada" requests the operation ` + string(kind)}, w.events)
			default:
				assert.True(t, apierrors.IsConflict(err), "%s: %v", kind, err)
				assert.Equal(t, previous, w.machine.Status.Operation, kind)
			}
		}
	})
}

// Req: L-06, L-07
func TestRefusedRemovalChangesNothing(t *testing.T) {
	forbidden := apierrors.NewForbidden(corev1.Resource("pods"), "", errors.New("not for you"))
	for name, tc := range map[string]struct {
		prepare func(*world)
		confirm string
		matches func(error) bool
		text    string
	}{
		"no confirmation": {func(*world) {}, "", apierrors.IsInvalid, "spec.confirm"},
		"another name":    {func(*world) {}, "other", apierrors.IsInvalid, "spec.confirm"},
		"admission":       {func(w *world) { w.admission = forbidden }, uuid, apierrors.IsForbidden, "not for you"},
		"not approved":    {func(w *world) { w.machine.Spec.Approved = nil }, uuid, apierrors.IsConflict, "not approved"},
		"not configured":  {func(w *world) { w.machine.Status.Configuration = nil }, uuid, apierrors.IsConflict, "no configuration"},
		"being deleted":   {func(w *world) { w.machine.DeletionTimestamp = &earlier }, uuid, apierrors.IsConflict, "being deleted"},
		"failed check":    {func(w *world) { w.checkErr = forbidden }, uuid, apierrors.IsServiceUnavailable, "could not check"},
		"refusals": {
			func(w *world) { w.effects.Blockers = []talos.Blocker{{Message: "a Unit"}, {Message: "the quorum"}} },
			uuid, apierrors.IsConflict, "a Unit; the quorum",
		},
		"approval withdrawn during the check": {
			func(w *world) { w.duringCheck = func() { w.machine.Spec.Approved = nil } }, uuid, apierrors.IsConflict, "not approved",
		},
	} {
		for _, kind := range []talos.OperationType{talos.OperationReset, talos.OperationReplace} {
			w := running(nil)
			tc.prepare(w)
			_, err := w.remove(kind, tc.confirm)
			assert.True(t, tc.matches(err), "%s: %v", name, err)
			assert.ErrorContains(t, err, tc.text, name)
			assert.Nil(t, w.machine.Status.Operation, name)
			assert.Empty(t, w.events, name)
		}
	}
}

// Req: L-06
func TestDryRunOfRemovalOnlyShowsEffects(t *testing.T) {
	for _, blockers := range [][]talos.Blocker{nil, {{Message: "the quorum"}}} {
		w := running(nil)
		w.effects = talos.RemovalRequestStatus{Erased: []string{"STATE"}, Assessment: talos.Assessment{Blockers: blockers}}
		response, err := w.remove(talos.OperationReset, "", dryRun...)
		require.NoError(t, err)
		assert.Equal(t, w.effects, response.(*talos.RemovalRequest).Status)
		assert.Nil(t, w.machine.Status.Operation)
		assert.Empty(t, w.events)
	}
}

// Req: L-06
func TestRepeatedRemovalIsNotCheckedAgain(t *testing.T) {
	w := running(inStep(talos.OperationReset, talos.StepRemoving))
	w.effects.Blockers = []talos.Blocker{{Reason: talos.ReasonUnreachable}}
	_, err := w.remove(talos.OperationReset, uuid)
	assert.NoError(t, err)
}

// needsConsent returns an assessment with one overridable blocker.
func needsConsent(reason string) talos.Assessment {
	return talos.Assessment{Blockers: []talos.Blocker{{Reason: reason, Overridable: true}}, RequiredConsent: &talos.Consent{}}
}

// Req: A-12, L-06
func TestResetMayWaitForConsent(t *testing.T) {
	w := running(nil)
	w.effects.Assessment = needsConsent(talos.ReasonDrainImpossible)
	_, err := w.remove(talos.OperationReset, uuid)
	require.NoError(t, err)
	assert.Equal(t, requestedNow(talos.OperationReset), w.machine.Status.Operation)
}

// Req: A-12, L-09
func TestDryRunOfRebootReturnsItsBlockers(t *testing.T) {
	w := running(nil)
	w.effects.Assessment = needsConsent(talos.ReasonQuorumLoss)
	preview := func(accept bool) talos.Assessment {
		request := &talos.RebootRequest{Spec: talos.RebootRequestSpec{AcceptQuorumLoss: accept}}
		response, err := w.post(&Reboot{w.operations()}, request, dryRun)
		require.NoError(t, err)
		assert.Nil(t, w.machine.Status.Operation)
		return response.(*talos.RebootRequest).Status.Assessment
	}
	assert.Equal(t, w.effects.Assessment, preview(false))
	assert.Equal(t, talos.Assessment{Warnings: w.effects.Blockers, RequiredConsent: &talos.Consent{}}, preview(true))
	w.checkErr = errors.New("no bundle")
	require.Len(t, preview(false).Warnings, 1)
	assert.Equal(t, talos.ReasonRequestFailed, preview(false).Warnings[0].Reason)
}

// Afterwards, the machine may already be down.
//
// Req: A-12, L-09
func TestRebootIsCheckedBeforeItIsStored(t *testing.T) {
	w := running(nil)
	var stored []*talos.MachineOperation
	w.duringCheck = func() { stored = append(stored, w.machine.Status.Operation) }
	require.NoError(t, w.reboot(talos.RebootRequestSpec{}))
	assert.Equal(t, []*talos.MachineOperation{nil}, stored)
}

// Otherwise a client would see the old blockers until the controller has asked all machines.
//
// Req: A-12, L-03
func TestConsentChangesTheBlockersAtOnce(t *testing.T) {
	w := running(nil)
	require.NoError(t, w.reboot(talos.RebootRequestSpec{}))
	w.machine.Status.Operation.Assessment = needsConsent(talos.ReasonQuorumLoss)
	id := w.machine.Status.Operation.ID
	require.NoError(t, w.reboot(talos.RebootRequestSpec{AcceptQuorumLoss: true}))
	assert.Empty(t, w.machine.Status.Operation.Blockers)
	require.NoError(t, w.consent(id, talos.Consent{}))
	assert.Len(t, w.machine.Status.Operation.Blockers, 1)
	require.NoError(t, w.consent(id, talos.Consent{AcceptQuorumLoss: true}))
	assert.Empty(t, w.machine.Status.Operation.Blockers)
}

// Req: L-03
func TestConsentNeverFitsTheNextOperation(t *testing.T) {
	w := running(nil)
	require.NoError(t, w.reboot(talos.RebootRequestSpec{}))
	first := w.machine.Status.Operation.ID
	require.NoError(t, w.consent(first, talos.Consent{SkipDrain: true}))

	// The clock shows the same second.
	_, err := w.remove(talos.OperationReset, uuid)
	require.NoError(t, err)
	assert.NotEqual(t, first, w.machine.Status.Operation.ID)
	assert.ErrorContains(t, w.consent(first, talos.Consent{SkipDrain: true}), "another operation")
	assert.Nil(t, w.machine.Status.Operation.Consent)
}

// Req: L-03, L-06
func TestConsentByTypeAndStep(t *testing.T) {
	eachOperation(t, func(t *testing.T, operation *talos.MachineOperation) {
		for _, consent := range []talos.Consent{{Namespaces: []string{"site-a"}}, {AcceptQuorumLoss: true}, {SkipDrain: true}} {
			w := running(operation)
			err := w.consent(storedID, consent)
			want := operation.DeepCopy()
			early := slices.Contains([]talos.OperationStep{"Waiting", "Checking", "Installing", "Draining"}, operation.Step)
			if early && (!operation.Removes() || (operation.Type == "Reset" && consent.SkipDrain)) {
				assert.NoError(t, err, consent)
				want.Consent = consent.DeepCopy()
				want.Consent.User = "ada"
			} else {
				assert.True(t, apierrors.IsConflict(err), "%v: %v", consent, err)
			}
			assert.Equal(t, want, w.machine.Status.Operation, consent)
		}
	})
	assert.ErrorContains(t, running(nil).consent(storedID, talos.Consent{SkipDrain: true}), "no operation")
}

// Req: L-03
func TestConsentNamesTheAuthenticatedUser(t *testing.T) {
	w := running(inStep(talos.OperationUpgrade, talos.StepWaiting))
	consent := talos.Consent{Namespaces: []string{"a", "b"}, AcceptQuorumLoss: true, Reason: "night shift", User: "the manager"}
	require.NoError(t, w.consent(storedID, consent, dryRun...))
	assert.Equal(t, "bo", w.machine.Status.Operation.Consent.User, "dry run")
	require.NoError(t, w.consent(storedID, consent))
	assert.Equal(t, "ada", w.machine.Status.Operation.Consent.User)
	require.NoError(t, w.consent(storedID, talos.Consent{}))
	assert.Nil(t, w.machine.Status.Operation.Consent)
	golden.Record(t, strings.Join(w.events, "\n"))
}

// Req: L-03, A-04
func TestInvalidConsentIsRefusedBeforeAdmission(t *testing.T) {
	operation := inStep(talos.OperationUpgrade, talos.StepWaiting)
	w := running(operation)
	w.admission = errors.New("admission was asked")
	for text, consent := range map[string]talos.Consent{
		// For an empty namespace, admission would check that of the machine.
		"namespaces[0]: Invalid":   {Namespaces: []string{""}},
		"namespaces[1]: Duplicate": {Namespaces: []string{"a", "a"}},
		"namespaces: Too many":     {Namespaces: make([]string, 257)},
		"reason: Too long":         {Reason: strings.Repeat("x", 257)},
		"reason: Invalid":          {Reason: "a\nb"},
		"admission was asked":      {Namespaces: []string{"a"}},
	} {
		assert.ErrorContains(t, w.consent(storedID, consent), text)
	}
	assert.ErrorContains(t, w.consent("", talos.Consent{}), "spec.operationID: Required")
	assert.Equal(t, operation, w.machine.Status.Operation)
}

// Req: T-18a, L-03
func TestRebootReplacesOnlyWhatItMay(t *testing.T) {
	eachOperation(t, func(t *testing.T, previous *talos.MachineOperation) {
		for _, hash := range []string{"h1", "h2"} {
			previous.Change = &talos.MachineChange{ConfigHash: hash}
			w := running(previous)
			before := w.machine.DeepCopy()
			err := w.reboot(talos.RebootRequestSpec{})
			failed := previous.Step == talos.StepFailed
			upgrades := previous.Type == talos.OperationUpgrade && previous.Underway()
			switch {
			case previous.Type == talos.OperationReboot && hash == "h2" && !failed:
				assert.NoError(t, err)
				assert.Equal(t, before, w.machine)
			case failed || (!previous.Removes() && !upgrades):
				assert.NoError(t, err)
				assert.Equal(t, requestedNow(talos.OperationReboot), w.machine.Status.Operation)
			default:
				assert.True(t, apierrors.IsConflict(err), err)
				assert.Equal(t, before, w.machine)
			}
		}
	})
}

// Req: L-09, L-03
func TestRebootAddsQuorumLossToTheConsent(t *testing.T) {
	w := running(nil)
	require.NoError(t, w.reboot(talos.RebootRequestSpec{}))
	assert.Equal(t, requestedNow(talos.OperationReboot), w.machine.Status.Operation)
	for _, accept := range []bool{true, false} {
		require.NoError(t, w.reboot(talos.RebootRequestSpec{AcceptQuorumLoss: accept}))
		assert.Equal(t, &talos.Consent{AcceptQuorumLoss: true, User: "ada"}, w.machine.Status.Operation.Consent)
	}
	assert.Equal(t, []string{`ConsentChanged: user "ada" accepts for the operation Reboot: etcd loses its quorum`}, w.events)

	w.machine.Status.Operation.Consent = &talos.Consent{Namespaces: []string{"a"}, User: "ada"}
	require.NoError(t, w.reboot(talos.RebootRequestSpec{AcceptQuorumLoss: true}))
	assert.Equal(t, &talos.Consent{Namespaces: []string{"a"}, AcceptQuorumLoss: true, User: "ada"}, w.machine.Status.Operation.Consent)
}

// Req: L-03
func TestRebootCannotExtendConsentOfAnotherUser(t *testing.T) {
	w := running(nil)
	require.NoError(t, w.reboot(talos.RebootRequestSpec{}))
	w.machine.Status.Operation.Consent = &talos.Consent{Namespaces: []string{"a"}, User: "bo"}
	before := w.machine.DeepCopy()
	assert.ErrorContains(t, w.reboot(talos.RebootRequestSpec{AcceptQuorumLoss: true}), `user "bo"`)
	assert.Equal(t, before, w.machine)
}

// Req: L-06, T-13
func TestRequestsEndWithTheApproval(t *testing.T) {
	eachOperation(t, func(t *testing.T, operation *talos.MachineOperation) {
		stored := running(operation).machine
		withdrawn := stored.DeepCopy()
		withdrawn.Spec.Approved = new(false)
		recordApproval(t.Context(), noon, withdrawn, stored)
		var want *talos.MachineOperation
		if operation.Step != talos.StepWaiting {
			want = operation
		}
		assert.Equal(t, want, withdrawn.Status.Operation)

		// A new installation does not continue the operation of the previous one.
		withdrawn.Status.Conditions = []metav1.Condition{{Type: talos.ConditionBackInMaintenance, Status: metav1.ConditionTrue}}
		again := withdrawn.DeepCopy()
		again.Spec.Approved = new(true)
		recordApproval(withHash(t.Context()), noon, again, withdrawn)
		assert.Nil(t, again.Status.Operation)
	})
}
