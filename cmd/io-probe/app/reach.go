package app

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

const (
	// reachAttempts is above 1 because the network may admit a new pod only after some seconds.
	reachAttempts = 4
	reachTimeout  = 3 * time.Second
	reachPause    = time.Second
	// reachParallel is the number of devices that are checked at the same time.
	reachParallel = 16
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

func newReachCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "reach HOST:PORT...",
		Short: "Check that this node can connect to field devices",
		Long: `io-probe reach opens one TCP connection to each address, and closes it at once. It sends no request.
It fails if an address accepts no connection. The server runs it before a probe moves to another node.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, addresses []string) error {
			return reachAll(cmd.Context(), driver.Dial, addresses)
		},
	}
}

// reachAll returns the error of the first address that accepts no connection.
func reachAll(ctx context.Context, dial dialFunc, addresses []string) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(reachParallel)
	for _, address := range addresses {
		group.Go(func() error { return reach(ctx, dial, address) })
	}
	return group.Wait()
}

func reach(ctx context.Context, dial dialFunc, address string) error {
	for attempt := 1; ; attempt++ {
		dialCtx, cancel := context.WithTimeout(ctx, reachTimeout)
		conn, err := dial(dialCtx, "tcp", address)
		cancel()
		if err == nil {
			// Ignore an error of Close, because the connection has already shown that the device is reachable.
			_ = conn.Close()
			return nil
		}
		if attempt == reachAttempts {
			return err
		}
		if !wakeup.Sleep(ctx, reachPause) {
			return errors.Join(err, ctx.Err())
		}
	}
}
