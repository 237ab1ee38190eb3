package physical

import (
	"context"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/validation/physicalrules"
	"github.com/fieldplane/fieldplane/pkg/validation/refusal"
)

// actorOf returns the authenticated user.
func actorOf(ctx context.Context) string {
	return records.Actor(object.UserName(ctx))
}

// recordUnstored writes a journal record for a command that was refused, or that the store has not confirmed. A stored command needs no
// such call: package recording sees its outcome in the Unit's status.
func (c *Command) recordUnstored(ctx context.Context, name string, spec physical.UnitCommandSpec, failure error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	unit := &physical.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: genericapirequest.NamespaceValue(ctx), Name: physicalrules.Cut(name)}}
	// Read the Unit from the watch cache (resourceVersion 0), which also works while etcd is down. If the read fails, the record has only
	// the Unit's name. A Unit that does not exist gets no record.
	switch cached, err := c.units.Get(ctx, name, &metav1.GetOptions{ResourceVersion: "0"}); {
	case err == nil:
		unit = cached.(*physical.Unit)
	case apierrors.IsNotFound(err):
		return
	}
	command := newCommandRecord(spec, actorOf(ctx))
	command.Message = refusal.Describe(failure, func(field string) string { return field })
	command.Outcome = records.OutcomeUncertain
	if isRefusal(failure) {
		command.Outcome = physical.CommandRefused
	}
	c.journal.Record(records.Complete(records.For(unit), c.clock.Now(), records.Command(command))...)
}

// isRefusal reports whether an error proves that nothing was stored. A timeout, for example, does not.
func isRefusal(err error) bool {
	refusals := []func(error) bool{apierrors.IsConflict, apierrors.IsForbidden, apierrors.IsInvalid, apierrors.IsNotFound}
	return slices.ContainsFunc(refusals, func(matches func(error) bool) bool { return matches(err) })
}

// recordWrites gives the journal each value of a request. Without outcomes, it records all values as refused.
func (t *Tags) recordWrites(ctx context.Context, unit *physical.Unit, request *physical.UnitTags, outcomes []tagOutcome, failure error) {
	var found []*physical.JournalRecord
	for i, write := range request.Writes[:min(len(request.Writes), maxWrites)] {
		var o tagOutcome
		if outcomes == nil {
			o = tagOutcome{outcome: physical.WriteRefused, message: refusal.Describe(failure, refusal.TagOf(request.Writes))}
		} else {
			o = outcomes[i]
		}
		found = append(found, &physical.JournalRecord{
			Type: physical.RecordWrite, Action: physical.ActionWrite, Subject: write.Tag, Actor: actorOf(ctx), Reason: request.Reason,
			Outcome: string(o.outcome), Message: o.message,
			Changes: []physical.RecordChange{{Field: write.Tag, From: o.previous, To: write.Value}},
		})
	}
	t.journal.Record(records.Complete(records.For(unit), t.clock.Now(), found...)...)
}
