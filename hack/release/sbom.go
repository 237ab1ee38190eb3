package main

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"path/filepath"
	"strings"
	"time"

	"github.com/CycloneDX/cyclonedx-go"
)

// sbom returns the CycloneDX document of a binary. path is that of its package in the repository.
func sbom(s source, path string, modules []module) ([]byte, error) {
	document := cyclonedx.NewBOM()
	document.Metadata = &cyclonedx.Metadata{
		Timestamp: s.time.Format(time.RFC3339),
		Component: &cyclonedx.Component{
			Type: cyclonedx.ComponentTypeApplication, Name: filepath.Base(path), Version: s.version,
			PackageURL: "pkg:golang/" + repository + "@" + s.version + "#" + path,
			Licenses:   &cyclonedx.Licenses{{Expression: "Apache-2.0"}},
		},
	}
	var components []cyclonedx.Component
	for _, m := range modules {
		url := "pkg:golang/" + m.path + "@" + m.version
		component := cyclonedx.Component{
			Type: cyclonedx.ComponentTypeLibrary, BOMRef: url, Name: m.path, Version: m.version, PackageURL: url,
			Licenses: &cyclonedx.Licenses{{Expression: m.license}},
		}
		if sum, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(m.sum, "h1:")); err == nil && len(sum) > 0 {
			component.Hashes = &[]cyclonedx.Hash{{Algorithm: cyclonedx.HashAlgoSHA256, Value: hex.EncodeToString(sum)}}
		}
		components = append(components, component)
	}
	document.Components = &components
	var out bytes.Buffer
	err := cyclonedx.NewBOMEncoder(&out, cyclonedx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(document, cyclonedx.SpecVersion1_6)
	return out.Bytes(), err
}
