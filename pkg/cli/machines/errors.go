package machines

import (
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// permission is a permission for a subresource.
type permission struct {
	verb, resource, subresource string
	// role is a ClusterRole with this permission.
	role string
	// allNamespaces is true if only a ClusterRoleBinding grants the permission.
	allNamespaces bool
}

func operatorRight(verb, resource, subresource string) permission {
	return permission{verb: verb, resource: resource, subresource: subresource, role: "fieldplane-talos-operator"}
}

func editRight(resource string) permission {
	return permission{verb: "patch", resource: resource, role: "fieldplane-edit"}
}

func removalRight(subresource string) permission {
	return permission{verb: "create", resource: "talosmachines", subresource: subresource, role: "fieldplane-machine-remover"}
}

func approveRight() permission {
	return permission{verb: "approve", resource: "talosmachines", subresource: "approval", role: "fieldplane-approver"}
}

// request describes a request to the server, for error messages.
type request struct {
	// operation completes the sentence "cannot".
	operation string
	// namespace is empty for all namespaces.
	namespace, machine, cluster string
	writes                      bool
	// permission is the required permission for a write.
	permission permission
	// alsoNeeds describes another permission that admission may require.
	alsoNeeds string
}

// explain returns an error with advice. It always contains the server's message.
func (a request) explain(err error) error {
	failed := &terminal.Error{Cause: err, Problem: fmt.Sprintf("cannot %s: %s", a.operation, terminal.Clean(err.Error()))}
	refusal := "the server refuses: " + terminal.Clean(err.Error())
	switch {
	// The server does not know the path.
	case connection.NotServed(err) && a.permission.subresource != "" && a.permission != approveRight():
		failed.Problem = fmt.Sprintf("the fieldplane server of this cluster does not know %s/%s",
			a.permission.resource, a.permission.subresource)
		failed.Advice = "Update the server. It is older than this plugin: kubectl fieldplane --version"
	case connection.NotServed(err):
		failed.Problem = "this cluster does not serve the API group talos.fieldplane.dev"
		failed.Advice = "Check that fieldplane is installed and that you use the right cluster: kubectl get apiservice " +
			connection.TalosAPIService
	case a.machine != "" && connection.NotFound(err, a.machine):
		failed.Problem = fmt.Sprintf("there is no machine %s in namespace %s", terminal.Clean(a.machine), a.namespace)
		failed.Advice = "Choose the namespace with -n. List machines with: kubectl get talosmachines -A"
	case a.cluster != "" && connection.NotFound(err, a.cluster):
		failed.Problem = fmt.Sprintf("there is no TalosCluster %s in namespace %s", terminal.Clean(a.cluster), a.namespace)
		failed.Advice = "List them with: kubectl get talosclusters -A"
	case apierrors.HasStatusCause(err, v1alpha1.CauseClusterChanged):
		failed.Problem = refusal
		failed.Advice = "Nothing was written. Run the command again after some seconds and check the TalosCluster."
	case apierrors.IsConflict(err) && a.permission == approveRight():
		failed.Problem = fmt.Sprintf("machine %s or its cluster changed after it was shown; nothing was written", a.machine)
		failed.Advice = "Run the command again to see the machine as it is now."
	case apierrors.IsForbidden(err) && a.permission != permission{}:
		failed.Problem = refusal
		failed.Advice = a.explainRight()
	case apierrors.IsForbidden(err):
		failed.Problem = refusal
		failed.Advice = "Reading machines needs get and list on talosmachines, as in the ClusterRoles fieldplane-view, " +
			"fieldplane-approver and fieldplane-talos-operator."
		if a.cluster != "" {
			failed.Advice = "Reading clusters needs get and list on talosclusters, " +
				"as in the ClusterRoles fieldplane-view and fieldplane-talos-operator."
		}
		if a.namespace == "" {
			failed.Advice += " Without -A, the command reads only one namespace."
		}
	case apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		failed.Problem = refusal
		failed.Advice = "Nothing was written. Correct the request and run the command again."
	case apierrors.IsUnauthorized(err):
		failed.Problem = "the server does not know you: " + terminal.Clean(err.Error())
		failed.Advice = "Check the credentials of your kubeconfig: kubectl auth whoami"
	case apierrors.HasStatusCause(err, v1alpha1.CauseMachineSilent):
		failed.Advice = fmt.Sprintf(
			"The server runs, but the machine does not answer. Check the machine: kubectl -n %s describe talosmachine %s",
			a.namespace, a.machine)
	case connection.Unavailable(err):
		failed.Advice = "Check that the fieldplane server runs: kubectl get apiservice " + connection.TalosAPIService
	case connection.Answered(err):
		if apierrors.IsConflict(err) {
			failed.Problem = fmt.Sprintf("cannot %s: %s", a.operation, connection.Refusal(err, nil))
		}
		failed.Advice = "Solve the problem and run the command again."
		if a.writes {
			failed.Advice = "Nothing was written. " + failed.Advice
		}
	default:
		failed.Advice = "Check that the cluster answers: kubectl version"
	}
	if a.writes && connection.OutcomeUnknown(err) {
		failed.Advice = fmt.Sprintf("It is unknown whether the change was stored. Check before you try again: kubectl -n %s get %s",
			a.namespace, a.getArguments())
	}
	return failed
}

func (a request) getArguments() string {
	if a.machine != "" {
		return "talosmachine " + a.machine
	}
	return "taloscluster " + a.cluster
}

func (a request) explainRight() string {
	binding := "a RoleBinding in namespace " + a.namespace
	scope := "-n " + a.namespace
	if a.permission.allNamespaces {
		binding = "a ClusterRoleBinding"
		scope = "-A"
	}
	resource := a.permission.resource
	if a.permission.subresource != "" {
		resource += "/" + a.permission.subresource
		scope = "--subresource=" + a.permission.subresource + " " + scope
	}
	advice := fmt.Sprintf("You need the verb %s on %s, as in the ClusterRole %s. Ask for %s, and check with: "+
		"kubectl auth can-i %s %s.%s/%s %s",
		a.permission.verb, resource, a.permission.role, binding,
		a.permission.verb, a.permission.resource, v1alpha1.GroupName, a.machine+a.cluster, scope)
	if a.alsoNeeds != "" {
		advice += "\nYou also need " + a.alsoNeeds + "."
	}
	return advice
}
