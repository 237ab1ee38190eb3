package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Permission is a permission for a subresource.
type Permission struct {
	Verb, Resource, Subresource string
	// Role is a ClusterRole with this permission.
	Role string
	// AllNamespaces is true if only a ClusterRoleBinding grants the permission.
	AllNamespaces bool
}

// OperatorPermission returns a permission of operators.
func OperatorPermission(verb, resource, subresource string) Permission {
	return Permission{Verb: verb, Resource: resource, Subresource: subresource, Role: "fieldplane-talos-operator"}
}

// EditPermission returns the permission to change objects.
func EditPermission(resource string) Permission {
	return Permission{Verb: "patch", Resource: resource, Role: "fieldplane-edit"}
}

// approvePermission returns the permission to approve machines.
func approvePermission() Permission {
	return Permission{Verb: "approve", Resource: "talosmachines", Subresource: "approval", Role: "fieldplane-approver"}
}

// MachineRequest describes a request about a machine or a cluster, for error messages.
type MachineRequest struct {
	// Operation completes the sentence "cannot".
	Operation string
	// Namespace is empty for all namespaces.
	Namespace, Machine, Cluster string
	Writes                      bool
	// Permission is the required permission for a write.
	Permission Permission
	// AlsoNeeds describes another permission that admission may require.
	AlsoNeeds string
}

// Explain returns an error with advice. It always contains the server's message.
func (r MachineRequest) Explain(err error) error {
	// Begin with the general explanation. The cases below replace the parts for which they have a more specific text.
	const permissionsFollow = "" // The case IsForbidden names the permissions.
	failed := Explain(err, r.Operation, permissionsFollow)
	refusal := "the server refuses: " + Clean(err.Error())
	switch {
	case NotServed(err):
		failed.Problem = "this cluster does not serve the API group talos.fieldplane.dev"
		failed.Advice = "Check that fieldplane is installed and that you use the right cluster: kubectl get apiservice " + TalosAPIService
	case r.Machine != "" && NotFound(err, r.Machine):
		failed.Problem = fmt.Sprintf("there is no machine %s in namespace %s", Clean(r.Machine), r.Namespace)
		failed.Advice = "Choose the namespace with -n. List machines with: kubectl get talosmachines -A"
	case r.Cluster != "" && NotFound(err, r.Cluster):
		failed.Problem = fmt.Sprintf("there is no TalosCluster %s in namespace %s", Clean(r.Cluster), r.Namespace)
		failed.Advice = "List them with: kubectl get talosclusters -A"
	case apierrors.HasStatusCause(err, talos.CauseClusterChanged):
		failed.Problem = refusal
		failed.Advice = "Nothing was written. Run the command again in a few seconds and check the TalosCluster."
		failed.OnPage = "The cluster has just been changed, so nothing was written. Review the machine again in a few seconds."
	case apierrors.IsConflict(err) && r.Permission == approvePermission():
		failed.Problem = "the machine or its cluster changed after it was shown; nothing was written"
		failed.Advice = "Run the command again to see the machine as it is now."
		failed.OnPage = "The machine or its cluster has changed, so nothing was written. Check it, and try again."
	case apierrors.IsForbidden(err):
		failed.Problem = refusal
		failed.Advice = r.explainPermission()
	case apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		failed.Problem = refusal
		failed.Advice = "Nothing was written. Correct the request and run the command again."
	case apierrors.IsUnauthorized(err):
		failed.Problem = "authentication failed: " + Clean(err.Error())
	case apierrors.HasStatusCause(err, talos.CauseMachineUnresponsive):
		failed.Advice = fmt.Sprintf(
			"The server runs, but the machine does not respond. Check the machine: kubectl -n %s describe talosmachine %s",
			r.Namespace, r.Machine)
	case Unavailable(err):
		failed.Advice = "Check that the fieldplane server runs: kubectl get apiservice " + TalosAPIService
	case Responded(err):
		if apierrors.IsConflict(err) {
			failed.Problem = fmt.Sprintf("cannot %s: %s", r.Operation, Refusal(err, nil /* no field names */))
		}
		if r.Writes {
			failed.Advice = "Nothing was written. " + failed.Advice
		}
	}
	if r.Writes && OutcomeUnknown(err) {
		failed.Unfinished = true
		failed.Advice = fmt.Sprintf("It is unknown whether the change was stored. Check before you try again: kubectl -n %s get %s",
			r.Namespace, r.getArguments())
	}
	return failed
}

func (r MachineRequest) explainReadPermission() string {
	advice := "Reading machines needs get and list on talosmachines, as in the ClusterRoles fieldplane-view, " +
		"fieldplane-approver and fieldplane-talos-operator."
	if r.Cluster != "" {
		advice = "Reading clusters needs get and list on talosclusters, " +
			"as in the ClusterRoles fieldplane-view and fieldplane-talos-operator."
	}
	if r.Namespace == "" {
		advice += " Without -A, the command reads only one namespace."
	}
	return advice
}

// getArguments returns the arguments with which kubectl get shows the object of the request.
func (r MachineRequest) getArguments() string {
	if r.Machine != "" {
		return "talosmachine " + r.Machine
	}
	return "taloscluster " + r.Cluster
}

func (r MachineRequest) explainPermission() string {
	if r.Permission == (Permission{}) {
		return r.explainReadPermission()
	}
	binding := "a RoleBinding in namespace " + r.Namespace
	scope := "-n " + r.Namespace
	if r.Permission.AllNamespaces {
		binding = "a ClusterRoleBinding"
		scope = "-A"
	}
	resource := r.Permission.Resource
	if r.Permission.Subresource != "" {
		resource += "/" + r.Permission.Subresource
		scope = "--subresource=" + r.Permission.Subresource + " " + scope
	}
	// A request is about either a machine or a cluster, so one of the names is empty.
	objectName := r.Machine + r.Cluster
	advice := fmt.Sprintf("You need the verb %s on %s, as in the ClusterRole %s. Ask for %s, and check with: "+
		"kubectl auth can-i %s %s.%s/%s %s",
		r.Permission.Verb, resource, r.Permission.Role, binding,
		r.Permission.Verb, r.Permission.Resource, talos.GroupName, objectName, scope)
	if r.AlsoNeeds != "" {
		advice += "\nYou also need " + r.AlsoNeeds + "."
	}
	return advice
}

// AdviceByCause has advice by the reason of a blocker, or by the type or field of a cause in the server's refusal.
type AdviceByCause map[string]string

// withAdvice replaces the Advice of an *Error in place, and returns err. The server's refusal lists causes, such as an invalid field. The
// first cause with an entry in advice selects the new text. Without such a cause, err stays as it is.
func withAdvice(err error, advice AdviceByCause) error {
	failed, explained := errors.AsType[*Error](err)
	if !explained {
		return err
	}
	for _, cause := range Causes(err) {
		if text := cmp.Or(advice[string(cause.Type)], advice[cause.Field]); text != "" {
			failed.Advice = text
			break
		}
	}
	return err
}

// GetMachine reads a machine.
func GetMachine(ctx context.Context, t Target, name string) (*talos.TalosMachine, error) {
	machine, err := t.Client.TalosV1alpha1().TalosMachines(t.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, MachineRequest{Operation: "read the machine", Namespace: t.Namespace, Machine: name}.Explain(err)
	}
	return machine, nil
}
