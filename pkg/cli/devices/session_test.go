package devices

import (
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

// newSession returns a session with the commands of this package and these objects on the server.
func newSession(objects ...runtime.Object) *plugintest.Session {
	return plugintest.NewSession(plugintest.Root(Commands), objects...)
}
