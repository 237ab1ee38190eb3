// Package machineconfig refuses writes to TalosClusters and TalosMachines that would give a machine a configuration that is not valid, or
// that does not fit its hardware or its cluster. It renders the configurations and checks the results, so that a mistake reaches no
// machine.
//
// It must run after MachineApproval, so that only approvers can make it render all machines of a cluster.
package machineconfig

import (
	"context"
	"fmt"
	"sync"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/configcheck"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// PluginName appears in errors and metrics.
const PluginName = "MachineConfig"

// Plugin is the admission plugin MachineConfig.
type Plugin struct {
	*admission.Handler
	client  versioned.Interface
	secrets *bundle.Store
	// accepted is the cache of checkCluster. A key is the context.Context of a running request, which serves as the identity of that
	// request. The value is the last clusterEdit that has passed the check. The entry is deleted when the request ends.
	accepted sync.Map
}

// clusterEdit has the parts of a write that decide its check.
type clusterEdit struct {
	Before, After talos.TalosClusterSpec
	Status        talos.TalosClusterStatus
}

// New returns the plugin.
func New(client versioned.Interface, secrets *bundle.Store) *Plugin {
	return &Plugin{Handler: admission.NewHandler(admission.Create, admission.Update), client: client, secrets: secrets}
}

// Validate implements admission.ValidationInterface. It checks only what a write changes, so that an object can still be written if a
// Secret or the hardware has changed.
func (p *Plugin) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	var errs field.ErrorList
	var err error
	var name string
	switch object := a.GetObject().(type) {
	case *talos.TalosCluster:
		stored, _ := a.GetOldObject().(*talos.TalosCluster)
		name = object.Name
		errs, err = p.checkCluster(ctx, stored, object)
	case *talos.TalosMachine:
		stored, _ := a.GetOldObject().(*talos.TalosMachine)
		name = object.Name
		errs, err = p.checker(ctx, object.Namespace).CheckMachine(stored, object)
	}
	switch {
	case err != nil:
		return apierrors.NewServiceUnavailable(fmt.Sprintf("could not check the configuration of %s, try again: %v", name, err))
	case len(errs) > 0:
		return apierrors.NewInvalid(a.GetKind().GroupKind(), name, errs)
	}
	return nil
}

// checkCluster checks a new or changed TalosCluster. stored is nil for a new one.
//
// If another write changes the cluster during admission, the API server library runs admission again for the same request. Machine
// discovery writes the status every 2 s, and rendering all machines can take longer than that. The request would then retry forever. So
// checkCluster remembers that the edit has passed, and accepts the retry immediately.
func (p *Plugin) checkCluster(ctx context.Context, stored, cluster *talos.TalosCluster) (field.ErrorList, error) {
	edit := clusterEdit{After: cluster.Spec}
	if stored != nil {
		edit.Before = stored.Spec
		edit.Status = stored.Status
		// Leave out the parts of the status that change all the time, so that a repeated admission compares as equal.
		edit.Status.Discovery = nil
		edit.Status.Machines = talos.MachineCounts{}
	}
	if earlier, ok := p.accepted.Load(ctx); ok && equality.Semantic.DeepEqual(earlier, edit) {
		return nil, nil
	}
	errs, err := p.checker(ctx, cluster.Namespace).CheckCluster(stored, cluster)
	if err == nil && len(errs) == 0 {
		p.accepted.Store(ctx, edit)
		context.AfterFunc(ctx, func() { p.accepted.Delete(ctx) })
	}
	return errs, err
}

func (p *Plugin) checker(ctx context.Context, namespace string) configcheck.Checker {
	return configcheck.Checker{
		Cluster: func(name string) (*talos.TalosCluster, error) {
			cluster, err := p.client.TalosV1alpha1().TalosClusters(namespace).Get(ctx, name, metav1.GetOptions{})
			switch {
			case apierrors.IsNotFound(err):
				return nil, nil
			case err != nil:
				return nil, err
			}
			return cluster, nil
		},
		ApprovedMachines: func(cluster *talos.TalosCluster) ([]*talos.TalosMachine, error) {
			return lookup.ApprovedMachines(ctx, p.client, namespace, cluster.Name)
		},
		AllMachines: func(cluster *talos.TalosCluster) ([]*talos.TalosMachine, error) {
			return lookup.MachinesOf(ctx, p.client, namespace, cluster.Name)
		},
		Secrets: func(cluster *talos.TalosCluster, machines ...*talos.TalosMachine) (render.SecretPatches, error) {
			return p.secrets.Patches(ctx, cluster, machines...)
		},
		Warn: func(text string) { warning.AddWarning(ctx, "", text) },
	}
}
