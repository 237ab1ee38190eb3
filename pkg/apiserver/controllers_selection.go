package apiserver

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/controllers"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
)

// ControllerNames returns the controllers that --controllers can select.
func ControllerNames() []string {
	return controllers.Names(controllers.Optional, controllers.Supervisor)
}

// ControllerSelection is the value of --controllers. NAME enables a controller, -NAME disables it, and * enables all others. As in
// kube-controller-manager, the first entry with a name decides.
type ControllerSelection []string

// Validate refuses unknown names.
func (s ControllerSelection) Validate() error {
	for _, entry := range s {
		if entry != "*" && !slices.Contains(ControllerNames(), strings.TrimPrefix(entry, "-")) {
			return fmt.Errorf("%q is not a controller. Use *, NAME or -NAME with: %s", entry, strings.Join(ControllerNames(), ", "))
		}
	}
	return nil
}

func (s ControllerSelection) enables(name string) bool {
	for _, entry := range s {
		if strings.TrimPrefix(entry, "-") == name {
			return !strings.HasPrefix(entry, "-")
		}
	}
	return slices.Contains(s, "*")
}

func (s ControllerSelection) disabled() []string {
	return slices.DeleteFunc(ControllerNames(), s.enables)
}

// apply disables the controllers that are not selected, and connects all to the tracker.
func (s ControllerSelection) apply(tracker *failure.Tracker, all map[string]controllers.Controller) map[string]controllers.Controller {
	for _, name := range s.disabled() {
		tracker.Disable(name)
	}
	selected := make(map[string]controllers.Controller, len(all))
	for name, controller := range all {
		selected[name] = runnerFunc(func(ctx context.Context) error {
			if slices.Contains(s.disabled(), name) {
				klog.InfoS("--controllers disables a controller", "controller", name)
				// Wait for the shutdown, and call Run only then. With an ended context, Run does no work but still releases the
				// controller's queues.
				<-ctx.Done()
			}
			return controller.Run(tracker.NewContext(ctx, name))
		})
	}
	return selected
}

type runnerFunc func(context.Context) error

// Run implements controllers.Controller.
func (f runnerFunc) Run(ctx context.Context) error { return f(ctx) }
