package kubernetesupgrade

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"

	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const (
	// manifestsTimeout is the time in which the objects must be applied and their pods be ready. Each machine adds timeoutPerMachine.
	manifestsTimeout  = 10 * time.Minute
	timeoutPerMachine = time.Minute
)

// syncManifests runs the last step of an upgrade. It applies the manifests that Talos has rendered, such as kube-proxy and CoreDNS, and
// waits for their pods. elapsed is the time since the step began. Applying is idempotent, so each call does it again.
func (s *subject) syncManifests(ctx context.Context, elapsed time.Duration) Outcome {
	objects, api, err := s.openManifests(ctx)
	if err != nil {
		return retrying(noMachine, err)
	}
	limit := manifestsTimeout + time.Duration(len(s.members))*timeoutPerMachine
	waitOrTimeOut := func(what string) Outcome {
		if elapsed < limit {
			return running(noMachine, "%s", what)
		}
		return failed(noMachine, fmt.Sprintf("after %s: %s", limit, what),
			"Check it with kubectl describe, and delete the Nodes of machines that are gone")
	}

	var workloads []*unstructured.Unstructured
	for _, object := range objects {
		applied, _, err := api.apply(ctx, object, persist)
		switch {
		case isRefusal(err):
			return failed(noMachine, apiError(nameOf(object), err).Error(), "Correct the manifest, or delete the object if it is immutable")
		case err != nil:
			return waitOrTimeOut(apiError(nameOf(object), err).Error())
			// applied is nil if another tool has taken the object over.
		case applied != nil && isSystemWorkload(applied):
			workloads = append(workloads, applied)
		}
	}
	switch state := api.inspect(ctx, workloads); {
	// Do not trust the pods yet: an old pod may still crash, and a new pod may look ready just before it crashes.
	case elapsed < podSettleDelay:
		return running(noMachine, "the manifests are applied, and the server watches their pods")
	case state.crashed != "":
		return failed(noMachine, state.crashed, "Read its log with kubectl logs, and correct the patches or the version")
	case state.pending != "":
		return waitOrTimeOut(state.pending)
	}
	return s.complete()
}

// openManifests returns the objects of Talos's manifests in the order in which they can be applied, and a client for them. The error has
// no secrets.
func (s *subject) openManifests(ctx context.Context) ([]*unstructured.Unstructured, *clusterAPI, error) {
	objects, err := s.readManifests(ctx, s.controlPlane())
	if err != nil {
		return nil, nil, err
	}
	// These kinds are applied first, in this order, because other objects depend on them.
	firstKinds := []string{"Namespace", "CustomResourceDefinition", "ConfigMap", "Secret"}
	rank := func(object *unstructured.Unstructured) int {
		if index := slices.Index(firstKinds, object.GetKind()); index >= 0 {
			return index
		}
		return len(firstKinds)
	}
	slices.SortStableFunc(objects, func(a, b *unstructured.Unstructured) int { return cmp.Compare(rank(a), rank(b)) })

	config, err := s.kubernetes(ctx)
	if err != nil {
		return nil, nil, err
	}
	api := &clusterAPI{resources: map[schema.GroupVersion][]metav1.APIResource{}}
	if api.objects, err = dynamic.NewForConfig(config); err != nil {
		return nil, nil, err
	}
	api.discovery, err = discovery.NewDiscoveryClientForConfig(config)
	return objects, api, err
}

func (s *subject) readManifests(ctx context.Context, m Machine) ([]*unstructured.Unstructured, error) {
	session, err := s.connect(ctx, m, machine.RoleAdmin)
	if err != nil {
		return nil, err
	}
	defer session.Close()
	config, err := session.Configuration(ctx)
	if err != nil {
		return nil, s.machineError(m, err)
	}
	// Accept manifests only from a machine with the keys of a control plane, because the server applies them as an administrator. A
	// compromised worker has a certificate of the cluster too, and can report any UUID.
	if !render.HasKeys(config, s.bundle) {
		return nil, fmt.Errorf("the machine that responds as TalosMachine %s has no control plane keys of this cluster", m.title())
	}
	items, err := session.Manifests(ctx)
	if err != nil {
		return nil, s.machineError(m, err)
	}
	if len(items) == 0 {
		return nil, fmt.Errorf("TalosMachine %s reports no manifests yet", m.title())
	}
	objects := xslices.Map(items, func(item map[string]any) *unstructured.Unstructured { return &unstructured.Unstructured{Object: item} })
	return objects, nil
}
