package frontend

import (
	"context"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// GetUnit reads a Unit within ReadTimeout.
func GetUnit(ctx context.Context, t Target, name string) (*physical.Unit, error) {
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	return t.Client.PhysicalV1alpha1().Units(t.Namespace).Get(ctx, name, metav1.GetOptions{})
}

// UnitRequest describes a request about a Unit, for error messages.
type UnitRequest struct {
	// Operation completes the sentence "cannot".
	Operation       string
	Namespace, Unit string
	// Verb and Subresource are the required permission.
	Verb, Subresource string
	// Role is a ClusterRole with this permission.
	Role string
	// Start, Manual and Override are true if these verbs are required too.
	Start, Manual, Override bool
}

// ReadRequest describes a request that reads a Unit.
func ReadRequest(operation, namespace, unit string) UnitRequest {
	return UnitRequest{Operation: operation, Namespace: namespace, Unit: unit, Verb: "get", Role: ViewRole}
}

// Explain returns an error with advice. It always contains the server's message.
func (r UnitRequest) Explain(err error) error {
	failed := Explain(err, r.Operation, "")
	switch {
	case NotServed(err):
		failed.Problem = "the fieldplane server of this cluster does not know " + strings.TrimSuffix("units/"+r.Subresource, "/")
	case NotFound(err, r.Unit):
		failed.Problem = fmt.Sprintf("there is no Unit %s in namespace %s", r.Unit, r.Namespace)
		failed.Advice = "List them with: kubectl get units -A"
	case apierrors.IsConflict(err):
		failed.Problem = Refusal(err, nil)
		failed.Advice = fmt.Sprintf("Nothing changed. Check the Unit: kubectl -n %s describe unit %s", r.Namespace, r.Unit)
	case apierrors.IsForbidden(err):
		failed.Problem = "the server refuses: " + Clean(err.Error())
		failed.Advice = r.explainPermission()
	case apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		failed.Problem = "the server refuses: " + Clean(err.Error())
		failed.Advice = "Nothing changed. Correct the request and run the command again."
	case apierrors.IsUnauthorized(err):
		failed.Problem = "the server does not know you: " + Clean(err.Error())
	case Unavailable(err):
		failed.Advice = "Check that the fieldplane server runs, and that the Unit has a runtime: kubectl get apiservice " +
			PhysicalAPIService +
			fmt.Sprintf("; kubectl -n %s describe unit %s", r.Namespace, r.Unit)
	}
	return failed
}

// ClusterRoles in error messages.
const (
	ViewRole         = "fieldplane-view"
	unitStopRole     = "fieldplane-unit-stop"
	unitOperatorRole = "fieldplane-unit-operator"
)

func (r UnitRequest) explainPermission() string {
	verbs := r.Verb
	checked := r.Verb
	if r.Start {
		verbs += " and start"
		checked = "start"
	}
	needs := verbs + " on " + strings.TrimSuffix("units/"+r.Subresource, "/") + ", as in the ClusterRole " + r.Role
	if r.Manual {
		needs += ", and for --manual the verb manual"
		checked = "manual"
	}
	if r.Override {
		needs += ", and for --override the verb override, as in fieldplane-unit-override"
		checked = "override"
	}
	subresource := ""
	if r.Subresource != "" {
		subresource = " --subresource=" + r.Subresource
	}
	return fmt.Sprintf("You may need %s. Check with: kubectl auth can-i %s units.%s/%s%s -n %s",
		needs, checked, physical.GroupName, r.Unit, subresource, r.Namespace)
}

// writeTimeout allows for several timeouts of a device.
const writeTimeout = 30 * time.Second

// WriteTags writes values in one request.
func WriteTags(ctx context.Context, t Target, unit, reason string, writes []physical.TagWrite) error {
	request := &physical.UnitTags{ObjectMeta: metav1.ObjectMeta{Name: unit, Namespace: t.Namespace}, Reason: reason, Writes: writes}
	sending, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_, err := t.Client.PhysicalV1alpha1().Units(t.Namespace).WriteTags(sending, unit, request, metav1.UpdateOptions{})
	seeRecords := fmt.Sprintf("Check the record of each value: kubectl fieldplane -n %s journal %s --type Write", t.Namespace, unit)
	switch {
	case err == nil:
		return nil
	case writeOutcomeUnknown(err):
		return NewUnfinished("it is unknown whether all values were written: "+Clean(err.Error()), seeRecords)
	case apierrors.IsConflict(err):
		// Some values may have been written.
		return &Error{Problem: "the server refuses: " + Refusal(err, nil), Advice: seeRecords, Cause: err}
	case apierrors.IsInvalid(err):
		named := func(field string) string {
			for i, write := range writes {
				if strings.HasPrefix(field, fmt.Sprintf("writes[%d]", i)) {
					return write.Tag
				}
			}
			return field
		}
		return &Error{
			Problem: "the server refuses: " + Refusal(err, named),
			Advice: fmt.Sprintf("Nothing was written. List the tags with their values: kubectl fieldplane -n %s tags %s",
				t.Namespace, unit),
			Cause: err,
		}
	default:
		return UnitRequest{
			Operation: "write the tags", Namespace: t.Namespace, Unit: unit, Verb: "update", Subresource: "tags", Role: unitOperatorRole,
		}.Explain(err)
	}
}

// writeOutcomeUnknown reports whether it is unknown what was written. If the server itself answers "unavailable", it wrote nothing.
func writeOutcomeUnknown(err error) bool {
	if apierrors.IsServiceUnavailable(err) && !apierrors.HasStatusCause(err, metav1.CauseTypeUnexpectedServerResponse) {
		return false
	}
	return OutcomeUnknown(err)
}
