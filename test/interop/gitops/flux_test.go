//go:build extended

package gitops

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fluxcd/cli-utils/pkg/kstatus/polling"
	"github.com/fluxcd/cli-utils/pkg/kstatus/polling/clusterreader"
	"github.com/fluxcd/cli-utils/pkg/kstatus/polling/engine"
	"github.com/fluxcd/cli-utils/pkg/object"
	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/normalize"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/hack/docs"
)

const (
	fluxManager = "kustomize-controller"
	fluxGroup   = "kustomize.toolkit.fluxcd.io"
)

// kustomizationSpec has the fields of a Kustomization that the tests know.
type kustomizationSpec struct {
	SourceRef                                 map[string]string
	Path, TargetNamespace, ServiceAccountName string
	Interval, RetryInterval, Timeout          metav1.Duration
	Prune, Wait, Force                        bool
}

// documentedKustomization returns the spec from docs/howto/gitops.md. A field that the tests would ignore is an error.
func documentedKustomization(t *testing.T) kustomizationSpec {
	t.Helper()
	examples := examplesOf(t, "gitops.md")
	i := slices.IndexFunc(examples, func(block docs.Block) bool { return strings.Contains(block.Text, "kind: Kustomization") })
	require.NotEqual(t, -1, i, "the page has no Kustomization")
	var kustomization struct {
		APIVersion, Kind string
		Metadata         metav1.ObjectMeta
		Spec             kustomizationSpec
	}
	require.NoError(t, yaml.UnmarshalStrict([]byte(examples[i].Text), &kustomization))
	return kustomization.Spec
}

// examplesOf returns the blocks of a how-to guide.
func examplesOf(t *testing.T, page string) []docs.Block {
	t.Helper()
	text, err := os.ReadFile(repo + "/docs/howto/" + page)
	require.NoError(t, err)
	return docs.Examples(page, string(text))
}

// timeout returns the limit of a health check. Its default is a little less than the interval.
func (s kustomizationSpec) timeout() time.Duration {
	const minimum = 30 * time.Second
	if s.Timeout.Duration == 0 {
		return max(minimum, s.Interval.Duration-minimum)
	}
	return max(minimum, s.Timeout.Duration)
}

// flux is the Kustomization of docs/howto/gitops.md. It uses the library as kustomize-controller 1.9 does.
type flux struct {
	spec    kustomizationSpec
	ctx     context.Context
	name    string
	manager *ssa.ResourceManager
	// inventory has the objects that it has applied, and not pruned yet.
	inventory commit
}

func newClient(t *testing.T, kubeconfig string) client.Client {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	require.NoError(t, err)
	config.QPS = -1
	config.WarningHandler = rest.NoWarnings{}
	c, err := client.New(config, client.Options{})
	require.NoError(t, err)
	return c
}

func startFlux(t *testing.T, kubeconfig, namespace string) *flux {
	t.Helper()
	c := newClient(t, kubeconfig)
	reader := engine.ClusterReaderFactoryFunc(clusterreader.NewDirectClusterReader)
	poller := polling.NewStatusPoller(c, c.RESTMapper(), polling.Options{ClusterReaderFactory: reader})
	manager := ssa.NewResourceManager(c, poller, ssa.Owner{Field: fluxManager, Group: fluxGroup})
	manager.SetConcurrency(4)
	return &flux{spec: documentedKustomization(t), ctx: t.Context(), name: namespace, manager: manager}
}

func (f *flux) build(c commit) (commit, error) {
	objects := c.clone()
	f.manager.SetOwnerLabels(objects, f.name, f.name)
	return objects, normalize.UnstructuredList(objects)
}

func (f *flux) sync(c commit, force bool) error {
	objects, err := f.build(c)
	if err != nil {
		return err
	}
	options := ssa.DefaultApplyOptions()
	options.Force = f.spec.Force || force
	options.Cleanup = ssa.ApplyCleanupOptions{
		Annotations: []string{corev1.LastAppliedConfigAnnotation},
		FieldManagers: []ssa.FieldManager{
			{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationApply},
			{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationUpdate},
			{Name: "before-first-apply", OperationType: metav1.ManagedFieldsOperationUpdate},
			{Name: fluxManager, OperationType: metav1.ManagedFieldsOperationUpdate},
		},
	}
	if _, err := f.manager.ApplyAllStaged(f.ctx, objects, options); err != nil {
		return err
	}
	if !f.spec.Prune {
		f.inventory = objects
		return nil
	}
	stale := f.inventory.except(object.UnstructuredSetToObjMetadataSet(object.UnstructuredSet(objects)))
	pruned, err := f.manager.DeleteAll(f.ctx, stale, ssa.DeleteOptions{
		PropagationPolicy: metav1.DeletePropagationBackground,
		Inclusions:        f.manager.GetOwnerLabels(f.name, f.name),
		Exclusions:        map[string]string{fluxGroup + "/prune": "disabled"},
	})
	// An object whose deletion has failed stays in the inventory.
	pruned.Entries = slices.DeleteFunc(pruned.Entries, func(entry ssa.ChangeSetEntry) bool { return entry.Action == ssa.UnknownAction })
	f.inventory = slices.Concat(objects, stale.except(pruned.ToObjMetadataSet()))
	return err
}

func (c commit) except(set object.ObjMetadataSet) commit {
	return slices.DeleteFunc(c.clone(), func(u *unstructured.Unstructured) bool {
		return set.Contains(object.UnstructuredToObjMetadata(u))
	})
}

func (f *flux) diff(c commit) ([]string, error) {
	objects, err := f.build(c)
	if err != nil {
		return nil, err
	}
	var differences []string
	for _, u := range objects {
		entry, _, _, err := f.manager.Diff(f.ctx, u, ssa.DefaultDiffOptions())
		if err != nil {
			return nil, err
		}
		if entry.Action != ssa.UnchangedAction {
			differences = append(differences, entry.String())
		}
	}
	return differences, nil
}

// wait is one health check. Flux reads no commit until it ends.
func (f *flux) wait() error {
	if !f.spec.Wait {
		return nil
	}
	return f.manager.Wait(f.inventory, ssa.WaitOptions{Interval: 500 * time.Millisecond, Timeout: f.spec.timeout(), FailFast: true})
}
