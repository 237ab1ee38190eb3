package unitruntime

import (
	"context"
	"errors"
	"maps"
	"time"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/internal/failover"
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
	terminating := hostpods.TerminatingSince(c.Namespaces, key.Namespace)
	deleted := unit == nil || unit.DeletionTimestamp != nil
	if deleted || !terminating.IsZero() {
		if ended, err := c.end(ctx, key, unit, pods, terminating); err != nil || !ended {
			return work.After(endCheck), err
		}
		if !terminating.IsZero() {
			// The host cluster deletes all objects of the namespace.
			return work.Again{}, nil
		}
		return work.Again{}, errors.Join(c.delete(ctx, pods, configMap), c.ensureBudget(ctx, key, nil))
	}
	after, p, err := c.ensure(ctx, unit, configMap, pods)
	if p != nil {
		err = errors.Join(err, c.recordConditions(ctx, unit, *p))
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

// ensure creates or updates the certificate, the ConfigMap and the pods of a Unit.
// The returned problem is nil if the runtime was not checked.
func (c *Controller) ensure(
	ctx context.Context, unit *v1alpha1.Unit, configMap *corev1.ConfigMap, pods []*corev1.Pod,
) (time.Duration, *deployProblem, error) {
	certificateErr := c.certificates.ensure(ctx, unit.Namespace)
	if certificateErr != nil && len(pods) == 0 {
		// A new pod cannot start without the Secret.
		return 0, nil, certificateErr
	}
	after, p, err := c.ensureRuntime(ctx, unit, configMap, pods)
	return after, p, errors.Join(certificateErr, err, c.ensureBudget(ctx, work.Key(unit), unit))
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
	twoRuntimes := len(pods) > 1
	config, err := c.configOf(ctx, unit, configMap, twoRuntimes)
	if err != nil {
		return 0, nil, err
	}
	podspec.SetSize(want, c.Template, loadOf(unit, config, configMap).Size())
	s, err := c.observe(ctx, unit, pods, want)
	if err != nil {
		return 0, nil, err
	}
	if s.twoRuntimes != twoRuntimes {
		// Build the config again: the standby runtime that starts now is one more client, so devices may have to be reached through
		// probes.
		if config, err = c.configOf(ctx, unit, configMap, s.twoRuntimes); err != nil {
			return 0, nil, err
		}
		// Update the size too. Otherwise the next reconcile could delete the new pod as too small for this config.
		podspec.SetSize(want, c.Template, loadOf(unit, config, configMap).Size())
	}
	p := config.problem
	if config.tooLarge() {
		p = tooLarge(config, configMap != nil)
		if configMap == nil {
			return 0, &p, nil
		}
		// The runtime continues with its last configuration.
		config.file = c.previousFile(unit, configMap, s.twoRuntimes)
	}
	configMap, foreign, err := c.objects.EnsureConfigMap(ctx, unit.Namespace, name, configMap, func(configMap *corev1.ConfigMap) {
		describe(configMap, unit, config.file)
	})
	if foreign != nil {
		p = nameConflict("ConfigMap", name)
		return hostpods.NameConflictRetry, &p, nil
	}
	if err != nil || configMap == nil {
		return 0, nil, err
	}
	metav1.SetMetaDataAnnotation(&want.ObjectMeta, podspec.ConfigHashAnnotation, configHash(config.file))
	metav1.SetMetaDataAnnotation(&want.ObjectMeta, podspec.UnitAnnotation, unit.Name)
	metav1.SetMetaDataLabel(&want.ObjectMeta, podspec.UnitUIDLabel, string(unit.UID))
	after, podProblem, err := c.ensurePods(ctx, unit, s, want)
	if p.reason == "" {
		p = podProblem
	}
	return after, &p, err
}

// describe sets the content of the ConfigMap.
func describe(configMap *corev1.ConfigMap, unit *v1alpha1.Unit, file []byte) {
	configMap.Data = nil
	configMap.BinaryData = nil
	if utf8.Valid(file) {
		configMap.Data = map[string]string{podspec.ConfigKey: string(file)}
	} else {
		configMap.BinaryData = map[string][]byte{podspec.ConfigKey: file}
	}
	if configMap.Labels == nil {
		configMap.Labels = map[string]string{}
	}
	maps.Copy(configMap.Labels, podspec.Labels(podspec.Unit))
	metav1.SetMetaDataAnnotation(&configMap.ObjectMeta, podspec.UnitAnnotation, unit.Name)
	metav1.SetMetaDataAnnotation(&configMap.ObjectMeta, podspec.ConfigHashAnnotation, configHash(file))
	configMap.OwnerReferences = []metav1.OwnerReference{*hostpods.Owner("Unit", unit)}
}

// ensurePods executes the plan for the pods. A standby runtime has another name than the pod that it replaces, so it does not wait for it.
func (c *Controller) ensurePods(
	ctx context.Context, unit *v1alpha1.Unit, s observedState, want *corev1.Pod,
) (time.Duration, deployProblem, error) {
	replaced := s.pods[s.Replaced]
	if replaced != nil {
		want.Name = podspec.StandbyName(unit.Name, replaced.UID)
		s.avoidSilentNodes(want)
	}
	// A move away from a drained node is pointless if it ends on a node in maintenance, so forbid these nodes. In all other cases they
	// remain a last resort, because the Unit needs a runtime.
	if s.Cause == failover.CauseMove && replaced.leavesDrainedNode() {
		hostpods.ExcludeMaintenance(c.Nodes, want)
	} else {
		hostpods.AvoidMaintenance(c.Nodes, want)
	}
	var errs []error
	for _, uid := range s.End {
		errs = append(errs, c.objects.DeletePod(ctx, s.pod(uid), "another runtime replaces it"))
	}
	after, p, err := c.ensurePod(ctx, unit, s, want)
	if p.reason == "" && s.Cause == failover.CauseMove {
		p = s.replacement()
	}
	next := s.pods[s.Next]
	staysOnDrainedNode := next != nil && next.noDestination
	if p.reason == "" && staysOnDrainedNode {
		p = deployProblem{
			v1alpha1.ReasonRuntimeUnschedulable, "The runtime stays. It " + hostpods.WhyNoNode(c.Nodes, want.Spec.NodeSelector, ""),
		}
	}
	return hostpods.Earliest(after, s.after), p, errors.Join(append(errs, err)...)
}

// ensurePod creates, updates or deletes the pod that is or becomes the runtime.
func (c *Controller) ensurePod(
	ctx context.Context, unit *v1alpha1.Unit, s observedState, want *corev1.Pod,
) (time.Duration, deployProblem, error) {
	have := s.pod(s.Next)
	p := deployProblem{}
	if s.keepsSpec && have != nil {
		hostpods.KeepSpec(have, want)
	}
	// Pass a healthy node and no silence, because the failover plan has handled lost nodes already.
	d := hostpods.Decide(have, want, hostpods.NodeHealth{}, 0, c.Clock.Now())
	switch d.Action {
	case hostpods.Create:
		if s.Replaced != "" {
			p = s.replacement()
		}
		foreign, smaller, err := c.room.Create(ctx, work.Key(unit), want, s.leastSize())
		switch {
		case foreign != nil:
			return hostpods.NameConflictRetry, nameConflict("Pod", want.Name), err
		case hostpods.IsRefusal(err):
			p = deployProblem{v1alpha1.ReasonRuntimeUnschedulable, hostpods.Refused(want, err)}
		case smaller != "":
			c.events.Warn(unitReference(unit), v1alpha1.ReasonPodTooSmall, smaller)
		}
		if err == nil && s.Cause == failover.CauseOverdue {
			c.quota.use(unit, c.Clock.Now())
		}
		return d.After, p, err
	case hostpods.Patch:
		if err := c.objects.PatchConfigHash(ctx, have, want.Annotations[podspec.ConfigHashAnnotation]); err != nil {
			return d.After, p, err
		}
	case hostpods.Recreate, hostpods.ForceRecreate:
		// Never delete by force: the runtime could outlive its pod object, and a new leader would not know that it must wait for its
		// lease.
		return d.After, p, c.objects.DeletePod(ctx, have, d.Reason)
	case hostpods.Keep, hostpods.Wait:
	}
	if hostpods.Unschedulable(have) {
		why := hostpods.WhyNoNode(c.Nodes, want.Spec.NodeSelector, "")
		p = deployProblem{v1alpha1.ReasonRuntimeUnschedulable, "The runtime " + why}
	}
	if hostpods.LacksRoom(have) {
		p.message = hostpods.NoRoom(have)
	}
	// Do not warn about a small pod that is about to be replaced by a larger one.
	growsSoon := isIdle(unit) && c.room.Outgrown(have, want)
	if warning := c.room.TooSmall(have, want); warning != "" && !growsSoon {
		c.events.Warn(unitReference(unit), v1alpha1.ReasonPodTooSmall, warning)
	}
	// If the pod finds no node with enough room, Withdraw deletes it, so that the next reconcile can try a smaller size.
	return d.After, p, c.room.Withdraw(ctx, work.Key(unit), have, want, s.leastSize())
}

func unitReference(unit *v1alpha1.Unit) *corev1.ObjectReference {
	return notice.Reference(v1alpha1.SchemeGroupVersion.String(), "Unit", unit)
}
