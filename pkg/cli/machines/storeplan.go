package machines

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/bundle"
	"github.com/fieldplane/fieldplane/pkg/talos/machinename"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
)

// storePlan hands a running Talos cluster over to the server, for "cluster adopt" and "cluster init". It stores the Secrets, the
// TalosCluster and the TalosMachines of the plan, and waits until the server has adopted all machines. The machines are approved with
// the trust mode Adopt, so that the server installs none of them.
//
// An interrupted run may have stored some of the objects. So each object is compared with the stored one before anything is written. A
// missing object is created, an equal one is skipped, and a different one is an error. The exception is a TalosMachine that is not
// approved yet, which gets the planned spec.
func storePlan(ctx context.Context, env connection.Environment, t frontend.Target, plan adoption.Plan, timeout time.Duration) error {
	writes, err := missingWrites(ctx, t, plan)
	if err != nil {
		return err
	}
	for _, write := range writes {
		if err := write.send(ctx, nil); err != nil {
			return &frontend.Error{
				Cause:   err,
				Problem: fmt.Sprintf("cannot store %s: %s", write.object, frontend.Clean(err.Error())),
				Advice:  "Fix the problem and run the command again. It keeps the objects that are stored.",
			}
		}
	}
	return awaitAdoption(ctx, env, t, plan, timeout)
}

// plannedWrite stores one object of a plan.
type plannedWrite struct {
	object      string
	permissions []permission
	// send makes the request. dryRun is the value for the request option DryRun, and is nil for a real write.
	send func(ctx context.Context, dryRun []string) error
}

// missingWrites returns the writes that a plan still needs, in their order. It fails if the user lacks a permission for one of them,
// or if a stored object contradicts the plan.
func missingWrites(ctx context.Context, t frontend.Target, plan adoption.Plan) ([]plannedWrite, error) {
	namespace := plan.Cluster.Namespace
	reads := []permission{talosPermission("get", "talosclusters", "", namespace), talosPermission("get", "talosmachines", "", namespace)}
	for _, secret := range plan.Secrets {
		reads = append(reads, permission{Verb: "get", Resource: "secrets", Namespace: secret.Namespace})
	}
	if err := requirePermissions(ctx, t, reads); err != nil {
		return nil, err
	}

	if err := checkOtherNamespaces(ctx, t, plan); err != nil {
		return nil, err
	}

	p := &writePlanner{Target: t}
	for _, secret := range plan.Secrets {
		if err := p.addSecret(ctx, secret); err != nil {
			return nil, err
		}
	}
	if err := p.addCluster(ctx, plan.Cluster); err != nil {
		return nil, err
	}
	for _, machine := range plan.Machines {
		if err := p.addMachine(ctx, machine); err != nil {
			return nil, err
		}
	}
	permissions := xslices.FlatMap(p.writes, func(write plannedWrite) []permission { return write.permissions })
	return p.writes, requirePermissions(ctx, t, permissions)
}

