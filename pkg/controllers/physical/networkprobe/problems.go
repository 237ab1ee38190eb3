package networkprobe

import (
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
)

// Problems explains why probes have no pod. The status of their IOModules shows it. The zero value is ready to use.
type Problems struct {
	// Changes has the probes whose problem began, changed or ended.
	Changes work.Topic[types.NamespacedName]

	messages sync.Map
}

// Of returns the problem of a probe, or "".
func (p *Problems) Of(probe types.NamespacedName) string {
	stored, _ := p.messages.Load(probe)
	message, _ := stored.(string)
	return message
}

// Set records the problem of a probe. An empty message ends it.
func (p *Problems) Set(probe types.NamespacedName, message string) {
	switch message {
	case p.Of(probe):
		return
	case "":
		p.messages.Delete(probe)
	default:
		p.messages.Store(probe, message)
	}
	p.Changes.Publish(probe)
}
