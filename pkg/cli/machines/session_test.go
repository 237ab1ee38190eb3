package machines

import (
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

// newSession returns a session with the commands of this package and these objects on the server.
func newSession(objects ...runtime.Object) *plugintest.Session {
	s := newVerboseSession(objects...)
	s.Usual = usualReview()
	return s
}

// newVerboseSession is like newSession, but its transcripts have the whole description of a machine.
func newVerboseSession(objects ...runtime.Object) *plugintest.Session {
	return plugintest.NewSession(plugintest.Root(func(env connection.Environment) []*cobra.Command {
		return []*cobra.Command{NewMachineCommand(env), NewClusterCommand(env)}
	}), objects...)
}

// usualReview is what the approver of a pending machine sees. The transcript of TestApproveWithHashNeedsTheSameReview shows it.
var usualReview = sync.OnceValue(func() string {
	out := newVerboseSession(plugintest.PendingMachine(), plugintest.PlantCluster()).RunUnrecorded(plugintest.ApprovalArgs()...).Out
	review, _, _ := plugintest.CutLast(out, "\n")
	return review
})
