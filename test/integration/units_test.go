package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// equipment is a Unit with a simulated device. Only the Unit's runtime opens connections.
type equipment struct {
	namespace string
}

// newEquipment creates the Unit mixer with the ControlModule drive and the IOModule tank. If online is true, it also
// creates a Controller, so that the IOModule becomes Online.
func newEquipment(t *testing.T, online bool) equipment {
	t.Helper()
	e := equipment{namespace: env.Namespace(t)}
	client := env.Admin(t).PhysicalV1alpha1()
	if online {
		_, err := client.Controllers(e.namespace).Create(t.Context(), &v1alpha1.Controller{
			ObjectMeta: metav1.ObjectMeta{Name: "sim"}, Spec: v1alpha1.ControllerSpec{Simulation: true},
		}, metav1.CreateOptions{})
		require.NoError(t, err)
	}
	_, err := client.IOModules(e.namespace).Create(t.Context(), &v1alpha1.IOModule{
		ObjectMeta: metav1.ObjectMeta{Name: "tank"},
		Spec: v1alpha1.IOModuleSpec{
			Protocol: v1alpha1.ProtocolSimulation, ControllerRef: &v1alpha1.ControllerReference{Name: "sim"},
			Channels: []v1alpha1.Channel{
				{Name: "speed", Address: "holding:0", DataType: v1alpha1.DataTypeFloat64, Access: v1alpha1.AccessReadWrite},
				{Name: "level", Address: "holding:4", DataType: v1alpha1.DataTypeFloat64, Access: v1alpha1.AccessRead},
			},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	_, err = client.Units(e.namespace).Create(t.Context(), &v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Name: "mixer"}},
		metav1.CreateOptions{})
	require.NoError(t, err)
	_, err = client.ControlModules(e.namespace).Create(t.Context(), &v1alpha1.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Name: "drive"},
		Spec: v1alpha1.ControlModuleSpec{UnitRef: v1alpha1.UnitReference{Name: "mixer"}, Tags: []v1alpha1.Tag{
			{
				Name:        "speed",
				IOModuleRef: v1alpha1.IOModuleReference{Name: "tank"},
				Address:     "holding:0",
				DataType:    v1alpha1.DataTypeFloat64,
				Access:      v1alpha1.AccessReadWrite,
				SafeValue:   new("0"),
			},
			{
				Name:        "level",
				IOModuleRef: v1alpha1.IOModuleReference{Name: "tank"},
				Address:     "holding:4",
				DataType:    v1alpha1.DataTypeFloat64,
				Access:      v1alpha1.AccessRead,
			},
		}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	return e
}

func (e equipment) unit(t testing.TB) *v1alpha1.Unit {
	t.Helper()
	unit, err := env.Admin(t).PhysicalV1alpha1().Units(e.namespace).Get(t.Context(), "mixer", metav1.GetOptions{})
	require.NoError(t, err)
	return unit
}

// command sends a command as the user. "" is the administrator.
func (e equipment) command(t testing.TB, user string, spec v1alpha1.UnitCommandSpec, dryRun ...string) (*v1alpha1.UnitCommand, error) {
	t.Helper()
	client := env.Admin(t)
	if user != "" {
		client = env.As(t, user)
	}
	units := client.PhysicalV1alpha1().Units(e.namespace)
	if dryRun != nil {
		return units.Command(t.Context(), "mixer", &v1alpha1.UnitCommand{Spec: spec}, metav1.CreateOptions{DryRun: dryRun})
	}
	return harness.Command(t.Context(), units, "mixer", spec)
}

// waitForState waits until the Unit is in the state.
func (e equipment) waitForState(t testing.TB, state v1alpha1.UnitState) {
	t.Helper()
	harness.Within(stepLimit).Until(t, func() string {
		if unit := e.unit(t); unit.Status.State != state {
			return fmt.Sprintf("the Unit is %s, and not %s: %s", unit.Status.State, state, toJSON(unit.Status))
		}
		return ""
	})
}

// run starts the Unit with override, regardless of its devices and its runtime.
func (e equipment) run(t testing.TB) {
	t.Helper()
	answer, err := e.command(t, "", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStart, Override: true, Reason: "a test"})
	require.NoError(t, err, "START")
	require.Equal(t, v1alpha1.CommandDone, answer.Status.Record.Outcome, "START")
	require.Equal(t, v1alpha1.UnitRunning, answer.Status.State, "START")
}

// waitForReferences waits until the server's caches contain the ControlModule.
func (e equipment) waitForReferences(t testing.TB) {
	t.Helper()
	env.MustKubectl(t, "", "wait", "controlmodules.physical.fieldplane.dev/drive", "-n", e.namespace, "--for=condition=ReferencesResolved",
		"--timeout=60s")
}

// waitForTags waits until the runtime serves the tags, the IOModule is Online, and the status of the Unit shows both.
func (e equipment) waitForTags(t testing.TB) {
	t.Helper()
	harness.Within(60*time.Second).Until(t, func() string {
		tags, err := env.Admin(t).PhysicalV1alpha1().Units(e.namespace).GetTags(t.Context(), "mixer", metav1.GetOptions{})
		switch {
		case err != nil:
			return err.Error()
		case len(tags.Items) != 2 || tags.Items[0].Quality != v1alpha1.QualityGood || tags.Items[1].Quality != v1alpha1.QualityGood:
			return toJSON(tags)
		}
		return ""
	})
	env.MustKubectl(t, "", "wait", "iomodules.physical.fieldplane.dev/tank", "-n", e.namespace, "--for=jsonpath={.status.state}=Online",
		"--timeout=60s")
	harness.GetUntil(t, stepLimit, "mixer", env.Admin(t).PhysicalV1alpha1().Units(e.namespace).Get, func(unit *v1alpha1.Unit) string {
		ready := areTrue(unit.Status.Conditions, v1alpha1.ConditionRuntimeReady) && len(unit.Status.Blockers) == 0
		return testkit.Unless(ready, "cannot start")
	})
}

// Req, P-16c
func TestCommandIsRecordedAndExecutedOnce(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	grant(t, e.namespace, "operator", rule("create,start", "units/command"))
	history := harness.RecordObject[*v1alpha1.Unit](t, "mixer", env.Admin(t).PhysicalV1alpha1().Units(e.namespace).Watch)

	// Without override, the IOModule prevents the start, and the error names it.
	_, err := e.command(t, "operator", v1alpha1.UnitCommandSpec{ID: "first", Command: v1alpha1.CommandStart})
	require.True(t, apierrors.IsConflict(err), "START: %v", err)
	assert.ErrorContains(t, err, "START is refused", "START")
	assert.ErrorContains(t, err, "tank", "START")
	assert.ErrorContains(t, err, "; next: ", "START")
	// The blockers of the Unit change while its runtime starts. Only the version with the refusal must have those of the command.
	refused := history.First(t, stepLimit, "the refusal", func(unit *v1alpha1.Unit) bool {
		return unit.Status.LastCommand != nil && unit.Status.LastCommand.Outcome == v1alpha1.CommandRefused
	}).Object.Status
	require.NotEmpty(t, refused.LastCommand.Blockers)
	assert.Equal(t, "tank", refused.LastCommand.Blockers[0].Object)
	assert.Equal(t, refused.LastCommand.Blockers, refused.Blockers)
	assert.True(t, apierrors.HasStatusCause(err, metav1.CauseType(refused.Blockers[0].Reason)), "START: %#v", err)
	// Repeating a refused command returns the same refusal without executing it. The advice follows the present state.
	_, again := e.command(t, "operator", v1alpha1.UnitCommandSpec{ID: "first", Command: v1alpha1.CommandStart})
	assert.True(t, apierrors.IsConflict(again), "START again: %v", again)
	refusal, _, _ := strings.Cut(err.Error(), "; next: ")
	assert.ErrorContains(t, again, refusal+"; next: ", "START again")
	// The administrator has all permissions, including override.
	e.run(t)
	version := e.unit(t).ResourceVersion

	// A dry run checks the command and writes nothing.
	before := e.unit(t).Status
	dry, err := e.command(t, "operator", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandHold}, metav1.DryRunAll)
	require.NoError(t, err)
	assert.Equal(t, v1alpha1.CommandAccepted, dry.Status.Record.Outcome)
	assert.NotEmpty(t, dry.Status.Record.ID)
	_, err = e.command(t, "operator", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandReset}, metav1.DryRunAll)
	assert.True(t, apierrors.IsConflict(err), "dry run of what is not allowed: %v", err)
	after := e.unit(t).Status
	assert.Equal(t, toJSON(before.LastCommand), toJSON(after.LastCommand))
	assert.Equal(t, before.State, after.State)

	// HOLD has no preconditions. The server ignores the actor, the outcome and the state in the request body.
	forged := `{"apiVersion":"physical.fieldplane.dev/v1alpha1","kind":"UnitCommand","metadata":{"name":"mixer","labels":{"a":"b"}},
		"spec":{"command":"HOLD","id":"m-1","reason":"Prüfung"},
		"status":{"state":"Aborted","record":{"id":"x","actor":"root","outcome":"Done","command":"ABORT"}}}`
	path := "/apis/physical.fieldplane.dev/v1alpha1/namespaces/" + e.namespace + "/units/mixer/command"
	var answer v1alpha1.UnitCommand
	// A busy server first responds only that it has accepted the command.
	harness.Within(stepLimit).For(t, "the outcome of HOLD", func() bool {
		output := env.MustKubectl(t, forged, "create", "--raw", path, "-f", "-", "--as=operator")
		require.NoError(t, json.Unmarshal([]byte(output), &answer), output)
		require.NotNil(t, answer.Status.Record, output)
		return answer.Status.Record.Outcome != v1alpha1.CommandAccepted
	})
	r := answer.Status.Record
	assert.Equal(t, "operator", r.Actor)
	assert.Equal(t, v1alpha1.CommandDone, r.Outcome)
	assert.Equal(t, "m-1", r.ID)
	assert.Equal(t, "Prüfung", r.Reason)
	holding := []v1alpha1.UnitState{v1alpha1.UnitHolding, v1alpha1.UnitHeld}
	assert.Contains(t, holding, answer.Status.State)
	assert.Empty(t, answer.Labels)
	unit := e.unit(t)
	assert.Contains(t, holding, unit.Status.State)
	assert.NotEqual(t, version, unit.ResourceVersion)
	assert.Nil(t, unit.Labels)
	// Repeating a command writes nothing. Another user cannot use the same ID.
	repeated, err := e.command(t, "operator", v1alpha1.UnitCommandSpec{ID: "m-1", Command: v1alpha1.CommandHold})
	require.NoError(t, err)
	assert.Equal(t, v1alpha1.CommandDone, repeated.Status.Record.Outcome)
	assert.Equal(t, "m-1", e.unit(t).Status.LastCommand.ID)
	assert.Len(t, e.unit(t).Status.RecentCommands, len(unit.Status.RecentCommands))
	_, err = e.command(t, "", v1alpha1.UnitCommandSpec{ID: "m-1", Command: v1alpha1.CommandHold})
	require.True(t, apierrors.IsConflict(err), "the id of another's: %v", err)
	assert.ErrorContains(t, err, "operator", "the id of another's")
	_, err = e.command(t, "operator", v1alpha1.UnitCommandSpec{ID: "m-1", Command: v1alpha1.CommandStop})
	assert.True(t, apierrors.IsConflict(err), "the id of another command: %v", err)

	hold := e.unit(t).Status.Hold
	require.NotNil(t, hold, "held")
	assert.Equal(t, v1alpha1.UnitRunning, hold.PreviousState, "held")
	require.NotEmpty(t, hold.Causes, "held")
	assert.Equal(t, "operator", hold.Causes[0].Object, "held")
}

