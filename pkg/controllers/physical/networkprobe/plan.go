package networkprobe

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// This file computes the wanted probes of a namespace.

// shard is one wanted probe. It has all IOModules of a group, or a part of them if they are too many for one probe.
type shard struct {
	*group
	name    string
	modules []string
	config  []byte
	load    podspec.Load
}

// planWithoutFailed calls plan, and keeps an IOModule that causes a panic from blocking the probes of the whole namespace. After a panic,
// it plans each IOModule separately to find those that cause it, and then plans again without them. failed has the errors of the IOModules
// that were left out.
func planWithoutFailed(
	ctx context.Context, modules []*v1alpha1.IOModule, plan func([]*v1alpha1.IOModule) ([]shard, error),
) (shards []shard, failed []error, err error) {
	const step = "plan"
	if panics.Try(func() { shards, err = plan(modules) }) == nil {
		for _, module := range modules {
			failure.Clear(ctx, step, failure.Of(module))
		}
		return shards, nil, err
	}
	var others []*v1alpha1.IOModule
	for _, module := range modules {
		err := failure.Guard(ctx, step, failure.Of(module), func() error {
			_, err := plan([]*v1alpha1.IOModule{module})
			return err
		})
		if panics.Is(err) {
			failed = append(failed, err)
		} else {
			others = append(others, module)
		}
	}
	shards, err = plan(others)
	return shards, failed, err
}

// plan returns the wanted probes and their IOModules. contents has the IOModules that each ConfigMap lists.
func (c *Controller) plan(
	modules []*v1alpha1.IOModule,
	profiles configfile.Profiles,
	controllers map[string]*v1alpha1.Controller,
	contents map[string][]string,
) ([]shard, error) {
	// listed has the current IOModules by group and shard number.
	listed := map[string]map[int][]string{}
	for name, names := range contents {
		base, n, ok := parseName(name)
		if !ok {
			continue
		}
		if listed[base] == nil {
			listed[base] = map[int][]string{}
		}
		listed[base][n] = names
	}
	var shards []shard
	for _, g := range groups(modules, controllers) {
		ofGroup, err := c.planGroup(g, profiles, listed[g.base])
		if err != nil {
			return nil, err
		}
		shards = append(shards, ofGroup...)
	}
	return shards, nil
}

// planGroup returns the probes for one group of IOModules. listed has the IOModules that each shard of the group has now.
func (c *Controller) planGroup(g *group, profiles configfile.Profiles, listed map[int][]string) ([]shard, error) {
	// Encode each IOModule to learn its size. Leave out those that are too large even for a probe of their own.
	entries := make(map[string]configEntry, len(g.modules))
	items := make([]item, 0, len(g.modules))
	for _, module := range g.modules {
		encoded, err := encodeEntry(module)
		if err != nil {
			return nil, err
		}
		i := item{name: module.Name, size: len(encoded) + entryOverhead, profile: plantconfig.ProfileName(&module.Spec)}
		if profile := profiles[i.profile]; profile != nil {
			// The config file has the profile as "name":{…}, so count the name and the punctuation too.
			i.profileSize = len(profile) + len(i.profile) + len(`"":,`)
		}
		if fitsAlone := newShardFill().tryAdd(i); !fitsAlone {
			size := i.size + i.profileSize
			c.events.Warn(notice.Reference(v1alpha1.SchemeGroupVersion.String(), "IOModule", module), v1alpha1.ReasonConfigTooLarge,
				fmt.Sprintf("The spec takes %d bytes in the configuration of a probe. The limit is %d: shorten it",
					size, MaxConfigBytes))
			continue
		}
		spec := &plantconfig.WithProfile(module, c.Profiles.Get(module.Namespace, i.profile)).Spec
		entries[module.Name] = configEntry{encoded: encoded, profile: i.profile, spec: spec}
		items = append(items, i)
	}
	// Distribute the IOModules over shards, and build the config file of each shard.
	byShard := map[int][]string{}
	assigned := assign(items, listed)
	for _, i := range items {
		byShard[assigned[i.name]] = append(byShard[assigned[i.name]], i.name)
	}
	var shards []shard
	for _, n := range slices.Sorted(maps.Keys(byShard)) {
		s := shard{group: g, name: shardName(g.base, n), modules: byShard[n]}
		if err := s.buildConfig(entries, profiles); err != nil {
			return nil, err
		}
		shards = append(shards, s)
	}
	return shards, nil
}

// configEntry is what one IOModule contributes to the config file of its probe.
type configEntry struct {
	encoded []byte
	// profile is the name of the IOModule's DeviceProfile, or "". spec includes the content of that profile.
	profile string
	spec    *v1alpha1.IOModuleSpec
}

// buildConfig sets the config file and the load of a shard from the entries of its IOModules.
func (s *shard) buildConfig(entries map[string]configEntry, profiles configfile.Profiles) error {
	lines := make([][]byte, 0, len(s.modules))
	specs := make([]*v1alpha1.IOModuleSpec, 0, len(s.modules))
	used := configfile.Profiles{}
	for _, name := range s.modules {
		entry := entries[name]
		lines = append(lines, entry.encoded)
		specs = append(specs, entry.spec)
		if profile := profiles[entry.profile]; profile != nil {
			used[entry.profile] = profile
		}
	}
	config, err := encodeConfig(lines, used)
	if err != nil {
		return err
	}
	s.config = config
	s.load = podspec.ProbeLoad(specs, len(config))
	return nil
}
