package unitruntime

import (
	"context"
	"errors"
	"time"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// reconcile updates the runtime of a Unit to match the Unit and its ControlModules.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	pods := c.podsOf(key)
	configMap := ifOwned(c.ConfigMaps.Get(key.Namespace, podspec.RuntimeName(key.Name)))
	unit := c.Units.ByKey(key)
	if unit == nil {
		c.Failover.Forget(key)
	}
	orphansStopped, err := c.stopOrphanedRuntimes(ctx, key, unit, pods)
	// Let a deleted Unit stop first. But do not delay a new Unit that has a runtime or has left Idle: it may have to execute STOP.
	canWait := unit == nil || (isIdle(unit) && unit.Status.RuntimePodUID == "")
	if err != nil || (!orphansStopped && canWait) {
		return work.After(endCheck), err
	}
	namespaceDeletedAt := hostpods.TerminatingSince(c.Namespaces, key.Namespace)
	namespaceDeleted := !namespaceDeletedAt.IsZero()
	unitDeleted := unit == nil || unit.DeletionTimestamp != nil
	if unitDeleted || namespaceDeleted {
		if done, err := c.stopEquipment(ctx, key, unit, pods, namespaceDeletedAt); err != nil || !done {
			return work.After(endCheck), err
		}
		if namespaceDeleted {
			// The host cluster deletes all objects of the namespace.
			return work.Again{}, nil
		}
		return work.Again{}, errors.Join(c.delete(ctx, pods, configMap), c.ensureBudget(ctx, key, nil))
	}
	after, problem, err := c.ensure(ctx, unit, configMap, pods)
	if problem != nil {
		err = errors.Join(err, c.recordConditions(ctx, unit, *problem))
	}
	return work.After(hostpods.Earliest(after, hostpods.ResyncAfter)), err
}

// ifOwned returns the object if the server created it for a runtime.
func ifOwned[T interface {
	comparable
	metav1.Object
}](object T) T {
	var none T
	if object == none || !podspec.IsOurs(object, podspec.Unit) {
		return none
	}
	return object
}

// delete deletes the pods of a runtime, then its ConfigMap. The garbage collector of the host cluster would do the same later.
func (c *Controller) delete(ctx context.Context, pods []*corev1.Pod, configMap *corev1.ConfigMap) error {
	var errs []error
	for _, pod := range pods {
		errs = append(errs, c.objects.RetirePod(ctx, c.Nodes, pod, "its Unit is deleted"))
	}
	if configMap != nil {
		errs = append(errs, c.objects.DeleteConfigMap(ctx, configMap))
	}
	return errors.Join(errs...)
}

// ensure creates or updates the certificate, the ConfigMap and the pods of a Unit. It returns the time until the next reconcile (0 for
// none), and the problem to show in the status. An empty problem means that all is well. A nil problem means that ensure stopped before it
// could find out, so the status must stay as it is.
func (c *Controller) ensure(
	ctx context.Context, unit *v1alpha1.Unit, configMap *corev1.ConfigMap, pods []*corev1.Pod,
) (time.Duration, *deployProblem, error) {
	certificateErr := c.certificates.ensure(ctx, unit.Namespace)
	if certificateErr != nil && len(pods) == 0 {
		// A new pod cannot start without the Secret.
		return 0, nil, certificateErr
	}
	after, problem, err := c.ensureRuntime(ctx, unit, configMap, pods)
	return after, problem, errors.Join(certificateErr, err, c.ensureBudget(ctx, work.Key(unit), unit))
}

