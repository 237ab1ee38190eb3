package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// digests are the image digests, by binary.
type digests map[string]v1.Hash

// writeImages builds the binaries and writes their images to the OCI layout _local/images.
func writeImages(ctx context.Context, s source, platforms []platform) (digests, []binary, error) {
	var binaries []binary
	images := map[string][]v1.Image{}
	sizes := map[string]string{}
	for _, platform := range platforms {
		built, err := compile(ctx, s, platform)
		if err != nil {
			return nil, nil, err
		}
		binaries = append(binaries, built...)
		for _, b := range built {
			image, err := newImage(s, b)
			if err != nil {
				return nil, nil, err
			}
			manifest, err := image.Manifest()
			if err != nil {
				return nil, nil, err
			}
			var size int64
			for _, layer := range manifest.Layers {
				size += layer.Size
			}
			images[b.program] = append(images[b.program], image)
			sizes[b.program] += fmt.Sprintf("  %s %.1f MB", platform, float64(size)/1e6)
		}
	}
	l, err := newLayout(filepath.Join(s.root, "_local", "images"))
	if err != nil {
		return nil, nil, err
	}
	written := digests{}
	for _, program := range imageBinaries() {
		index, err := newIndex(s, program, images[program])
		if err != nil {
			return nil, nil, err
		}
		if written[program], err = index.Digest(); err != nil {
			return nil, nil, err
		}
		if err := addIndex(l, registry+"/"+program, s.version, index); err != nil {
			return nil, nil, err
		}
		fmt.Printf("%s/%s:%s%s\n", registry, program, s.version, strings.TrimRight(sizes[program], " "))
	}
	return written, binaries, nil
}
