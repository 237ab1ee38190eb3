// Package machinewarnings warns of the harm that can follow from a change of a TalosCluster or a TalosMachine. It refuses nothing. It runs
// after the plugins that refuse, so that only users who may make the change get the warnings.
package machinewarnings

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/jsonmergepatch"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/admission/lookup"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/machinerisk"
	"github.com/fieldplane/fieldplane/pkg/util/ownership"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

const (
	// PluginName appears in errors and metrics.
	PluginName = "MachineWarnings"
	// maxPlanTime limits the time by which the plan of an upgrade delays a write.
	maxPlanTime = 5 * time.Second

	placeholderWarning = "spec.identity.uuid is a vendor's placeholder, so this machine is never installed. " +
		"Delete the TalosMachine. Then set a UUID in the firmware, or " + identity.HowToSetUUID
)

// UpgradePlanner reports what an upgrade of a cluster would do now. It changes nothing.
type UpgradePlanner interface {
	PlanUpgrade(ctx context.Context, cluster *talos.TalosCluster, versions talos.UpgradePlanSpec) (talos.UpgradePlanStatus, error)
}

// Plugin is the admission plugin MachineWarnings.
type Plugin struct {
	*admission.Handler
	server     request.ServerIdentity
	authorizer authorizer.UnconditionalAuthorizer
	client     versioned.Interface
	planner    UpgradePlanner
	// planned has the contexts of the running requests whose upgrade is already planned.
	planned sync.Map
}

// New returns the plugin.
func New(
	authz authorizer.UnconditionalAuthorizer, server request.ServerIdentity, client versioned.Interface, planner UpgradePlanner,
) *Plugin {
	return &Plugin{
		Handler: admission.NewHandler(admission.Create, admission.Update),
		server:  server, authorizer: authz, client: client, planner: planner,
	}
}

// Validate implements admission.ValidationInterface.
func (w *Plugin) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if w.server.Is(a.GetUserInfo()) {
		return nil
	}
	var warnings []string
	switch object := a.GetObject().(type) {
	case *talos.TalosCluster:
		if stored, exists := a.GetOldObject().(*talos.TalosCluster); exists {
			warnings = slices.Concat(manifestWarnings(a, stored, object, stored.Spec, object.Spec), resumeWarnings(stored, object),
				w.upgradeWarnings(ctx, a, stored, object))
		}
	case *talos.TalosMachine:
		if stored, exists := a.GetOldObject().(*talos.TalosMachine); exists {
			warnings = slices.Concat(manifestWarnings(a, stored, object, stored.Spec, object.Spec), machineWarnings(stored, object))
		} else if identity.UUID(object.Spec.Identity.UUID) == "" {
			warnings = []string{placeholderWarning}
		}
	case *talos.RemovalRequest:
		warnings = w.controllerWarnings(ctx, a)
	}
	for _, text := range warnings {
		warning.AddWarning(ctx, "", text)
	}
	return nil
}

func machineWarnings(stored, machine *talos.TalosMachine) []string {
	accepted := machine.Spec.AcceptedDrift
	switch {
	case talos.IsApproved(stored) && !talos.IsApproved(machine):
		return machinerisk.OfWithdrawal(stored)
	case accepted != "" && accepted == stored.Status.Drift && accepted != stored.Spec.AcceptedDrift:
		return []string{machinerisk.OfRevert}
	}
	return nil
}

func resumeWarnings(stored, cluster *talos.TalosCluster) []string {
	if stored.Spec.Upgrade.PauseBeforeNextMachine && !cluster.Spec.Upgrade.PauseBeforeNextMachine {
		return machinerisk.OfResume(stored)
	}
	return nil
}

