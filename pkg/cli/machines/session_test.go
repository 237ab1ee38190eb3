package machines

import (
	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// newSession returns a session with the commands of this package and these objects on the server.
func newSession(objects ...runtime.Object) *plugintest.Session {
	return plugintest.NewSession(plugintest.Root(func(env connection.Environment) []*cobra.Command {
		return []*cobra.Command{NewMachineCommand(env), NewClusterCommand(env)}
	}), objects...)
}