// Req. What comes of a request that is wrong, by every way to make one.
func TestInvalidCommandChangesNothing(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	client := env.Admin(t).PhysicalV1alpha1().RESTClient()
	path := "/apis/physical.fieldplane.dev/v1alpha1/namespaces/" + e.namespace + "/units/"
	body := func(spec fields) fields {
		return fields{"apiVersion": "physical.fieldplane.dev/v1alpha1", "kind": "UnitCommand", "spec": spec}
	}
	named := body(fields{"command": "START"})
	named["metadata"] = fields{"name": "press"}
	elsewhere := body(fields{"command": "START"})
	elsewhere["metadata"] = fields{"namespace": "default"}
	for name, tc := range map[string]struct {
		unit string
		body any
		code int
		text string
	}{
		"another Unit's name": {"mixer", named, http.StatusBadRequest, "press"},
		"another namespace":   {"mixer", elsewhere, http.StatusBadRequest, "namespace"},
		"no such Unit":        {"nobody", body(fields{"command": "START"}), http.StatusNotFound, "nobody"},
		"no command":          {"mixer", body(fields{}), http.StatusUnprocessableEntity, "spec.command: Required"},
		"an unknown command": {
			"mixer", body(fields{"command": "start"}), http.StatusUnprocessableEntity, `supported values: "START"`,
		},
		"an id of a megabyte": {"mixer", body(fields{"command": "START", "id": strings.Repeat("x", 1<<20)}),
			http.StatusUnprocessableEntity, "spec.id: Too long"},
		"a body of four megabytes": {
			"mixer", body(fields{"command": "START", "reason": strings.Repeat("x", 4<<20)}), http.StatusRequestEntityTooLarge, "too large",
		},
		"override without reason": {
			"mixer", body(fields{"command": "START", "override": true}), http.StatusUnprocessableEntity, "spec.reason: Required",
		},
		"override of HOLD": {"mixer", body(fields{"command": "HOLD", "override": true, "reason": "x"}),
			http.StatusUnprocessableEntity, "spec.override: Forbidden"},
		"control characters": {
			"mixer", body(fields{"command": "START", "reason": "\x1b]0;x\a"}), http.StatusUnprocessableEntity, "spec.reason",
		},
		"a Unit":                      {"mixer", kindOf("Unit").object(e.namespace, "mixer").Object, http.StatusBadRequest, "Unit"},
		"what is no JSON":             {"mixer", "{", http.StatusBadRequest, ""},
		"an override of another type": {"mixer", body(fields{"command": "START", "override": "yes"}), http.StatusBadRequest, "override"},
		"HOLD of what is idle": {"mixer", body(fields{"command": "HOLD"}), http.StatusConflict,
			"HOLD is not allowed in state Idle; send STOP to stop the equipment"},
	} {
		text, ok := tc.body.(string)
		if !ok {
			text = toJSON(tc.body)
		}
		result := client.Post().AbsPath(path+tc.unit+"/command").SetHeader("Content-Type", "application/json").Body([]byte(text)).
			Do(t.Context())
		var code int
		result.StatusCode(&code)
		err := result.Error()
		assert.Equal(t, tc.code, code, name)
		require.ErrorContains(t, err, tc.text, name)
		assert.LessOrEqual(t, len(err.Error()), 4096, name)
	}
	for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodPatch, http.MethodDelete} {
		result := client.Verb(method).AbsPath(path+"mixer/command").SetHeader("Content-Type", string(types.MergePatchType)).Body(
			[]byte(toJSON(body(fields{"command": "START"})))).Do(t.Context())
		err := result.Error()
		assert.True(t, apierrors.IsMethodNotSupported(err), "%s: %v", method, err)
	}
	unit := e.unit(t)
	require.Nil(t, unit.Status.LastCommand)
	assert.Equal(t, v1alpha1.UnitIdle, unit.Status.State)
}

