package robustness

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

func (r *run) unitClient(unit string) physicalclient.UnitInterface {
	return r.clients[history.Administrator].PhysicalV1alpha1().Units(r.namespaces[unit])
}

func (r *run) start(ctx context.Context, start scenario.Start) {
	unit, err := r.unitClient(start.Unit).Get(ctx, start.Unit, metav1.GetOptions{})
	if err != nil {
		return
	}
	command := history.Command{Unit: start.Unit, Name: v1alpha1.CommandStart, Override: start.Override, ManualFor: start.ManualFor}
	state := unit.Status.State
	ended := slices.ContainsFunc(unit.Status.Blockers, func(b v1alpha1.UnitBlocker) bool {
		return b.Reason == v1alpha1.ReasonNoRunToContinue || b.Reason == v1alpha1.ReasonOutputDiffers
	})
	if ended && start.ManualFor == 0 {
		r.command(ctx, history.Command{Unit: start.Unit, Name: v1alpha1.CommandStop})
		r.awaitEnd(ctx, start.Unit, v1alpha1.UnitStopping)
		state = v1alpha1.UnitStopped
	}
	switch state {
	case v1alpha1.UnitRunning:
		return
	case v1alpha1.UnitHeld:
		command.Name = v1alpha1.CommandRestart
		r.command(ctx, command)
		return
	case v1alpha1.UnitStopped, v1alpha1.UnitAborted, v1alpha1.UnitComplete:
		if start.ManualFor == 0 {
			r.command(ctx, history.Command{Unit: start.Unit, Name: v1alpha1.CommandReset, Override: start.Override})
			r.awaitEnd(ctx, start.Unit, v1alpha1.UnitResetting)
		}
	}
	command.Parameters = start.Parameters
	r.command(ctx, command)
}

// awaitEnd waits for the end of most sequences.
func (r *run) awaitEnd(ctx context.Context, name string, state v1alpha1.UnitState) {
	const attempts = 5
	for range attempts {
		sleep(ctx, time.Second)
		if unit, err := r.unitClient(name).Get(ctx, name, metav1.GetOptions{}); err != nil || unit.Status.State != state {
			return
		}
	}
}

// Plugin is a Form that has the kubectl plugin. Run uses it for HOLD, STOP and ABORT.
type Plugin interface {
	// RunPlugin sends a command and waits for the safe values. It returns an error unless the exit code is 0.
	RunPlugin(ctx context.Context, namespace, unit string, command v1alpha1.UnitCommandName) error
}

func (r *run) command(ctx context.Context, command history.Command) {
	stops := []v1alpha1.UnitCommandName{v1alpha1.CommandHold, v1alpha1.CommandStop, v1alpha1.CommandAbort}
	if plugin, ok := r.form.(Plugin); ok && slices.Contains(stops, command.Name) {
		command.ByPlugin = true
		began := time.Now()
		err := plugin.RunPlugin(ctx, r.namespaces[command.Unit], command.Unit, command.Name)
		record(r, &r.history.Commands, history.Request[history.Command]{Span: since(began), Event: command, Err: err})
		return
	}
	_ = r.postCommand(ctx, command)
}

// postCommand, write and override record their request with its error, so most callers ignore it.
func (r *run) postCommand(ctx context.Context, command history.Command) error {
	body := &v1alpha1.UnitCommand{Spec: v1alpha1.UnitCommandSpec{Command: command.Name, Override: command.Override, Reason: "test"}}
	body.Spec.Parameters = command.Parameters
	body.Spec.Manual = command.WithoutSteps
	if command.ManualFor > 0 {
		body.Spec.Manual = true
		body.Spec.ManualFor = &metav1.Duration{Duration: command.ManualFor}
	}
	began := time.Now()
	_, err := r.unitClient(command.Unit).Command(ctx, command.Unit, body, metav1.CreateOptions{})
	record(r, &r.history.Commands, history.Request[history.Command]{Span: since(began), Event: command, Err: err})
	return err
}

