package main

import (
	"bytes"
	"compress/gzip"
	"encoding/pem"
	"io"
	"os"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// registry begins the names of the images, as in the manifests and the server's defaults. No one can own a host in .invalid (RFC 6761).
const registry = "registry.invalid/fieldplane"

// descriptions are the image descriptions.
var descriptions = map[string]string{
	server:  "The fieldplane API server and its controllers",
	probe:   "Checks whether field devices respond",
	runtime: "Reads, writes and holds the tags of a Unit",
	plugin:  "The fieldplane kubectl plugin",
	console: "The fieldplane control room console",
}

// newImage returns the image of a binary for one platform. The binary is on the PATH and is the entry point.
func newImage(s source, b binary) (v1.Image, error) {
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.ConfigFile(image, &v1.ConfigFile{
		OS:           b.os,
		Architecture: b.arch,
		Created:      v1.Time{Time: s.time},
		Config: v1.Config{
			User:       "65532:65532",
			Env:        []string{"PATH=/usr/bin"},
			Entrypoint: []string{"/usr/bin/" + b.program},
			Labels:     annotations(s, b.program),
		},
	})
	if err != nil {
		return nil, err
	}
	if b.program != probe {
		// Webhooks, clusters, MQTT brokers and identity providers may have certificates of a public CA.
		// No connection to a device or probe trusts those.
		roots := file{"etc/ssl/certs/ca-certificates.crt", 0o644, rootCertificates()}
		if image, err = addLayer(image, s.time, "CA certificates", roots); err != nil {
			return nil, err
		}
	}
	program, err := os.ReadFile(b.path)
	if err != nil {
		return nil, err
	}
	return addLayer(image, s.time, b.program, append(b.notices("usr/share/doc/"+b.program+"/"), file{
		"usr/bin/" + b.program, 0o755, program,
	})...)
}

func annotations(s source, program string) map[string]string {
	return map[string]string{
		"org.opencontainers.image.title":       program,
		"org.opencontainers.image.description": descriptions[program],
		"org.opencontainers.image.source":      "https://github.com/fieldplane/fieldplane",
		"org.opencontainers.image.licenses":    "Apache-2.0",
		"org.opencontainers.image.version":     s.version,
		"org.opencontainers.image.revision":    s.revision,
		"org.opencontainers.image.created":     s.time.Format(time.RFC3339),
	}
}

func addLayer(image v1.Image, modified time.Time, name string, files ...file) (v1.Image, error) {
	var content bytes.Buffer
	if err := writeTar(&content, files, modified); err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content.Bytes())), nil },
		tarball.WithMediaType(types.OCILayer), tarball.WithCompressionLevel(gzip.DefaultCompression), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	return mutate.Append(image, mutate.Addendum{
		Layer: layer, MediaType: types.OCILayer, History: v1.History{Created: v1.Time{Time: modified}, CreatedBy: name},
	})
}

// rootCertificates returns the public CAs that Mozilla trusts. PEM cannot express restrictions, so CAs with one are missing.
func rootCertificates() []byte {
	var out []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return out
}

// newIndex returns the image of a binary for several platforms.
func newIndex(s source, program string, images []v1.Image) (v1.ImageIndex, error) {
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, image := range images {
		config, err := image.ConfigFile()
		if err != nil {
			return nil, err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: config.Platform()}})
	}
	return mutate.Annotations(index, annotations(s, program)).(v1.ImageIndex), nil
}
