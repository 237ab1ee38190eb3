package iomodule

import (
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// connections records the first generation with the current connection settings of each IOModule. It treats unknown settings as changed, so
// that results for another device never count.
type connections struct {
	mu      sync.Mutex
	modules map[types.NamespacedName]connection
}

type connection struct {
	uid types.UID
	// since is the first generation with the current connection settings.
	since int64
	// spec is the spec of that generation.
	spec *v1alpha1.IOModuleSpec
}

func newConnections() *connections {
	return &connections{modules: map[types.NamespacedName]connection{}}
}

// observe handles an event of the informer. Before or after may be nil.
func (c *connections) observe(before, after *v1alpha1.IOModule) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if after == nil {
		delete(c.modules, work.Key(before))
		return
	}
	known, ok := c.modules[work.Key(after)]
	sameObject := ok && known.uid == after.UID
	updated := sameObject && before != nil
	if updated && plantconfig.SameDevice(&before.Spec, &after.Spec) {
		return
	}
	c.modules[work.Key(after)] = connection{after.UID, after.Generation, &after.Spec}
}

// since returns the first generation whose results count for the IOModule's device.
func (c *connections) since(module *v1alpha1.IOModule) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	known, ok := c.modules[work.Key(module)]
	if !ok || known.uid != module.UID {
		return module.Generation
	}
	// Compare the settings again, because the cache can have a new version before observe gets its event.
	if module.Generation > known.since && !plantconfig.SameDevice(known.spec, &module.Spec) {
		return module.Generation
	}
	return known.since
}
