package cli

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/console"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const consoleLong = `Serve the operator console to a browser on this computer. It shows plant status, alarms, Units, devices and machines,
and offers all operator actions.

The page uses your kubeconfig and your permissions, and shows only what you may do. It works without internet access. The printed link works
once. Press Ctrl-C to stop the console.`

const consoleExample = `  # Serve the console for the current namespace
  kubectl fieldplane console

  # Serve it for another namespace, on a fixed port
  kubectl fieldplane console -n site-a --port 8899`

func newConsoleCommand(env connection.Environment) *cobra.Command {
	port := 0
	cmd := &cobra.Command{
		Use:               "console",
		Short:             "Open the operator console in a browser",
		Long:              consoleLong,
		Example:           consoleExample,
		ValidArgsFunction: cobra.NoFileCompletions,
		Args:              connection.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			target, err := env.Connect()
			if err != nil {
				return err
			}
			ctx, cancel := env.Interruptible(cmd.Context())
			defer cancel()
			// Only this computer can connect.
			listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
			if err != nil {
				return frontend.NewError("cannot serve the console: "+err.Error(), "Choose another --port, or none for a free one.")
			}
			local := console.Local{Timers: env.Timers, Target: target, ConnectTo: env.ConnectTo}
			if env.Contexts != nil {
				local.Contexts, local.Selected = env.Contexts()
			}
			server, link := local.NewServer(ctx, listener.Addr().String())
			fmt.Fprintf(env.Out, "Open the console: %s\n", link)
			fmt.Fprintln(env.ErrOut, "The link works once, in a browser on this computer. Press Ctrl-C to stop the console.")
			if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
				return frontend.NewError("the console ended: "+err.Error(), "Run the command again.")
			}
			return nil
		},
	}
	cmd.Flags().IntVar(&port, "port", 0, "Port on 127.0.0.1. Defaults to a free port")
	connection.CompleteFlag(cmd, "port")
	return cmd
}
