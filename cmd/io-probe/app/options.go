// Package app has the flags and commands of io-probe, and starts its server.
package app

import (
	"github.com/spf13/cobra"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/version"
)

// Options are the command-line flags.
type Options struct{ pod.Flags }

// NewCommand returns the io-probe command. It runs until its context ends.
func NewCommand() *cobra.Command {
	o := &Options{}
	cmd := &cobra.Command{
		Use:     "io-probe",
		Version: version.Version,
		Short:   "Check whether field devices respond, and serve the result over mutual TLS",
		Long: `io-probe checks the field devices in its config file.

Over mutual TLS (--listen) it serves the controllers and pods of its namespace:
  GET /v1/modules                        the state of every device
  GET /v1/modules?watch=true             the same, then every change, one JSON document per line
  GET /v1/modules/UID/channels           the channels of an IOModule that was Online, by UID or name;
                                         ?limit= (500, at most 1000), ?continue= for the next page,
                                         410 if they were discovered again since the first page
  GET /metrics                           metrics of each device

Channels are discovered when a device becomes Online and when the IOModule's specification changes: at most
10,000 per device, within a minute, two devices at a time.

Device credentials are files in --credentials-dir. The IOModules name them by key. When a file changes, io-probe
closes the connections that used it and reads it again for the next one.
File ` + protocol.ClientKeyPairKey + ` is optional: it has the PEM certificate and RSA key that identify io-probe to
OPC UA servers. Without it, io-probe creates a new certificate at each start.`,
		Args:          cobra.NoArgs,
		SilenceUsage:  true,
		SilenceErrors: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.Validate(); err != nil {
				return err
			}
			return Run(cmd.Context(), o, klog.Background())
		},
	}
	o.AddFlags(cmd.Flags(), "the devices to supervise", "the devices")
	cmd.AddCommand(newScanCommand(), newReachCommand())
	cmd.CompletionOptions.DisableDefaultCmd = true
	return cmd
}
