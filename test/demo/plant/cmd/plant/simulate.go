package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/demo/plant/sandbox"
)

// simulate replaces the simulation of the demo with that of some manifests, or ends it.
func simulate(ctx context.Context, control string, args []string, out, errOut io.Writer) error {
	var sites []*sandbox.Site
	if !slices.Equal(args, []string{"--end"}) {
		var err error
		if sites, err = readSites(ctx, args, errOut); err != nil {
			return err
		}
	}
	remote := plant.Connect(control)
	if _, err := remote.List(ctx); err != nil {
		return fmt.Errorf("start the demo first, with make up: %w", err)
	}
	cluster, err := demoCluster(control)
	if err != nil {
		return err
	}
	if err := cluster.Delete(ctx); err != nil {
		return err
	}
	isolated, err := remote.Simulate(ctx, sites)
	if err != nil {
		return err
	}
	if err := cluster.Create(ctx, isolated); err != nil {
		return err
	}
	for _, site := range isolated {
		fmt.Fprintf(out, "Namespace %s is ready. See: kubectl fieldplane status -n %[1]s\n", site.Namespace)
	}
	return nil
}

// demoCluster uses the kubeconfig beside the control socket. It ignores KUBECONFIG, which may name a real plant.
func demoCluster(control string) (sandbox.Cluster, error) {
	if !strings.Contains(control, "/") {
		return sandbox.Cluster{}, fmt.Errorf("--control %s is not the socket of a demo: leave it out", control)
	}
	config, err := clientcmd.BuildConfigFromFlags("", filepath.Join(filepath.Dir(control), "kubeconfig"))
	if err != nil {
		return sandbox.Cluster{}, fmt.Errorf("simulate needs the cluster of the demo: %w", err)
	}
	return sandbox.NewCluster(config)
}

func readSites(ctx context.Context, args []string, errOut io.Writer) ([]*sandbox.Site, error) {
	// The shell turns -f *.yaml into one flag and many paths.
	paths := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == "-f" })
	isFlag := func(arg string) bool { return arg != "-" && strings.HasPrefix(arg, "-") }
	if len(paths) == 0 || slices.ContainsFunc(paths, isFlag) {
		return nil, errors.New("write plant simulate -f FILE|DIR|-, or plant simulate --end")
	}
	objects, otherKinds, err := readManifests(ctx, paths, os.Stdin, errOut)
	if err != nil {
		return nil, err
	}
	sites, omitted, err := sandbox.SitesOf(objects)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Concat(otherKinds, omitted) {
		fmt.Fprintln(errOut, "Left out:", name)
	}
	if !slices.ContainsFunc(sites, func(site *sandbox.Site) bool { return len(site.IOModules) > 0 }) {
		return nil, errors.New("the manifests have no IOModule: add its file with -f")
	}
	// Try the devices here, so that an error does not end the previous simulation.
	trial, err := sandbox.Start(sites)
	if err != nil {
		return nil, err
	}
	trial.Close()
	return sites, nil
}

func setValues(ctx context.Context, remote *plant.Remote, args []string) error {
	if len(args) == 0 || slices.ContainsFunc(args, func(arg string) bool { return !strings.Contains(arg, "=") }) {
		return errors.New("write plant set CONTROLMODULE/TAG=VALUE, such as bath/level=75")
	}
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		if err := remote.Set(ctx, name, value); err != nil {
			return err
		}
	}
	return nil
}

func printValues(ctx context.Context, remote *plant.Remote, names []string, out io.Writer) error {
	if len(names) == 0 {
		return errors.New("write plant get CONTROLMODULE/TAG, such as bath/level")
	}
	for _, name := range names {
		value, err := remote.Get(ctx, name)
		if err != nil {
			return err
		}
		fmt.Fprintln(out, value)
	}
	return nil
}
