//go:build robustness

package real

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// form is the part of the cluster that one seed uses. It implements robustness.Form and robustness.Plugin.
type form struct {
	t *testing.T
	// namespaces has the real name of each namespace of the plant.
	namespaces map[string]string
	clients    map[history.User]versioned.Interface
	// server is locked from a kill until the server responds again, which can take longer than the scenario has planned.
	server sync.Mutex
}

func newForm(t *testing.T, plant scenario.Plant) *form {
	f := &form{t: t, namespaces: map[string]string{}}
	for _, unit := range plant.Units {
		if f.namespaces[unit.Namespace] == "" {
			f.namespaces[unit.Namespace] = env.Namespace(t)
		}
	}
	f.clients = map[history.User]versioned.Interface{
		history.Administrator: env.Admin(t),
		history.Tool:          env.As(t, string(history.Tool), "system:masters"),
		history.Editor:        env.Editor(t, slices.Sorted(maps.Values(f.namespaces))...),
	}
	return f
}

func (f *form) Namespace(_ context.Context, name string) (string, error) {
	return f.namespaces[name], nil
}

func (f *form) Client(user history.User) versioned.Interface { return f.clients[user] }

func (f *form) Network() *testnet.Network { return nil }

func (f *form) RunPlugin(ctx context.Context, namespace, unit string, command v1alpha1.UnitCommandName) error {
	output, err := env.Plugin(ctx, namespace, strings.ToLower(string(command)), unit).CombinedOutput()
	if err != nil {
		output = bytes.TrimSpace(output)
		lastLine := output[bytes.LastIndexByte(output, '\n')+1:]
		return fmt.Errorf("%w: %s", err, lastLine)
	}
	return nil
}