// checkOtherNamespaces refuses machines that another namespace manages, if the user may see them.
func checkOtherNamespaces(ctx context.Context, t frontend.Target, plan adoption.Plan) error {
	list, err := t.Client.TalosV1alpha1().TalosMachines(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if apierrors.IsForbidden(err) {
		return nil
	}
	if err != nil {
		return frontend.MachineRequest{Operation: "list machines", Namespace: plan.Cluster.Namespace}.Explain(err)
	}
	for i := range list.Items {
		stored := &list.Items[i]
		planned := slices.ContainsFunc(plan.Machines, func(m *v1alpha1.TalosMachine) bool { return m.Name == stored.Name })
		managedElsewhere := v1alpha1.IsApproved(stored) && stored.Namespace != plan.Cluster.Namespace
		if planned && managedElsewhere {
			return contradiction("talosmachine/"+stored.Name, "is already approved in namespace "+stored.Namespace,
				"Use -n "+stored.Namespace+", or withdraw the approvals and delete the TalosMachines there.")
		}
	}
	return nil
}

// writePlanner compares the objects of a plan with the stored ones.
type writePlanner struct {
	frontend.Target
	writes []plannedWrite
	// discovery has the address ranges of the TalosCluster. addCluster sets it, and must therefore run before addMachine.
	discovery v1alpha1.TalosDiscovery
}

func (p *writePlanner) addSecret(ctx context.Context, secret *corev1.Secret) error {
	objects := p.Secrets.Secrets(secret.Namespace)
	object := "secret/" + secret.Name
	stored, err := objects.Get(ctx, secret.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		p.writes = append(p.writes, plannedWrite{
			object:      object,
			permissions: []permission{{Verb: "create", Resource: "secrets", Namespace: secret.Namespace}},
			send: func(ctx context.Context, dryRun []string) error {
				sent := secret.DeepCopy()
				if dryRun != nil {
					// Do not send the secrets in a dry run.
					sent.Data = nil
				}
				_, err := objects.Create(ctx, sent, metav1.CreateOptions{DryRun: dryRun})
				return err
			},
		})
	case err != nil:
		return frontend.MachineRequest{Operation: "read " + object, Namespace: secret.Namespace}.Explain(err)
	case !sameSecret(stored, secret):
		return frontend.NewError(
			fmt.Sprintf("Secret %s/%s has other content or is for another cluster. It is never replaced", secret.Namespace, secret.Name),
			"Nothing was written. Use another name for the cluster, or delete the Secret if no cluster needs it.")
	}
	return nil
}

// sameSecret reports whether the stored Secret is for the same cluster and has all wanted data. The bundle, which is the YAML file with
// the keys of the cluster, may differ in its formatting.
func sameSecret(stored, wanted *corev1.Secret) bool {
	for key, data := range wanted.Data {
		if bytes.Equal(stored.Data[key], data) {
			continue
		}
		if key != bundle.Key || !sameBundle(stored.Data[key], data) {
			return false
		}
	}
	return stored.Labels[bundle.ClusterLabel] == wanted.Labels[bundle.ClusterLabel]
}

// sameBundle reports whether two texts have the same secrets in any formatting.
func sameBundle(a, b []byte) bool {
	hashA, errA := hashOfBundle(a)
	hashB, errB := hashOfBundle(b)
	readable := errA == nil && errB == nil
	return readable && hashA == hashB
}

func (p *writePlanner) addCluster(ctx context.Context, cluster *v1alpha1.TalosCluster) error {
	objects := p.Client.TalosV1alpha1().TalosClusters(cluster.Namespace)
	object := "taloscluster/" + cluster.Name
	stored, err := objects.Get(ctx, cluster.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err) && !frontend.NotServed(err):
		p.discovery = cluster.Spec.Discovery
		p.writes = append(p.writes, plannedWrite{
			object:      object,
			permissions: []permission{talosPermission("create", "talosclusters", "", cluster.Namespace)},
			send: func(ctx context.Context, dryRun []string) error {
				sent := cluster.DeepCopy()
				if dryRun != nil {
					// Leave out patches from Secrets. A dry run has not stored these Secrets, so the server would warn that they are
					// missing.
					sent.Spec.ConfigPatches = slices.DeleteFunc(sent.Spec.ConfigPatches, inSecret)
				}
				_, err := objects.Create(ctx, sent, metav1.CreateOptions{DryRun: dryRun})
				return err
			},
		})
		return nil
	case err != nil:
		return frontend.MachineRequest{Operation: "read " + object, Namespace: cluster.Namespace}.Explain(err)
	}
	p.discovery = stored.Spec.Discovery
	return checkReusableCluster(object, stored, cluster)
}

// checkReusableCluster checks that a stored TalosCluster can serve as the planned one. object names it in errors.
func checkReusableCluster(object string, stored, cluster *v1alpha1.TalosCluster) error {
	// The stored cluster keeps its own address ranges, so leave them out of the comparison.
	wanted := cluster.Spec
	wanted.Discovery = stored.Spec.Discovery
	switch {
	case stored.DeletionTimestamp != nil:
		return contradiction(object, "is being deleted", "Wait until it is gone.")
	case stored.Spec.Paused:
		return contradiction(object, "is paused", "Set spec.paused to false.")
	case !equality.Semantic.DeepEqual(stored.Spec, wanted):
		return contradiction(object, "exists with another spec", "Use another name for the cluster, or delete the TalosCluster.")
	}
	return nil
}

func inSecret(patch v1alpha1.ConfigPatch) bool { return patch.SecretRef != nil }

