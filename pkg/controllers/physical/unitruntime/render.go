package unitruntime

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// This file turns the tags and devices of a Unit (its content) into the config file of the runtime. It adds the parts that change during
// operation. The content may come from the previous file, if an edit cannot take effect yet.

// render returns the file for some content, with the present active runtime and the present paths to the devices. previousContent only
// supplies the last address of a probe that does not run. twoRuntimes is true if a second runtime may need connections too.
func (c *Controller) render(unit *v1alpha1.Unit, from content, previousContent func() content, twoRuntimes bool) (config, error) {
	identity := configfile.Unit{
		Name:          unit.Name,
		UID:           string(unit.UID),
		Generation:    unit.Generation,
		ActiveRuntime: string(unit.Status.RuntimePodUID),
		KeyValues:     unit.Spec.KeyValues,
		Publish:       c.publishOf(unit),
	}
	if unit.Spec.Metrics != nil {
		identity.Metrics = unit.Spec.Metrics.Tags
	}
	modules := make([]configfile.RuntimeModule, len(from.Modules))
	for i, m := range from.Modules {
		modules[i] = c.withPaths(unit.Namespace, m.Module, previousContent, twoRuntimes)
		modules[i].MonitorOnly = m.MonitorOnly
		modules[i].OutOfServiceUntil = c.outOfServiceUntil(unit.Namespace, m.Module)
	}
	file, err := encodeConfig(identity, modules, from)
	if err != nil {
		return config{}, fmt.Errorf("encode the configuration of Unit %s/%s: %w", unit.Namespace, unit.Name, err)
	}
	result := config{file: file, unpackedBytes: len(file), modules: len(modules), tags: len(from.Tags), content: from}
	if len(result.file) > MaxConfigBytes {
		result.file, err = pack(result.file)
	}
	return result, err
}

// encodeConfig assembles the JSON manually, so that each module and each tag has one line.
func encodeConfig(identity configfile.Unit, modules []configfile.RuntimeModule, from content) ([]byte, error) {
	var file bytes.Buffer
	err := writeMember(&file, `{"unit":`, identity)
	if len(from.Profiles) > 0 {
		err = errors.Join(err, writeMember(&file, `,"profiles":`, from.Profiles))
	}
	err = errors.Join(err, writeLines(&file, "modules", modules), writeLines(&file, "tags", from.Tags))
	if len(from.TagsFrom) > 0 {
		err = errors.Join(err, writeLines(&file, "tagsFrom", from.TagsFrom))
	}
	if !from.Logic.Empty() {
		err = errors.Join(err, writeMember(&file, ",\n\"logic\":", from.Logic))
	}
	file.WriteString("}\n")
	return file.Bytes(), err
}

// publishOf returns the MQTT settings (spec.publish) as JSON, or nil. It also returns nil if the broker's address is that of a device,
// because the MQTT client would use up one of the few connections that the device accepts.
func (c *Controller) publishOf(unit *v1alpha1.Unit) []byte {
	if unit.Spec.Publish == nil || c.Index.ModuleAtBroker(unit) != "" {
		return nil
	}
	// Ignore the error, which only a NaN or infinite deadband causes. The runtime then publishes nothing, but still gets its config.
	encoded, _ := json.Marshal(unit.Spec.Publish)
	return encoded
}

// outOfServiceUntil returns when a device is in service again, or zero. It reads the current IOModule, even if m is from a previous
// config.
func (c *Controller) outOfServiceUntil(namespace string, m configfile.Module) time.Time {
	if module := c.Modules.Get(namespace, m.Name); module != nil && string(module.UID) == m.UID {
		if out := module.OutOfServiceAt(c.Clock.Now()); out != nil {
			return out.Until.UTC()
		}
	}
	return time.Time{}
}

// withPaths adds how the runtime reaches a device. Each device is monitored by a probe pod. If the device accepts enough connections, the
// runtime connects directly, and the field Probe has the probe's address. Otherwise the field Via makes the runtime share the probe's
// connection.
//
// Neither field is set for a simulated device, or if m is from a previous config and its IOModule has been deleted or now refers to another
// device.
func (c *Controller) withPaths(
	namespace string, m configfile.Module, previousContent func() content, twoRuntimes bool,
) configfile.RuntimeModule {
	entry := configfile.RuntimeModule{Module: m}
	module := c.Modules.Get(namespace, m.Name)
	exists := module != nil && string(module.UID) == m.UID
	sameDevice := exists && plantconfig.SameDevice(&module.Spec, m.Spec)
	if !sameDevice || m.Spec.Protocol == v1alpha1.ProtocolSimulation {
		return entry
	}
	// Always use the current identities and baseline, even if m comes from a previous config that stays in force.
	spec := *m.Spec
	spec.AllowedIdentities = module.Spec.AllowedIdentities
	entry.Spec = &spec
	entry.Baseline = module.Status.Baseline

	address := podspec.ProbeAddress(c.ProbePods.Get(namespace, module.Status.ProbePodName))
	if address == "" {
		// The probe does not run at the moment. Keep its last address, because an empty address would make the runtime wait for a first
		// probe.
		address = previousContent().probeOf(m.UID)
	}
	unitExists := func(name string) bool { return c.Units.Get(namespace, name) != nil }
	if c.Index.SharesConnection(work.Key(module), unitExists, twoRuntimes) {
		entry.Via = &configfile.Via{Address: address}
	} else {
		entry.Probe = address
	}
	return entry
}

// probeOf returns the address of an IOModule's probe, or "".
func (c content) probeOf(uid string) string {
	for _, m := range c.Modules {
		switch {
		case m.UID != uid:
			continue
		case m.Via != nil:
			return m.Via.Address
		default:
			return m.Probe
		}
	}
	return ""
}
