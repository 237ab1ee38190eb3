package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/util/yaml"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/test/demo/plant/kubelet"
	"github.com/fieldplane/fieldplane/test/framework/installation"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

const (
	exampleNamespace = "site-a"
	exampleCluster   = "plant"
	exampleBundle    = "plant-bundle"
	exampleUnit      = "mixing"
	exampleSetpoint  = "dosing/pump-speed"
	// exampleEndpoint is the address in spec.controlPlaneEndpoint of the example's cluster.
	exampleEndpoint = "127.0.50.1:6443"
)

// applyExamples creates the secrets bundle of the examples, applies the
// examples, waits until they show the state of the plant, and starts Units.
func applyExamples(ctx context.Context, paths localPaths, cluster *localcluster.Cluster, server *installation.Installation) error {
	began := time.Now()
	if err := ensureBundle(ctx, cluster); err != nil {
		return fmt.Errorf("secrets bundle of the example: %w", err)
	}
	examples := filepath.Join(paths.repo, "artifacts", "examples")
	client, err := versioned.NewForConfig(cluster.AdminConfig())
	if err != nil {
		return err
	}
	if err := deleteSimulatedCluster(ctx, client.TalosV1alpha1()); err != nil {
		fmt.Printf("  The simulated machines are not reset: %v\n", err)
	}
	output, err := server.Kubectl(ctx, "apply", "-f", examples)
	if err != nil && unlockUnits(ctx, client.PhysicalV1alpha1().Units(exampleNamespace)) == nil {
		// Units of the previous demo may still be active, and differ from the examples.
		output, err = server.Kubectl(ctx, "apply", "-f", examples)
	}
	if err != nil {
		return fmt.Errorf("kubectl apply -f %s: %w\n%s", examples, err, output)
	}
	progress("examples", time.Since(began))

	began = time.Now()
	modules, err := exampleModules(filepath.Join(examples, "10-iomodules.yaml"))
	if err != nil {
		return err
	}
	if err := waitPlant(ctx, client, modules); err != nil {
		return err
	}
	progress("modules Online, a machine found", time.Since(began))

	began = time.Now()
	startUnits(ctx, client.PhysicalV1alpha1().Units(exampleNamespace))
	progress("Units started", time.Since(began))
	return nil
}

func ensureBundle(ctx context.Context, cluster *localcluster.Cluster) error {
	secrets := cluster.Client().CoreV1().Secrets(installation.Namespace)
	if _, err := secrets.Get(ctx, exampleBundle, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		return err
	}
	bundle, err := render.GenerateBundle("v1.15")
	if err != nil {
		return err
	}
	if bundle, err = kubelet.Bundle(cluster, bundle); err != nil {
		return err
	}
	_, err = secrets.Create(ctx, &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Name:   exampleBundle,
			Labels: map[string]string{"talos.fieldplane.dev/cluster": exampleNamespace + "." + exampleCluster},
		},
		Data: map[string][]byte{"bundle": bundle},
	}, metav1.CreateOptions{})
	return err
}

func exampleModules(path string) ([]string, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var names []string
	decoder := yaml.NewYAMLOrJSONDecoder(file, 4096)
	for {
		var object metav1.PartialObjectMetadata
		if err := decoder.Decode(&object); errors.Is(err, io.EOF) {
			return names, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if object.Kind == "IOModule" {
			names = append(names, object.Name)
		}
	}
}

// waitPlant waits until every IOModule of the examples is Online, a machine is
// known, and the Unit's runtime is connected.
func waitPlant(ctx context.Context, client versioned.Interface, modules []string) error {
	missing := modules
	err := wait.PollUntilContextCancel(ctx, 100*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		online, err := client.PhysicalV1alpha1().IOModules(exampleNamespace).List(ctx, metav1.ListOptions{
			FieldSelector: physicalv1alpha1.IOModuleState + "=" + string(physicalv1alpha1.ModuleOnline),
		})
		if err != nil {
			return false, nil
		}
		missing = slices.DeleteFunc(slices.Clone(modules), func(name string) bool {
			return slices.ContainsFunc(online.Items, func(m physicalv1alpha1.IOModule) bool { return m.Name == name })
		})
		machines, err := client.TalosV1alpha1().TalosMachines(exampleNamespace).List(ctx, metav1.ListOptions{})
		if err != nil || len(missing) > 0 || len(machines.Items) == 0 {
			return false, nil
		}
		unit, err := client.PhysicalV1alpha1().Units(exampleNamespace).Get(ctx, exampleUnit, metav1.GetOptions{})
		return err == nil && meta.IsStatusConditionTrue(unit.Status.Conditions, physicalv1alpha1.ConditionRuntimeReady), nil
	})
	if err != nil {
		return fmt.Errorf("modules that did not come Online are %q, or no machine was found, or Unit %s has no runtime: %w",
			missing, exampleUnit, err)
	}
	return nil
}