// Req, P-16a, P-16c
func TestPermissionsForCommandsAndOverride(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	for user, tc := range map[string]struct {
		verbs, resources         string
		names                    []string
		stops, starts, overrides bool
	}{
		"writes units":           {"*", "units", nil, false, false, false},
		"writes their status":    {"*", "units/status", nil, false, false, false},
		"stops":                  {"create", "units/command", nil, true, false, false},
		"stops and overrides":    {"create,override", "units/command", nil, true, false, false},
		"starts":                 {"create,start", "units/command", nil, true, true, false},
		"starts this one":        {"create,start", "units/command", []string{"mixer"}, true, true, false},
		"commands another one":   {"create,start,override", "units/command", []string{"press"}, false, false, false},
		"sends no commands":      {"start,override", "units/command", nil, false, false, false},
		"starts and overrides":   {"create,start,override", "units/command", nil, true, true, true},
		"overrides this one":     {"create,start,override", "units/command", []string{"mixer"}, true, true, true},
		"has the verbs on units": {"create,start,override", "units", nil, false, false, false},
	} {
		user += "." + e.namespace
		grant(t, e.namespace, user, rule(tc.verbs, tc.resources, tc.names...))
		_, err := e.command(t, user, v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStop}, metav1.DryRunAll)
		assert.Equal(t, err == nil, tc.stops, user)
		if err != nil {
			assert.True(t, apierrors.IsForbidden(err), "%s: %v", user, err)
		}
		for _, command := range []v1alpha1.UnitCommandName{v1alpha1.CommandStart, v1alpha1.CommandRestart, v1alpha1.CommandReset} {
			_, err = e.command(t, user, v1alpha1.UnitCommandSpec{Command: command}, metav1.DryRunAll)
			assert.Equal(t, tc.starts, !apierrors.IsForbidden(err), "%s, %s: %v", user, command, err)
		}
		_, err = e.command(t, user, v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStart, Override: true, Reason: "x"}, metav1.DryRunAll)
		assert.Equal(t, err == nil, tc.overrides, "%s, with override", user)
		if err != nil {
			assert.True(t, apierrors.IsForbidden(err), "%s, with override: %v", user, err)
		}
		if tc.starts && !tc.overrides {
			assert.ErrorContains(t, err, `needs the verb "override" on resource "units/command"`, "%s, with override", user)
		}
	}
	// Revoking the right takes effect at the next request, because override is not cached.
	user := "revoked." + e.namespace
	grant(t, e.namespace, user, rule("create,start", "units/command"))
	revoke := grant(t, e.namespace, user, rule("override", "units/command"))
	_, err := e.command(t, user, v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStart, Override: true, Reason: "x"}, metav1.DryRunAll)
	assert.NoError(t, err)
	revoke()
	_, err = e.command(t, user, v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStart, Override: true, Reason: "x"}, metav1.DryRunAll)
	assert.True(t, apierrors.IsForbidden(err), "revoked: %v", err)
}

