package unitruntime

import (
	"cmp"
	"hash/crc32"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/publish"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

func (r *Runtime) newPublisher() *publish.Publisher {
	o := &r.options
	return publish.New(publish.Options{
		Network: o.Brokers, Namespace: o.Namespace, Changes: &r.changes, Clock: o.Clock, Log: o.Log, Registry: o.Registry,
		FirstBdSeq: uint8(crc32.ChecksumIEEE([]byte(o.BootID))),
		Subscribe: func(tags []*config.Tag, handle func([]values.Change)) func() {
			return r.store.Subscribe(tags, handle).Cancel
		},
		Unit: func() outputs.UnitStatus { return r.outputs.UnitStatus() },
	})
}

// selection returns the tags and the broker for MQTT. spec.publish comes from the newest config, even if the rest of that config waits
// until the Unit is Idle. So users can end publishing at any time.
func (c *configs) selection() *publish.Selection {
	return publish.Select(cmp.Or(c.waiting, c.superseded, c.current).Unit, c.current.Tags)
}
