package render

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/gendata"
	"go.yaml.in/yaml/v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
)

var (
	errEmptyPatch = errors.New("must not be empty: remove the entry, or write a part of a Talos configuration in YAML")
	errJSONPatch  = errors.New("must not be a JSON patch (RFC 6902): Talos does not apply one to a configuration of several documents; " +
		"write the wanted part of the configuration in YAML, and $patch: delete to remove a part")
	// errNewerTalos is the advice for an unknown name, which is either a typo or from a newer Talos.
	errNewerTalos = errors.New("This release of fieldplane knows Talos up to " + gendata.VersionTag +
		". Check the spelling, or upgrade fieldplane")
)

// Patch is a patch of a cluster or a machine.
type Patch struct {
	v1alpha1.ConfigPatch
	// Field shows where it is declared, for example "cluster spec.configPatches[0]".
	Field string
	// forWholeRole is true if all machines with the same role get the patch.
	forWholeRole bool
}

// SecretPatches has the content of Secrets with patches.
type SecretPatches map[v1alpha1.SecretKeyReference]SecretPatch

// SecretPatch is the text of a patch, or the reason why it is not available.
type SecretPatch struct {
	Text []byte
	// Version is the resourceVersion of the Secret. It shows a change, but nothing about the text.
	Version string
	Problem string
}

// PatchesOf returns the patches that a machine gets, in their order.
func PatchesOf(cluster *v1alpha1.TalosCluster, machine *v1alpha1.TalosMachine) []Patch {
	var out []Patch
	for i, patch := range cluster.Spec.ConfigPatches {
		if Selects(patch, machine) {
			field := fmt.Sprintf("cluster spec.configPatches[%d]", i)
			out = append(out, Patch{ConfigPatch: patch, Field: field, forWholeRole: patch.MachineSelector == nil})
		}
	}
	for i, patch := range machine.Spec.ConfigPatches {
		out = append(out, Patch{ConfigPatch: patch, Field: fmt.Sprintf("machine spec.configPatches[%d]", i)})
	}
	return out
}

// Selects reports whether a patch of a cluster is for a machine. It ignores the machine's metadata, which editors may change.
func Selects(patch v1alpha1.ConfigPatch, machine *v1alpha1.TalosMachine) bool {
	if patch.Role != "" && patch.Role != machine.Spec.Role {
		return false
	}
	if patch.MachineSelector == nil {
		return true
	}
	selector, err := metav1.LabelSelectorAsSelector(patch.MachineSelector)
	return err == nil && selector.Matches(labels.Set(machine.Spec.NodeLabels))
}

func (p Patch) fromSecret() bool { return p.SecretRef != nil }

// Text returns the YAML of a patch. It is nil if its Secret is not available.
func (p Patch) Text(secrets SecretPatches) []byte {
	if p.fromSecret() {
		return secrets[*p.SecretRef].Text
	}
	return []byte(p.Inline)
}

func secretNames(patches []Patch) []string {
	var names []string
	for _, patch := range patches {
		if patch.fromSecret() && !slices.Contains(names, patch.SecretRef.Name) {
			names = append(names, patch.SecretRef.Name)
		}
	}
	return names
}

func (p Patch) applyTo(provider config.Provider, secrets SecretPatches, contract *config.VersionContract) (config.Provider, error) {
	if !p.fromSecret() {
		return merge(provider, []byte(p.Inline), contract)
	}
	stored, ok := secrets[*p.SecretRef]
	if !ok || stored.Problem != "" {
		return nil, secretFreeError{errors.New(cmp.Or(stored.Problem, "Secret "+p.SecretRef.Name+" was not read"))}
	}
	merged, err := merge(provider, stored.Text, contract)
	if errors.Is(err, errNewerTalos) {
		return nil, secretFreeError{fmt.Errorf("key %s of Secret %s has an unknown kind, field or value. %w",
			p.SecretRef.Key, p.SecretRef.Name, errNewerTalos)}
	}
	if err != nil {
		return nil, secretFreeError{fmt.Errorf("key %s of Secret %s is not a valid patch. Find the cause with talosctl machineconfig patch",
			p.SecretRef.Key, p.SecretRef.Name)}
	}
	return merged, nil
}

