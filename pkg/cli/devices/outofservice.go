package devices

import (
	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/overrides"
)

const outOfServiceLong = `Take a device out of service for a limited time. During this time, Units do not start its equipment, and its
failure does not hold them. The server refuses writes to it, and commands whose sequence writes to it. For a faulty sensor, use bypass.

If a run has switched on equipment there, hold or stop the Unit first. A device that has missed a stop receives it when it responds.
After that, even ABORT does not write to it. This is not a lockout: secure the device before you work on it.

If it is in Fault when the override ends, it holds running Units immediately.`

const outOfServiceExample = `  # Take a device out of service for a shift
  kubectl fieldplane device out-of-service mixer --for 8h --reason 'new seal'

  # Put it back into service
  kubectl fieldplane device out-of-service mixer --end`

func newOutOfServiceCommand(env connection.Environment) *cobra.Command {
	c := &overrides.Command{Environment: env, Type: v1alpha1.OverrideOutOfService}
	return c.Bind(&cobra.Command{
		Use:               "out-of-service IOMODULE",
		Short:             "Take a device out of service for a limited time",
		Long:              outOfServiceLong,
		Example:           outOfServiceExample,
		ValidArgsFunction: completeModules(env),
		Args: func(cmd *cobra.Command, args []string) (err error) {
			c.Name, err = parseModule(cmd, args)
			return err
		},
	}, c.Send)
}
