package machines

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// parseMachine reads MACHINE, or talosmachine/UUID as -o name prints it.
func parseMachine(verb string, args []string) (string, error) {
	form := "Usage: kubectl fieldplane machine " + verb + " MACHINE. List machines with: kubectl fieldplane machine list"
	switch {
	case len(args) == 0 || args[0] == "":
		return "", frontend.NewError("the machine is missing", form)
	case len(args) > 1:
		return "", frontend.NewError(fmt.Sprintf("machine %s takes one machine, not %d arguments", verb, len(args)), form)
	}
	kind, name, found := strings.Cut(args[0], "/")
	kind = strings.TrimSuffix(strings.ToLower(kind), "."+v1alpha1.GroupName)
	if found && slices.Contains([]string{"talosmachine", "talosmachines", "tm"}, kind) {
		return name, nil
	}
	// Keep the whole argument, because a slash can be part of a serial number.
	return args[0], nil
}

// parseCluster reads "CLUSTER" and "cluster/CLUSTER", the argument of a command about one cluster.
func parseCluster(command string, args []string) (string, error) {
	form := "Usage: kubectl fieldplane " + command + " CLUSTER. List them with: kubectl get talosclusters -A"
	switch len(args) {
	case 1:
	case 0:
		return "", frontend.NewError("the cluster is missing", form)
	default:
		return "", frontend.NewError(fmt.Sprintf("%s takes one cluster, not %d arguments", command, len(args)), form)
	}
	kind, name, ok := strings.Cut(args[0], "/")
	if !ok {
		kind = "cluster"
		name = args[0]
	}
	resource, group, _ := strings.Cut(strings.ToLower(kind), ".")
	otherGroup := group != "" && group != v1alpha1.GroupName
	otherResource := !slices.Contains([]string{"cluster", "taloscluster", "talosclusters", "tc"}, resource)
	if otherGroup || otherResource {
		return "", frontend.NewError(fmt.Sprintf("%s needs a TalosCluster, not %q", command, kind), form)
	}
	if problems := validation.IsDNS1123Subdomain(name); len(problems) > 0 {
		return "", frontend.NewError(fmt.Sprintf("%q is not the name of a TalosCluster", name), form)
	}
	return name, nil
}
