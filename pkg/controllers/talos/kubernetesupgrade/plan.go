package kubernetesupgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// Plan returns what an upgrade of a cluster to a Kubernetes version would do now. It changes nothing. A machine or a Kubernetes API that
// does not answer is a problem of the plan. An error means that the server cannot read its own objects.
func Plan(ctx context.Context, options Options, cluster *v1alpha1.TalosCluster, version string) (*v1alpha1.KubernetesPlan, error) {
	plan := &v1alpha1.KubernetesPlan{}
	switch {
	case version == cluster.Spec.KubernetesVersion && !render.Upgrading(cluster):
		return plan, nil
	case !machines.Bootstrapped(cluster):
		plan.Steps = []string{"Change all components to " + version + " at once, because the cluster is not bootstrapped."}
		return plan, nil
	}
	for _, step := range steps() {
		plan.Steps = append(plan.Steps, notice.Sentence(fmt.Sprintf(step.action, version))+".")
	}
	s, problem, err := options.withDefaults().gather(ctx, cluster, version)
	if err != nil {
		return nil, err
	}
	if !problem.done() {
		plan.Problems = []string{problem.message}
		return plan, nil
	}
	if err := s.validateVersion(); err != nil {
		plan.Problems = []string{fmt.Sprintf("Kubernetes %s: %v", version, err)}
		return plan, nil
	}

	controlPlanes := slices.DeleteFunc(slices.Clone(s.members), func(m member) bool { return !m.isControlPlane() })
	if len(controlPlanes) == 1 && controlPlanes[0].Status.NodeName != "" {
		plan.Steps[stepIndex(stepImages)+1] += " No HOLD can be sent meanwhile, so this waits until all Units are at rest, or for consent."
	}
	plan.PinnedImages = s.pinnedImages()
	if drifted := s.drifted(); !drifted.done() {
		plan.Problems = append(plan.Problems, drifted.message)
	}
	for _, m := range s.members {
		if unready := m.unready(); !unready.done() {
			plan.Problems = append(plan.Problems, unready.message)
		}
	}
	found, checkErr := s.findProblems(ctx)
	plan.Problems = append(plan.Problems, found...)
	manifestErr := s.planManifests(ctx, plan)
	for _, err := range []error{checkErr, manifestErr} {
		if err != nil && !slices.Contains(plan.Problems, err.Error()) {
			plan.Problems = append(plan.Problems, err.Error())
		}
	}
	for _, texts := range [][]string{plan.Problems, plan.PinnedImages, plan.Manifests} {
		for i, text := range texts {
			texts[i] = notice.Redacted(text, s.bundle)
		}
	}
	return plan, nil
}

// validateVersion applies the rules of admission.
func (s *subject) validateVersion() error {
	for _, m := range s.members {
		if err := render.ValidateUpgrade(s.cluster.Spec.KubernetesVersion, s.version, &s.cluster.Spec, m.TalosMachine); err != nil {
			return err
		}
	}
	return render.ValidateRetarget(s.cluster, s.version, s.objects())
}

// planManifests adds the objects that a dry run changes or that the cluster refuses.
func (s *subject) planManifests(ctx context.Context, plan *v1alpha1.KubernetesPlan) error {
	objects, api, err := s.openManifests(ctx)
	if err != nil {
		return err
	}
	// The manifests get the new kube-proxy only during the upgrade.
	newProxy := s.controlPlane().lacks([]render.Component{render.Proxy}) != ""
	for _, object := range objects {
		_, changed, err := api.apply(ctx, object, true)
		switch {
		case isRefusal(err):
			plan.Problems = append(plan.Problems, apiError(nameOf(object), err).Error())
		// An earlier object of the manifests may create the kind or the namespace.
		case changed, errors.Is(err, errUnknownKind), apierrors.IsNotFound(err), err == nil && newProxy && isProxy(object):
			plan.Manifests = append(plan.Manifests, nameOf(object))
		case err != nil:
			return apiError(nameOf(object), err)
		}
	}
	return nil
}

func isProxy(object *unstructured.Unstructured) bool {
	return isSystemWorkload(object) && object.GetName() == string(render.Proxy)
}
