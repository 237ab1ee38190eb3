package config

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/utils/ptr"
	kjson "sigs.k8s.io/json"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/device"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// maxUnpacked is the maximum size of an uncompressed config file in bytes.
const maxUnpacked = 16 << 20

var errUnnamed = errors.New("an entry has no name")

// Parse reads a config file, which is a configfile.Runtime, optionally compressed with gzip. The error concerns the whole file. An error
// of one entry is in its Module or Tag.
func Parse(data []byte) (*Config, error) { return ParseNext(&Config{}, data) }

// ParseNext is Parse for the file that follows a previous config. Both configs share the unchanged tags of tagsFrom, so that a runtime does
// not have them twice. Tags that can be written are never shared.
func ParseNext(previous *Config, data []byte) (*Config, error) {
	text, err := unpack(data)
	if err != nil {
		return nil, fmt.Errorf("config file: %w", err)
	}
	var file configfile.Runtime
	unknown, err := kjson.UnmarshalStrict(text, &file)
	unit := ptr.Deref(file.Unit, configfile.Unit{})
	switch {
	case err != nil:
		return nil, fmt.Errorf("config file: %w", err)
	case unit.Name == "" || unit.UID == "":
		return nil, errors.New(`config file: "unit" must have a name and a UID`)
	case file.Modules == nil || file.Tags == nil:
		return nil, errors.New(`config file: "modules" or "tags" is missing; for none, write []`)
	}
	sum := sha256.Sum256(data)
	c := &Config{File: data, Hash: hex.EncodeToString(sum[:]), Unit: unit, Modules: map[string]Module{}}
	c.Tags = make([]*Tag, 0, len(previous.Tags))
	c.noteUnknown("config file", errors.Join(unknown...))
	c.addModules(file.Modules, file.Profiles)
	channels := c.channels()
	if file.Logic != nil {
		c.noteUnknown("logic", device.Decode(file.Logic, &c.Logic))
	}
	c.References = c.Logic.References()
	c.Operands = c.Logic.Operands(c.References)
	planned := plantconfig.Config{Logic: c.Logic}
	planned.Tags = c.addTags(file.Tags, channels)
	planned.Sources = c.addSources(file.TagsFrom, channels, previous)
	c.HoldPlan = planned.HoldPlan(c.specOf).Digest
	c.indexTags()
	c.Published, c.Unpublished = selectTags(c.Tags, c.Unit.Metrics)
	for _, text := range c.Unit.KeyValues {
		c.KeyValues = append(c.KeyValues, runtimeapi.ParseTagKey(text))
	}
	return c, nil
}

// unpack returns the text of a config file. Files that are too large for a ConfigMap are compressed with gzip.
func unpack(data []byte) ([]byte, error) {
	const gzipMagic = "\x1f\x8b"
	if !bytes.HasPrefix(data, []byte(gzipMagic)) {
		return data, nil
	}
	unpacked, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(unpacked, maxUnpacked+1))
	if err == nil && len(text) > maxUnpacked {
		err = fmt.Errorf("the uncompressed file exceeds %d MiB", maxUnpacked>>20)
	}
	return text, err
}

// noteUnknown records the first error of decoding. err may be nil.
func (c *Config) noteUnknown(part string, err error) {
	if err != nil && c.NotUnderstood == nil {
		c.NotUnderstood = fmt.Errorf("%s: %w", part, err)
	}
}

func (c *Config) addModules(entries []json.RawMessage, encoded configfile.Profiles) {
	for _, name := range slices.Sorted(maps.Keys(encoded)) {
		c.noteUnknown("DeviceProfile "+name, device.Decode(encoded[name], &v1alpha1.DeviceProfileSpec{}))
	}
	profiles := device.ParseProfiles(encoded)
	for _, raw := range entries {
		var entry configfile.RuntimeModule
		err := device.Decode(raw, &entry)
		m := Module{Module: device.NewModule(raw, entry.Module, profiles, err), Probe: entry.Probe}
		m.OutOfServiceUntil = entry.OutOfServiceUntil
		m.MonitorOnly = entry.MonitorOnly
		if m.Name == "" {
			c.noteUnknown("modules", errUnnamed)
			continue
		}
		c.noteUnknown("IOModule "+m.Name, err)
		if entry.Via != nil {
			m.Shared = true
			m.Probe = entry.Via.Address
		}
		if previous, exists := c.Modules[m.Name]; exists {
			m.MarkDuplicate(previous.Module)
		}
		c.Modules[m.Name] = m
	}
}

// channels returns the channels of each IOModule. IOModules with one profile share them.
func (c *Config) channels() map[string]plantconfig.Channels {
	channels := make(map[string]plantconfig.Channels, len(c.Modules))
	distinct := map[plantconfig.ChannelsKey]plantconfig.Channels{}
	for name, m := range c.Modules {
		key := plantconfig.ChannelsKeyOf(&m.Spec)
		if _, known := distinct[key]; !known {
			distinct[key] = plantconfig.ChannelsOf(&m.Spec)
		}
		channels[name] = distinct[key]
	}
	return channels
}

