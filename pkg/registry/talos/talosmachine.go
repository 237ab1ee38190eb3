package talos

import (
	"crypto/rand"
	"maps"

	"k8s.io/apiserver/pkg/registry/rest"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

// MachineDependencies serve the subresources. Nothing calls them before the server handles requests.
type MachineDependencies struct {
	Configurations Configurations
	Reviewer       Reviewer
	Operations     Checker
	Events         corev1client.EventsGetter
	// EventSource is the component that Events name.
	EventSource string
}

// InstallMachines adds the resource talosmachines and its subresources to a group.
func InstallMachines(group object.Group, deps MachineDependencies) error {
	store, err := object.NewREST(object.Kind{
		Resource:   talos.Resource("talosmachines"),
		ShortNames: []string{"tm"},
		Empty:      &talos.TalosMachine{},
		EmptyList:  &talos.TalosMachineList{},
		Attributes: object.Attributes(machineFields),
		Strategy:   newMainStrategy(group.Scheme, group.Clock),
		Table:      newMachineTable(group.Clock),
	}, group.Options)
	if err != nil {
		return err
	}
	status := object.NewSubresource(store, newStatusOnly(group.Scheme), versions, []any{"status"})
	approval := object.NewSubresource(store, newApproval(group.Scheme, group.Clock), versions, approvalFields()...)
	endpoint := object.NewSubresource(store, newEndpoint(group.Scheme, group.Clock), versions, []any{"spec", "endpoint"})
	requests := operations{
		status: status, checker: deps.Operations, clock: group.Clock, newID: rand.Text, events: deps.Events, eventSource: deps.EventSource,
	}
	maps.Copy(group.Served, map[string]rest.Storage{
		"talosmachines":          &Machines{REST: store, reviewer: deps.Reviewer},
		"talosmachines/status":   status,
		"talosmachines/approval": &SpecSubresource{Subresource: approval, reviewer: deps.Reviewer, isApproval: true},
		"talosmachines/endpoint": &SpecSubresource{Subresource: endpoint, reviewer: deps.Reviewer},
		"talosmachines/config":   &Config{machines: store, configurations: deps.Configurations},
		"talosmachines/reboot":   &Reboot{operations: requests},
		"talosmachines/consent":  &Consent{operations: requests},
		"talosmachines/reset":    &Removal{operations: requests, kind: talos.OperationReset},
		"talosmachines/replace":  &Removal{operations: requests, kind: talos.OperationReplace},
	})
	return nil
}
