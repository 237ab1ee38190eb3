// Package bench measures the figures that have a goal. Both sides of a comparison come from the same run.
//
// Each benchmark is one experiment: run it with -benchtime=1x. rows_test.go has the functions that add a row to the table of
// make bench. A missed goal does not fail the run, because the figures also depend on the machine.
package bench

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// env is the cluster of this package. It is nil without -bench.
var env *harness.Env

func TestMain(m *testing.M) {
	flag.Parse()
	if wanted := flag.Lookup("test.bench"); wanted == nil || wanted.Value.String() == "" {
		os.Exit(m.Run())
	}
	// Many objects name a Controller that does not exist. The client would log a warning for each.
	rest.SetDefaultWarningHandler(rest.NoWarnings{})
	os.Exit(harness.Run(m, harness.Options{ServerArgs: []string{"--profiling"}}, func(started *harness.Env) { env = started }))
}

// loopback returns address n of a network that starts at 127.0.<third>.0. Each benchmark has its own networks.
func loopback(third, n int) string { return fmt.Sprintf("127.0.%d.%d", third+n>>8, n&0xff) }
