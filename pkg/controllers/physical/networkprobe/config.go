package networkprobe

import (
	"bytes"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// encodeEntry returns the entry of an IOModule in the config file of a probe.
func encodeEntry(module *v1alpha1.IOModule) ([]byte, error) {
	entry := configfile.ModuleOf(module)
	if namespaces := boundNamespaces(module); len(namespaces) > 0 {
		entry.Baseline = &v1alpha1.DeviceBaseline{Namespaces: namespaces}
	}
	encoded, err := json.Marshal(entry)
	if err != nil {
		return nil, fmt.Errorf("IOModule %s/%s: encode for the probe: %w", module.Namespace, module.Name, err)
	}
	return encoded, nil
}

// boundNamespaces returns the OPC UA namespaces of an IOModule's baseline. A probe needs no other part of it.
func boundNamespaces(module *v1alpha1.IOModule) []string {
	return ptr.Deref(module.Status.Baseline, v1alpha1.DeviceBaseline{}).Namespaces
}

// Fits returns the size of an IOModule in the config file, and whether it fits.
func Fits(module *v1alpha1.IOModule) (size int, fits bool) {
	encoded, err := encodeEntry(module)
	size = len(encoded) + entryOverhead
	return size, err == nil && size <= MaxConfigBytes-len(configBegin)-len(configEnd)
}

const (
	configBegin = "{\"modules\":[\n"
	configEnd   = "\n]}\n"
	// profilesBegin is between the entries and the profiles.
	profilesBegin = "\n],\"profiles\":"
	// entryOverhead is the size of the separators of an entry.
	entryOverhead = len(",\n")
)

// encodeConfig returns a config file with one entry in each line. The result is deterministic.
func encodeConfig(entries [][]byte, profiles configfile.Profiles) ([]byte, error) {
	var file bytes.Buffer
	file.WriteString(configBegin)
	file.Write(bytes.Join(entries, []byte(",\n")))
	if len(profiles) == 0 {
		file.WriteString(configEnd)
		return file.Bytes(), nil
	}
	encoded, err := json.Marshal(profiles)
	file.WriteString(profilesBegin)
	file.Write(encoded)
	file.WriteString("}\n")
	return file.Bytes(), err
}

// ListedModules returns the names of the IOModules in a probe's ConfigMap. It returns none if the ConfigMap is invalid; then the next
// reconcile replaces it.
func ListedModules(configMap *corev1.ConfigMap) []string {
	var file struct {
		Modules []struct {
			Name string `json:"name"`
		} `json:"modules"`
	}
	if json.Unmarshal([]byte(configMap.Data[podspec.ConfigKey]), &file) != nil {
		return nil
	}
	names := make([]string, len(file.Modules))
	for i, m := range file.Modules {
		names[i] = m.Name
	}
	return names
}

// ControllerOf returns the Controller that a probe's ConfigMap belongs to, or "" for a shared probe.
func ControllerOf(configMap *corev1.ConfigMap) string {
	owner := metav1.GetControllerOf(configMap)
	if owner == nil || !podspec.IsOurs(configMap, podspec.Controller) {
		return ""
	}
	return owner.Name
}
