package frontend

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/validation/refusal"
)

// WriteTags writes values in one request.
func WriteTags(ctx context.Context, t Target, unit, reason string, writes []physical.TagWrite) error {
	request := &physical.UnitTags{ObjectMeta: metav1.ObjectMeta{Name: unit, Namespace: t.Namespace}, Reason: reason, Writes: writes}
	// Include the handshakes and the retries of a busy server in the limit, so that no value is sent much later than the user expects.
	sending, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	_, err := t.Client.PhysicalV1alpha1().Units(t.Namespace).WriteTags(sending, unit, request, metav1.UpdateOptions{})
	seeRecords := "Check the record of each value: " + prose.PluginCommand(t.Namespace, "journal", unit, "--type Write")
	switch {
	case err == nil:
		return nil
	case writeOutcomeUnknown(err):
		problem := "it is unknown whether all values were written: " + Clean(err.Error())
		return &Error{Problem: problem, Advice: seeRecords, Cause: err, Unfinished: true}
	case apierrors.IsConflict(err):
		// Some values may have been written.
		return &Error{Problem: "the server refuses: " + Refusal(err, nil), Advice: seeRecords, Cause: err}
	case apierrors.IsInvalid(err):
		return &Error{
			Problem: "the server refuses: " + Refusal(err, refusal.TagOf(writes)),
			Advice:  "Nothing was written. List the tags with their values: " + prose.PluginCommand(t.Namespace, "tags", unit),
			Cause:   err,
		}
	default:
		return UnitRequest{
			Operation: "write the tags", Namespace: t.Namespace, Unit: unit, Verb: "update", Subresource: "tags", Role: unitOperatorRole,
		}.Explain(err)
	}
}

// writeOutcomeUnknown reports whether a failed write may have reached a device. A 503 from the fieldplane server itself means that nothing
// was written. A 503 from a proxy gives no such guarantee. client-go marks that one as UnexpectedServerResponse, because its body is not a
// Status.
func writeOutcomeUnknown(err error) bool {
	if apierrors.IsServiceUnavailable(err) && !apierrors.HasStatusCause(err, metav1.CauseTypeUnexpectedServerResponse) {
		return false
	}
	return OutcomeUnknown(err)
}
