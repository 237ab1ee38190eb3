package unitruntime

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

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

// contentIn decodes the config file in a ConfigMap. The result is empty if the ConfigMap is nil or invalid.
func contentIn(configMap *corev1.ConfigMap) content {
	if configMap == nil {
		return content{}
	}
	var file content
	if json.Unmarshal(textIn(configMap), &file) != nil {
		return content{}
	}
	file.Modules = slices.DeleteFunc(file.Modules, func(m configfile.RuntimeModule) bool { return m.Spec == nil })
	return file
}
