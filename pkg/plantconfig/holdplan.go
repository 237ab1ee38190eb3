package plantconfig

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// HoldPlan summarizes how a runtime makes its Unit safe: which safe values it writes to which outputs, and the Unit's logic (its
// interlocks, sequences and other conditions). It serves to compare two configurations.
type HoldPlan struct {
	// Digest is equal for plans that do the same. It is empty if no tag has a safe value and the logic is empty.
	Digest string
	writes []holdWrite
	// resolved has an entry for each tag that the logic uses. The value is false if the tag, or its IOModule, profile or channel, is
	// missing.
	resolved map[runtimeapi.TagKey]bool
}

// holdWrite is the write of one safe value.
type holdWrite struct {
	tag    runtimeapi.TagKey
	device string
	// outputs is empty if the plan is incomplete: the tag's IOModule, profile or channel is missing, or its address is invalid.
	outputs []driver.Output
}

// HoldPlan returns the plan of the tags and the logic.
func (c Config) HoldPlan(specOf SpecLookup) HoldPlan {
	plan := HoldPlan{resolved: map[runtimeapi.TagKey]bool{}}
	hash := sha256.New()
	// The errors of the encoder are ignored: it fails only for NaN and infinity, which the API refuses.
	encoder := json.NewEncoder(hash)
	channelsOf := specOf.Channels()
	// addToDigest adds the device, address and encoding of a tag to the hash. It reports whether the tag could be resolved.
	addToDigest := func(tag *Tag) bool {
		channels := channelsOf(tag.IOModule)
		if channels.module == nil {
			return false
		}
		r, problem := channels.Resolve(tag)
		_ = encoder.Encode([]any{
			tag.IOModule, accessOf(specOf(tag.IOModule)), r.Address, r.DataType, r.Count, r.WordOrder, r.Access, r.Scaling, r.ScaleFrom,
		})
		if r.HasValidRange() {
			_ = encoder.Encode(r.ValidRange)
		}
		if channels.registers != nil {
			hash.Write([]byte(channels.registers.WriteSettings()))
		}
		return problem == nil
	}
	// First part of the digest: the safe values, in the order in which they are written.
	for i := range c.Tags {
		tag := &c.Tags[i]
		if tag.SafeValue == nil {
			continue
		}
		write := holdWrite{tag: tag.TagKey}
		if addToDigest(tag) {
			write.device = deviceOf(&v1alpha1.IOModule{ObjectMeta: metav1.ObjectMeta{Name: tag.IOModule}, Spec: *specOf(tag.IOModule)})
			write.outputs = outputsAt(tag, channelsOf(tag.IOModule))
		}
		onDifference := cmp.Or(tag.OnDifference, v1alpha1.DifferenceRewrite)
		_ = encoder.Encode([]any{tag.TagKey, tag.SafeValue, onDifference, tag.RefreshPeriod, write.outputs})
		plan.writes = append(plan.writes, write)
	}
	// Second part: each tag that the logic uses, and then the logic itself.
	references := c.Logic.References()
	tags := c.FindTags(references, channelsOf)
	for _, r := range references {
		if _, seen := plan.resolved[r.Tag]; seen {
			continue
		}
		tag := tags[r.Tag]
		if tag == nil {
			plan.resolved[r.Tag] = false
		} else {
			plan.resolved[r.Tag] = addToDigest(tag)
			_ = encoder.Encode([]any{tag.Period, tag.Role, tag.Pulse, strings.Join(tag.NoValue, " ")})
		}
	}
	if !c.Logic.Empty() {
		_ = encoder.Encode(c.Logic)
	}
	if len(plan.writes) > 0 || !c.Logic.Empty() {
		plan.Digest = hex.EncodeToString(hash.Sum(nil))
	}
	return plan
}

// Missing returns the tags of p whose outputs the next plan does not write.
//
//   - removed has the tags that were deleted, have lost their safe value, or now write to another address.
//   - unresolved has the tags that the next plan declares, but whose address is unknown. It also has the tags that the logic of the
//     next plan needs and cannot find, unless they were already missing in p.
func (p HoldPlan) Missing(next HoldPlan) (removed, unresolved []string) {
	type deviceOutput struct {
		device string
		driver.Output
	}
	// Compare outputs and not tag names, because a renamed tag still makes the same output safe.
	written := map[deviceOutput]bool{}
	incomplete := map[runtimeapi.TagKey]bool{}
	for _, write := range next.writes {
		incomplete[write.tag] = len(write.outputs) == 0
		for _, output := range write.outputs {
			written[deviceOutput{write.device, output}] = true
		}
	}
	for _, write := range p.writes {
		dropped := func(o driver.Output) bool { return !written[deviceOutput{write.device, o}] }
		if !slices.ContainsFunc(write.outputs, dropped) {
			continue
		}
		switch {
		case incomplete[write.tag]:
			unresolved = append(unresolved, write.tag.Path())
		default:
			removed = append(removed, write.tag.Path())
		}
	}
	for _, tag := range slices.SortedFunc(maps.Keys(next.resolved), runtimeapi.TagKey.Compare) {
		wasResolved, wasUsed := p.resolved[tag]
		alreadyMissing := wasUsed && !wasResolved
		if !next.resolved[tag] && !alreadyMissing {
			unresolved = append(unresolved, tag.Path())
		}
	}
	return removed, unresolved
}
