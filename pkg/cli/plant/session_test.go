package plant

import (
	"testing"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

// newSession returns a session with the command status and these objects on the server.
func newSession(objects ...runtime.Object) *plugintest.Session {
	return plugintest.NewSession(plugintest.Root(func(env connection.Environment) []*cobra.Command {
		return []*cobra.Command{NewStatusCommand(env)}
	}), objects...)
}
