// Command plant runs a simulated plant on loopback addresses, or controls a running one.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/talosnode"
)

const usage = `Usage: plant [flags] VERB

  run                  run a plant until interrupted; defaults to the example plant, see --file
  simulate -f PATH     run your manifests on simulated devices, in the demo's sim namespace
  simulate --end       delete that namespace and its devices
  set TAG=VALUE...     set values on these devices, in engineering units: plant set bath/level=75
  get TAG...           print values from these devices, one per line
  list                 show the simulated machines and devices with their state
  look NAME            show the oven's display, or the fingerprint on a Talos node's screen
  fault NAME MODE      simulate a fault, see below
  heal NAME            clear the fault
  do NAME ACTION       operate the equipment of the example plant, see below
  wipe NAME            reset a Talos node to maintenance mode
  power NAME           power-cycle a Talos node
  patch NAME PATCH     change the configuration of a Talos node, bypassing fieldplane:
                       plant patch worker-1 'machine: {sysctls: {vm.swappiness: "1"}}'
  uuid NAME [TEXT]     override a Talos node's UUID in META; without TEXT, remove the override
  swap NAME OTHER      swap the addresses of two Talos nodes
  configs [NAME]       list the configurations that Talos nodes received: time, size, role and response

Actions:
  tank prefill         leave 70 l in the tank, so that the next batch overfills it
  tank overfill        fill the tank to the brim with a hose
  tank drain           empty the tank manually
  packer hold          press HOLD on the packer's panel; packer unhold presses UNHOLD
  packer local         switch to local mode, which ignores network commands; packer remote switches back
  packer halt          halt its PLC program without reporting it; packer run resumes it
  packer fault         give its PLC a major fault; packer run clears it, and leaves the machine Aborted
  fan overload         trip the fan drive
  oven open            open the oven door; oven close closes it
  well drain           let the pump station's well run dry; well fill refills it
  pump-1 trip          trip the drive of its first pump; pump-1 reset resets it

Device faults: closed, silent, slow, reset; Modbus devices also have exception, and S7 devices stop, replaced
and no-put-get. With simulate, halt stops the heartbeat of an IOModule. Talos node faults:
%s
Flags:
`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	if err := run(ctx, os.Args[1:], os.Stdout, os.Stderr); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "plant:", err)
		os.Exit(1)
	}
}

// socket returns the default control socket. If this program is in the _local/bin directory of a repository, it is the
// socket of that repository, otherwise that of the current directory.
func socket() string {
	if self, err := os.Executable(); err == nil {
		if local := filepath.Dir(filepath.Dir(self)); filepath.Base(local) == "_local" {
			return filepath.Join(local, "plant.sock")
		}
	}

	return filepath.Join("_local", "plant.sock")
}

func run(ctx context.Context, args []string, out, errOut io.Writer) error {
	flags := flag.NewFlagSet("plant", flag.ContinueOnError)
	flags.SetOutput(errOut)

	control := flags.String("control", socket(), "control API: a unix socket (with a slash), or a loopback address with port")
	file := flags.String("file", "", "description of the plant to run, in YAML or JSON")
	asJSON := flags.Bool("json", false, "print JSON")

	flags.Usage = func() {
		var faults strings.Builder
		for _, fault := range talosnode.Faults() {
			fmt.Fprintf(&faults, "  %-20s %s\n", fault, fault.Effect())
		}

		fmt.Fprintf(errOut, usage, faults.String())
		flags.PrintDefaults()
	}

	if err := flags.Parse(args); err != nil {
		return err
	}

	verb := flags.Arg(0)
	rest := flags.Args()
	if len(rest) > 0 {
		rest = rest[1:]
	}

	if slices.Contains(rest, "--help") || slices.Contains(rest, "-h") {
		flags.Usage()

		return flag.ErrHelp
	}

	if verb == "uuid" && len(rest) == 1 {
		rest = append(rest, "")
	}

	arguments := map[string]int{
		"run": 0, "look": 1, "heal": 1, "wipe": 1, "power": 1, "fault": 2, "do": 2, "patch": 2, "uuid": 2, "swap": 2,
	}
	if n, fixed := arguments[verb]; fixed && len(rest) != n {
		flags.Usage()

		return fmt.Errorf("%s takes %d arguments", verb, n)
	}

	remote := plant.Connect(*control)

	switch verb {
	case "run":
		return serve(ctx, *file, *control, out, errOut)
	case "simulate":
		return simulate(ctx, *control, rest, out, errOut)
	case "set":
		return setValues(ctx, remote, rest)
	case "get":
		return printValues(ctx, remote, rest, out)
	case "list":
		statuses, err := remote.List(ctx)
		if err != nil {
			return err
		}

		return printList(out, statuses, *asJSON)
	case "look":
		return look(ctx, out, remote, rest[0])
	case "configs":
		configs, err := remote.Configurations(ctx)
		if err != nil {
			return err
		}

		if len(rest) == 1 {
			maps.DeleteFunc(configs, func(name string, _ []talosnode.Received) bool { return name != rest[0] })
		}

		return printConfigs(out, configs, *asJSON)
	case "fault":
		return remote.Fault(ctx, rest[0], rest[1])
	case "heal":
		return remote.Heal(ctx, rest[0])
	case "do":
		return remote.Do(ctx, rest[0], rest[1])
	case "wipe":
		return remote.Wipe(ctx, rest[0])
	case "power":
		return remote.PowerCycle(ctx, rest[0])
	case "patch":
		return remote.Patch(ctx, rest[0], rest[1])
	case "uuid":
		return remote.SetUUID(ctx, rest[0], rest[1])
	case "swap":
		return remote.Swap(ctx, rest[0], rest[1])
	default:
		flags.Usage()

		return fmt.Errorf("no verb %q", verb)
	}
}

