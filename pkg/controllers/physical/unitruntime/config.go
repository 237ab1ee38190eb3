package unitruntime

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

const (
	// MaxConfigBytes is the maximum size of a runtime's config file. The rest of the 1 MiB of a ConfigMap is for metadata. Larger files are
	// compressed to about 5 %.
	MaxConfigBytes = 900 << 10
	// MaxUnpackedBytes is the maximum size of the uncompressed file.
	MaxUnpackedBytes = 16 << 20
)

// config is a config file and its size.
type config struct {
	file []byte
	// unpackedBytes is the size of the file before compression.
	unpackedBytes int
	// modules and tags are the numbers of entries.
	modules, tags int
	// content is what the file was made of.
	content content
	// problem is set if the file has the previous tags and IOModules.
	problem deployProblem
}

// tooLarge reports whether the file exceeds a limit.
func (c config) tooLarge() bool {
	return len(c.file) > MaxConfigBytes || c.unpackedBytes > MaxUnpackedBytes
}

// content is the part of a config file that describes tags and devices. It can be decoded from the file.
type content struct {
	Unit     configfile.Unit            `json:"unit"`
	Profiles configfile.Profiles        `json:"profiles"`
	Modules  []configfile.RuntimeModule `json:"modules"`
	Tags     []plantconfig.Tag          `json:"tags"`
	TagsFrom []plantconfig.Source       `json:"tagsFrom"`
	Logic    plantconfig.Logic          `json:"logic"`
}

// configOf returns the config of a Unit: its tags and the existing IOModules that they refer to. The result is deterministic. previous is
// the ConfigMap in use, or nil. twoRuntimes is true if another runtime of the Unit may be connected to its devices.
func (c *Controller) configOf(ctx context.Context, unit *v1alpha1.Unit, previous *corev1.ConfigMap, twoRuntimes bool) (config, error) {
	// Decode the previous file only if needed: it may have megabytes.
	previousContent := sync.OnceValue(func() content { return contentIn(previous) })
	wanted, err := c.contentOf(unit)
	if err != nil {
		return config{}, err
	}
	result, err := c.render(unit, wanted, previousContent, twoRuntimes)
	if err != nil || previous == nil {
		return result, err
	}
	if bytes.Equal(result.file, fileIn(previous)) || !writtenByServer(previous) {
		return result, nil
	}
	// If the edit takes away outputs that the Unit may still have to stop, keep the previous tags and IOModules. See holdplan.go.
	kept, err := c.keepsPreviousPlan(ctx, unit, previousContent(), wanted)
	if err != nil || kept.reason == "" {
		return result, err
	}
	result, err = c.render(unit, previousContent(), previousContent, twoRuntimes)
	result.problem = kept
	return result, err
}

// previousFile returns the file in use, for a Unit whose new file is too large. It updates spec.publish and the out-of-service periods in
// it, so that users can always end them.
func (c *Controller) previousFile(unit *v1alpha1.Unit, previous *corev1.ConfigMap, twoRuntimes bool) []byte {
	kept := contentIn(previous)
	outdated := func(m configfile.RuntimeModule) bool {
		return !m.OutOfServiceUntil.Equal(c.outOfServiceUntil(unit.Namespace, m.Module))
	}
	current := bytes.Equal(kept.Unit.Publish, c.publishOf(unit)) && !slices.ContainsFunc(kept.Modules, outdated)
	reusable := writtenByServer(previous) && kept.Unit.UID == string(unit.UID)
	if current || !reusable {
		return fileIn(previous)
	}
	result, err := c.render(unit, kept, func() content { return kept }, twoRuntimes)
	if err != nil || result.tooLarge() {
		return fileIn(previous)
	}
	return result.file
}

// publishOf returns spec.publish as JSON, or nil. It leaves out a broker with the address of a device, whose connections may be scarce.
func (c *Controller) publishOf(unit *v1alpha1.Unit) []byte {
	if unit.Spec.Publish == nil || c.Index.ModuleAtBroker(unit) != "" {
		return nil
	}
	// Ignore the error, which only a NaN or infinite deadband causes. The runtime then publishes nothing, but still gets its config.
	encoded, _ := json.Marshal(unit.Spec.Publish)
	return encoded
}

