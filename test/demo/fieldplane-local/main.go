// Command fieldplane-local runs a complete fieldplane system on this machine: a
// real control plane with the server, a simulated plant, and the examples.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

const usage = `usage: fieldplane-local run|up|down

  run   start everything in the foreground and stop it on Ctrl-C
  up    start everything in the background and return when it is ready
  down  stop all Units, and then the background processes

Cluster data is kept in _local/data. Delete that directory to start from scratch.
`

func main() {
	if err := command(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "fieldplane-local:", err)
		os.Exit(1)
	}
}

func command(args []string) error {
	if len(args) != 1 {
		fmt.Fprint(os.Stderr, usage)
		return errors.New("give one command")
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	// This binary is in _local/bin of a checkout or of the demo archive.
	paths := newPlace(filepath.Join(filepath.Dir(self), "..", ".."))
	ctx, stop := untilStopSignal()
	defer stop()
	switch args[0] {
	case "run":
		return startOnce(ctx, paths, run)
	case "up":
		return startOnce(ctx, paths, up)
	case "down":
		return down(ctx, paths, os.Stdout)
	}
	fmt.Fprint(os.Stderr, usage)
	return fmt.Errorf("no command %q", args[0])
}

// untilStopSignal returns a context that ends with Ctrl-C, SIGTERM, or a closed terminal. None of them may kill the demo before it has
// stopped its Units.
func untilStopSignal() (context.Context, context.CancelFunc) {
	// In "make run | tee log", Ctrl-C also ends tee, and the next message raises SIGPIPE.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // With nohup, the demo continues.
		signals = append(signals, syscall.SIGHUP)
	}
	return signal.NotifyContext(context.Background(), signals...)
}

// startOnce calls start unless the demo is already running. A second start would overwrite the logs of the first.
func startOnce(ctx context.Context, paths localPaths, start func(context.Context, localPaths) error) error {
	if localcluster.Running(paths.cluster) {
		fmt.Println("The demo is already running. To use a new build, stop it first.")
		fmt.Println("For a new link to the console: kubectl fieldplane console -n site-a")
		return nil
	}
	// A demo that was killed has left this file.
	if err := os.RemoveAll(paths.ready); err != nil {
		return err
	}
	return start(ctx, paths)
}
