// Package clusterinit turns one machine in maintenance mode into a cluster that runs fieldplane and manages itself (requirement L-08).
// Each step observes the machine or the cluster first, so a run can be repeated after a failure at any point.
package clusterinit

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const (
	pollInterval = time.Second
	// callTimeout limits one call to the machine in maintenance mode or to Kubernetes.
	callTimeout = 30 * time.Second
	// The credentials are short-lived, because they cannot be revoked.
	administrator      = "admin"
	credentialLifetime = 8 * time.Hour
)

// Advice that several errors share.
const (
	nothingSent    = "Nothing was sent."
	solveAndRepeat = "Fix the problem, and run the command again."
)

// Options has the settings and the dependencies of a run.
type Options struct {
	terminal.Terminal
	// Dir is the directory for the secrets, the record and the credentials.
	Dir string
	// Timeout limits each wait.
	Timeout time.Duration

	GenerateSecrets func(talosVersion string) ([]byte, error)
	DialMaintenance maintenance.Factory
	Dial            machine.Factory
	// Open connects to the new cluster with a kubeconfig file.
	Open func(kubeconfig string) (Kubernetes, error)
	// Review shows a machine, and checks the user's choices for it. Confirm asks whether its install disk may be erased.
	Review  func(*v1alpha1.TalosMachine, *v1alpha1.MachineReview) error
	Confirm func(*v1alpha1.MachineReview) error
}

// Kubernetes is the API of the new cluster.
type Kubernetes interface {
	// Apply creates or updates an object.
	Apply(ctx context.Context, object *unstructured.Unstructured) error
	// ServerBlocker returns why fieldplane does not respond, or "".
	ServerBlocker(ctx context.Context) string
	// Adopt stores the objects, and waits until the server has adopted the machine.
	Adopt(ctx context.Context, plan adoption.Plan) error
}

// run is one run of the command.
type run struct {
	Options
	request  Request
	dir      *directory
	record   record
	progress *terminal.Progress
	pulled   map[render.Image]bool
	// bundleYAML and bundle are nil until the secrets exist.
	bundleYAML []byte
	bundle     *secrets.Bundle
}

// Run creates the cluster, or continues an earlier run in the same directory.
func Run(ctx context.Context, options Options, request Request) error {
	dir, err := openDirectory(options.Dir)
	if err != nil {
		return err
	}
	defer dir.close()
	r := &run{Options: options, request: request, dir: dir, pulled: map[render.Image]bool{}}
	r.progress = r.NewProgress()
	if err := r.load(); err != nil {
		return err
	}
	if err := r.await(ctx, "etcd", r.advanceMachine); err != nil {
		return err
	}
	if err := r.writeCredentials(); err != nil {
		return err
	}
	// Do not install again after the adoption, because that would overwrite later upgrades and edits.
	if !r.record.Adopted {
		if err := r.installFieldplane(ctx); err != nil {
			return err
		}
	}
	fmt.Fprintf(r.Out, "Cluster %s runs fieldplane and manages itself.\n", r.request.Name)
	fmt.Fprintf(r.Out, "Its credentials last %.0f hours. Run this command again for new ones. Try them:\n", credentialLifetime.Hours())
	fmt.Fprintf(r.Out, "  kubectl --kubeconfig %s -n %s get talosmachines\n", dir.file(kubeconfigFile), r.request.Namespace)
	r.Warn("keep a safe copy of %s. It gives full control of the cluster.", dir.file(secretsFile))
	return nil
}

// load reads what earlier runs have saved.
func (r *run) load() error {
	var err error
	if r.record, err = r.dir.readRecord(); err != nil {
		return err
	}
	content, err := r.dir.read(secretsFile)
	switch {
	case err != nil:
		return err
	case content == nil && r.record.perhapsSent():
		return frontend.NewError(r.dir.file(secretsFile)+" is missing, and new secrets would not reach the machine",
			"Restore it from your copy. Without one, wipe the machine and use another --dir.")
	case content == nil:
		return nil
	}
	if r.bundle, err = render.ParseBundle(content); err != nil {
		return frontend.NewError(r.dir.file(secretsFile)+": "+frontend.Clean(err.Error()), "Restore it from your copy.")
	}
	r.bundleYAML = content
	// --reinstall allows other flags than before, because the machine is to get a new configuration.
	if r.record.perhapsSent() && !r.request.Reinstall {
		return r.checkUnchanged()
	}
	return nil
}

// checkUnchanged checks that the request still gives the configuration that was sent.
func (r *run) checkUnchanged() error {
	if err := r.request.checkFlags(r.record.Flags); err != nil {
		return err
	}
	if r.record.Adopted {
		// The server manages the configuration now, and this run only writes new credentials.
		return nil
	}
	config, err := r.render(r.recordedPlan())
	if err == nil && render.HashOf(config) != r.record.ConfigHash {
		return frontend.NewError("the configuration differs from the one that was sent",
			"Use the same secrets, the same patches and the same version of the plugin as before.")
	}
	return err
}

func (r *run) recordedPlan() plan {
	return newPlan(r.request, r.record.Identity, r.record.LinkMAC, r.record.BootMedium)
}

func (r *run) render(p plan) ([]byte, error) {
	in := p.input()
	in.Bundle = r.bundle
	config, err := render.Render(in)
	if err != nil {
		return nil, frontend.NewError(frontend.Clean(err.Error()), "Correct the flags.")
	}
	return config, nil
}

// save changes the record and writes it.
func (r *run) save(change func(*record)) error {
	change(&r.record)
	return r.dir.writeRecord(r.record)
}

// await calls advance until it returns neither a blocker nor an error. A blocker is the reason to wait, as text for the user.
func (r *run) await(ctx context.Context, awaited string, advance func(context.Context) (blocker string, err error)) error {
	defer r.progress.End()
	// Start the timeout at the first blocker, so that the time that a user takes to confirm the installation does not count.
	var since time.Time
	for {
		blocker, err := advance(ctx)
		if err != nil || blocker == "" {
			return err
		}
		if since.IsZero() {
			since = r.Clock.Now()
		}
		text := fmt.Sprintf("waiting for %s: %s", awaited, frontend.Clean(blocker))
		if r.Clock.Since(since) >= r.Timeout {
			return frontend.NewUnfinished(fmt.Sprintf("after %s, still %s", r.Timeout, text),
				"Read the machine's console. Run the same command again to continue.")
		}
		r.progress.Show(text)
		if err := r.Pause(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// explain returns the text of an error from the machine, without secrets.
func (r *run) explain(err error) string {
	if nodeerror.ClassOf(err) == nodeerror.Unreachable {
		return "the machine does not respond" // The details have local port numbers, which differ each time.
	}
	return frontend.Clean(strings.TrimSpace(render.Redact(err.Error(), r.bundle)))
}