// contentOf returns the present tags and IOModules of a Unit, without the paths to their devices.
func (c *Controller) contentOf(unit *v1alpha1.Unit) (content, error) {
	objects := c.objectsOf(unit)
	configured := plantconfig.Of(objects)
	moduleOf := func(name string) *v1alpha1.IOModule { return objects.IOModules[name] }
	configured.DescribeAlarms(objects.ControlModules, plantconfig.NewSpecLookup(moduleOf, c.Profiles.Get))
	// Leave out watchdog tags that conflict with another tag. Admission refuses them, but can miss an object stored at the same moment.
	conflicting := c.Index.ConflictingWatchdogs(work.Key(unit))
	configured.Tags = slices.DeleteFunc(configured.Tags, func(tag plantconfig.Tag) bool {
		return tag.Role == v1alpha1.TagRoleWatchdog && conflicting.Has(tag.TagKey)
	})
	result := content{Tags: configured.Tags, TagsFrom: configured.Sources, Logic: configured.Logic}
	for _, m := range configured.Modules {
		entry := configfile.ModuleOf(m.IOModule)
		entry.Baseline = m.Status.Baseline
		result.Modules = append(result.Modules, configfile.RuntimeModule{Module: entry, MonitorOnly: m.MonitorOnly})
	}
	var err error
	result.Profiles, err = configfile.ProfilesOf(slices.Collect(maps.Values(objects.IOModules)), c.Profiles.Get)
	return result, err
}

// render returns the file for some content, with the present active runtime and the present paths to the devices.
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
	if err != nil {
		return config{}, fmt.Errorf("encode the configuration of Unit %s/%s: %w", unit.Namespace, unit.Name, err)
	}
	file.WriteString("}\n")
	result := config{file: file.Bytes(), unpackedBytes: file.Len(), modules: len(modules), tags: len(from.Tags), content: from}
	if len(result.file) > MaxConfigBytes {
		result.file, err = pack(result.file)
	}
	return result, err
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

// objectsOf reads the objects for the configuration of a Unit. The tags of a missing IOModule are Bad.
func (c *Controller) objectsOf(unit *v1alpha1.Unit) plantconfig.Objects {
	key := work.Key(unit)
	objects := plantconfig.Objects{Unit: unit, ControlModules: c.Index.ControlModulesOf(key), IOModules: map[string]*v1alpha1.IOModule{}}
	for _, controlModule := range objects.ControlModules {
		for _, name := range plantconfig.ModulesOf(controlModule) {
			if module := c.Modules.Get(unit.Namespace, name); module != nil {
				objects.IOModules[name] = module
			}
		}
	}
	return objects
}

// pack compresses a file. The result is deterministic.
func pack(text []byte) ([]byte, error) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := w.Write(text)
	err = errors.Join(err, w.Close())
	return packed.Bytes(), err
}

// fileIn returns the config file in a ConfigMap.
func fileIn(configMap *corev1.ConfigMap) []byte {
	if packed, ok := configMap.BinaryData[podspec.ConfigKey]; ok {
		return packed
	}
	return []byte(configMap.Data[podspec.ConfigKey])
}

// textIn returns the uncompressed config file in a ConfigMap, or nil if it is invalid.
func textIn(configMap *corev1.ConfigMap) []byte {
	packed, ok := configMap.BinaryData[podspec.ConfigKey]
	if !ok {
		return fileIn(configMap)
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil
	}
	text, err := io.ReadAll(io.LimitReader(r, MaxUnpackedBytes))
	if err != nil {
		return nil
	}
	return text
}

func writeMember(file *bytes.Buffer, prefix string, value any) error {
	encoded, err := json.Marshal(value)
	file.WriteString(prefix)
	file.Write(encoded)
	return err
}

// writeLines writes a member of the file, with one entry in each line.
func writeLines[T any](file *bytes.Buffer, member string, entries []T) error {
	fmt.Fprintf(file, ",\n%q:[\n", member)
	separator := ""
	for _, entry := range entries {
		if err := writeMember(file, separator, entry); err != nil {
			return err
		}
		separator = ",\n"
	}
	file.WriteString("\n]")
	return nil
}

// withPaths adds how the runtime reaches a device: directly or through the probe, and the probe's address. While the probe does not run,
// the previous address stays: without an address, a runtime waits for the first probe. An IOModule that no probe measures gets none.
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

// contentIn decodes the config file in a ConfigMap. The result is empty if the ConfigMap is nil or invalid.
func contentIn(configMap *corev1.ConfigMap) content {
	var file content
	if configMap == nil || json.Unmarshal(textIn(configMap), &file) != nil {
		return content{}
	}
	file.Modules = slices.DeleteFunc(file.Modules, func(m configfile.RuntimeModule) bool { return m.Spec == nil })
	return file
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

// configHash returns the hash that the runtime reports when it has loaded the file.
func configHash(file []byte) string {
	sum := sha256.Sum256(file)
	return hex.EncodeToString(sum[:])
}
