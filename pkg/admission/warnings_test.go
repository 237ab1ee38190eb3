package admission

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/warning"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// warningsOf returns the warnings for a write that neither the informers nor the index get.
func (s *store) warningsOf(t *testing.T, stored, object runtime.Object, dryRun bool) []string {
	s.warnings = nil
	require.NoError(t, s.warner.Validate(warning.WithWarningRecorder(t.Context(), s), admission.NewAttributesRecord(object, stored,
		schema.GroupVersionKind{}, namespace, "", schema.GroupVersionResource{}, "", admission.Create, nil, dryRun,
		&user.DefaultInfo{Name: "anna"}), nil))
	return s.warnings
}

// Req: A-14
func TestWarningsKnowRecentObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		manifest := readSkid(t)
		assert.Empty(t, s.warningsOf(t, nil, manifest.module, false))
		assert.Empty(t, s.warningsOf(t, nil, manifest.controlModule, true))
		assert.Len(t, s.warningsOf(t, nil, manifest.unit, true), 1, "a dry run creates nothing")
		assert.Empty(t, s.warningsOf(t, nil, manifest.controlModule, false))
		assert.Empty(t, s.warningsOf(t, nil, manifest.unit, false))

		time.Sleep(informerLag)
		synctest.Wait()
		assert.Len(t, s.warningsOf(t, nil, manifest.unit, true), 1, "the informers decide again")
		assert.Empty(t, s.warningsOf(t, manifest.unit, manifest.unit, false), "the spec is the same")
	})
}

// Req: A-14
func TestWarningsHideUnreadableObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		manifest := readSkid(t)
		for _, object := range []runtime.Object{manifest.module, manifest.controlModule, manifest.unit} {
			s.warningsOf(t, nil, object, false)
		}
		edited := manifest.controlModule.DeepCopy()
		edited.Generation++
		edited.Spec.Tags = edited.Spec.Tags[:1]
		assert.Contains(t, fmt.Sprint(s.warningsOf(t, manifest.controlModule, edited, true)), `Unit "`)
		s.warner.authorizer = &reviewer{}
		assert.Empty(t, s.warningsOf(t, manifest.controlModule, edited, true))
	})
}

// Req: A-14
func TestWarningsAreBounded(t *testing.T) {
	s := newStore()
	unit := showing()
	unit.Spec.Metrics = &physical.UnitMetrics{}
	for i := range 64 {
		unit.Spec.Metrics.Tags = append(unit.Spec.Metrics.Tags, fmt.Sprintf("well-%d/*", i))
	}
	golden.Record(t, strings.Join(s.warningsOf(t, nil, unit, false), "\n"))
	assert.Len(t, s.warnings, maxWarnings+1)
	for range 2 * maxRecent {
		s.warningsOf(t, nil, unit, false)
	}
	s.warner.mu.Lock()
	defer s.warner.mu.Unlock()
	assert.LessOrEqual(t, len(s.warner.plant.Recent), maxRecent)
}