func serve(ctx context.Context, file, control string, out, errOut io.Writer) error {
	spec := plant.Example()

	if file != "" {
		var err error
		if spec, err = plant.Load(file); err != nil {
			return err
		}
	}

	// Open the control socket first, so that a second plant reports the running plant and not a port conflict.
	listener, err := plant.Listen(control)
	if err != nil {
		return err
	}
	defer listener.Close()

	logger := log.New(errOut, "", log.LstdFlags|log.Lmicroseconds)

	p, err := plant.Start(spec, logger.Printf)
	if err != nil {
		return err
	}
	defer p.Close()

	if err := printList(out, p.List(), false); err != nil {
		return err
	}

	return p.Serve(ctx, listener)
}

// look prints what a person reads at a member of the plant.
func look(ctx context.Context, out io.Writer, remote *plant.Remote, name string) error {
	statuses, err := remote.List(ctx)
	if err != nil {
		return err
	}

	for _, status := range statuses {
		if text := cmp.Or(status.Display, status.Fingerprint); status.Name == name && text != "" {
			_, err := fmt.Fprintln(out, text)

			return err
		}
	}

	return fmt.Errorf("%q has no display and no fingerprint: see plant list", name)
}

func printList(out io.Writer, statuses []plant.Status, asJSON bool) error {
	if asJSON {
		return printJSON(out, statuses)
	}

	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "NAME\tKIND\tADDRESS\tSTATE\tFAULT\tASKED\tUUID\tFINGERPRINT\tNOTES")

	for _, s := range statuses {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%d\t%s\t%s\t%s\n",
			s.Name, s.Kind, s.Address, s.State, s.Fault, s.Asked, s.UUID, s.Fingerprint, notes(s))
	}

	return table.Flush()
}

func notes(s plant.Status) string {
	var out []string

	if s.MachineStage != "" && s.MachineStage != s.State {
		out = append(out, "machine is "+s.MachineStage)
	}

	if s.Waits != "" {
		out = append(out, "waits "+s.Waits)
	}

	if len(s.EtcdMembers) > 0 {
		out = append(out, "etcd of "+strings.Join(s.EtcdMembers, ", "))
	}

	if s.Reboots > 0 {
		times := "times"
		if s.Reboots == 1 {
			times = "time"
		}

		out = append(out, fmt.Sprintf("rebooted %d %s", s.Reboots, times))
	}

	return strings.Join(out, "; ")
}

func printConfigs(out io.Writer, configs map[string][]talosnode.Received, asJSON bool) error {
	if asJSON {
		return printJSON(out, configs)
	}

	names := slices.Sorted(maps.Keys(configs))

	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "NAME\tRECEIVED\tACCEPTED\tROLE\tLAST BYTES\tLAST MODE\tLAST ANSWER\tLAST AT")

	for _, name := range names {
		received := configs[name]
		accepted := 0

		var last talosnode.Received

		for _, r := range received {
			if r.Accepted {
				accepted++
			}

			last = r
		}

		at := ""
		if len(received) > 0 {
			at = last.At.Format(time.RFC3339)
		}

		fmt.Fprintf(table, "%s\t%d\t%d\t%s\t%d\t%s\t%s\t%s\n",
			name, len(received), accepted, last.Role, last.Bytes, modeOf(last), last.Code, at)
	}

	return table.Flush()
}

// modeOf returns the requested mode of a configuration and, if different, the mode that the node used.
func modeOf(r talosnode.Received) string {
	out := r.Mode
	if r.Answer != "" && r.Answer != r.Mode {
		out += " → " + r.Answer
	}

	if r.DryRun {
		out += " (dry run)"
	}

	return out
}

func printJSON(out io.Writer, value any) error {
	encoder := json.NewEncoder(out)
	encoder.SetIndent("", "  ")

	return encoder.Encode(value)
}
