// Package integration tests requirements through the real API: kubectl and typed clients connect to a real
// kube-apiserver, which proxies to the real server.
package integration

import (
	"flag"
	"os"
	"testing"

	clientrest "k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// env is the cluster that all tests of this package share. Each test has its own namespaces.
var env *harness.Env

func TestMain(m *testing.M) {
	flag.Parse()
	// Most tests spend their time waiting, for example for kubectl or the garbage collector.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	// A test that checks warnings has its own handler.
	clientrest.SetDefaultWarningHandler(clientrest.NoWarnings{})
	os.Exit(harness.Run(m, harness.Options{}, func(started *harness.Env) { env = started }))
}
