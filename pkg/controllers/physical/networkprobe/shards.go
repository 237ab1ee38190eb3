package networkprobe

import (
	"cmp"
	"slices"
)

// This file splits a group that is too large for one probe into numbered shards.

// The limits of a probe. A ConfigMap has at most 1 MiB, and 1,000 devices at 1 Hz take a tenth of a core.
const (
	// MaxModules is the maximum number of IOModules of a probe. Further IOModules get another shard.
	MaxModules = 1000
	// MaxConfigBytes is the maximum size of the config file. The rest of 1 MiB is for metadata.
	MaxConfigBytes = 900 << 10
)

// item is the name and size of an IOModule.
type item struct {
	name string
	// size is the size of the entry in bytes, with separators.
	size int
	// profile is the name of the IOModule's profile, or "". A shard has each profile once.
	profile string
	// profileSize is the size of the profile in the config file in bytes.
	profileSize int
}

// assign assigns the items of a group, sorted by name, to numbered shards. listed has the current assignment. Each item must fit
// into an empty shard.
//
// An IOModule stays in its shard, with two exceptions. If a shard becomes too large, its largest IOModules move. If the first shard is
// empty, it gets the IOModules of the next one, so that the probe without a number in its name always exists.
func assign(items []item, listed map[int][]string) map[string]int {
	// If two shards list an IOModule, the lower one counts.
	currentShard := map[string]int{}
	for n, names := range listed {
		for _, name := range names {
			if other, ok := currentShard[name]; !ok || n < other {
				currentShard[name] = n
			}
		}
	}
	lowest := lowestUsedShard(items, currentShard)

	fill := map[int]*shardFill{}
	fillOf := func(n int) *shardFill {
		if fill[n] == nil {
			fill[n] = newShardFill()
		}
		return fill[n]
	}
	assigned := make(map[string]int, len(items))
	var unassigned []item
	// Keep the items in their current shards, smallest first, so that the largest ones are left over if a shard is full.
	bySize := slices.SortedStableFunc(slices.Values(items), func(a, b item) int { return cmp.Compare(a.size, b.size) })
	for _, module := range bySize {
		n, ok := currentShard[module.name]
		if n == lowest {
			n = 1 // the lowest shard in use becomes shard 1
		}
		if !ok || !fillOf(n).tryAdd(module) {
			unassigned = append(unassigned, module)
			continue
		}
		assigned[module.name] = n
	}
	// Put each remaining item into the lowest shard in which it fits. firstWithCapacity is the lowest shard that may have capacity. It
	// avoids a search through all full shards for each new IOModule.
	firstWithCapacity := 1
	for _, module := range unassigned {
		n := firstWithCapacity
		for !fillOf(n).tryAdd(module) {
			// Skip a shard from now on only if it has MaxModules. A shard that lacks bytes may still take a smaller item.
			if fillOf(n).count >= MaxModules && n == firstWithCapacity {
				firstWithCapacity++
			}
			n++
		}
		assigned[module.name] = n
	}
	return assigned
}

// lowestUsedShard returns the lowest shard that has IOModules, or 0. It becomes the first shard.
func lowestUsedShard(items []item, currentShard map[string]int) int {
	lowest := 0
	for _, module := range items {
		n, listed := currentShard[module.name]
		if !listed {
			continue
		}
		if lowest == 0 || n < lowest {
			lowest = n
		}
	}
	return lowest
}

// shardFill is how much of the limits of a probe a shard uses.
type shardFill struct {
	count, size int
	profiles    map[string]bool
}

func newShardFill() *shardFill {
	return &shardFill{size: len(configBegin) + len(profilesBegin) + len(configEnd), profiles: map[string]bool{}}
}

// tryAdd adds an item if there is capacity, and reports whether there was.
func (f *shardFill) tryAdd(module item) bool {
	size := module.size
	if !f.profiles[module.profile] {
		size += module.profileSize
	}
	if f.count >= MaxModules || f.size+size > MaxConfigBytes {
		return false
	}
	f.count++
	f.size += size
	f.profiles[module.profile] = true
	return true
}
