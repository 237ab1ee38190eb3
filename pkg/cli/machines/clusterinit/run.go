// Package clusterinit turns one machine in maintenance mode into a cluster that runs fieldplane and manages itself (requirement L-08).
// Each step observes the machine or the cluster first, so a run can be repeated after a failure at any point.
package clusterinit

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/access"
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
	solveAndRepeat = "Solve the problem, and run the command again."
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
	Confirm func(*v1alpha1.TalosMachine) error
}

// Kubernetes is the API of the new cluster.
type Kubernetes interface {
	// Apply creates or updates an object.
	Apply(ctx context.Context, object *unstructured.Unstructured) error
	// ServerBlocker returns why fieldplane does not answer, or "".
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
	if r.record.perhapsSent() && !r.request.Reinstall {
		return r.checkUnchanged()
	}
	return nil
}

// checkUnchanged checks that the request still gives the configuration that was sent.
func (r *run) checkUnchanged() error {
	if err := r.request.checkFlags(r.record.Flags); err != nil || r.record.Adopted {
		return err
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

// writeCredentials writes the administrator's kubeconfig and talosconfig.
func (r *run) writeCredentials() error {
	kubernetes, err := r.issue(access.KubernetesCA, constants.KubernetesAdminCertOrganization)
	if err != nil {
		return err
	}
	kubeconfig, err := kubernetes.Kubeconfig(r.request.Name, administrator, r.request.endpoint())
	if err != nil {
		return err
	}
	if err := r.dir.write(kubeconfigFile, kubeconfig); err != nil {
		return err
	}
	talos, err := r.issue(access.TalosCA, string(role.Admin))
	if err != nil {
		return err
	}
	talosconfig, err := talos.Talosconfig(r.request.Name, []string{r.request.finalAddress().String()})
	if err != nil {
		return err
	}
	return r.dir.write(talosconfigFile, talosconfig)
}

func (r *run) issue(authorityOf func(*secrets.Bundle) (*access.Authority, error), group string) (access.Credentials, error) {
	authority, err := authorityOf(r.bundle)
	if err != nil {
		return access.Credentials{}, err
	}
	return authority.Issue(access.Subject{Name: administrator, Groups: []string{group}}, r.Clock.Now(), credentialLifetime)
}

// installFieldplane installs the server, and hands the cluster over to it.
func (r *run) installFieldplane(ctx context.Context) error {
	objects, err := manifests(r.request)
	if err != nil {
		return err
	}
	cluster, err := r.Open(r.dir.file(kubeconfigFile))
	if err != nil {
		return err
	}
	for _, step := range []struct {
		awaited string
		advance func(context.Context) (string, error)
	}{
		{"the images of fieldplane", r.pullImages},
		{"Kubernetes at " + r.request.endpoint(), func(ctx context.Context) (string, error) { return applyAll(ctx, cluster, objects) }},
		{"the fieldplane server", func(ctx context.Context) (string, error) {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			return cluster.ServerBlocker(ctx), nil
		}},
		{"the adoption", func(ctx context.Context) (string, error) {
			r.progress.End()
			err := cluster.Adopt(ctx, r.recordedPlan().objects(r.bundleYAML))
			// Wait and try again, because a server that has just started may still fail a request.
			if frontend.Unavailable(err) || frontend.NotServed(err) {
				return frontend.FirstLine(err), nil
			}
			return "", err
		}},
	} {
		if err := r.await(ctx, step.awaited, step.advance); err != nil {
			return err
		}
	}
	return r.save(func(saved *record) { saved.Adopted = true })
}

// pullImages finds a missing image now. Otherwise users would find it only when they add their first device.
func (r *run) pullImages(ctx context.Context) (string, error) {
	session, err := r.connect(ctx)
	if err != nil {
		return r.explain(err), nil
	}
	defer session.Close()
	var images []render.Image
	for _, program := range programs() {
		images = append(images, render.Image{Name: imageOf(r.request.Registry, program)})
	}
	return r.pull(ctx, session, images, "Copy the image to the registry, or correct --registry. Then run the command again.")
}

// pull downloads images to the machine. advice is for an image that does not exist.
func (r *run) pull(ctx context.Context, session machine.Client, images []render.Image, advice string) (string, error) {
	for _, image := range images {
		if r.pulled[image] {
			continue
		}
		r.progress.Show("pulling " + image.Name)
		switch err := session.PullImage(ctx, machine.Image(image)); {
		case nodeerror.ClassOf(err) == nodeerror.Rejected:
			return "", frontend.NewUnfinished(r.explain(err), advice)
		case err != nil:
			return r.explain(err), nil
		}
		r.pulled[image] = true
	}
	return "", nil
}

func applyAll(ctx context.Context, cluster Kubernetes, objects []*unstructured.Unstructured) (string, error) {
	for _, object := range objects {
		callCtx, cancel := context.WithTimeout(ctx, callTimeout)
		err := cluster.Apply(callCtx, object)
		cancel()
		switch {
		case err == nil:
		case frontend.Retriable(err):
			return err.Error(), nil
		default:
			problem := fmt.Sprintf("cannot store %s %s: %s", object.GetKind(), object.GetName(), frontend.FirstLine(err))
			return "", frontend.NewUnfinished(problem, solveAndRepeat)
		}
	}
	return "", nil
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
		return "the machine does not answer" // The details have local port numbers, which differ each time.
	}
	return frontend.Clean(strings.TrimSpace(render.Redact(err.Error(), r.bundle)))
}
