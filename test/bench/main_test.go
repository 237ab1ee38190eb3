// Package bench measures the figures that have a goal, each together with its peer in the same run.
//
// Each benchmark is one experiment: run it with -benchtime=1x. rows_test.go has the functions that add a row to the table of
// make bench. A missed goal does not fail the run, because the figures also depend on the machine.
package bench

import (
	"context"
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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

// namespace creates a namespace. At the end of the benchmark, it waits until the namespace is deleted, so that the
// deletion does not disturb the next benchmark.
func namespace(b *testing.B) string {
	b.Helper()
	name := env.Namespace(b)
	b.Cleanup(func() {
		_ = env.DeleteNamespace(name)
		for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
			if _, err := env.Host().CoreV1().Namespaces().Get(context.Background(), name, metav1.GetOptions{}); apierrors.IsNotFound(err) {
				return
			}
		}
	})
	return name
}

// loopback returns address n of a network that starts at 127.0.<third>.0. Each benchmark has its own networks.
func loopback(third, n int) string { return fmt.Sprintf("127.0.%d.%d", third+n>>8, n&0xff) }
