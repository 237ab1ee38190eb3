package iomodule

import (
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// connections decides whether a probe's result still counts after an edit of the IOModule. An edit takes a moment to reach the probe, which
// meanwhile reports results for an older generation. These results count if that generation names the same device.
//
// For example, generation 4 changes the address, and generation 5 adds a channel. Results for 4 and 5 count, and results for 3 do not. If
// the earlier generations are unknown, as after a server restart, only the current generation counts.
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

// observe records the generation of an IOModule that is new, or names another device than before. before is nil for a new IOModule, and
// after is nil for a deleted IOModule.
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
