package warnings

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// warner is the plugin with informers that never start, so it knows only the objects that it has admitted.
type warner struct{ *Plugin }

func newWarner() warner {
	allowAll := &admissiontest.Authorizer{Decision: authorizer.DecisionAllow}
	factory := informers.NewSharedInformerFactory(fake.NewSimpleClientset(), 0)
	return warner{New(allowAll, request.ServerIdentity{}, factory, &sharedindex.Index{Index: plantconfig.NewIndex()})}
}

// warningsOf returns the warnings for a write.
func (w warner) warningsOf(t *testing.T, stored, object runtime.Object, dryRun bool) []string {
	var got admissiontest.Warnings
	require.NoError(t, w.Validate(warning.WithWarningRecorder(t.Context(), &got), admission.NewAttributesRecord(object, stored,
		schema.GroupVersionKind{}, admissiontest.Namespace, "", schema.GroupVersionResource{}, "", admission.Create, nil, dryRun,
		&user.DefaultInfo{Name: "anna"}), nil))
	return got
}

// Req: A-14
func TestWarningsKnowRecentObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWarner()
		manifest := admissiontest.ReadSkid(t)
		assert.Empty(t, w.warningsOf(t, nil, manifest.Module, false))
		assert.Empty(t, w.warningsOf(t, nil, manifest.ControlModule, true))
		assert.Len(t, w.warningsOf(t, nil, manifest.Unit, true), 1, "a dry run creates nothing")
		assert.Empty(t, w.warningsOf(t, nil, manifest.ControlModule, false))
		assert.Empty(t, w.warningsOf(t, nil, manifest.Unit, false))

		time.Sleep(informerLag)
		synctest.Wait()
		assert.Len(t, w.warningsOf(t, nil, manifest.Unit, true), 1, "the informers decide again")
		assert.Empty(t, w.warningsOf(t, manifest.Unit, manifest.Unit, false), "the spec is the same")
	})
}

// Req: A-14
func TestWarningsHideUnreadableObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWarner()
		manifest := admissiontest.ReadSkid(t)
		for _, object := range []runtime.Object{manifest.Module, manifest.ControlModule, manifest.Unit} {
			w.warningsOf(t, nil, object, false)
		}
		edited := manifest.ControlModule.DeepCopy()
		edited.Generation++
		edited.Spec.Tags = edited.Spec.Tags[:1]
		assert.Contains(t, fmt.Sprint(w.warningsOf(t, manifest.ControlModule, edited, true)), `Unit "`)
		w.authorizer = &admissiontest.Authorizer{}
		assert.Empty(t, w.warningsOf(t, manifest.ControlModule, edited, true))
	})
}

// Req: A-14
func TestWarningsAreBounded(t *testing.T) {
	w := newWarner()
	unit := &physical.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: admissiontest.Namespace, Name: "mixer"}}
	unit.Spec.Metrics = &physical.UnitMetrics{}
	for i := range 64 {
		unit.Spec.Metrics.Tags = append(unit.Spec.Metrics.Tags, fmt.Sprintf("well-%d/*", i))
	}
	got := w.warningsOf(t, nil, unit, false)
	golden.Record(t, strings.Join(got, "\n"))
	assert.Len(t, got, maxWarnings+1)
	for range 2 * maxRecent {
		w.warningsOf(t, nil, unit, false)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	assert.LessOrEqual(t, len(w.plant.Recent), maxRecent)
}
