package devices

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/ownership"
)

// unlockTime is the longest time that a Unit is unlocked for one edit of its device.
const unlockTime = 15 * time.Second

// moduleCommand is one run of a command about one IOModule.
type moduleCommand struct {
	connection.Environment
	frontend.Target

	module string
}

// bind makes cmd parse the name of the IOModule, connect to the cluster, and call run.
func (c *moduleCommand) bind(env connection.Environment, cmd *cobra.Command, run func(context.Context) error) *cobra.Command {
	c.Environment = env
	cmd.ValidArgsFunction = completeModules(env)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if c.module, err = parseModule(cmd, args); err != nil {
			return err
		}
		if c.Target, err = env.Connect(); err != nil {
			return err
		}
		return run(cmd.Context())
	}
	return cmd
}

func readModule(ctx context.Context, target frontend.Target, name string) (*v1alpha1.IOModule, error) {
	module, err := target.Client.PhysicalV1alpha1().IOModules(target.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, frontend.ExplainModule(err, target.Namespace, name, "read the IOModule", readPermission)
	}
	return module, nil
}

// patchSpec changes fields of the IOModule, if it has not changed since it was read. The server refuses edits while a Unit uses the device.
// patchSpec then unlocks the Units that the refusal names, and tries again.
func (c *moduleCommand) patchSpec(ctx context.Context, module *v1alpha1.IOModule, spec map[string]any) error {
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"resourceVersion": module.ResourceVersion}, "spec": spec})
	if err != nil {
		return err
	}
	modules := c.Client.PhysicalV1alpha1().IOModules(c.Namespace)
	_, err = modules.Patch(ctx, c.module, types.MergePatchType, patch, metav1.PatchOptions{})
	if refusal, ok := errors.AsType[*apierrors.StatusError](err); ok && apierrors.HasStatusCause(err, plantconfig.CauseUnitLocked) {
		for _, unit := range refusal.Status().Details.Causes {
			// The message of each cause is the name of a locked Unit.
			lock, err := c.unlock(ctx, unit.Message)
			if err != nil {
				return err
			}
			defer lock()
		}
		_, err = modules.Patch(ctx, c.module, types.MergePatchType, patch, metav1.PatchOptions{})
	}
	if err != nil {
		return frontend.ExplainModule(err, c.Namespace, c.module, "change the IOModule", writePermission)
	}
	for _, warning := range ownership.Warnings(module, spec) {
		c.Warn("%s", warning)
	}
	return nil
}

// unlock unlocks a Unit for an edit that the user has confirmed. The returned function locks the Unit again. If that
// request fails, the unlock expires by itself.
func (c *moduleCommand) unlock(ctx context.Context, unit string) (lock func(), err error) {
	began, err := frontend.Override(ctx, c.Target, unit, v1alpha1.OverrideRequestSpec{
		Type: v1alpha1.OverrideUnlock, Duration: &metav1.Duration{Duration: unlockTime}, Reason: "accept the device of " + c.module,
	})
	if err != nil {
		return nil, err
	}
	c.Warn("Unit %s is unlocked for this edit.", unit)
	// Name the subject of this unlock. Otherwise the request would also end the unlocks of other users.
	end := v1alpha1.OverrideRequestSpec{Type: v1alpha1.OverrideUnlock, Subject: began[0].Subject, End: true}
	return func() { _, _ = frontend.Override(ctx, c.Target, unit, end) }, nil
}

// parseModule returns the name of the only argument, which is "mixer" or "iomodule/mixer".
func parseModule(cmd *cobra.Command, args []string) (string, error) {
	form := fmt.Sprintf("Usage: %s IOMODULE. List them with: kubectl get iomodules", cmd.CommandPath())
	switch len(args) {
	case 0:
		return "", frontend.NewError("the IOModule is missing", form)
	case 1:
		if _, name, qualified := strings.Cut(args[0], "/"); qualified {
			return name, nil
		}
		return args[0], nil
	default:
		return "", frontend.NewError(fmt.Sprintf("%s takes one IOModule, not %d arguments", cmd.Name(), len(args)), form)
	}
}

// completeModules completes the IOModules of the namespace.
func completeModules(env connection.Environment) cobra.CompletionFunc {
	return connection.FirstArgument(func(cmd *cobra.Command, _ []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return env.Complete(cmd, func(ctx context.Context, t frontend.Target) (out []cobra.Completion, err error) {
			list, err := t.Client.PhysicalV1alpha1().IOModules(t.Namespace).List(ctx, metav1.ListOptions{})
			if err != nil {
				return nil, err
			}
			for _, module := range list.Items {
				if strings.HasPrefix(module.Name, toComplete) {
					out = append(out, cobra.CompletionWithDesc(module.Name,
						strings.TrimSpace(string(module.Spec.Protocol)+" "+string(module.Status.State))))
				}
			}
			return out, nil
		}), cobra.ShellCompDirectiveNoFileComp
	})
}
