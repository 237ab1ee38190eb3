// Containers starts machines with real Talos in its container mode, and runs a test program with the flags that describe them.
// test/talos/run.sh calls it in its own network namespace.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

const (
	startLimit = 3 * time.Minute

	bridge = "machines"
	// gateway is the address of the bridge. The patches, test/talos/qemu and hack/run-tests.sh name it too.
	gateway = "10.5.0.1"
)

// directories are absolute paths.
type directories struct {
	source string
	// talos has the files of one version of Talos.
	talos string
	data  string
	logs  string
}

func (f directories) inSource(path string) string { return filepath.Join(f.source, path) }

func main() {
	var f directories
	flag.StringVar(&f.source, "source", "", "`directory` of the repository")
	flag.StringVar(&f.talos, "talos", "", "`directory` into which build.sh has built a version of Talos")
	flag.StringVar(&f.data, "data", "", "`directory` for the disks of the machines")
	flag.StringVar(&f.logs, "logs", "", "`directory` for the logs of the machines")
	count := flag.Int("count", 1, "`number` of machines")
	flag.Parse()
	if os.Getenv("ISOLATED_PID") == "" || flag.NArg() == 0 {
		fmt.Fprintln(os.Stderr, "containers: the machines need a network of their own. Run make test-talos")
		os.Exit(2)
	}
	if err := run(f, *count, flag.Args()); err != nil {
		fmt.Fprintf(os.Stderr, "containers: %v\nThe logs of the machines are in %s\n", err, f.logs)
		os.Exit(1)
	}
}

func run(f directories, count int, test []string) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	starting, started := context.WithTimeout(ctx, startLimit)
	defer started()

	machines := newMachines(f, count)
	if err := createNetwork(starting, machines); err != nil {
		return err
	}
	for _, m := range machines {
		running.Go(func() { cancel(m.run(ctx)) })
	}
	stopBalancer, err := startBalancer(machines)
	if err != nil {
		return err
	}
	defer stopBalancer()
	stopRegistry, err := startRegistry()
	if err != nil {
		return err
	}
	defer stopRegistry()
	versions, err := pushImages(starting, f)
	if err != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	var addresses []string
	for _, m := range machines {
		if err := m.awaitMaintenance(starting); err != nil {
			return err
		}
		addresses = append(addresses, m.address())
	}

	command := exec.CommandContext(ctx, test[0], test[1:]...)
	command.Args = append(command.Args,
		"-machines="+strings.Join(addresses, ","),
		"-patch="+f.inSource("test/talos/containers/patch.yaml"),
		"-control-plane-patch="+f.inSource("test/talos/containers/patch-controlplane.yaml"),
		"-patch-1.13="+f.inSource("test/talos/containers/patch-1.13.yaml"),
		"-kubernetes-version="+versions[0],
		"-without=disks,clock",
	)
	command.Stdout = os.Stdout
	command.Stderr = os.Stderr
	return errors.Join(command.Run(), context.Cause(ctx))
}

// createNetwork creates the bridge of the machines, and routes between their pods.
func createNetwork(ctx context.Context, machines []machine) error {
	commands := []string{
		"link add " + bridge + " address 02:00:0a:05:00:01 up type bridge",
		"address add " + gateway + "/24 dev " + bridge,
	}
	for _, m := range machines {
		commands = append(commands, "route add "+m.pods()+" via "+m.address())
	}
	for _, command := range commands {
		if output, err := exec.CommandContext(ctx, "ip", strings.Fields(command)...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %s: %w: %s", command, err, output)
		}
	}
	return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0)
}