// ensureRuntime writes the ConfigMap, and then executes the plan for the pods. Its results are those of ensure.
func (c *Controller) ensureRuntime(
	ctx context.Context, unit *v1alpha1.Unit, configMap *corev1.ConfigMap, pods []*corev1.Pod,
) (time.Duration, *deployProblem, error) {
	name := podspec.RuntimeName(unit.Name)
	want := podspec.Build(podspec.Pod{
		Namespace: unit.Namespace, Name: name, Config: name, Kind: podspec.Unit, Image: c.Image, Template: c.Template,
		NodeSelector: unit.Spec.NodeSelector, Owner: hostpods.Owner("Unit", unit),
	})

	config, plan, err := c.planRuntime(ctx, unit, configMap, pods, want)
	if err != nil {
		return 0, nil, err
	}

	problem := config.problem
	if config.tooLarge() {
		problem = tooLarge(config, configMap != nil)
		if configMap == nil {
			return 0, &problem, nil
		}
		// The runtime continues with its last configuration.
		config.file = c.previousFile(unit, configMap, plan.twoRuntimes)
	}
	written, unowned, err := c.objects.EnsureConfigMap(ctx, unit.Namespace, name, configMap, func(configMap *corev1.ConfigMap) {
		fillConfigMap(configMap, unit, config.file)
	})
	if unowned != nil {
		problem = nameConflict("ConfigMap", name)
		return hostpods.NameConflictRetry, &problem, nil
	}
	// written is nil without an error if the namespace is being deleted.
	if err != nil || written == nil {
		return 0, nil, err
	}
	metav1.SetMetaDataAnnotation(&want.ObjectMeta, podspec.ConfigHashAnnotation, podspec.ConfigHash(config.file))
	metav1.SetMetaDataAnnotation(&want.ObjectMeta, podspec.UnitAnnotation, unit.Name)
	metav1.SetMetaDataLabel(&want.ObjectMeta, podspec.UnitUIDLabel, string(unit.UID))
	after, podProblem, err := c.ensurePods(ctx, unit, plan, want)
	if problem.reason == "" {
		problem = podProblem
	}
	return after, &problem, err
}

// planRuntime returns the config and the plan for the pods, and sets the size of the pod want.
//
// The config, the size and the plan have a circular dependency. The config determines the size of the pod. The size can make the plan start
// a second pod. A second pod changes the config, because it needs connections to the devices too. So begin with the present number of pods,
// and correct the config if the plan adds one.
func (c *Controller) planRuntime(
	ctx context.Context, unit *v1alpha1.Unit, configMap *corev1.ConfigMap, pods []*corev1.Pod, want *corev1.Pod,
) (config, podPlan, error) {
	twoRuntimes := len(pods) > 1
	rendered, err := c.configOf(ctx, unit, configMap, twoRuntimes)
	if err != nil {
		return config{}, podPlan{}, err
	}
	podspec.SetSize(want, c.Template, loadOf(unit, rendered, configMap).Size())
	plan, err := c.planPods(ctx, unit, pods, want)
	if err != nil {
		return config{}, podPlan{}, err
	}
	if plan.twoRuntimes != twoRuntimes {
		if rendered, err = c.configOf(ctx, unit, configMap, plan.twoRuntimes); err != nil {
			return config{}, podPlan{}, err
		}
		// Update the size too. Otherwise the next reconcile could delete the new pod as too small for this config.
		podspec.SetSize(want, c.Template, loadOf(unit, rendered, configMap).Size())
	}
	return rendered, plan, nil
}

// fillConfigMap sets the file and the metadata of the ConfigMap. A compressed file is not valid UTF-8, so it goes into BinaryData.
func fillConfigMap(configMap *corev1.ConfigMap, unit *v1alpha1.Unit, file []byte) {
	configMap.Data = nil
	configMap.BinaryData = nil
	if utf8.Valid(file) {
		configMap.Data = map[string]string{podspec.ConfigKey: string(file)}
	} else {
		configMap.BinaryData = map[string][]byte{podspec.ConfigKey: file}
	}
	configMap.Labels = labels.Merge(configMap.Labels, podspec.Labels(podspec.Unit))
	metav1.SetMetaDataAnnotation(&configMap.ObjectMeta, podspec.UnitAnnotation, unit.Name)
	metav1.SetMetaDataAnnotation(&configMap.ObjectMeta, podspec.ConfigHashAnnotation, podspec.ConfigHash(file))
	configMap.OwnerReferences = []metav1.OwnerReference{*hostpods.Owner("Unit", unit)}
}