// Req: A-06, P-16c. Of many commands of one instant each is judged after the one before.
func TestConcurrentCommandsAreExecutedInSequence(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	e.run(t)
	var all sync.WaitGroup
	outcomes := make(chan error, 20)
	for i := range 20 {
		all.Go(func() {
			// Each ID is sent twice.
			_, err := e.command(t, "", v1alpha1.UnitCommandSpec{ID: fmt.Sprint("hold-", i/2), Command: v1alpha1.CommandHold})
			outcomes <- err
		})
	}
	all.Wait()
	close(outcomes)
	for err := range outcomes {
		if err != nil && !apierrors.IsConflict(err) {
			t.Errorf("HOLD: %v", err)
		}
	}
	unit := e.unit(t)
	ids := []string{unit.Status.LastCommand.ID}
	for _, record := range unit.Status.RecentCommands {
		ids = append(ids, record.ID)
	}
	slices.Sort(ids)
	assert.Len(t, slices.Compact(ids), 1+len(unit.Status.RecentCommands))
	assert.NotNil(t, unit.Status.Hold)
}

// Req: A-05. The status of a Unit that runs is what it was after every write of a user to the main resource.
func TestWritesToUnitKeepItsStatus(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	e.run(t)
	k := kindOf("Unit")
	client := objects(t, k, e.namespace)
	change := fields{
		"metadata": fields{"labels": fields{"touched": "yes"}},
		"status":   fields{"state": "Idle", "lastCommand": nil, "hold": fields{"episode": "forged"}},
	}
	for _, write := range writes() {
		stored := get(t, k, e.namespace, "mixer")
		_, err := write.do(t, client, stored, change, false)
		assert.NoError(t, err, write.name)
		unit := e.unit(t)
		assert.Equal(t, v1alpha1.UnitRunning, unit.Status.State, write.name)
		assert.NotNil(t, unit.Status.LastCommand, write.name)
		assert.Nil(t, unit.Status.Hold, write.name)
		_, err = write.do(t, client, stored, change, false, "status")
		assert.True(t, apierrors.IsForbidden(err), "%s to status: %v", write.name, err)
	}
	for _, entry := range get(t, k, e.namespace, "mixer").GetManagedFields() {
		if entry.Manager == matrixManager {
			assert.NotContains(t, string(entry.FieldsV1.GetRawBytes()), "f:status", "%s owns status", matrixManager)
		}
	}
}