// upgradeWarnings plans the upgrade that a write starts.
func (w *Plugin) upgradeWarnings(ctx context.Context, a admission.Attributes, stored, cluster *talos.TalosCluster) []string {
	var versions talos.UpgradePlanSpec
	if wanted := cluster.Spec.Upgrade.TalosVersion; wanted != stored.Spec.Upgrade.TalosVersion {
		versions.TalosVersion = wanted
	}
	if wanted := cluster.Spec.KubernetesVersion; wanted != stored.Spec.KubernetesVersion {
		versions.KubernetesVersion = wanted
	}
	if versions == (talos.UpgradePlanSpec{}) {
		return nil
	}
	// The library repeats admission after each status change. Plan only once, or frequent changes would block the write.
	if _, repeated := w.planned.LoadOrStore(ctx, true); repeated {
		return nil
	}
	context.AfterFunc(ctx, func() { w.planned.Delete(ctx) })

	limited, cancel := context.WithTimeout(ctx, maxPlanTime)
	defer cancel()
	machines, err := lookup.ApprovedMachines(limited, w.client, cluster.Namespace, cluster.Name)
	if err == nil && !slices.ContainsFunc(machines, talos.IsConfigured) {
		return nil
	}
	// Plan with the rest of the write, because it may also end a pause or correct a patch.
	before := stored.DeepCopy()
	cluster.Spec.DeepCopyInto(&before.Spec)
	before.Spec.Upgrade.TalosVersion = stored.Spec.Upgrade.TalosVersion
	before.Spec.KubernetesVersion = stored.Spec.KubernetesVersion
	plan, err := w.plan(limited, a, before, versions)
	if err != nil {
		unplanned := machinerisk.OfUnplannedUpgrade(before, versions, err.Error())
		return append(machinerisk.OfUpgrade(before, versions, &talos.UpgradePlanStatus{}, machines), unplanned)
	}
	return machinerisk.OfUpgrade(before, versions, &plan, machines)
}

// plan returns the plan of an upgrade if the user may read it, because it names Units of other namespaces.
func (w *Plugin) plan(
	ctx context.Context, a admission.Attributes, cluster *talos.TalosCluster, versions talos.UpgradePlanSpec,
) (plan talos.UpgradePlanStatus, err error) {
	needed := request.Permission{Verb: "create", Subresource: "upgradeplan", Name: cluster.Name}
	if request.RequirePermission(ctx, w.authorizer, a, needed) != nil {
		return plan, errors.New("it needs the verb create on talosclusters/upgradeplan")
	}
	err = panics.Catch(func() (err error) {
		plan, err = w.planner.PlanUpgrade(ctx, cluster, versions)
		return err
	})
	if ctx.Err() != nil {
		// An interrupted plan would report the machines as unreachable.
		return plan, errors.New("the cluster has not responded within " + maxPlanTime.String())
	}
	return plan, err
}

// controllerWarnings names the Controllers that a reset or a replacement leaves without a Node.
func (w *Plugin) controllerWarnings(ctx context.Context, a admission.Attributes) []string {
	machine, err := w.client.TalosV1alpha1().TalosMachines(a.GetNamespace()).Get(ctx, a.GetName(), metav1.GetOptions{})
	if err != nil || !talos.IsApproved(machine) || !talos.IsConfigured(machine) {
		return nil // The subresource refuses the request.
	}
	if operation := machine.Status.Operation; operation.Removes() && !operation.In(talos.StepFailed) {
		return nil
	}
	needed := request.Permission{Verb: "list", Group: physical.GroupName, Resource: "controllers"}
	if request.RequirePermission(ctx, w.authorizer, a, needed) != nil {
		return []string{machinerisk.OfUnknownControllers}
	}
	controllers, err := w.client.PhysicalV1alpha1().Controllers(a.GetNamespace()).List(ctx, metav1.ListOptions{})
	if err != nil {
		return []string{machinerisk.OfUnknownControllers}
	}
	return machinerisk.OfControllers(machine, controllers.Items)
}

// manifestWarnings warns if the next apply of an object's manifest would undo a write.
func manifestWarnings(a admission.Attributes, stored, object metav1.Object, storedSpec, spec any) []string {
	if stored.GetGeneration() == object.GetGeneration() || appliesManifest(a, stored, object) {
		return nil
	}
	change, err := mergePatch(storedSpec, spec)
	if err != nil {
		return nil
	}
	return ownership.Warnings(stored, change)
}

// appliesManifest reports whether a write is a client-side apply of a changed manifest, or comes from a client of server-side apply.
func appliesManifest(a admission.Attributes, stored, object metav1.Object) bool {
	if stored.GetAnnotations()[corev1.LastAppliedConfigAnnotation] != object.GetAnnotations()[corev1.LastAppliedConfigAnnotation] {
		return true
	}
	options, ok := a.GetOperationOptions().(*metav1.UpdateOptions)
	return ok && slices.ContainsFunc(stored.GetManagedFields(), func(entry metav1.ManagedFieldsEntry) bool {
		return entry.Operation == metav1.ManagedFieldsOperationApply && entry.Manager == options.FieldManager
	})
}

// mergePatch returns the JSON merge patch between two values.
func mergePatch(from, to any) (patch map[string]any, err error) {
	before, beforeErr := json.Marshal(from)
	after, afterErr := json.Marshal(to)
	if err := errors.Join(beforeErr, afterErr); err != nil {
		return nil, err
	}
	text, err := jsonmergepatch.CreateThreeWayJSONMergePatch(before, after, before)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(text, &patch)
	return patch, err
}
