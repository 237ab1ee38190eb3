// Package fleet has the dependencies that the controllers of Talos clusters share.
package fleet

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
)

// Dependencies give access to TalosClusters and TalosMachines, but not to their secrets. Every field is required.
type Dependencies struct {
	// Client reads live and writes.
	Client   versioned.Interface
	Clusters caches.TalosClusters
	Machines caches.TalosMachines
	// Recorder writes Events into the host cluster.
	Recorder record.EventRecorder
	Clock    clock.WithTicker
}

// LiveCluster reads a TalosCluster from the store. It returns nil if there is none.
func (d Dependencies) LiveCluster(ctx context.Context, namespace, name string) (*v1alpha1.TalosCluster, error) {
	cluster, err := d.Client.TalosV1alpha1().TalosClusters(namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("TalosCluster %s/%s: %w", namespace, name, err)
	}
	return cluster, nil
}

// LiveMachine reads a TalosMachine from the store. It returns nil if there is none.
func (d Dependencies) LiveMachine(ctx context.Context, namespace, name string) (*v1alpha1.TalosMachine, error) {
	machine, err := d.Client.TalosV1alpha1().TalosMachines(namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("TalosMachine %s/%s: %w", namespace, name, err)
	}
	return machine, nil
}