// specOf returns the specification of an IOModule that can be used, or nil.
func (c *Config) specOf(module string) *v1alpha1.IOModuleSpec {
	if m := c.Module(module); m.Err == nil {
		return &m.Spec
	}
	return nil
}

// addTags adds the explicit tags. It returns those that belong to the hold plan.
func (c *Config) addTags(entries []json.RawMessage, channels map[string]plantconfig.Channels) (planned []plantconfig.Tag) {
	referenced := map[runtimeapi.TagKey]bool{}
	for _, r := range c.References {
		referenced[r.Tag] = true
	}
	byKey := make(map[runtimeapi.TagKey]*Tag, len(entries))
	for _, raw := range entries {
		var entry plantconfig.Tag
		err := device.Decode(raw, &entry)
		if entry.Name == "" || entry.ControlModule == "" {
			c.noteUnknown("tags", errUnnamed)
			continue
		}
		if previous := byKey[entry.TagKey]; previous != nil {
			previous.Problem = "the config file has two tags with this name"
			continue
		}
		t := newTag(&entry, channels)
		if err != nil {
			c.noteUnknown("tag "+entry.Path(), err)
			t.Problem = "entry in the config file: " + err.Error()
		} else if t.SafeValue != nil || referenced[t.TagKey] {
			planned = append(planned, entry)
		}
		byKey[t.TagKey] = t
		c.Tags = append(c.Tags, t)
		if t.SafeValue != nil {
			c.Outputs = append(c.Outputs, t)
		}
	}
	return planned
}

// addSources adds the tags of tagsFrom, and returns its entries. Each entry, called a source, makes tags from the channels of an IOModule.
func (c *Config) addSources(raw []json.RawMessage, channels map[string]plantconfig.Channels, previous *Config) []plantconfig.Source {
	explicit := xslices.Map(c.Tags, func(t *Tag) runtimeapi.TagKey { return t.TagKey })
	sources := c.decodeSources(raw)
	// Tags with the same origin share their settings, which saves memory in a Unit with many equal devices.
	type origin struct {
		plantconfig.ChannelsKey
		channel string
		period  time.Duration
	}
	keys := make(map[string]plantconfig.ChannelsKey, len(c.Modules))
	for name, m := range c.Modules {
		keys[name] = plantconfig.ChannelsKeyOf(&m.Spec)
	}
	shared := map[origin]*settings{}
	for entry := range plantconfig.TagsOf(sources, explicit, func(module string) plantconfig.Channels { return channels[module] }) {
		from := origin{keys[entry.IOModule], entry.Channel, ptr.Deref(entry.Period, scalar.Duration{}).Duration}
		old := previous.Tag(entry.TagKey)
		if shared[from] == nil {
			shared[from] = settingsOf(entry, channels, old)
		}
		sameModule := old != nil && old.IOModule == entry.IOModule
		if sameModule && old.settings == shared[from] {
			// The tag is unchanged, so both configs share it.
			c.Tags = append(c.Tags, old)
		} else {
			c.Tags = append(c.Tags, &Tag{TagKey: entry.TagKey, IOModule: entry.IOModule, settings: shared[from]})
		}
	}
	return sources
}

// decodeSources decodes the entries of tagsFrom. It notes and skips invalid entries, which only another version of the server can write.
func (c *Config) decodeSources(raw []json.RawMessage) []plantconfig.Source {
	var sources []plantconfig.Source
	for _, entry := range raw {
		var source plantconfig.Source
		if err := device.Decode(entry, &source); err != nil || source.ControlModule == "" {
			c.noteUnknown("tagsFrom", cmp.Or(err, errUnnamed))
			continue
		}
		sources = append(sources, source)
	}
	return sources
}

// settingsOf returns the settings for an entry. They are those of an old tag if they are equal. old may be nil.
func settingsOf(entry plantconfig.Tag, channels map[string]plantconfig.Channels, old *Tag) *settings {
	t := newTag(&entry, channels)
	if SameTag(old, t) {
		return old.settings
	}
	return t.settings
}

// indexTags sorts the tags, and sets their Index and their uses. It changes only copies, because a previous config may share a tag.
func (c *Config) indexTags() {
	compared := map[runtimeapi.TagKey]bool{}
	written := map[runtimeapi.TagKey]bool{}
	for _, r := range c.References {
		compared[r.Tag] = compared[r.Tag] || r.Condition != nil
		written[r.Tag] = written[r.Tag] || r.Write != nil
	}
	var counter runtimeapi.TagKey
	if end := c.Logic.CompleteWhen; end != nil && end.Counter != "" {
		counter = runtimeapi.ParseTagKey(end.Tag)
	}
	slices.SortFunc(c.Tags, func(a, b *Tag) int { return a.Compare(b.TagKey) })
	for i, t := range c.Tags {
		indexed := *t
		indexed.Index = int32(i)
		indexed.InCondition = compared[t.TagKey]
		indexed.WrittenByStep = written[t.TagKey]
		indexed.isCounter = t.TagKey == counter
		if indexed != *t {
			c.Tags[i] = new(indexed)
		}
	}
	for i, t := range c.Outputs {
		c.Outputs[i] = c.Tag(t.TagKey)
	}
}
