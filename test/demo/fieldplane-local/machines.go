package main

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/demo/plant"
)

// deleteSimulatedCluster deletes the TalosCluster of the examples with its machines, because their disks and their etcd have ended with
// the previous demo. If the cluster has a machine that the demo does not simulate, it changes nothing and returns an error.
func deleteSimulatedCluster(ctx context.Context, client typed.TalosV1alpha1Interface) error {
	machines := client.TalosMachines(exampleNamespace)
	all, err := machines.List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	var names []string
	for _, machine := range all.Items {
		if machine.Spec.ClusterRef.Name != exampleCluster {
			continue
		}
		if !slices.ContainsFunc(plant.Example().Talos, func(s plant.TalosSpec) bool { return s.Hardware.UUID == machine.Name }) {
			return fmt.Errorf("TalosCluster %s also has your machine %s", exampleCluster, machine.Name)
		}
		names = append(names, machine.Name)
	}

	// Admission demands this order: an approval protects the cluster, and the cluster protects a machine during an operation.
	withdrawal := []byte(`{"spec":{"approved":false}}`)
	for _, name := range names {
		if _, err := machines.Patch(ctx, name, types.MergePatchType, withdrawal, metav1.PatchOptions{}, "approval"); err != nil {
			return err
		}
	}
	err = client.TalosClusters(exampleNamespace).Delete(ctx, exampleCluster, metav1.DeleteOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	for _, name := range names {
		if err := machines.Delete(ctx, name, metav1.DeleteOptions{}); err != nil {
			return err
		}
	}
	return nil
}
