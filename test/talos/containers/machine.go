package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// machine is one container with Talos. Its names and addresses follow from its number.
type machine struct {
	number int
	dirs   directories
}

func newMachines(f directories, count int) []machine {
	var machines []machine
	for i := range count {
		machines = append(machines, machine{number: i + 1, dirs: f})
	}
	return machines
}

func (m machine) name() string    { return fmt.Sprint("machine-", m.number) }
func (m machine) address() string { return fmt.Sprint("10.5.0.", 10+m.number) }
func (m machine) pods() string    { return fmt.Sprintf("10.244.%d.0/24", m.number) }
func (m machine) logs() string    { return filepath.Join(m.dirs.logs, m.name()) }
func (m machine) console() string { return m.logs() + ".log" }

// variables returns the environment of boot.sh.
func (m machine) variables() []string {
	return []string{
		"PATH=" + os.Getenv("PATH"),
		// The root file system, the directory that is kept until a reset, and the directory for /var/log.
		"IMAGE=" + filepath.Join(m.dirs.talos, "root"),
		"DATA=" + filepath.Join(m.dirs.data, m.name()),
		"LOGS=" + m.logs(),

		"NAME=" + m.name(),
		fmt.Sprintf("UUID=5d0c8a74-1f3e-4b69-a2d7-%012d", m.number),
		fmt.Sprintf("SERIAL=BOX%04d", m.number),
		fmt.Sprintf("MAC=02:00:0a:05:00:%02x", 10+m.number),

		"BRIDGE=" + bridge,
		"GATEWAY=" + gateway,
		"ADDRESS=" + m.address() + "/24",
		"PODS=" + m.pods(),
	}
}

// run boots the machine again whenever Talos ends to reboot. It returns when the context ends or a boot fails.
func (m machine) run(ctx context.Context) error {
	if err := os.MkdirAll(m.dirs.logs, 0o755); err != nil {
		return err
	}
	console, err := os.Create(m.console())
	if err != nil {
		return err
	}
	defer console.Close()
	network, err := os.Open("/proc/self/ns/net")
	if err != nil {
		return err
	}
	defer network.Close()

	for {
		boot := exec.CommandContext(ctx, m.dirs.inSource("test/node/isolate.sh"), m.dirs.inSource("test/talos/containers/boot.sh"))
		boot.Env = m.variables()
		boot.Stdout = console
		boot.Stderr = console
		boot.ExtraFiles = []*os.File{network}
		if err := boot.Run(); err != nil {
			return m.failure("has ended", err)
		}
	}
}

// awaitMaintenance waits until the machine reports its identity in maintenance mode.
func (m machine) awaitMaintenance(ctx context.Context) error {
	for {
		err := m.readIdentity(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w\n%w", context.Cause(ctx), m.failure("is not in maintenance mode", err))
		case <-time.After(500 * time.Millisecond):
		}
	}
}

func (m machine) readIdentity(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	client, err := maintenance.Dial(ctx, net.JoinHostPort(m.address(), strconv.Itoa(constants.ApidPort)))
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = client.Identity(ctx)
	return err
}

func (m machine) failure(what string, err error) error {
	return fmt.Errorf("%s %s: %w. Its console ends with:\n%s", m.name(), what, err, child.Tail(m.console(), 20))
}
