// Some devices have certificates with a negative serial number, which Go rejects by default. A trusted CA may have issued them.
//
//go:debug x509negativeserial=1

// io-probe checks whether the field devices in its config file respond (requirement P-11).
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/fieldplane/fieldplane/cmd/io-probe/app"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	if err := app.NewCommand().ExecuteContext(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "io-probe:", err)
		os.Exit(1)
	}
}
