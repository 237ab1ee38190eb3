package networkprobe

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

const (
	// BaseName is the name of the first probe without a node selector.
	BaseName = "network-io-probe"
	// ControllerBaseName begins the names of the probes of Controllers.
	ControllerBaseName = "controller-io-probe"
)

// Monitors reports whether a shared probe checks an IOModule: it has a network protocol and no Controller.
func Monitors(module *v1alpha1.IOModule) bool {
	return module.Spec.ControllerRef == nil && module.Spec.Protocol != v1alpha1.ProtocolSimulation
}

// NodeOf returns the node of a Controller's probe, or "" if the Controller has no node, is a simulation or is being deleted. The probe
// stays on a node that is not ready, and its results count while it responds.
func NodeOf(controller *v1alpha1.Controller) string {
	exists := controller != nil && controller.DeletionTimestamp == nil
	if !exists || controller.Spec.Simulation {
		return ""
	}
	switch controller.Status.Phase {
	case v1alpha1.ControllerReady, v1alpha1.ControllerNotReady:
		return controller.Status.NodeName
	default:
		return ""
	}
}

// group has the IOModules of a namespace that need the same nodes. A large group is split into shards, and each shard is one probe.
type group struct {
	// selector is nil without a node selector, and for Controllers.
	selector map[string]string
	// controller is nil for the shared groups.
	controller *v1alpha1.Controller
	// base is the name of the first shard.
	base    string
	modules []*v1alpha1.IOModule
}

// groups returns the IOModules by node selector or Controller, sorted by name. It leaves out IOModules whose Controller has no node.
func groups(modules []*v1alpha1.IOModule, controllers map[string]*v1alpha1.Controller) []*group {
	byBase := map[string]*group{}
	for _, module := range modules {
		var g group
		switch ref := module.Spec.ControllerRef; {
		case Monitors(module):
			g.selector = selectorOf(module)
			g.base = baseName(g.selector)
		case module.Spec.Protocol == v1alpha1.ProtocolSimulation, NodeOf(controllers[ref.Name]) == "":
			continue
		default:
			g.controller = controllers[ref.Name]
			g.base = controllerBaseName(ref.Name)
		}
		if byBase[g.base] == nil {
			// Store a copy. With &g, the variable would be allocated on the heap for every IOModule.
			byBase[g.base] = new(g)
		}
		byBase[g.base].modules = append(byBase[g.base].modules, module)
	}
	sorted := make([]*group, 0, len(byBase))
	for _, g := range byBase {
		slices.SortFunc(g.modules, func(a, b *v1alpha1.IOModule) int { return cmp.Compare(a.Name, b.Name) })
		sorted = append(sorted, g)
	}
	slices.SortFunc(sorted, func(a, b *group) int { return cmp.Compare(a.base, b.base) })
	return sorted
}

// selectorOf returns the node selector of an IOModule, or nil if it is empty.
func selectorOf(module *v1alpha1.IOModule) map[string]string {
	placement := module.Spec.ProbePlacement
	if placement == nil || len(placement.NodeSelector) == 0 {
		return nil
	}
	return placement.NodeSelector
}

// baseName returns the name of the first shard for a node selector.
func baseName(selector map[string]string) string {
	if len(selector) == 0 {
		return BaseName
	}
	// Keys and values of labels have no "=" or ",", and String sorts them, so the text is unique.
	return BaseName + "-" + shortHash(labels.Set(selector).String())
}

// controllerBaseName returns the name of the first shard for a Controller. The hash distinguishes shortened names, and Controller cell-1-2
// from the second shard of cell-1.
func controllerBaseName(controller string) string {
	readable := strings.TrimRight(controller[:min(len(controller), maxReadable)], "-.")
	return fmt.Sprintf("%s-%s-%s", ControllerBaseName, readable, shortHash(controller))
}

// maxReadable is the length of the readable part of the name. Names of pods have at most 253 characters.
const maxReadable = 200

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:hashLength/2])
}

// hashLength is the number of hex digits of a hash. Shard numbers are shorter, so the two suffixes differ.
const hashLength = 10

// shardName returns the name of the n-th shard, from 1.
func shardName(base string, n int) string {
	if n == 1 {
		return base
	}
	return fmt.Sprintf("%s-%d", base, n)
}

// shardPattern matches the results of shardName. Its groups are the base name and the optional number.
// Examples: "network-io-probe", "network-io-probe-0a1b2c3d4e-2", "controller-io-probe-cell-0a1b2c3d4e". The number has at most
// hashLength-2 digits, so that it cannot be mistaken for a hash.
var shardPattern = regexp.MustCompile(
	fmt.Sprintf(`^(%[1]s(?:-[0-9a-f]{%[3]d})?|%[2]s-[a-z0-9.-]+-[0-9a-f]{%[3]d})(?:-([1-9][0-9]{0,%[4]d}))?$`,
		BaseName, ControllerBaseName, hashLength, hashLength-3))

// parseName is the reverse of shardName. It returns false for other names.
func parseName(name string) (base string, n int, ok bool) {
	match := shardPattern.FindStringSubmatch(name)
	if match == nil {
		return "", 0, false
	}
	if match[2] == "" {
		return match[1], 1, true
	}
	n, err := strconv.Atoi(match[2])
	if err != nil || n < 2 {
		return "", 0, false
	}
	return match[1], n, true
}

// kind returns the kind of the group's probes.
func (g *group) kind() podspec.Kind {
	if g.controller != nil {
		return podspec.Controller
	}
	return podspec.Network
}
