package nodebinding

import (
	"context"
	"errors"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// reconcile updates every status. An error for one object does not stop the others.
func (c *Controller) reconcile(ctx context.Context, _ types.NamespacedName) (work.Again, error) {
	var failures []error
	matches := bind(c.Machines.All(), c.Nodes.All())
	for _, controller := range c.Controllers.All() {
		if ctx.Err() != nil {
			return work.Again{}, ctx.Err()
		}
		failures = append(failures, failure.Guard(ctx, "status", failure.Of(controller), func() error {
			return c.writeController(ctx, controller, matches)
		}))
	}
	return work.Again{}, errors.Join(failures...)
}
