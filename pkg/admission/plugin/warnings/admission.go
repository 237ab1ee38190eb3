// Package warnings warns about what is wrong or probably wrong across objects. It refuses nothing, because users may apply objects in any
// order. It reads nothing live.
package warnings

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/lint"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

const (
	// PluginName appears in errors and metrics.
	PluginName = "Warnings"
	// maxWarnings is the number of findings that one response names.
	maxWarnings = 8
	// maxLintTime limits linting, because one edit can affect 100,000 tags.
	maxLintTime = 500 * time.Millisecond
	// kubectl apply sends objects faster than the informers receive them, so a check could miss the object that was applied just before.
	// Therefore the plugin itself remembers the last maxRecent objects, each for the time informerLag.
	maxRecent   = 32
	informerLag = time.Second
)

// Plugin is the admission plugin Warnings.
type Plugin struct {
	*admission.Handler
	server     request.ServerIdentity
	authorizer authorizer.UnconditionalAuthorizer

	mu sync.Mutex
	// plant is copied by each request and then read without the lock. So replace the slice plant.Recent, and never change its elements.
	plant lint.Plant
}

// New returns the plugin.
func New(
	authz authorizer.UnconditionalAuthorizer, server request.ServerIdentity, factory informers.SharedInformerFactory,
	index *sharedindex.Index,
) *Plugin {
	equipment := factory.Physical().V1alpha1()
	machines := factory.Talos().V1alpha1()
	return &Plugin{
		Handler:    admission.NewHandler(admission.Create, admission.Update),
		server:     server,
		authorizer: authz,
		plant: lint.Plant{Index: index.Index, Stores: map[reflect.Type]cache.Indexer{
			reflect.TypeFor[*physical.Unit]():          equipment.Units().Informer().GetIndexer(),
			reflect.TypeFor[*physical.ControlModule](): equipment.ControlModules().Informer().GetIndexer(),
			reflect.TypeFor[*physical.IOModule]():      equipment.IOModules().Informer().GetIndexer(),
			reflect.TypeFor[*physical.DeviceProfile](): equipment.DeviceProfiles().Informer().GetIndexer(),
			reflect.TypeFor[*physical.Controller]():    equipment.Controllers().Informer().GetIndexer(),
			reflect.TypeFor[*talos.TalosCluster]():     machines.TalosClusters().Informer().GetIndexer(),
			reflect.TypeFor[*talos.TalosMachine]():     machines.TalosMachines().Informer().GetIndexer(),
		}},
	}
}

// Validate implements admission.ValidationInterface.
func (w *Plugin) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	w.mu.Lock()
	plant := w.plant
	w.mu.Unlock()
	canBeLinted := a.GetSubresource() == "" && plant.Stores[reflect.TypeOf(a.GetObject())] != nil
	if !canBeLinted || w.server.Is(a.GetUserInfo()) {
		return nil
	}
	after, _ := a.GetObject().(metav1.Object)
	before, _ := a.GetOldObject().(metav1.Object)
	// Skip a write that does not change the spec.
	if before != nil && before.GetGeneration() == after.GetGeneration() {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, maxLintTime)
	defer cancel()
	var findings []lint.Finding
	if err := panics.Try(func() { findings = plant.Edit(limited, before, after) }); err != nil {
		klog.ErrorS(err, "Cannot check an object for mistakes", "object", klog.KObj(after), "stack", panics.Stack(err))
	}
	findings = w.readableFindings(ctx, a, after, findings)
	order := []lint.Severity{lint.Error, lint.Warning, lint.Note}
	slices.SortStableFunc(findings, func(a, b lint.Finding) int {
		return cmp.Compare(slices.Index(order, a.Severity), slices.Index(order, b.Severity))
	})
	for _, finding := range findings[:min(len(findings), maxWarnings)] {
		warning.AddWarning(ctx, "", finding.String())
	}
	if more := len(findings) - maxWarnings; more > 0 {
		warning.AddWarning(ctx, "", fmt.Sprintf("and %d more. List all with: kubectl fieldplane validate -f DIRECTORY", more))
	}
	if !a.IsDryRun() {
		// Remember a copy, because the store will modify the object of the request.
		w.remember(a.GetObject().DeepCopyObject().(metav1.Object))
	}
	return nil
}

// readableFindings removes the findings about kinds that the user may not list, because a finding shows a part of its object. sent is the
// object of the request.
func (w *Plugin) readableFindings(
	ctx context.Context, a admission.Attributes, sent metav1.Object, findings []lint.Finding,
) []lint.Finding {
	// hidden caches the authorizer's decision for each resource.
	hidden := map[string]bool{}
	return slices.DeleteFunc(findings, func(f lint.Finding) bool {
		if f.Object == sent {
			return false // The user has sent this object.
		}
		resource := strings.ToLower(f.Kind()) + "s"
		if _, asked := hidden[resource]; !asked {
			hidden[resource] = request.RequirePermission(ctx, w.authorizer, a, request.Permission{Verb: "list", Resource: resource}) != nil
		}
		return hidden[resource]
	})
}

// remember adds an object to plant.Recent for the time informerLag. If the list is full, it drops the oldest object.
func (w *Plugin) remember(object metav1.Object) {
	w.mu.Lock()
	defer w.mu.Unlock()
	excess := max(0, len(w.plant.Recent)+1-maxRecent)
	w.plant.Recent = slices.Concat(w.plant.Recent[excess:], []metav1.Object{object})
	time.AfterFunc(informerLag, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.plant.Recent = slices.DeleteFunc(slices.Clone(w.plant.Recent), func(other metav1.Object) bool { return other == object })
	})
}