// Req, P-15, P-16b, R-01
func TestTagsCanBeReadWatchedAndWritten(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, true)
	e.waitForTags(t)
	units := env.Admin(t).PhysicalV1alpha1().Units(e.namespace)

	output := env.MustKubectl(t, "", "get", "units.physical.fieldplane.dev", "mixer", "-n", e.namespace, "--subresource=tags")
	header, rows, _ := strings.Cut(output, "\n")
	assert.Equal(t, "CONTROLMODULE TAG VALUE ENG UNIT QUALITY TIME", strings.Join(strings.Fields(header), " "))
	assert.Contains(t, rows, "Good")
	assert.Equal(t, 3, strings.Count(output, "\n"))
	wide := env.MustKubectl(t, "", "get", "units.physical.fieldplane.dev", "mixer", "-n", e.namespace, "--subresource=tags", "-o", "wide")
	header, _, _ = strings.Cut(wide, "\n")
	assert.Equal(t, "CONTROLMODULE TAG VALUE ENG UNIT QUALITY TIME REASON IOMODULE ADDRESS ACCESS MESSAGE",
		strings.Join(strings.Fields(header), " "),
		"kubectl -o wide shows\n%s", wide)
	tags, err := units.GetTags(t.Context(), "mixer", metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, "mixer", tags.Name)
	require.NotEmpty(t, tags.UID)
	require.Equal(t, "drive/level", tags.Items[0].Tag)
	require.Equal(t, "drive/speed", tags.Items[1].Tag)
	require.NotNil(t, tags.Items[1].SourceTimestamp)
	require.Equal(t, "tank", tags.Items[1].IOModule)

	page, err := units.ListTags(t.Context(), "mixer", v1alpha1.TagListOptions{Limit: 1})
	require.NoError(t, err)
	page, err = units.ListTags(t.Context(), "mixer", v1alpha1.TagListOptions{Limit: 1, Continue: page.Continue})
	require.NoError(t, err)
	require.Len(t, page.Items, 1)
	assert.Equal(t, "drive/speed", page.Items[0].Tag)
	assert.Empty(t, page.Continue)

	selected, err := units.WatchTags(t.Context(), "mixer", metav1.ListOptions{}, "*/speed")
	require.NoError(t, err)
	defer selected.Stop()
	first := nextEvent(t, selected).Object.(*v1alpha1.UnitTags)
	require.Len(t, first.Items, 1)
	assert.Equal(t, "drive/speed", first.Items[0].Tag)
	assert.NotNil(t, first.ObservedAt)

	write := func(value, reason string) error {
		_, err := units.WriteTags(t.Context(), "mixer", &v1alpha1.UnitTags{
			ObjectMeta: metav1.ObjectMeta{Name: "mixer"}, Reason: reason,
			Writes: []v1alpha1.TagWrite{{Tag: "drive/speed", Value: value}},
		}, metav1.UpdateOptions{})
		return err
	}
	err = write("7.5", "")
	require.True(t, apierrors.IsConflict(err), "a write to an idle Unit: %v", err)
	assert.ErrorContains(t, err, "only be written in state Running", "a write to an idle Unit")
	_, err = e.command(t, "", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStart})
	require.NoError(t, err)
	watcher, err := env.Admin(t).PhysicalV1alpha1().Units(e.namespace).WatchTags(t.Context(), "mixer",
		metav1.ListOptions{AllowWatchBookmarks: true})
	require.NoError(t, err)
	defer watcher.Stop()
	event := nextEvent(t, watcher)
	assert.Equal(t, watch.Added, event.Type)
	assert.Len(t, event.Object.(*v1alpha1.UnitTags).Items, 2)
	// The runtime receives the new state shortly after it is stored.
	harness.Within(20*time.Second).Until(t, func() string {
		if err := write("7.5", "trial"); err != nil {
			return err.Error()
		}
		return ""
	})
	record := e.unit(t).Status.Writes[0]
	assert.Equal(t, "drive/speed", record.Tag)
	assert.Equal(t, "7.5", record.Value)
	assert.Equal(t, v1alpha1.WriteDone, record.Outcome)
	assert.NotNil(t, record.RequestedAt)
	for shown := false; !shown; {
		event := nextEvent(t, watcher)
		if event.Type != watch.Modified && event.Type != watch.Bookmark {
			t.Fatalf("the watch shows %s %s", event.Type, toJSON(event.Object))
		}
		for _, tag := range event.Object.(*v1alpha1.UnitTags).Items {
			shown = shown || (tag.Tag == "drive/speed" && tag.Value != nil && *tag.Value == "7.5")
		}
	}

	// After HOLD, users cannot write tags, and the outputs have their safe values.
	_, err = e.command(t, "", v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandHold})
	require.NoError(t, err)
	err = write("9", "")
	assert.True(t, apierrors.IsConflict(err), "a write to a Unit that is held: %v", err)
	e.waitForState(t, v1alpha1.UnitHeld)
	harness.Within(20*time.Second).Until(t, func() string {
		tags, err := units.GetTags(t.Context(), "mixer", metav1.GetOptions{})
		if err != nil || *tags.Items[1].Value != "0" {
			return fmt.Sprintf("%s, %v", toJSON(tags), err)
		}
		return ""
	})
}

