package machinestate

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// renderings caches rendered configurations for all tests. With the race detector, each rendering takes tens of
// milliseconds. The tests need thousands, but only for a few machines.
type renderings struct {
	mu   sync.Mutex
	made map[[sha256.Size]byte]rendering
}

type rendering struct {
	config []byte
	err    error
}

var onceRenderings = sync.OnceValue(func() *renderings { return &renderings{made: map[[sha256.Size]byte]rendering{}} })

// rendered is render.Render with a cache. The result depends only on the specifications, the name of the cluster, its Secrets
// and the versions of the components.
func rendered(in render.Input) ([]byte, error) {
	text, err := json.Marshal([]any{
		in.Machine.Spec, in.Cluster.Name, in.Cluster.Spec, in.Bundle,
		render.VersionsOf(in.Cluster), fmt.Sprint(in.Secrets),
	})
	if err != nil {
		return nil, err
	}
	all := onceRenderings()
	key := sha256.Sum256(text)
	all.mu.Lock()
	defer all.mu.Unlock()
	r, ok := all.made[key]
	if !ok {
		r.config, r.err = render.Render(in)
		all.made[key] = r
	}
	return append([]byte(nil), r.config...), r.err
}

// renderFor returns the desired configuration of a machine.
func renderFor(m *v1alpha1.TalosMachine, cluster *v1alpha1.TalosCluster, secrets *secrets.Bundle) desiredConfig {
	return (&Controller{Options: Options{Render: rendered}}).renderDesired(render.Input{Cluster: cluster, Machine: m, Bundle: secrets})
}
