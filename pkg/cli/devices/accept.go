package devices

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const acceptLong = `Show the actual and expected device identities of an IOModule, and prompt to accept the new device.

A replacement device holds its Units and receives no writes until you accept it. The command adds its identity to spec.allowedIdentities.
Held Units then write their safe values to it. They run again only after a command. The command unlocks Units in use for this edit.`

const acceptExample = `  # Accept a replacement device
  kubectl fieldplane device accept mixer`

// identityWait is longer than the time between two reads of an identity by a probe.
const identityWait = 15 * time.Second

// acceptCommand is one run of the command.
type acceptCommand struct {
	moduleCommand
	yes bool
}

func newAcceptCommand(env connection.Environment) *cobra.Command {
	var command acceptCommand
	cmd := &cobra.Command{
		Use:     "accept IOMODULE",
		Short:   "Accept a replacement field device",
		Long:    acceptLong,
		Example: acceptExample,
	}
	cmd.Flags().BoolVarP(&command.yes, "yes", "y", false, "Accept the device without confirmation")
	return command.bind(env, cmd, command.run)
}

func (c *acceptCommand) run(ctx context.Context) error {
	module, identity, err := c.awaitReplacement(ctx)
	if err != nil {
		return err
	}
	allowed := plantconfig.IdentitiesOf(&module.Spec, module.Status.Baseline)
	if allowed.Allow(identity) {
		fmt.Fprintf(c.Out, "%s already accepts %s.\n", frontend.Clean(c.module), plantconfig.DescribeIdentity(identity))
		fmt.Fprintln(c.Out, "If another device has just replaced it, run the command again in 10 seconds.")
		return nil
	}
	preview := c.Preview(c.yes)
	fmt.Fprintf(preview, "Endpoint: %s\n", frontend.Clean(frontend.Endpoint(module)))
	for _, expected := range allowed {
		fmt.Fprintf(preview, "Expected: %s\n", plantconfig.DescribeIdentity(expected))
	}
	fmt.Fprintf(preview, "Found:    %s\n", plantconfig.DescribeIdentity(identity))
	if err := c.ConfirmUnless(c.yes, "Held Units will write to this device immediately. Accept it?", "changed"); err != nil {
		return err
	}
	return c.allow(ctx, identity)
}

// awaitReplacement returns the IOModule and the identity of its device. A Unit's runtime can notice a replaced device before the IOModule's
// probe does. In that case, awaitReplacement waits until the probe reports the new identity.
func (c *acceptCommand) awaitReplacement(ctx context.Context) (*v1alpha1.IOModule, v1alpha1.DeviceIdentity, error) {
	deadline := time.Now().Add(identityWait)
	for {
		module, identity, err := c.read(ctx)
		if err != nil || !plantconfig.IdentitiesOf(&module.Spec, module.Status.Baseline).Allow(identity) {
			return module, identity, err
		}
		if time.Now().After(deadline) || !c.unitReportsReplacement(ctx) {
			return module, identity, err
		}
		wakeup.Sleep(ctx, time.Second)
	}
}

// unitReportsReplacement reports whether a Unit in the namespace has a replaced device. It is false if the user may not read Units.
func (c *acceptCommand) unitReportsReplacement(ctx context.Context) bool {
	units, err := c.Client.PhysicalV1alpha1().Units(c.Namespace).List(ctx, metav1.ListOptions{})
	return err == nil && slices.ContainsFunc(units.Items, func(unit v1alpha1.Unit) bool {
		health := meta.FindStatusCondition(unit.Status.Conditions, v1alpha1.ConditionEquipmentHealthy)
		return health != nil && health.Reason == v1alpha1.ReasonDeviceReplaced
	})
}

// allow adds the identity that the user has seen, if the device still has it.
func (c *acceptCommand) allow(ctx context.Context, shown v1alpha1.DeviceIdentity) error {
	module, identity, err := c.read(ctx)
	if err != nil {
		return err
	}
	if identity != shown {
		return frontend.NewError("nothing was changed: now "+plantconfig.DescribeIdentity(identity)+" responds",
			"Check that only one device has this address, and run the command again.")
	}
	spec := map[string]any{"allowedIdentities": append(module.Spec.AllowedIdentities, identity)}
	if err := c.patchSpec(ctx, module, spec); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "%s now accepts %s.\n", frontend.Clean(c.module), plantconfig.DescribeIdentity(identity))
	return nil
}

// read returns the IOModule and the identity that its device has reported.
func (c *acceptCommand) read(ctx context.Context) (module *v1alpha1.IOModule, identity v1alpha1.DeviceIdentity, err error) {
	module, err = readModule(ctx, c.Target, c.module)
	if err != nil {
		return nil, identity, err
	}
	if module.Status.Identity == nil {
		name := frontend.Clean(c.module)
		return nil, identity, frontend.NewError("the device of "+name+" has not reported an identity",
			"Check its connection with: kubectl fieldplane device doctor "+name)
	}
	return module, plantconfig.NormalIdentity(*module.Status.Identity), nil
}