// Req: P-15. The values of a failed runtime may be outdated, and the watch reports that.
func TestTagWatchEndsWithItsRuntime(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, true)
	e.waitForTags(t)
	units := env.Admin(t).PhysicalV1alpha1().Units(e.namespace)
	follow := func() (watch.Interface, error) {
		return units.WatchTags(t.Context(), "mixer", metav1.ListOptions{AllowWatchBookmarks: true})
	}
	watcher, err := follow()
	require.NoError(t, err)
	defer watcher.Stop()
	require.Equal(t, watch.Added, nextEvent(t, watcher).Type)
	now := int64(0)
	err = env.Host().CoreV1().Pods(e.namespace).Delete(t.Context(), e.unit(t).Status.RuntimePodName,
		metav1.DeleteOptions{GracePeriodSeconds: &now})
	require.NoError(t, err)
	deleted := time.Now()
	for ended := false; !ended; {
		event := nextEvent(t, watcher)
		switch event.Type {
		case watch.Modified, watch.Bookmark:
		case watch.Error:
			status, ok := event.Object.(*metav1.Status)
			require.True(t, ok)
			assert.EqualValues(t, http.StatusServiceUnavailable, status.Code)
			assert.Contains(t, status.Message, "mixer")
			ended = true
		default:
			t.Fatalf("the watch shows %q %s", event.Type, toJSON(event.Object))
		}
		require.LessOrEqual(t, time.Since(deleted), time.Minute, "it goes on without a runtime")
	}
	harness.Within(60*time.Second).Until(t, func() string {
		again, err := follow()
		if err != nil {
			return err.Error()
		}
		defer again.Stop()
		if event := nextEvent(t, again); event.Type != watch.Added || len(event.Object.(*v1alpha1.UnitTags).Items) != 2 {
			return fmt.Sprintf("%s %s", event.Type, toJSON(event.Object))
		}
		return ""
	})
}

