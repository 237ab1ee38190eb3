package machines

import (
	"context"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
)

// followUpgrade waits until the cluster has the versions, or prints how to follow the upgrade.
func (u *upgradeCommand) followUpgrade(ctx context.Context, awaited v1alpha1.UpgradePlanSpec) error {
	if awaited == (v1alpha1.UpgradePlanSpec{}) {
		return nil
	}
	status := prose.PluginCommand(u.Namespace, "cluster status", u.cluster.Name)
	if !u.wait {
		fmt.Fprintf(u.Out, "Follow it with: %s --wait\n", status)
		return nil
	}
	took, err := follower{
		Environment: u.Environment, Target: u.Target, timeout: u.timeout,
		request:    frontend.MachineRequest{Operation: "read the cluster", Namespace: u.Namespace, Cluster: u.cluster.Name},
		unfinished: "the upgrade is not complete",
		advice:     "It continues in the background. See what it waits for: " + status,
	}.follow(ctx, func(ctx context.Context) (progress, error) {
		cluster, err := u.Client.TalosV1alpha1().TalosClusters(u.Namespace).Get(ctx, u.cluster.Name, metav1.GetOptions{})
		if err != nil {
			return progress{}, err
		}
		return u.progressOf(ctx, cluster, awaited), nil
	})
	if err == nil {
		fmt.Fprintf(u.Out, "The upgrade of cluster %s is complete after %s.\n", u.cluster.Name, took)
	}
	return err
}

// progressOf returns the combined progress of the awaited upgrades of Talos and Kubernetes. Each incomplete upgrade adds a text, so no
// text means that all are done. An upgrade that has failed or needs a user is reported by itself.
func (u *upgradeCommand) progressOf(ctx context.Context, cluster *v1alpha1.TalosCluster, awaited v1alpha1.UpgradePlanSpec) progress {
	upgrades := frontend.UpgradesOf(cluster)
	var texts []string
	for _, target := range []struct{ product, awaited, inSpec string }{
		{"Talos", awaited.TalosVersion, cluster.Spec.Upgrade.TalosVersion},
		{"Kubernetes", awaited.KubernetesVersion, cluster.Spec.KubernetesVersion},
	} {
		title := target.product + " " + target.awaited
		i := slices.IndexFunc(upgrades, func(upgrade frontend.Upgrade) bool {
			return strings.HasPrefix(upgrade.Title, target.product) && sameVersion(upgrade.Version, target.awaited)
		})
		switch {
		case target.awaited == "":
			// The command does not wait for this product.
		case !sameVersion(target.inSpec, target.awaited):
			return progress{failure: frontend.NewUnfinished(frontend.Clean("the spec of the cluster no longer has "+title),
				"See the current upgrade: "+prose.PluginCommand(u.Namespace, "cluster status", cluster.Name))}
		case i < 0:
			// The status has no upgrade to this version yet.
			texts = append(texts, title+": waiting for the server")
		case upgrades[i].Phase != v1alpha1.UpgradeComplete:
			current := u.progressOfUpgrade(ctx, upgrades[i])
			if current.failure != nil || current.needsUser {
				return current
			}
			texts = append(texts, current.text)
		}
	}
	return progress{done: len(texts) == 0, text: strings.Join(texts, "; ")}
}

// progressOfUpgrade returns the step of an unfinished upgrade with the command that helps, or its failure.
func (u *upgradeCommand) progressOfUpgrade(ctx context.Context, upgrade frontend.Upgrade) progress {
	var machine *v1alpha1.TalosMachine
	if upgrade.MachineName != "" {
		// The machine only adds its name and a hint, so an error does not matter.
		machine, _ = frontend.GetMachine(ctx, u.Target, upgrade.MachineName)
	}
	awaitsConsent := machine != nil && frontend.AwaitsConsent(machine.Status.Operation)
	if upgrade.Phase == v1alpha1.UpgradeWaiting && awaitsConsent {
		operation := frontend.OperationOf(machine)
		upgrade.Message = operation.Summary
		upgrade.Command = operation.Command
	}
	text := frontend.JoinParts(upgrade.Title, string(upgrade.Phase), upgrade.Describe(machine))
	if upgrade.Failed() {
		return progress{failure: frontend.NewUnfinished(frontend.Clean(text), "Fix the problem, then run: "+upgrade.Command)}
	}
	return progress{text: withCommand(text, upgrade.Command), needsUser: upgrade.Command != ""}
}

// unfinishedVersions returns the versions in the spec that the cluster has not reached yet. A version that it has reached is empty.
//
// The status may show no upgrade at all, which means different things for the two products. A user sets the optional Talos version to
// request an upgrade, so that upgrade is still to come. But every cluster has a Kubernetes version from its creation, so the cluster
// simply has never been upgraded.
func unfinishedVersions(cluster *v1alpha1.TalosCluster) v1alpha1.UpgradePlanSpec {
	var versions v1alpha1.UpgradePlanSpec
	talos := frontend.ProgressOfTalos(cluster)
	if wanted := cluster.Spec.Upgrade.TalosVersion; talos == nil || !hasReached(talos, wanted) {
		versions.TalosVersion = wanted
	}
	kubernetes := frontend.ProgressOfKubernetes(cluster)
	if wanted := cluster.Spec.KubernetesVersion; kubernetes != nil && !hasReached(kubernetes, wanted) {
		versions.KubernetesVersion = wanted
	}
	return versions
}

func unfinished(upgrade *v1alpha1.UpgradeProgress) bool {
	return upgrade != nil && upgrade.Phase != v1alpha1.UpgradeComplete
}

// hasReached reports whether an upgrade to this version is complete.
func hasReached(upgrade *v1alpha1.UpgradeProgress, version string) bool {
	return upgrade.Phase == v1alpha1.UpgradeComplete && sameVersion(upgrade.Version, version)
}
