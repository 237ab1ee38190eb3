package robustness

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

const (
	retryPeriod   = time.Second
	reapplyPeriod = 7 * time.Second
)

// edit lets a user try edits, and undoes them after a time. Until then, the tool repeats those that are refused.
func (r *run) edit(ctx context.Context, user history.User, duration time.Duration, try func(scenario.Send)) {
	r.unlock(ctx, user)
	var waiting []history.Edit
	var accepted bool
	send := func(edits ...history.Edit) bool {
		var sent bool
		for i, err := range r.send(ctx, edits...) {
			waits := user == history.Tool && (apierrors.IsForbidden(err) || apierrors.IsConflict(err))
			if waits {
				waiting = append(waiting, edits[i])
			}
			accepted = accepted || !history.IsRefusal(err)
			sent = sent || waits || !history.IsRefusal(err)
		}
		return sent
	}
	try(send)
	end := time.Now().Add(duration)
	for len(waiting) > 0 && time.Until(end) > retryPeriod && sleep(ctx, retryPeriod) {
		again := r.rebased(waiting)
		waiting = nil
		send(again...)
	}
	if accepted && sleep(ctx, time.Until(end)) {
		r.restore(ctx)
	}
}

// rebased gives updates the metadata of the current objects, so that they have no conflict.
func (r *run) rebased(edits []history.Edit) []history.Edit {
	edits = slices.Clone(edits)
	for _, current := range r.currentObjects() {
		for i, edit := range edits {
			if edit.Method == http.MethodPut && history.NameOf(edit.Object) == history.NameOf(current) {
				edits[i].Object = scenario.Clone(current)
				scenario.SpecOf(edits[i].Object).Set(scenario.SpecOf(edit.Object))
			}
		}
	}
	return edits
}

// reapply lets the tool apply all objects unchanged, again and again. The history does not have these requests, so they excuse nothing.
func (r *run) reapply(ctx context.Context) error {
	for sleep(ctx, reapplyPeriod) {
		for _, object := range r.currentObjects() {
			manifest := scenario.Clone(object)
			if status := reflect.ValueOf(manifest).Elem().FieldByName("Status"); status.IsValid() {
				status.SetZero()
			}
			edit := history.Edit{User: history.Tool, Method: http.MethodPut, Object: manifest}
			if err := r.request(ctx, edit).Error(); apierrors.IsForbidden(err) {
				return fmt.Errorf("the server refuses the unchanged manifest of %s: %s", history.NameOf(manifest), err.Error())
			}
		}
	}
	return nil
}
