package frontend

import (
	"context"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// GetUnit reads a Unit.
func GetUnit(ctx context.Context, t Target, name string) (*physical.Unit, error) {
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
		failed.Problem = "authentication failed: " + Clean(err.Error())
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
	// "kubectl auth can-i" takes only one verb, so suggest the last one that the request needs.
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
