package kubernetesupgrade

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Plan returns what an upgrade of a cluster to a Kubernetes version would do now, and what would stop it. It changes nothing. A machine or
// a Kubernetes API that does not respond is a blocker. An error means that the server cannot read its own objects.
func Plan(
	ctx context.Context, options Options, cluster *v1alpha1.TalosCluster, versions v1alpha1.UpgradePlanSpec,
) (*v1alpha1.KubernetesPlan, []v1alpha1.Blocker, error) {
	version := versions.KubernetesVersion
	plan := &v1alpha1.KubernetesPlan{}
	switch {
	case version == cluster.Spec.KubernetesVersion && !render.Upgrading(cluster):
		return plan, nil, nil
	case !machines.Bootstrapped(cluster):
		plan.Steps = []string{"Change all components to " + version + " at once, because the cluster is not bootstrapped."}
		return plan, nil, nil
	}
	for _, step := range steps() {
		plan.Steps = append(plan.Steps, notice.Sentence(fmt.Sprintf(step.action, version))+".")
	}
	s, check, err := options.gatherForPlan(ctx, cluster, versions)
	if err != nil {
		return nil, nil, err
	}
	if !check.passed() {
		return plan, []v1alpha1.Blocker{*check.blocker(cluster)}, nil
	}

	s.warnOfAPIOutage(plan)
	plan.PinnedImages = s.pinnedImages()
	blockers := s.dryRunSteps(ctx, plan)
	for _, texts := range [][]string{plan.PinnedImages, plan.Manifests} {
		for i, text := range texts {
			texts[i] = notice.Redacted(text, s.bundle)
		}
	}
	return plan, blockers, nil
}

// gatherForPlan reads the cluster's machines, checks the new version, and renders the new configurations. It stops at the first of these
// that does not pass, and returns its Outcome.
func (o Options) gatherForPlan(
	ctx context.Context, cluster *v1alpha1.TalosCluster, versions v1alpha1.UpgradePlanSpec,
) (*subject, Outcome, error) {
	s, gathered, err := o.gather(ctx, cluster, versions.KubernetesVersion)
	if err != nil || !gathered.passed() {
		return nil, gathered, err
	}
	// Check the version before rendering. Both fail for an unsupported version, but only checkVersion names the remedy.
	if checked := s.checkVersion(cmp.Or(versions.TalosVersion, cluster.Spec.Upgrade.TalosVersion)); !checked.passed() {
		return nil, checked, nil
	}
	rendered, err := s.renderTargets(ctx)
	return s, rendered, err
}

// warnOfAPIOutage adds a warning to the steps during which operators cannot send HOLD. plan.Steps must have one entry for each of steps(),
// in the same order.
func (s *subject) warnOfAPIOutage(plan *v1alpha1.KubernetesPlan) {
	controlPlanes := slices.DeleteFunc(slices.Clone(s.members), func(m Machine) bool { return !m.isControlPlane() })
	// status.nodeName is set if the machine is a Node of the cluster that runs fieldplane. While the only API server of that cluster
	// restarts, users cannot send commands to the plant, so add a warning to those steps.
	if len(controlPlanes) == 1 && controlPlanes[0].Status.NodeName != "" {
		for i, step := range steps() {
			// The scheduler's step counts too, because Talos then also restarts the API server.
			if step.component == render.APIServer || step.component == render.Scheduler {
				plan.Steps[i] += " No HOLD can be sent meanwhile, so this waits until all Units are at rest, or for consent."
			}
		}
	}
}

// dryRunSteps adds the manifests to a plan, and returns what would stop the steps.
func (s *subject) dryRunSteps(ctx context.Context, plan *v1alpha1.KubernetesPlan) []v1alpha1.Blocker {
	outcomes := []Outcome{s.checkDrift()}
	for _, m := range s.members {
		outcomes = append(outcomes, m.checkReady())
	}
	found, checkErr := s.findProblems(ctx)
	refused, manifestErr := s.planManifests(ctx, plan)
	for _, problem := range slices.Concat(found, refused) {
		outcomes = append(outcomes, waiting(v1alpha1.ReasonCannotUpgrade, noMachine, "%s", problem))
	}
	if err := cmp.Or(checkErr, manifestErr); err != nil {
		outcomes = append(outcomes, retrying(noMachine, err))
	}
	var blockers []v1alpha1.Blocker
	for _, result := range slices.DeleteFunc(outcomes, Outcome.passed) {
		result.message = render.Redact(result.message, s.bundle)
		blockers = append(blockers, *result.blocker(s.cluster))
	}
	return blockers
}

// checkVersion applies the rules of admission. nextTalos is the Talos version that the machines are to get, or "".
func (s *subject) checkVersion(nextTalos string) Outcome {
	spec := &s.cluster.Spec
	for _, m := range s.members {
		err := render.ValidateUpgrade(spec.KubernetesVersion, s.version, spec, m.TalosMachine)
		if err == nil {
			continue
		}
		// If the planned Talos version would solve the problem, report that Talos must be upgraded first.
		upgraded := m.DeepCopy()
		upgraded.Status.TalosVersion = nextTalos
		if nextTalos != "" && render.ValidateUpgrade(spec.KubernetesVersion, s.version, spec, upgraded) == nil {
			return waiting(v1alpha1.ReasonTalosTooOld, m.Name, "TalosMachine %s runs Talos %s, which does not support Kubernetes %s",
				m.title(), m.Status.TalosVersion, s.version)
		}
		return waiting(v1alpha1.ReasonCannotUpgrade, m.Name, "Kubernetes %s: %v", s.version, err)
	}
	if err := render.ValidateRetarget(s.cluster, s.version, s.objects()); err != nil {
		return waiting(v1alpha1.ReasonCannotUpgrade, noMachine, "Kubernetes %s: %v", s.version, err)
	}
	return Outcome{}
}

// planManifests adds the objects that a dry run changes, and returns why the cluster refuses others.
func (s *subject) planManifests(ctx context.Context, plan *v1alpha1.KubernetesPlan) (refused []string, err error) {
	objects, api, err := s.openManifests(ctx)
	if err != nil {
		return nil, err
	}
	// The dry run cannot show a new version of kube-proxy, because the manifests get it only during the upgrade. List it anyway.
	newProxy := s.controlPlane().missingVersion([]render.Component{render.Proxy}) != ""
	for _, object := range objects {
		_, changed, err := api.apply(ctx, object, dryRun)
		if newProxy && isProxy(object) {
			changed = err == nil
		}
		switch {
		case isRefusal(err):
			refused = append(refused, apiError(nameOf(object), err).Error())
		// A missing kind or namespace is no error, because an earlier object of the manifests may create it.
		case changed || lacksKindOrNamespace(err):
			plan.Manifests = append(plan.Manifests, nameOf(object))
		case err != nil:
			return refused, apiError(nameOf(object), err)
		}
	}
	return refused, nil
}

func isProxy(object *unstructured.Unstructured) bool {
	return isSystemWorkload(object) && object.GetName() == string(render.Proxy)
}
