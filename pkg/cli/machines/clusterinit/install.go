package clusterinit

import (
	"context"
	"fmt"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// installFieldplane installs the server, and hands the cluster over to it.
//
// r.await repeats each step until it is done. A step returns a text if it must be tried again, and the user sees that text as the reason
// for the wait. It returns "" when it is done, and an error only if the run must end.
func (r *run) installFieldplane(ctx context.Context) error {
	objects, err := manifests(r.request)
	if err != nil {
		return err
	}
	cluster, err := r.Open(r.dir.file(kubeconfigFile))
	if err != nil {
		return err
	}
	if err := r.await(ctx, "the fieldplane images", r.pullImages); err != nil {
		return err
	}
	applyObjects := func(ctx context.Context) (string, error) { return applyAll(ctx, cluster, objects) }
	if err := r.await(ctx, "Kubernetes at "+r.request.endpoint(), applyObjects); err != nil {
		return err
	}
	if err := r.awaitServer(ctx, cluster); err != nil {
		return err
	}
	if err := r.adopt(ctx, cluster); err != nil {
		return err
	}
	return r.save(func(saved *record) { saved.Adopted = true })
}

func (r *run) awaitServer(ctx context.Context, cluster Kubernetes) error {
	return r.await(ctx, "the fieldplane server", func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return cluster.ServerBlocker(ctx), nil
	})
}

// adopt stores the objects of the cluster, and waits until the server manages the machine.
func (r *run) adopt(ctx context.Context, cluster Kubernetes) error {
	return r.await(ctx, "the adoption", func(ctx context.Context) (string, error) {
		r.progress.End()
		err := cluster.Adopt(ctx, r.recordedPlan().objects(r.bundleYAML))
		// Wait and try again, because a server that has just started may still fail a request.
		if frontend.Unavailable(err) || frontend.NotServed(err) {
			return frontend.FirstLine(err), nil
		}
		return "", err
	})
}

// pullImages makes the machine download all images of fieldplane, although only the server runs at first. Otherwise users would notice
// a missing image only when they add their first device.
func (r *run) pullImages(ctx context.Context) (string, error) {
	session, err := r.connect(ctx)
	if err != nil {
		return r.explain(err), nil
	}
	defer session.Close()
	images := xslices.Map(binaries(), func(binary string) render.Image { return render.Image{Name: imageOf(r.request.Registry, binary)} })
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
