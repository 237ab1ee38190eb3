package cli

import (
	"testing"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

func newSession(objects ...runtime.Object) *plugintest.Session {
	return plugintest.NewSession(newCommand, objects...)
}
