package devices

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/siderolabs/gen/xslices"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// showFirstStates waits until new IOModules are measured, or until the timeout. Then it shows what to do next.
func (c addCommand) showFirstStates(ctx context.Context, modules []*v1alpha1.IOModule) error {
	progress := c.NewProgress()
	defer progress.End()
	for c.Clock.Since(progress.Since) < c.timeout && slices.ContainsFunc(modules, awaitsMeasurement) {
		progress.Show("waiting for the first measurement")
		if err := c.Pause(ctx, frontend.PollInterval); err != nil {
			return err
		}
		c.refresh(ctx, modules)
	}
	progress.End()
	notOnline := xslices.Filter(modules, func(module *v1alpha1.IOModule) bool { return module.Status.State != v1alpha1.ModuleOnline })
	switch len(notOnline) {
	case 0:
		fmt.Fprintln(c.ErrOut, nextStep(modules[0]))
	case 1:
		fmt.Fprintln(c.ErrOut, nextStep(notOnline[0]))
	default:
		fmt.Fprintf(c.ErrOut, "Not Online: %s. See why:\n  %s\n",
			prose.Count(len(notOnline), "device"), prose.PluginCommand(c.Namespace, "status"))
	}
	return nil
}

// refresh reads the states of devices. If that fails, they keep the previous ones.
func (c addCommand) refresh(ctx context.Context, modules []*v1alpha1.IOModule) {
	all, err := c.Client.PhysicalV1alpha1().IOModules(c.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return
	}
	states := xslices.ToMap(all.Items, func(m v1alpha1.IOModule) (string, v1alpha1.IOModuleStatus) { return m.Name, m.Status })
	for _, module := range modules {
		module.Status = states[module.Name]
	}
}

// awaitsMeasurement reports whether an IOModule has no state yet, or is Online without a list of channels.
func awaitsMeasurement(module *v1alpha1.IOModule) bool {
	state := cmp.Or(module.Status.State, v1alpha1.ModuleUnknown)
	if state == v1alpha1.ModuleOnline {
		return module.Status.ChannelCount == nil && canHaveChannels(module)
	}
	return state == v1alpha1.ModuleUnknown
}

func canHaveChannels(module *v1alpha1.IOModule) bool {
	return module.Spec.ProfileRef != nil || protocol.Named(module.Spec.Protocol).ReportsChannels
}

// nextStep returns the state of a new IOModule, and the command to run next.
func nextStep(module *v1alpha1.IOModule) string {
	status := &module.Status
	plugin := "kubectl fieldplane -n " + module.Namespace
	switch {
	case status.Reason == string(driver.ReasonCertificateUntrusted):
		return fmt.Sprintf("%[1]s waits until you trust its certificate:\n  %[2]s device trust %[1]s", module.Name, plugin)
	case status.State != v1alpha1.ModuleOnline:
		return fmt.Sprintf("%s is %s. Find out why:\n  %s device doctor %s",
			module.Name, cmp.Or(status.State, v1alpha1.ModuleUnknown), plugin, module.Name)
	case !canHaveChannels(module):
		return fmt.Sprintf("%[1]s is Online, but has no channels. Get a profile from \"profile show\" or \"device import\". Then set it:\n"+
			`  kubectl -n %[2]s patch iomodule %[1]s %[3]s -p '{"spec":{"profileRef":{"name":"PROFILE"}}}'`,
			module.Name, module.Namespace, frontend.PatchFlags)
	}
	return fmt.Sprintf("%s is Online, with %s. Use them in a Unit:\n"+
		"  %s device channels %s -o controlmodule --unit UNIT | kubectl apply -f -",
		module.Name, prose.Count(ptr.Deref(status.ChannelCount, 0), "channel"), plugin, module.Name)
}
