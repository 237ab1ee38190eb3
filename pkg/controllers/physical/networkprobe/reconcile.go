package networkprobe

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/hostpods"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// This file creates, updates and deletes pods and ConfigMaps to match the wanted probes, which plan.go computes.

// SelectorAnnotation of a probe's ConfigMap shows users the node selector. The name has only its hash.
const SelectorAnnotation = "fieldplane.dev/node-selector"

// reconcile updates the probes of a namespace to match its IOModules.
func (c *Controller) reconcile(ctx context.Context, key types.NamespacedName) (work.Again, error) {
	namespace := key.Name
	if !hostpods.TerminatingSince(c.Namespaces, namespace).IsZero() {
		// Do nothing: the host cluster deletes all objects of the namespace and refuses new ones.
		return work.Again{}, nil
	}
	modules := c.Modules.In(namespace)
	configMaps := byName(c.ConfigMaps.In(namespace))
	pods := byName(c.Pods.In(namespace))
	controllers := byName(c.Controllers.In(namespace))
	maps.DeleteFunc(configMaps, func(_ string, configMap *corev1.ConfigMap) bool { return !podspec.IsProbe(configMap) })
	maps.DeleteFunc(pods, func(_ string, pod *corev1.Pod) bool { return !podspec.IsProbe(pod) })
	// A ConfigMap has up to a megabyte, so parse each only once.
	contents := make(map[string][]string, len(configMaps))
	for name, configMap := range configMaps {
		contents[name] = ListedModules(configMap)
	}
	shards, failed, err := planWithoutFailed(ctx, modules, func(modules []*v1alpha1.IOModule) ([]shard, error) {
		profiles, err := configfile.ProfilesOf(modules, c.Profiles.Get)
		if err != nil {
			return nil, err
		}
		return c.plan(modules, profiles, controllers, contents)
	})
	if err != nil {
		return work.Again{}, err
	}

	// Delete probes first, then update those that lose IOModules. Many devices accept only one connection, so the previous probe of an
	// IOModule must disconnect before the new one connects.
	errs := append(failed, c.deleteExcept(ctx, shards, configMaps, pods))
	// Create the client certificate for OPC UA devices before the pods, so that they have it for their first connection.
	after := c.ensureClientCertificate(ctx, modules)
	if len(shards) == 0 {
		return work.Again{}, errors.Join(errs...)
	}
	// The probes also need the certificate of the namespace, for mutual TLS with the server.
	certificateErr := c.EnsureCertificate(ctx, namespace)
	errs = append(errs, certificateErr)
	// Update the probes that lose the most IOModules first, so that they release their connections before other probes need them.
	slices.SortStableFunc(shards, func(a, b shard) int {
		return losses(contents[b.name], b) - losses(contents[a.name], a)
	})
	for _, s := range shards {
		if certificateErr != nil && pods[s.name] == nil {
			continue // A new pod cannot start without the Secret.
		}
		soon, err := c.ensure(ctx, namespace, s, configMaps[s.name], pods[s.name])
		after = hostpods.Earliest(after, soon)
		errs = append(errs, err)
	}
	return work.After(after), errors.Join(errs...)
}

func byName[T metav1.Object](objects []T) map[string]T {
	return xslices.ToMap(objects, func(object T) (string, T) { return object.GetName(), object })
}

// losses returns the number of IOModules that a ConfigMap lists and its shard no longer has.
func losses(listed []string, s shard) int {
	lost := 0
	for _, name := range listed {
		if _, keeps := slices.BinarySearch(s.modules, name); !keeps {
			lost++
		}
	}
	return lost
}

