package restored

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// modules ends all out-of-service periods after a restore, because a user may have ended them since the snapshot.
// It returns the number of changed IOModules.
func (p *Processor) modules(ctx context.Context) (int, error) {
	modules := p.Client.PhysicalV1alpha1().IOModules
	names, err := listNames(ctx, modules(metav1.NamespaceAll).List, func(m *v1alpha1.IOModule) bool {
		return len(m.Status.TimedOverrides) > 0
	})
	if err != nil {
		return 0, fmt.Errorf("IOModules: %w", err)
	}
	patch := []byte(`{"status":{"timedOverrides":null}}`)
	return changeEach(ctx, names, func(ctx context.Context, name types.NamespacedName) (bool, error) {
		options := metav1.PatchOptions{FieldManager: fieldManager}
		_, err := modules(name.Namespace).Patch(ctx, name.Name, types.MergePatchType, patch, options, "status")
		return err == nil, work.IgnoreNotFound(err)
	})
}
