package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/argoproj/gitops-engine/pkg/cache"
	"github.com/argoproj/gitops-engine/pkg/diff"
	"github.com/argoproj/gitops-engine/pkg/sync"
	"github.com/argoproj/gitops-engine/pkg/sync/common"
	"github.com/argoproj/gitops-engine/pkg/utils/kube"
	"github.com/argoproj/gitops-engine/pkg/utils/tracing"
	"github.com/go-logr/logr"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	trackingAnnotation = "argocd.argoproj.io/tracking-id"
	fieldManager       = "argocd-controller"
	// syncLimit ends a sync that hangs. Argo CD has no such limit by default.
	syncLimit = time.Minute
)

type application struct {
	settings
	config  *rest.Config
	kubectl kube.Kubectl
	cache   cache.ClusterCache
}

func newApplication(s settings) (*application, error) {
	config, err := clientcmd.BuildConfigFromFlags("", s.Kubeconfig)
	if err != nil {
		return nil, err
	}
	config.QPS = 50
	config.Burst = 100
	config.WarningHandler = rest.NoWarnings{}
	a := &application{settings: s, config: config, kubectl: &kube.KubectlCmd{Log: logr.Discard(), Tracer: tracing.NopTracer{}}}
	options := []cache.UpdateSettingsFunc{
		cache.SetLogr(logr.Discard()),
		cache.SetKubectl(a.kubectl),
		cache.SetPopulateResourceInfoHandler(func(object *unstructured.Unstructured, isRoot bool) (any, bool) {
			tracked := isRoot && strings.HasPrefix(object.GetAnnotations()[trackingAnnotation], s.Namespace+":")
			return tracked, tracked
		}),
	}
	if !s.WholeCluster {
		options = append(options, cache.SetNamespaces([]string{s.Namespace}), cache.SetRespectRBAC(cache.RespectRbacNormal))
	}
	a.cache = cache.NewClusterCache(config, options...)
	return a, nil
}

// compare pairs the manifests with the objects in the cache, and finds their differences.
func (a *application) compare(manifests []*unstructured.Unstructured) (sync.ReconciliationResult, []diff.DiffResult, error) {
	var pairs sync.ReconciliationResult
	if err := a.cache.EnsureSynced(); err != nil {
		return pairs, nil, err
	}
	for _, manifest := range manifests {
		kind := manifest.GroupVersionKind()
		id := fmt.Sprintf("%s:%s/%s:%s/%s", a.Namespace, kind.Group, kind.Kind, a.Namespace, manifest.GetName())
		if err := unstructured.SetNestedField(manifest.Object, id, "metadata", "annotations", trackingAnnotation); err != nil {
			return pairs, nil, err
		}
	}
	live, err := a.cache.GetManagedLiveObjs(manifests, func(resource *cache.Resource) bool { return resource.Info.(bool) })
	if err != nil {
		return pairs, nil, err
	}
	pairs = sync.Reconcile(manifests, live, a.Namespace, a.cache)
	schema := a.cache.GetOpenAPISchema()
	applier, cleanUp, err := kube.ManageServerSideDiffDryRuns(a.config, schema, tracing.NopTracer{}, logr.Discard(), nil)
	if err != nil {
		return pairs, nil, err
	}
	defer cleanUp()
	list, err := diff.DiffArray(pairs.Target, pairs.Live,
		diff.WithLogr(logr.Discard()), diff.WithNormalizer(withoutStatus{}), diff.WithManager(fieldManager),
		diff.WithGVKParser(a.cache.GetGVKParser()), diff.WithStructuredMergeDiff(a.ServerSide),
		diff.WithServerSideDiff(a.ServerSide), diff.WithServerSideDryRunner(diff.NewK8sServerSideDryRunner(applier)))
	if err != nil {
		return pairs, nil, err
	}
	return pairs, list.Diffs, nil
}

// withoutStatus is the default of Argo CD: it ignores the status of all kinds.
type withoutStatus struct{}

// Normalize removes the status.
func (withoutStatus) Normalize(object *unstructured.Unstructured) error {
	delete(object.Object, "status")
	return nil
}

// outOfSync describes the objects that Argo CD shows as OutOfSync.
func (a *application) outOfSync(manifests []*unstructured.Unstructured) ([]string, error) {
	pairs, diffs, err := a.compare(manifests)
	var differences []string
	for i, result := range diffs {
		if result.Modified || pairs.Target[i] == nil || pairs.Live[i] == nil {
			differences = append(differences, fmt.Sprintf("is   %s\nwant %s\n", result.NormalizedLive, result.PredictedLive))
		}
	}
	return differences, err
}

// sync runs one operation with pruning to its end. force is Replace=true with Force=true.
func (a *application) sync(manifests []*unstructured.Unstructured, force bool) error {
	phase := common.OperationRunning
	var message string
	var results []common.ResourceSyncResult
	for started := metav1.Now(); !phase.Completed() && time.Since(started.Time) < syncLimit; time.Sleep(100 * time.Millisecond) {
		pairs, _, err := a.compare(manifests)
		if err != nil {
			return err
		}
		operation, cleanUp, err := sync.NewSyncContext("", pairs, a.config, a.config, a.kubectl, a.Namespace, a.cache.GetOpenAPISchema(),
			sync.WithLogr(logr.Discard()), sync.WithHealthOverride(healthChecks(a.Config)),
			sync.WithOperationSettings(false, true, force, false), sync.WithReplace(force),
			sync.WithInitialState(phase, message, results, started),
			sync.WithServerSideApply(a.ServerSide), sync.WithServerSideApplyManager(fieldManager))
		if err != nil {
			return err
		}
		operation.Sync()
		cleanUp()
		phase, message, results = operation.GetState()
	}
	if phase.Successful() {
		return nil
	}
	for _, result := range results {
		if result.HookPhase.Failed() {
			message += "\n" + result.ResourceKey.String() + ": " + result.Message
		}
	}
	return fmt.Errorf("%s: %s", phase, message)
}
