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

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	talosv1alpha1 "github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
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
)

// Patch is a patch of a cluster or a machine.
type Patch struct {
	v1alpha1.ConfigPatch
	// Field shows where it is declared, for example "cluster spec.configPatches[0]".
	Field string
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
			out = append(out, Patch{ConfigPatch: patch, Field: fmt.Sprintf("cluster spec.configPatches[%d]", i)})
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

func loadPatch(patch []byte) (configpatcher.Patch, error) {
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
	if _, ok := loaded.(configpatcher.StrategicMergePatch); !ok {
		return nil, errJSONPatch
	}
	return loaded, nil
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

func merge(provider config.Provider, patch []byte) (config.Provider, error) {
	loaded, err := loadPatch(patch)
	if err != nil {
		return nil, err
	}
	out, err := configpatcher.Apply(configpatcher.WithConfig(provider), []configpatcher.Patch{loaded})
	if err != nil {
		return nil, err
	}

	merged, err := out.Config()
	if err != nil {
		return nil, err
	}
	// The machinery appends a deletion that matches no document, and panics when it encodes the result.
	for _, document := range merged.Documents() {
		if _, ok := document.(configloader.Selector); ok {
			name := document.Kind()
			if named, ok := document.(interface{ Name() string }); ok {
				name += "/" + named.Name()
			}
			return nil, fmt.Errorf("no such document: %s. Correct its kind and name, or remove $patch: delete", name)
		}
	}
	return merged, nil
}

// protectedField is a part of a configuration that patches must not change, because it makes the machine a member of its cluster,
// or because the approver decided it.
type protectedField struct {
	name  string
	value any
}

func protectedFields(raw *talosv1alpha1.Config) protection {
	m := cmp.Or(raw.MachineConfig, &talosv1alpha1.MachineConfig{})
	c := cmp.Or(raw.ClusterConfig, &talosv1alpha1.ClusterConfig{})

	install := cmp.Or(m.MachineInstall, &talosv1alpha1.InstallConfig{})
	// Talos ignores the disk if there is a selector.
	disk := install.InstallDisk
	if install.InstallDiskSelector != nil {
		disk = ""
	}
	etcd := cmp.Or(c.EtcdConfig, &talosv1alpha1.EtcdConfig{})

	endpoint := ""
	if c.ControlPlane != nil && c.ControlPlane.Endpoint != nil && c.ControlPlane.Endpoint.URL != nil {
		endpoint = c.ControlPlane.Endpoint.String()
	}
	return []protectedField{
		{"machine.type", m.MachineType},
		{"machine.token", m.MachineToken},
		{"machine.ca", m.MachineCA},
		{"machine.acceptedCAs", m.MachineAcceptedCAs},
		{"machine.install.diskSelector", install.InstallDiskSelector},
		{"machine.install.disk", disk},
		{"cluster.id", c.ClusterID},
		{"cluster.secret", c.ClusterSecret},
		{"cluster.token", c.BootstrapToken},
		{"cluster.ca", c.ClusterCA},
		{"cluster.acceptedCAs", c.ClusterAcceptedCAs},
		{"cluster.aggregatorCA", c.ClusterAggregatorCA},
		{"cluster.serviceAccount", c.ClusterServiceAccount},
		{"cluster.etcd.ca", etcd.RootCA},
		{"cluster.aescbcEncryptionSecret", c.ClusterAESCBCEncryptionSecret},
		{"cluster.secretboxEncryptionSecret", c.ClusterSecretboxEncryptionSecret},
		{"cluster.controlPlane.endpoint", endpoint},
	}
}

// decidedBy returns the source of a protected field, for the error message.
func decidedBy(field string) string {
	switch field {
	case "machine.type":
		return "the machine's spec.role"
	case "machine.install.disk", "machine.install.diskSelector":
		return "the machine's spec.install"
	case "cluster.controlPlane.endpoint":
		return "the cluster's spec.controlPlaneEndpoint"
	default:
		return "the cluster's secrets bundle"
	}
}

// protection contains the values of the protected fields before all patches.
type protection []protectedField

// changed returns the name of the first protected field that has changed, or "".
func (p protection) changed(provider config.Provider) string {
	for i, now := range protectedFields(rawOf(provider)) {
		if !reflect.DeepEqual(p[i].value, now.value) {
			return now.name
		}
	}
	return ""
}

func rawOf(provider config.Provider) *talosv1alpha1.Config {
	if raw := provider.RawV1Alpha1(); raw != nil {
		return raw
	}
	return &talosv1alpha1.Config{} // a patch deleted it
}