// Req, P-15
func TestPermissionsForTags(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	for user, tc := range map[string]struct {
		verbs, resources   string
		names              []string
		get, follow, write bool
	}{
		"everything of units":  {"*", "units,units/status", nil, false, false, false},
		"reads":                {"get", "units/tags", nil, true, false, false},
		"lists":                {"list", "units/tags", nil, false, false, false},
		"follows":              {"watch", "units/tags", nil, false, true, false},
		"writes":               {"update", "units/tags", nil, false, false, true},
		"patches":              {"patch,create,delete", "units/tags", nil, false, false, false},
		"all, of this Unit":    {"get,watch,update", "units/tags", []string{"mixer"}, true, true, true},
		"all, of another Unit": {"get,watch,update", "units/tags", []string{"press"}, false, false, false},
	} {
		t.Run(user, func(t *testing.T) {
			t.Parallel()
			user := strings.NewReplacer(" ", "-", ",", "").Replace(user) + "." + e.namespace
			grant(t, e.namespace, user, rule(tc.verbs, tc.resources, tc.names...))
			client := env.As(t, user).PhysicalV1alpha1()
			_, got := client.Units(e.namespace).GetTags(t.Context(), "mixer", metav1.GetOptions{})
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			watcher, followed := client.Units(e.namespace).WatchTags(ctx, "mixer", metav1.ListOptions{AllowWatchBookmarks: true})
			if followed == nil {
				watcher.Stop()
			}
			_, written := client.Units(e.namespace).WriteTags(t.Context(), "mixer", &v1alpha1.UnitTags{
				ObjectMeta: metav1.ObjectMeta{Name: "mixer"},
				Writes:     []v1alpha1.TagWrite{{Tag: "drive/speed", Value: "1"}},
			}, metav1.UpdateOptions{})
			// Allowed users get another error than Forbidden.
			for what, have := range map[string]struct {
				err error
				may bool
			}{"get": {got, tc.get}, "watch": {followed, tc.follow}, "update": {written, tc.write}} {
				assert.NotEqual(t, have.may, apierrors.IsForbidden(have.err), "%s: %v", what, have.err)
			}
		})
	}
}