// ValidatePatch checks that a text is a part of a Talos configuration for a strategic merge. Only rendering shows whether the result
// is a valid configuration.
func ValidatePatch(patch []byte) error {
	_, err := loadPatch(patch)
	return err
}

func loadPatch(patch []byte) (configpatcher.StrategicMergePatch, error) {
	if len(patch) > MaxPatch {
		return nil, fmt.Errorf("must have at most %d KiB, but has %d: divide it into several patches", MaxPatch>>10, (len(patch)+1023)>>10)
	}
	patch = plainyaml.WithoutSharedAnchors(patch)
	if err := checkDocuments(patch); err != nil {
		return nil, err
	}
	// Do not use LoadPatches, because it opens files for some strings.
	loaded, err := configpatcher.LoadPatch(patch)
	if err != nil {
		if header := unknownKind.FindStringSubmatch(err.Error()); header != nil {
			return nil, fmt.Errorf("kind %s of apiVersion %s is unknown. %w", header[1], header[2], errNewerTalos)
		}
		if before, _, found := bytes.Cut(patch, []byte("\n\ufeff")); found {
			return nil, fmt.Errorf("must not have a byte order mark (BOM) in line %d: remove it, or use one patch for each file",
				bytes.Count(before, []byte("\n"))+2)
		}
		cause := oneLine(errors.New(withoutValues(err.Error(), patch)))
		if unknownName.MatchString(err.Error()) {
			// The cause comes last, because it can be long.
			return nil, fmt.Errorf("must be a part of a Talos configuration. %w. Cause: %s", errNewerTalos, cause)
		}
		return nil, fmt.Errorf("must be a part of a Talos configuration: %s", cause)
	}
	strategic, ok := loaded.(configpatcher.StrategicMergePatch)
	if !ok {
		return nil, errJSONPatch
	}
	return strategic, nil
}

// These match the machinery's errors for a document, and for a field or a constant, that it does not know. The errors have no types.
var (
	unknownKind = regexp.MustCompile(`("\w{1,64}") "(\w{1,64})": not registered`)
	unknownName = regexp.MustCompile(`unknown keys found|does not belong to \w+ values`)
)

// MaxPatch is the maximum length of a patch. It is enough for the manifests of a network plugin.
const MaxPatch = 512 << 10

// checkDocuments refuses empty patches, empty list items, JSON patches, and YAML that is too expensive to
// parse.
func checkDocuments(patch []byte) error {
	if len(bytes.TrimSpace(patch)) == 0 {
		return errEmptyPatch
	}
	// Check exactly the bytes that the machinery gets.
	decoder := yaml.NewDecoder(bytes.NewReader(patch))
	checker := plainyaml.NewChecker(patch)
	empty := true
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil // The machinery returns the error for invalid YAML.
		}
		if err := checker.Check(&document); err != nil {
			return err
		}
		if item := nullItem(&document); item != nil {
			return fmt.Errorf("must not have an empty item in a list, but has one in line %d: remove it", item.Line)
		}
		// A list at the top is a JSON patch. The patch is empty if each of its documents is null or {}.
		for _, root := range document.Content {
			switch root.Kind {
			case yaml.SequenceNode:
				return errJSONPatch
			case yaml.ScalarNode:
				empty = empty && root.Tag == "!!null"
			default:
				empty = empty && len(root.Content) == 0
			}
		}
	}

	if empty {
		return errEmptyPatch
	}
	return nil
}

// nullItem returns the first item of a list that is null, or nil. The machinery panics on many such items.
func nullItem(node *yaml.Node) *yaml.Node {
	for _, child := range node.Content {
		if node.Kind == yaml.SequenceNode && child.ShortTag() == "!!null" {
			return child
		}
		if item := nullItem(child); item != nil {
			return item
		}
	}
	return nil
}
