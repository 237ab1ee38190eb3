package render

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/config"
	configdocument "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	talosv1alpha1 "github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
)

var (
	errEmptyPatch = errors.New("must not be empty: remove the entry, or write a part of a Talos configuration in YAML")
	errJSONPatch  = errors.New("must not be a JSON patch (RFC 6902): Talos does not apply one to a configuration of several documents; " +
		"write the wanted part of the configuration in YAML, and $patch: delete to remove a part")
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

func secretNames(patches []Patch) []string {
	var names []string
	for _, patch := range patches {
		if patch.fromSecret() && !slices.Contains(names, patch.SecretRef.Name) {
			names = append(names, patch.SecretRef.Name)
		}
	}
	return names
}

func (p Patch) applyTo(provider config.Provider, secrets SecretPatches) (config.Provider, error) {
	if !p.fromSecret() {
		return merge(provider, []byte(p.Inline))
	}
	stored, ok := secrets[*p.SecretRef]
	if !ok || stored.Problem != "" {
		return nil, unquotedError{errors.New(cmp.Or(stored.Problem, "Secret "+p.SecretRef.Name+" was not read"))}
	}
	merged, err := merge(provider, stored.Text)
	if err != nil {
		return nil, unquotedError{fmt.Errorf("key %s of Secret %s is not a valid patch. Find the cause with talosctl machineconfig patch",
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
	if err := checkDocuments(patch); err != nil {
		return nil, err
	}
	// Do not use LoadPatches, because it opens files for some texts.
	loaded, err := configpatcher.LoadPatch(patch)
	if err != nil {
		if kind := unknownKind.FindStringSubmatch(err.Error()); kind != nil {
			return nil, fmt.Errorf("kind %s is unknown: use the documents of Talos %s or earlier", kind[1], &newestContract)
		}
		return nil, fmt.Errorf("must be a part of a Talos configuration: %s", oneLine(err))
	}
	strategic, ok := loaded.(configpatcher.StrategicMergePatch)
	if !ok {
		return nil, errJSONPatch
	}
	return strategic, nil
}

// unknownKind matches the machinery's error for a document that it does not know. The error has no type.
var unknownKind = regexp.MustCompile(`("\w{1,64}") "v1alpha1": not registered`)

// MaxPatch is the maximum length of a patch. It is enough for the manifests of a network plugin.
const MaxPatch = 512 << 10

// checkDocuments refuses empty patches, empty list items, JSON patches, and YAML that is too expensive to
// parse.
func checkDocuments(patch []byte) error {
	if len(patch) > MaxPatch {
		return fmt.Errorf("must have at most %d KiB, but has %d: divide it into several patches", MaxPatch>>10, (len(patch)+1023)>>10)
	}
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

// merge applies a patch with the strategic merge of Talos's library, the machinery. It corrects two faults of that merge: see
// checkDeletion and copyUnset.
func merge(provider config.Provider, patch []byte) (config.Provider, error) {
	loaded, err := loadPatch(patch)
	if err != nil {
		return nil, err
	}
	// The loop only checks and completes the patch. The real merge follows at the end. latest tracks the newest version of each document,
	// from the configuration or from an earlier part of the patch, as the source of the values that copyUnset fills in.
	latest := map[string]configdocument.Document{}
	for _, document := range provider.Clone().Documents() {
		latest[documentName(document)] = document
	}
	newFormat := provider.Has(k8s.KubeClusterConfig)
	for _, document := range loaded.Documents() {
		name := documentName(document)
		if deletion, ok := document.(configloader.Selector); ok {
			if err := checkDeletion(provider, deletion); err != nil {
				return nil, err
			}
			// Apply the deletion to the tracked document too, and forget that document if ApplyTo returns an error.
			if latest[name] != nil && deletion.ApplyTo(latest[name]) != nil {
				delete(latest, name)
			}
			continue
		}
		// Apply copyUnset only in the format of Talos 1.14, because in older formats it would change the configurations of running
		// machines. The exception is a user volume without its disk: that was never valid, so no machine runs it.
		needsCorrection := newFormat || isVolumeWithoutDisk(document)
		if latest[name] != nil && needsCorrection {
			copyUnset(reflect.ValueOf(latest[name]), reflect.ValueOf(document))
		}
		latest[name] = document.Clone()
	}
	return configpatcher.StrategicMerge(provider, loaded)
}

func isVolumeWithoutDisk(document configdocument.Document) bool {
	volume, ok := document.(*block.UserVolumeConfigV1Alpha1)
	if !ok {
		return false
	}
	return volume.VolumeType == nil && volume.ProvisioningSpec.IsZero()
}

// copyUnset adds to a patch the selectors and sizes that it does not set. The machinery's merge would erase them.
func copyUnset(from, to reflect.Value) {
	switch {
	case to.Type() == reflect.TypeFor[cel.Expression](), to.Type() == reflect.TypeFor[block.ByteSize]():
		if to.CanSet() && to.IsZero() {
			to.Set(from)
		}
	case to.Kind() == reflect.Pointer:
		if !to.IsNil() && !from.IsNil() {
			copyUnset(from.Elem(), to.Elem())
		}
	case to.Kind() == reflect.Struct:
		for i := range to.NumField() {
			copyUnset(from.Field(i), to.Field(i))
		}
	}
}

// checkDeletion refuses a deletion that the machinery would skip, although the setting stays in effect.
func checkDeletion(provider config.Provider, deletion configloader.Selector) error {
	name := documentName(deletion)
	if !slices.ContainsFunc(provider.Documents(), func(d configdocument.Document) bool { return documentName(d) == name }) {
		return fmt.Errorf("no such document: %s. Correct its kind and name, or remove $patch: delete", name)
	}
	located, ok := deletion.(interface{ PathAsString() string })
	if !ok || name != rawOf(provider).Kind() {
		return nil
	}
	field := kinds.Of(kinds.Main, "", located.PathAsString())
	field.Old = false // Decisions sets Since only for the new spelling.
	// Check only fields that a document of Talos 1.14 replaces. Running clusters with an older format may have deletions without effect,
	// and must keep rendering.
	if !provider.Has(field.Kind) || field.Decisions().Since <= config.TalosVersion1_13.Minor {
		return nil
	}
	// Try the deletion on a copy of the main document. If that changes nothing, the setting is in the newer document.
	after := rawOf(provider).DeepCopy()
	if deletion.ApplyTo(after) != nil || reflect.DeepEqual(after, rawOf(provider)) {
		return fmt.Errorf("the document %s replaces %s. Delete the setting there", field.Kind, located.PathAsString())
	}
	return nil
}

// documentName returns the kind of a document, and its name if it has one.
func documentName(document configdocument.Document) string {
	if named, ok := document.(configdocument.NamedDocument); ok {
		return document.Kind() + "/" + named.Name()
	}
	return document.Kind()
}

func rawOf(provider config.Provider) *talosv1alpha1.Config {
	if raw := provider.RawV1Alpha1(); raw != nil {
		return raw
	}
	return &talosv1alpha1.Config{} // a patch deleted it
}