func (r *run) write(ctx context.Context, write history.Write) error {
	body := &v1alpha1.UnitTags{ObjectMeta: metav1.ObjectMeta{Name: write.Unit}, Writes: []v1alpha1.TagWrite{write.Tag}}
	began := time.Now()
	_, err := r.unitClient(write.Unit).WriteTags(ctx, write.Unit, body, metav1.UpdateOptions{})
	record(r, &r.history.Writes, history.Request[history.Write]{Span: since(began), Event: write, Err: err})
	return err
}

func (r *run) createObjects(ctx context.Context) error {
	for _, manifest := range r.plant.Manifests(r.history.Devices) {
		if r.plant.UnitLast && history.KindOf(manifest) == "Unit" {
			// The caches of the server must have the tags.
			sleep(ctx, time.Second)
		}
		stored, err := r.request(ctx, byAdministrator(http.MethodPost, manifest)).Get()
		if err != nil {
			return fmt.Errorf("create %s: %w", history.NameOf(manifest), err)
		}
		scenario.SpecOf(manifest).Set(scenario.SpecOf(stored.(history.Object)))
		r.manifests = append(r.manifests, manifest)
	}
	return nil
}

func (r *run) delete(ctx context.Context, deletion scenario.Deletion) {
	r.unlock(ctx, history.Administrator)
	var creations []history.Edit
	for _, manifest := range r.manifests {
		if !slices.Contains(deletion.Kinds, history.KindOf(manifest)) {
			continue
		}
		r.send(ctx, byAdministrator(http.MethodDelete, manifest))
		again := scenario.Clone(manifest)
		if unit, ok := again.(*v1alpha1.Unit); ok && deletion.OtherSpec {
			unit.Spec.Interlocks = nil
			unit.Spec.Sequences.Abort = nil
		}
		if deletion.Recreates {
			creations = append(creations, byAdministrator(http.MethodPost, again))
		}
	}
	for _, creation := range creations {
		r.send(ctx, creation)
	}
}

// restore undoes all edits, so that the next round has a working plant.
func (r *run) restore(ctx context.Context) {
	if len(r.drift()) == 0 {
		return
	}
	r.unlock(ctx, history.Administrator)
	for _, edit := range r.drift() {
		r.send(ctx, edit)
	}
}

// drift returns the edits that lead from the current objects to the manifests.
func (r *run) drift() (edits []history.Edit) {
	added := r.currentObjects()
	for _, manifest := range r.manifests {
		i := slices.IndexFunc(added, func(object history.Object) bool { return history.NameOf(object) == history.NameOf(manifest) })
		if i < 0 {
			edits = append(edits, byAdministrator(http.MethodPost, manifest))
			continue
		}
		object := scenario.Clone(added[i])
		scenario.SpecOf(object).Set(scenario.SpecOf(manifest))
		if !equality.Semantic.DeepEqual(object, added[i]) {
			edits = append(edits, byAdministrator(http.MethodPut, object))
		}
		added = slices.Delete(added, i, i+1)
	}
	for _, object := range added {
		edits = append(edits, byAdministrator(http.MethodDelete, object))
	}
	return edits
}

func byAdministrator(method string, object history.Object) history.Edit {
	return history.Edit{User: history.Administrator, Method: method, Object: object, Change: "as in the manifests"}
}

// send sends edits at the same moment, and returns the error of each.
func (r *run) send(ctx context.Context, edits ...history.Edit) []error {
	errs := make([]error, len(edits))
	var sending sync.WaitGroup
	for i, edit := range edits {
		sending.Go(func() {
			began := time.Now()
			if errs[i] = r.request(ctx, edit).Error(); !history.IsRefusal(errs[i]) {
				record(r, &r.history.Edits, history.Request[history.Edit]{Span: since(began), Event: edit, Err: errs[i]})
			}
		})
	}
	sending.Wait()
	return errs
}

func (r *run) request(ctx context.Context, edit history.Edit) rest.Result {
	request := r.clients[edit.User].PhysicalV1alpha1().RESTClient().Verb(edit.Method)
	request.Namespace(edit.Object.GetNamespace()).Resource(strings.ToLower(history.KindOf(edit.Object)) + "s")
	if edit.Method != http.MethodPost {
		request.Name(edit.Object.GetName())
	}
	if edit.Method != http.MethodDelete {
		request.Body(scenario.Clone(edit.Object))
	}
	return request.Do(ctx)
}