func (p *writePlanner) addMachine(ctx context.Context, planned *v1alpha1.TalosMachine) error {
	machine := planned.DeepCopy()
	machine.Spec.Approved = new(true)
	machine.Spec.Trust = &v1alpha1.MachineTrust{Mode: v1alpha1.TrustAdopt}

	objects := p.Client.TalosV1alpha1().TalosMachines(machine.Namespace)
	write := plannedWrite{
		object:      "talosmachine/" + machine.Name,
		permissions: []permission{talosPermission("approve", "talosmachines", "approval", machine.Namespace)},
	}
	storedEndpoint := ""
	stored, err := objects.Get(ctx, machine.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		write.permissions = append(write.permissions, talosPermission("create", "talosmachines", "", machine.Namespace))
		write.send = func(ctx context.Context, dryRun []string) error {
			_, err := objects.Create(ctx, machine, metav1.CreateOptions{DryRun: dryRun})
			return err
		}
	case err != nil:
		return frontend.MachineRequest{Operation: "read " + write.object, Namespace: machine.Namespace}.Explain(err)
	case v1alpha1.HasLapsed(stored):
		return contradiction(write.object, "has a lapsed approval", deleteMachine)
	case stored.DeletionTimestamp == nil && equality.Semantic.DeepEqual(stored.Spec, machine.Spec):
		return nil
	default:
		if err := checkReplaceable(stored, machine); err != nil {
			return err
		}
		storedEndpoint = stored.Spec.Endpoint
		write.permissions = append(write.permissions, talosPermission("update", "talosmachines", "", machine.Namespace))
		write.send = func(ctx context.Context, dryRun []string) error { return p.replacePending(ctx, machine, dryRun) }
	}
	// Setting an endpoint outside the cluster's discovery ranges needs an extra permission.
	if machine.Spec.Endpoint != storedEndpoint && !p.inDiscoveryRanges(machine.Spec.Endpoint) {
		write.permissions = append(write.permissions, talosPermission("update", "talosmachines", "endpoint", machine.Namespace))
	}
	p.writes = append(p.writes, write)
	return nil
}

func (p *writePlanner) inDiscoveryRanges(endpoint string) bool {
	declared, err := ranges.Parse(p.discovery.Addresses, p.discovery.Cidrs)
	return err == nil && declared.Contains(endpoint)
}

// replacePending gives the planned spec to a machine that discovery has registered. It retries after a conflict, because discovery may
// write the status at the same time.
func (p *writePlanner) replacePending(ctx context.Context, machine *v1alpha1.TalosMachine, dryRun []string) error {
	objects := p.Client.TalosV1alpha1().TalosMachines(machine.Namespace)
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		stored, err := objects.Get(ctx, machine.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if err := checkReplaceable(stored, machine); err != nil {
			return err
		}
		stored.Spec = machine.Spec
		_, err = objects.Update(ctx, stored, metav1.UpdateOptions{DryRun: dryRun})
		return err
	})
}

const deleteMachine = "Delete the TalosMachine. This does not change the machine."

// checkReplaceable checks that the stored object is the same machine in the same cluster, and is neither approved nor rejected.
func checkReplaceable(stored, machine *v1alpha1.TalosMachine) error {
	object := "talosmachine/" + machine.Name
	switch {
	case stored.DeletionTimestamp != nil:
		return contradiction(object, "is being deleted", "Wait until it is gone.")
	case stored.Spec.ClusterRef != machine.Spec.ClusterRef:
		return contradiction(object, "belongs to TalosCluster "+stored.Spec.ClusterRef.Name,
			"Use that name for the cluster, or withdraw the approval and delete the TalosMachine. This does not change the machine.")
	case !equality.Semantic.DeepEqual(stored.Spec.Identity, machine.Spec.Identity):
		return contradiction(object, "has another serial number or other MAC addresses", deleteMachine)
	case stored.Spec.Rejected != nil:
		return contradiction(object, "is rejected",
			"Withdraw the rejection first: "+prose.PluginCommand(stored.Namespace, "machine withdraw", machinename.Of(stored)))
	case v1alpha1.IsApproved(stored) || stored.Status.Configuration != nil:
		return contradiction(object, "was approved with another spec", "Withdraw its approval, and delete the TalosMachine.")
	}
	return nil
}

func contradiction(object, problem, advice string) error {
	return frontend.NewError(object+" "+problem, "Nothing was replaced. "+advice)
}
