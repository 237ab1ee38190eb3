//go:build extended

// Package lifecycle has the upgrades that need consent or fail. test/talos/acceptance has the usual ones. The simulated machines are the
// only nodes of the cluster. They use the addresses 127.0.126.0/24.
package lifecycle

import (
	"flag"
	"os"
	"testing"
	"time"

	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/localcluster"
)

// The limits are no requirements.
const (
	stepLimit    = 3 * time.Minute
	rolloutLimit = 10 * time.Minute
)

// maxParallel lets all tests run at once. They mostly wait.
const maxParallel = "11"

// env is the cluster that all tests share.
var env *harness.Env

func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", maxParallel); err != nil {
		panic(err)
	}
	os.Exit(harness.Run(m, harness.Options{
		Nodes: []localcluster.Node{},
		// Notice a dead machine sooner.
		ComponentArgs: map[string][]string{"kube-controller-manager": {"--node-monitor-grace-period=30s"}},
	}, func(started *harness.Env) { env = started }))
}
