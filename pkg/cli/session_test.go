package cli

import (
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

func newSession(objects ...runtime.Object) *plugintest.Session {
	return plugintest.NewSession(newCommand, objects...)
}
