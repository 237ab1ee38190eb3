//go:build extended

// Package acceptance takes machines through the life of a cluster with the commands of the how-to pages, and checks the effects that a
// user can see. It erases the machines that -machines names. Without that flag, it simulates machines in 127.0.127.0/24, and needs root
// for port 443. docs/howto/test-your-hardware.md explains the flags.
package acceptance

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/gendata"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/cli/machines/clusterinit"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/talos/machines"
)

// repository is the root of the repository.
const repository = "../../.."

// The default versions before the upgrades.
const (
	previousTalos      = "v1.14.1"
	previousKubernetes = "v1.37.0"
)

var (
	settings = machines.AddFlags(flag.CommandLine)

	registry     = flag.String("registry", clusterinit.PlaceholderRegistry, "`registry` with the images of fieldplane")
	mirror       = flag.String("mirror", "", "`registry` with copies of the images of Talos and Kubernetes")
	endpoint     = flag.String("endpoint", "", "`URL` of the Kubernetes API. The default is port 6443 of the first machine")
	installImage = flag.String("install-image", "", "installer `image` of Talos")
	talosVersion = flag.String("talos-version", previousTalos, "`version` of Talos to install")

	newTalos      = flag.String("upgrade-talos", gendata.VersionTag, "`version` of Talos after its upgrade, or empty for no upgrade")
	newKubernetes = flag.String("upgrade-kubernetes", "v"+constants.DefaultKubernetesVersion,
		"`version` of Kubernetes after its upgrade, or empty for no upgrade")
)

func TestMain(m *testing.M) {
	settings.KubernetesVersion = previousKubernetes
	flag.Lookup("kubernetes-version").Usage = "`version` of Kubernetes to install (default " + previousKubernetes + ")"
	flag.Parse()
	os.Exit(m.Run())
}

// isSet reports whether the command line has a flag.
func isSet(name string) (set bool) {
	flag.Visit(func(given *flag.Flag) { set = set || given.Name == name })
	return set
}

// step is one event in the life of a cluster.
type step struct {
	name string
	// after is the step that must have passed before this one.
	after string
	// blocker is the reason why the machines or the flags do not allow the step, or "".
	blocker string
	run     func(*site, *testing.T)
}

func noKubernetesUpgrade() string {
	return testkit.Unless(*newKubernetes != "", "-upgrade-kubernetes is empty")
}

func steps() []step {
	noDisks := testkit.Unless(settings.Has(machines.Disks), "the machines have no disks")
	noReboot := testkit.Unless(settings.Has(machines.Reboot), "the machines cannot reboot")
	noTalos := cmp.Or(noDisks, testkit.Unless(*newTalos != "", "-upgrade-talos is empty"))
	noContract := cmp.Or(noTalos, testkit.Unless(contractOf(*newTalos).Greater(contractOf(*talosVersion)), "the minor version stays"))
	return []step{
		{name: "init", run: (*site).initCluster},
		{name: "three control planes", after: "init", run: (*site).addControlPlanes},
		{name: "worker", after: "three control planes", run: (*site).addWorker},
		{name: "installation", after: "worker", blocker: noDisks, run: (*site).checkInstallation},
		{name: "Units", after: "worker", run: (*site).startUnits},
		{name: "harmless change", after: "Units", run: (*site).changeLabels},
		{name: "bad flag", after: "Units", run: (*site).mistypeFlag},
		{name: "Talos upgrade", after: "Units", blocker: noTalos, run: (*site).upgradeTalos},
		{name: "new contract", after: "Talos upgrade", blocker: noContract, run: (*site).raiseContract},
		{name: "Kubernetes upgrade", after: "Units", blocker: noKubernetesUpgrade(), run: (*site).upgradeKubernetes},
		{name: "reboot", after: "Units", blocker: noReboot, run: (*site).reboot},
		{name: "reset", after: "Units", blocker: noReboot, run: (*site).resetWorker},
		{name: "replacement", after: "reset", run: (*site).replaceControlPlane},
		{name: "backup", after: "Units", run: (*site).backUp},
		{name: "restore", after: "backup", blocker: noReboot, run: (*site).restore},
	}
}

// After each step, all machines are in service, no output of a Unit has changed, and HOLD works.
//
// Req: L-01, L-02, L-03, L-06, L-07, L-08, L-10, L-11, L-13, L-14
func TestClusterLivesThroughEveryStep(t *testing.T) {
	testkit.Nightly(t, "test/e2e/lifecycle, test/interop/backup and pkg/controllers/talos")
	s := newSite(t)
	passed := map[string]bool{"": true}
	table := "| step | result |\n|---|---|\n"
	selected := steps()
	if len(s.named) == 1 {
		selected = stepsOfOneMachine(*talosVersion)
	}
	for _, step := range selected {
		var result string
		switch {
		case step.blocker != "":
			result = "not run: " + step.blocker
		case t.Failed():
			result = "not run: an earlier step has failed"
		case !passed[step.after]:
			result = "not run: it needs the step " + step.after
		default:
			result, passed[step.name] = s.runStep(t, step)
		}
		table += fmt.Sprintf("| %s | %s |\n", step.name, result)
	}
	fmt.Printf("\n%s\n", table)
	require.NoError(t, os.WriteFile(s.path("results.md"), []byte(table), 0o600))
}

// runStep runs a step as a subtest, and returns its result for the table.
func (s *site) runStep(t *testing.T, step step) (result string, passed bool) {
	began := time.Now()
	selected := false
	ok := t.Run(step.name, func(t *testing.T) {
		selected = true
		defer s.explainFailure(t)
		step.run(s, t)
		s.expectInService(t)
		s.expectUnitsUndisturbed(t)
		s.expectHoldWorks(t)
		if settings.Simulated() {
			s.simulator.expectNoDamage(t)
		}
	})
	switch {
	case !selected:
		return "not run: -run or -skip leaves it out", false
	case !ok:
		return "failed", false
	}
	return "passed in " + time.Since(began).Round(time.Second).String(), true
}

func TestPagesListEveryStep(t *testing.T) {
	for _, page := range []string{"howto/test-your-hardware.md", "reference/real-talos.md"} {
		text := readPage(t, page)
		for _, step := range steps() {
			assert.True(t, strings.Contains(text, "\n| "+step.name+" |"), "%s has no row for the step %s", page, step.name)
		}
	}
}

func TestPageListsStepsOfOneMachine(t *testing.T) {
	text := readPage(t, "reference/real-talos.md")
	for _, step := range stepsOfOneMachine(gendata.VersionTag) {
		assert.True(t, strings.Contains(text, "\n| "+step.name+" |"), "there is no row for the step %s", step.name)
	}
}

func readPage(t *testing.T, name string) string {
	text, err := os.ReadFile(repository + "/docs/" + name)
	require.NoError(t, err)
	return string(text)
}
