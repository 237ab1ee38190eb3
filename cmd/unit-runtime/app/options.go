// Package app is the unit-runtime binary: options → validate → run.
package app

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/podapi/pod"
	"github.com/fieldplane/fieldplane/pkg/version"
)

// DefaultStateFile is in a volume of the runtime's pod that survives a restart of the container.
const DefaultStateFile = "/var/lib/fieldplane/state.json"

// Options are the command-line flags.
type Options struct {
	pod.Flags
	StateFile string
	PodUID    string
}

// AddFlags registers the flags.
func (o *Options) AddFlags(flags *pflag.FlagSet) {
	o.Flags.AddFlags(flags, "the Unit, its devices and its tags", "the Unit")
	flags.StringVar(&o.PodUID, "pod-uid", "", "UID of this pod. The controllers name the one pod that may write users' values.")
	flags.StringVar(&o.StateFile, "state-file", DefaultStateFile,
		"File for the last desired state and the runtime's local hold. It must survive container restarts.")
}

// Validate returns all invalid flags.
func (o *Options) Validate() error {
	err := o.Flags.Validate()
	switch {
	case o.StateFile == "":
		err = errors.Join(err, errors.New("--state-file is missing: set a path that survives a restart of the container"))
	case !filepath.IsAbs(o.StateFile):
		err = errors.Join(err, fmt.Errorf("--state-file %q must be an absolute path", o.StateFile))
	}
	return err
}

// NewCommand returns the unit-runtime command. It runs until its context ends.
func NewCommand() *cobra.Command {
	o := &Options{}
	cmd := &cobra.Command{
		Use:     "unit-runtime",
		Version: version.Version,
		Short:   "Read, write and hold the tags of one Unit",
		Long: `unit-runtime reads the tags of the Unit in its config file, each from its device and at its period.

Over mutual TLS (--listen) it serves the controllers and pods of its namespace:
  GET /v1/unit                           the reported state: the desired state in effect, pending work,
                                           the runtime's local hold, and the state of each device
  GET /v1/unit?watch=true                the same, again at every change, one JSON document per line
  GET /v1/tags                           every tag: value, quality and source time
  GET /v1/tags?watch=true                the same, then every change, one JSON document per line
  GET /metrics                           values of the tags that spec.metrics of the Unit selects
and only the controllers:
  PUT /v1/unit                           the desired state of the Unit
  PUT /v1/tags                           values to write in Running; parameters also in Idle and Held

When the state changes, the runtime executes the Unit's sequence for the new state. When the Unit holds, stops, aborts or
completes, it then writes the safe value of every tag that has one.

The runtime holds the Unit itself if an interlock trips, or if a device fails and no desired state has arrived for 10 s. The Unit stays
held, also after a restart (--state-file), until the controllers acknowledge the hold.`,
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
	o.AddFlags(cmd.Flags())
	return cmd
}
