// Some devices have certificates with a negative serial number, which Go rejects by default. A trusted CA may have issued them.
//
//go:debug x509negativeserial=1

// unit-runtime reads, writes and holds the tags of one Unit (requirements P-15, P-16b).
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/fieldplane/fieldplane/cmd/unit-runtime/app"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	// A second signal ends the program at once.
	context.AfterFunc(ctx, stop)
	if err := app.NewCommand().ExecuteContext(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "unit-runtime:", err)
		os.Exit(1)
	}
}