// Req, P-15. Requests that are wrong, on every way there is to tags.
func TestInvalidTagRequestIsRefused(t *testing.T) {
	t.Parallel()
	e := newEquipment(t, false)
	client := env.Admin(t).PhysicalV1alpha1().RESTClient()
	path := "/apis/physical.fieldplane.dev/v1alpha1/namespaces/" + e.namespace + "/units/mixer/tags"
	body := func(name, value string) string {
		return toJSON(fields{
			"apiVersion": "physical.fieldplane.dev/v1alpha1", "kind": "UnitTags", "metadata": fields{"name": name},
			"writes": []any{fields{"tag": "drive/speed", "value": value}},
		})
	}
	for name, tc := range map[string]struct {
		method, path, query, body string
		code                      int
		text                      string
	}{
		"?watch=1": {http.MethodGet, path, "watch=1", "", http.StatusBadRequest, "watch/namespaces"},
		"?watch=true and a time limit": {
			http.MethodGet, path, "watch=true&timeoutSeconds=5", "", http.StatusBadRequest, "watch/namespaces",
		},
		"an unsupported time": {http.MethodGet, path, "since=2h", "", http.StatusBadRequest, "since=2h: must be at most 1h"},
		"a merge patch":       {http.MethodPatch, path, "", body("mixer", "1"), http.StatusMethodNotAllowed, ""},
		"a POST":              {http.MethodPost, path, "", body("mixer", "1"), http.StatusMethodNotAllowed, ""},
		"a DELETE":            {http.MethodDelete, path, "", "", http.StatusMethodNotAllowed, ""},
		"another Unit's name": {http.MethodPut, path, "", body("press", "1"), http.StatusBadRequest, "press"},
		"no name":             {http.MethodPut, path, "", body("", "1"), http.StatusBadRequest, "name"},
		"no number": {
			http.MethodPut, path, "", body("mixer", "NaN"), http.StatusUnprocessableEntity, "writes[0].value",
		},
		"no Unit": {
			http.MethodGet, strings.Replace(path, "mixer", "nobody", 1), "", "", http.StatusNotFound, "nobody",
		},
		"no Unit to follow": {
			http.MethodGet, strings.Replace(strings.Replace(path, "mixer", "nobody", 1), "v1alpha1/", "v1alpha1/watch/", 1), "", "",
			http.StatusNotFound, "nobody",
		},
		"all Units to follow": {
			http.MethodGet, strings.Replace(strings.Replace(path, "/mixer/tags", "", 1), "v1alpha1/", "v1alpha1/watch/", 1) + "/tags",
			"timeoutSeconds=1", "", http.StatusOK, "",
		},
		"a pattern that cannot be followed": {http.MethodGet, strings.Replace(path, "v1alpha1/", "v1alpha1/watch/", 1), "tags=a**",
			"", http.StatusBadRequest, "must not have two * in a row"},
		"a label to follow": {http.MethodGet, strings.Replace(path, "v1alpha1/", "v1alpha1/watch/", 1), "labelSelector=a%3Db",
			"", http.StatusBadRequest, "do not support label selectors"},
		"more than is remembered": {http.MethodPut, path, "", toJSON(fields{
			"apiVersion": "physical.fieldplane.dev/v1alpha1",
			"kind":       "UnitTags",
			"metadata":   fields{"name": "mixer"},
			"writes":     slices.Repeat([]any{fields{"tag": "drive/speed", "value": "1"}}, 33),
		}), http.StatusUnprocessableEntity, "must have at most 32"},
		"nothing to write": {
			http.MethodPut, path, "", `{"apiVersion":"physical.fieldplane.dev/v1alpha1","kind":"UnitTags","metadata":{"name":"mixer"}}`,
			http.StatusUnprocessableEntity, "writes: Required",
		},
		"a value of a megabyte": {
			http.MethodPut, path, "", body("mixer", strings.Repeat("1", 1<<20)), http.StatusUnprocessableEntity, "writes[0].value",
		},
		"a body of 4 megabytes": {
			http.MethodPut, path, "", body("mixer", strings.Repeat("1", 4<<20)), http.StatusRequestEntityTooLarge, "too large",
		},
		"a number for its value": {
			http.MethodPut, path, "", strings.Replace(body("mixer", "1"), `"1"`, "1", 1), http.StatusBadRequest, "value",
		},
	} {
		request := client.Verb(tc.method).AbsPath(tc.path).SetHeader("Content-Type", "application/json")
		if tc.method == http.MethodPatch {
			request.SetHeader("Content-Type", string(types.MergePatchType))
		}
		for pair := range strings.SplitSeq(tc.query, "&") {
			if key, value, ok := strings.Cut(pair, "="); ok {
				request.Param(key, strings.ReplaceAll(value, "%3D", "="))
			}
		}
		if tc.body != "" {
			request.Body([]byte(tc.body))
		}
		result := request.Do(t.Context())
		var code int
		result.StatusCode(&code)
		err := result.Error()
		assert.Equal(t, tc.code, code, name)
		assert.False(t, err != nil && (!strings.Contains(err.Error(), tc.text) || len(err.Error()) > 4096), "%s: %.300v", name, err)
	}
	unit := e.unit(t)
	assert.Nil(t, unit.Status.Writes)
}

// Req: A-05, P-15. Long-running requests are cut after a minute, unless the server knows them as watches: this path is one.
//
//test:extended
func TestTagWatchLastsLongerThanAMinute(t *testing.T) {
	e := newEquipment(t, true)
	e.waitForTags(t)
	watcher, err := env.Admin(t).PhysicalV1alpha1().Units(e.namespace).WatchTags(t.Context(), "mixer",
		metav1.ListOptions{AllowWatchBookmarks: true})
	require.NoError(t, err)
	defer watcher.Stop()
	const long = 65 * time.Second
	start := time.Now()
	// The minute passes while the test waits for its turn.
	t.Parallel()
	events := 0
	// Simulated values change every second. Only a new one shows that the watch is still open.
	for newest := start; newest.Sub(start) < long; {
		select {
		case event, open := <-watcher.ResultChan():
			require.True(t, open)
			require.NotEqual(t, watch.Error, event.Type)
			events++
			for _, tag := range event.Object.(*v1alpha1.UnitTags).Items {
				if tag.SourceTimestamp != nil {
					newest = tag.SourceTimestamp.Time
				}
			}
		case <-time.After(15 * time.Second):
			t.Fatalf("the watch says nothing for 15 s after %d events", events)
		}
	}
	assert.GreaterOrEqual(t, events, 30)
}
