package devices

import (
	"testing"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

// newSession returns a session with the commands of this package and these objects on the server.
func newSession(objects ...runtime.Object) *plugintest.Session {
	return plugintest.NewSession(plugintest.Root(Commands), objects...)
}
