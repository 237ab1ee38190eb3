package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// addSignature signs an image offline, and adds the signature to an OCI layout, with the tag that `cosign verify` looks for.
// `cosign sign` cannot do that, because it needs the image in a registry.
func addSignature(ctx context.Context, s source, l layout.Path, key, repository string, image v1.Hash) error {
	text, err := output(ctx, s.root, "cosign", "generate", repository+"@"+image.String())
	if err != nil {
		return err
	}
	payload := []byte(text)
	if err := os.WriteFile(s.stage("payload.json"), payload, 0o644); err != nil {
		return err
	}
	signature, err := output(ctx, s.root, "cosign", "sign-blob", "--use-signing-config=false", "--tlog-upload=false",
		"--new-bundle-format=false", "--key="+key, s.stage("payload.json"))
	if err != nil {
		return err
	}
	// Registries expect the configuration of an image.
	config, err := json.Marshal(v1.ConfigFile{
		RootFS: v1.RootFS{Type: "layers", DiffIDs: []v1.Hash{{Algorithm: "sha256", Hex: fmt.Sprintf("%x", sha256.Sum256(payload))}}},
	})
	if err != nil {
		return err
	}
	return addArtifact(l, fmt.Sprintf("%s:%s-%s.sig", repository, image.Algorithm, image.Hex),
		blob{mediaType: types.OCIConfigJSON, data: config},
		blob{
			mediaType: "application/vnd.dev.cosign.simplesigning.v1+json", data: payload,
			annotations: map[string]string{"dev.cosignproject.cosign/signature": signature},
		})
}