// deleteExcept deletes the probes that are not in shards. It deletes a pod before its ConfigMap.
func (c *Controller) deleteExcept(
	ctx context.Context, shards []shard, configMaps map[string]*corev1.ConfigMap, pods map[string]*corev1.Pod,
) error {
	wanted := map[string]bool{}
	for _, s := range shards {
		wanted[s.name] = true
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(pods)) {
		if !wanted[name] {
			errs = append(errs, c.objects.RetirePod(ctx, c.Nodes, pods[name], "it has no devices"))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(configMaps)) {
		if !wanted[name] {
			errs = append(errs, c.objects.DeleteConfigMap(ctx, configMaps[name]))
		}
	}
	return errors.Join(errs...)
}

// ensure creates or updates the ConfigMap and the pod of a probe, and returns the time until the next check. configMap and pod are the
// existing objects, or nil. An unowned object with the probe's name is only reported.
func (c *Controller) ensure(
	ctx context.Context, namespace string, s shard, configMap *corev1.ConfigMap, pod *corev1.Pod,
) (time.Duration, error) {
	configMap, unowned, err := c.objects.EnsureConfigMap(ctx, namespace, s.name, configMap, s.fillConfigMap)
	if unowned != nil {
		c.events.Warn(notice.Reference("v1", "ConfigMap", unowned), v1alpha1.ReasonNameConflict, nameConflict("ConfigMap", s.name))
	}
	if err != nil || configMap == nil {
		return hostpods.NameConflictRetry, err
	}
	want := c.wantedPod(namespace, s)
	// replace may change want, so that ensurePod keeps an outdated pod until its replacement is prepared.
	recheck, replaceErr := c.replace(ctx, configMap, pod, want)
	hostpods.AvoidMaintenance(c.Nodes, want)
	problem, after, err := c.ensurePod(ctx, s, pod, want)
	after = hostpods.Earliest(after, recheck)
	if err := errors.Join(replaceErr, err); err != nil {
		return after, err
	}
	if problem != "" {
		after = hostpods.Earliest(after, hostpods.NameConflictRetry)
	}
	c.Problems.Set(work.Key(configMap), problem)
	return after, nil
}

// wantedPod returns the pod that a probe should have.
func (c *Controller) wantedPod(namespace string, s shard) *corev1.Pod {
	probe := podspec.Pod{
		Namespace:    namespace,
		Name:         s.name,
		Kind:         s.kind(),
		Image:        c.Image,
		Size:         s.load.Size(),
		Template:     c.Template,
		ConfigHash:   podspec.ConfigHash(s.config),
		NodeSelector: s.selector,
		NodeName:     NodeOf(s.controller),
	}
	if s.controller != nil {
		probe.Owner = hostpods.Owner("Controller", s.controller)
	}
	return podspec.Build(probe)
}

// fillConfigMap sets the content of the ConfigMap.
func (s *shard) fillConfigMap(configMap *corev1.ConfigMap) {
	configMap.Data = map[string]string{podspec.ConfigKey: string(s.config)}
	configMap.BinaryData = nil
	configMap.Labels = labels.Merge(configMap.Labels, podspec.Labels(s.kind()))
	if s.controller == nil {
		metav1.SetMetaDataAnnotation(&configMap.ObjectMeta, SelectorAnnotation, labels.Set(s.selector).String())
		return
	}
	configMap.OwnerReferences = []metav1.OwnerReference{*hostpods.Owner("Controller", s.controller)}
}

// ensurePod creates, updates or deletes the pod of a probe. It returns the problem that prevents a new pod, if any.
func (c *Controller) ensurePod(ctx context.Context, s shard, have, want *corev1.Pod) (problem string, after time.Duration, err error) {
	node := hostpods.NodeHealth{}
	unresponsiveFor := time.Duration(0)
	if have != nil {
		if node, err = hostpods.NodeOf(ctx, c.Host, c.Nodes, have); err != nil {
			return "", 0, err
		}
		unresponsiveFor = c.UnresponsiveFor(have)
	}
	d := hostpods.Decide(have, want, node, unresponsiveFor, c.Clock.Now())
	switch d.Action {
	case hostpods.Create:
		// Ignore the explanation of a reduced size here: checkSize warns about it when the pod runs.
		unowned, _, err := c.sizer.Create(ctx, work.Key(want), want, podspec.Smallest)
		if unowned != nil {
			problem = nameConflict("Pod", want.Name)
			c.events.Warn(notice.Reference("v1", "Pod", unowned), v1alpha1.ReasonNameConflict, problem)
		}
		return problem, d.After, err
	case hostpods.Recreate:
		return "", d.After, c.objects.DeletePod(ctx, have, d.Reason)
	case hostpods.ForceRecreate:
		c.events.Warn(notice.Reference("v1", "Pod", have), v1alpha1.ReasonProbeNodeLost,
			fmt.Sprintf("%s. A new probe starts on another node", notice.Sentence(d.Reason)))
		return "", d.After, c.objects.ForceDeletePod(ctx, have, d.Reason)
	case hostpods.Wait:
		// Report the deletion as stuck only NodeLostAfter after the end of the grace period, which is DeletionTimestamp.
		if remaining := hostpods.NodeLostAfter - c.Clock.Since(have.DeletionTimestamp.Time); remaining > 0 {
			return "", hostpods.Earliest(d.After, remaining), nil
		}
		return fmt.Sprintf("Pod %s cannot be deleted: remove its finalizers %q, or start the kubelet of node %s",
			have.Name, have.Finalizers, have.Spec.NodeName), d.After, nil
	case hostpods.Patch:
		if err := c.objects.PatchConfigHash(ctx, have, want.Annotations[podspec.ConfigHashAnnotation]); err != nil {
			return "", d.After, err
		}
	case hostpods.Keep:
	}
	// Only Keep and Patch get here, so the pod exists.
	c.warnIfProbeLost(s, node, unresponsiveFor)
	return "", d.After, c.handleUnschedulable(ctx, s, have, want)
}

// handleUnschedulable sends an Event if the pod of a probe finds no node. If the pod is too large for the nodes, it is deleted, so that the
// next reconcile tries a smaller size.
func (c *Controller) handleUnschedulable(ctx context.Context, s shard, have, want *corev1.Pod) error {
	if !hostpods.Unschedulable(have) {
		return nil
	}
	why := hostpods.WhyNoNode(c.Nodes, want.Spec.NodeSelector, NodeOf(s.controller))
	c.events.Warn(notice.Reference("v1", "Pod", have), v1alpha1.ReasonProbeUnschedulable, "The probe "+why)
	return c.sizer.Withdraw(ctx, work.Key(want), have, want, podspec.Smallest)
}

// warnIfProbeLost sends an Event if the probe of a Controller is unresponsive on a lost node. Such a probe is not replaced, because it may
// run on no other node.
func (c *Controller) warnIfProbeLost(s shard, node hostpods.NodeHealth, unresponsiveFor time.Duration) {
	nodeLost := node.Lost && c.Clock.Since(node.Since) >= hostpods.NodeLostAfter
	probeLost := nodeLost && unresponsiveFor >= hostpods.NodeLostAfter
	if probeLost && s.controller != nil {
		c.events.Warn(notice.Reference(v1alpha1.SchemeGroupVersion.String(), "Controller", s.controller), v1alpha1.ReasonProbeNodeLost,
			fmt.Sprintf("%s. Probe %s cannot run on another node, so its devices are Unknown", notice.Sentence(node.Reason), s.name))
	}
}

func nameConflict(kind, name string) string {
	return fmt.Sprintf("%s %s does not belong to fieldplane, but a probe needs its name. Rename or delete it", kind, name)
}
