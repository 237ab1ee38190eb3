package units

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
)

// ParseUnit reads the first argument of a command: UNIT or unit/UNIT.
func ParseUnit(form string, args []string) (string, error) {
	form = "Write: kubectl fieldplane " + form + ". List them with: kubectl get units -A"
	if len(args) == 0 {
		return "", terminal.NewError("the Unit is missing", form)
	}
	kind, name, qualified := strings.Cut(args[0], "/")
	if !qualified {
		kind = "unit"
		name = args[0]
	}
	resource, group, _ := strings.Cut(strings.ToLower(kind), ".")
	otherGroup := group != "" && group != v1alpha1.GroupName
	otherResource := resource != "unit" && resource != "units" && resource != "un"
	if otherGroup || otherResource {
		return "", terminal.NewError(fmt.Sprintf("the command needs a Unit, not %q", kind), form)
	}
	if problems := validation.IsDNS1123Subdomain(name); len(problems) > 0 {
		return "", terminal.NewError(fmt.Sprintf("%q is not the name of a Unit", name), form)
	}
	return name, nil
}

// OptionalUnit checks the arguments of a command that takes one Unit or none, and stores the Unit's name.
func OptionalUnit(name *string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) (err error) {
		switch len(args) {
		case 0:
		case 1:
			*name, err = ParseUnit(strings.TrimPrefix(cmd.UseLine(), cmd.Root().DisplayName()+" "), args)
		default:
			err = terminal.NewError(fmt.Sprintf("%s takes one Unit, but got %q too", cmd.Name(), args[1]),
				"See "+cmd.CommandPath()+" --help")
		}
		return err
	}
}

func unitResource(name string) string { return "unit." + v1alpha1.GroupName + "/" + name }

// getUnit reads a Unit within ReadTimeout.
func getUnit(ctx context.Context, t connection.Target, name string) (*v1alpha1.Unit, error) {
	ctx, cancel := context.WithTimeout(ctx, connection.ReadTimeout)
	defer cancel()
	return t.Client.PhysicalV1alpha1().Units(t.Namespace).Get(ctx, name, metav1.GetOptions{})
}

// unitAttempt describes a request about a Unit, for error messages.
type unitAttempt struct {
	// operation completes the sentence "cannot".
	operation       string
	namespace, unit string
	// verb and subresource are the required permission.
	verb, subresource string
	// role is a ClusterRole with this permission.
	role string
	// start and override are true if these verbs are required too.
	start, override bool
}

// explain returns an error with advice. It always contains the server's message.
func (a unitAttempt) explain(err error) error {
	failed := &terminal.Error{Cause: err, Problem: fmt.Sprintf("cannot %s: %s", a.operation, terminal.Clean(err.Error()))}
	switch {
	case connection.NotServed(err):
		failed.Problem = "the fieldplane server of this cluster does not know " + strings.TrimSuffix("units/"+a.subresource, "/")
		failed.Advice = "Check that fieldplane is installed and as new as this plugin: kubectl fieldplane --version"
	case connection.NotFound(err, a.unit):
		failed.Problem = fmt.Sprintf("there is no Unit %s in namespace %s", a.unit, a.namespace)
		failed.Advice = "List them with: kubectl get units -A"
	case apierrors.IsConflict(err):
		failed.Problem = "the server refuses: " + connection.Refusal(err, nil)
		failed.Advice = fmt.Sprintf("Nothing changed. Check the Unit: kubectl -n %s describe unit %s", a.namespace, a.unit)
	case apierrors.IsForbidden(err):
		failed.Problem = "the server refuses: " + terminal.Clean(err.Error())
		failed.Advice = a.explainRight()
	case apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		failed.Problem = "the server refuses: " + terminal.Clean(err.Error())
		failed.Advice = "Nothing changed. Correct the request and run the command again."
	case apierrors.IsUnauthorized(err):
		failed.Problem = "the server does not know you: " + terminal.Clean(err.Error())
		failed.Advice = "Check the credentials of your kubeconfig: kubectl auth whoami"
	case connection.Unavailable(err):
		failed.Advice = "Check that the fieldplane server runs, and that the Unit has a runtime: kubectl get apiservice " +
			connection.PhysicalAPIService +
			fmt.Sprintf("; kubectl -n %s describe unit %s", a.namespace, a.unit)
	case connection.Answered(err):
		failed.Advice = "Solve the problem and run the command again."
	default:
		failed.Advice = "Check that the cluster answers: kubectl version"
	}
	return failed
}

// ClusterRoles in error messages.
const (
	viewRole         = "fieldplane-view"
	unitStopRole     = "fieldplane-unit-stop"
	unitOperatorRole = "fieldplane-unit-operator"
)

func (a unitAttempt) explainRight() string {
	verbs := a.verb
	checked := a.verb
	if a.start {
		verbs += " and start"
		checked = "start"
	}
	needs := verbs + " on " + strings.TrimSuffix("units/"+a.subresource, "/") + ", as in the ClusterRole " + a.role
	if a.override {
		needs += ", and for --override the verb override, as in fieldplane-unit-override"
		checked = "override"
	}
	subresource := ""
	if a.subresource != "" {
		subresource = " --subresource=" + a.subresource
	}
	return fmt.Sprintf("You may need %s. Check with: kubectl auth can-i %s units.%s/%s%s -n %s",
		needs, checked, v1alpha1.GroupName, a.unit, subresource, a.namespace)
}

// CompleteOneUnit completes a command whose only argument is a Unit.
func CompleteOneUnit(env connection.Environment, offers func(*v1alpha1.Unit) bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return CompleteUnits(env, cmd, toComplete, offers)
	}
}

// CompleteUnits completes the Units that the command is for.
func CompleteUnits(
	env connection.Environment, cmd *cobra.Command, toComplete string, offers func(*v1alpha1.Unit) bool,
) ([]cobra.Completion, cobra.ShellCompDirective) {
	return env.Complete(cmd, func(ctx context.Context, t connection.Target) (out []cobra.Completion, err error) {
		list, err := t.Client.PhysicalV1alpha1().Units(t.Namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		for i := range list.Items {
			if unit := &list.Items[i]; strings.HasPrefix(unit.Name, toComplete) && offers(unit) {
				out = append(out,
					cobra.CompletionWithDesc(unit.Name, strings.TrimSpace(string(unit.Status.State)+" "+heldBy(unit, shownModules))))
			}
		}
		return out, nil
	}), cobra.ShellCompDirectiveNoFileComp
}
