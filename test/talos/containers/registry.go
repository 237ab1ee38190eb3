package main

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// mirror serves the images of all registries. The patches name it too.
const mirror = gateway + ":5000"

// installer is the Image Factory's repository for the schematic in root/etc/extensions.yaml.
const installer = "factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"

// startRegistry serves the mirror. stop also ends open downloads: a machine that has lost its power never finishes them.
func startRegistry() (stop func(), err error) {
	listener, err := net.Listen("tcp", mirror)
	if err != nil {
		return nil, err
	}
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// containerd resumes a download with an open range, which this registry refuses. It also accepts the whole layer.
		r.Header.Del("Range")
		images.ServeHTTP(w, r)
	})
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	return func() {
		server.CloseClientConnections()
		server.Close()
	}, nil
}

// pushImages fills the mirror, and returns its versions of Kubernetes, the oldest first.
func pushImages(ctx context.Context, f directories) (versions []string, err error) {
	built := f.inSource("_local/talos")
	etcd, err := defaultImage(f, constants.EtcdImage)
	if err != nil {
		return nil, err
	}
	pause, err := defaultImage(f, "registry.k8s.io/pause")
	if err != nil {
		return nil, err
	}
	programs := map[string]string{etcd: filepath.Join(f.talos, "bin/etcd")}
	installed, err := os.ReadDir(filepath.Join(built, "kubernetes"))
	if err != nil {
		return nil, err
	}
	for _, version := range installed {
		versions = append(versions, version.Name())
		for _, repository := range []string{
			constants.KubeletImage, constants.KubeProxyImage,
			constants.KubernetesAPIServerImage, constants.KubernetesControllerManagerImage, constants.KubernetesSchedulerImage,
		} {
			programs[repository+":"+version.Name()] = filepath.Join(built, "kubernetes", version.Name(), "bin", path.Base(repository))
		}
	}

	base, err := baseImage(filepath.Join(built, "base.tar"))
	if err != nil {
		return nil, err
	}
	if err := push(ctx, pause, base); err != nil {
		return nil, err
	}
	for reference, program := range programs {
		image, err := withBinary(base, program)
		if err != nil {
			return nil, err
		}
		if err := push(ctx, reference, image); err != nil {
			return nil, err
		}
	}
	if err := pushInstallers(ctx, filepath.Join(f.talos, "installers")); err != nil {
		return nil, err
	}
	return versions, pushLayout(ctx, f.inSource("_local/images"))
}

// defaultImage returns a repository with the tag that this version of Talos pulls.
func defaultImage(f directories, repository string) (string, error) {
	tag, err := os.ReadFile(filepath.Join(f.talos, path.Base(repository)+".tag"))
	return repository + ":" + strings.TrimSpace(string(tag)), err
}

// baseImage returns an image that only waits. Its layer is not compressed, which saves CPU time on each machine.
func baseImage(layerFile string) (v1.Image, error) {
	layer, err := os.ReadFile(layerFile)
	if err != nil {
		return nil, err
	}
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err = mutate.ConfigFile(image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			Entrypoint: []string{"/usr/bin/sleep", "infinity"},
			// All machines share one disk, and no test cuts its power.
			Env: []string{"PATH=/usr/local/bin:/usr/bin", "ETCD_UNSAFE_NO_FSYNC=true"},
		},
	})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(image, static.NewLayer(layer, types.OCIUncompressedLayer))
}

// withBinary adds a binary where Talos expects it.
func withBinary(base v1.Image, program string) (v1.Image, error) {
	content, err := os.ReadFile(program)
	if err != nil {
		return nil, err
	}
	var layer bytes.Buffer
	archive := tar.NewWriter(&layer)
	header := &tar.Header{Name: "usr/local/bin/" + filepath.Base(program), Mode: 0o755, Size: int64(len(content))}
	if err := archive.WriteHeader(header); err != nil {
		return nil, err
	}
	if _, err := archive.Write(content); err != nil {
		return nil, err
	}
	if err := archive.Close(); err != nil {
		return nil, err
	}
	return mutate.AppendLayers(base, static.NewLayer(layer.Bytes(), types.OCIUncompressedLayer))
}

// pushInstallers pushes an installer image for each layer VERSION.tar in a directory. Only test/talos/qemu builds such layers.
func pushInstallers(ctx context.Context, directory string) error {
	layers, err := filepath.Glob(filepath.Join(directory, "*.tar"))
	if err != nil {
		return err
	}
	for _, layer := range layers {
		image, err := baseImage(layer)
		if err != nil {
			return err
		}
		if err := push(ctx, installer+":"+strings.TrimSuffix(filepath.Base(layer), ".tar"), image); err != nil {
			return err
		}
	}
	return nil
}

// pushLayout pushes the images of fieldplane that have a tag.
func pushLayout(ctx context.Context, directory string) error {
	all, err := layout.ImageIndexFromPath(directory)
	if err != nil {
		return err
	}
	manifest, err := all.IndexManifest()
	if err != nil {
		return err
	}
	for _, descriptor := range manifest.Manifests {
		reference := descriptor.Annotations["org.opencontainers.image.ref.name"]
		if strings.Contains(reference, "@") {
			continue
		}
		index, err := all.ImageIndex(descriptor.Digest)
		if err != nil {
			return err
		}
		if err := push(ctx, reference, index); err != nil {
			return err
		}
	}
	return nil
}

// push stores an image under the name that it has in a mirror.
func push(ctx context.Context, reference string, content remote.Taggable) error {
	_, withoutRegistry, _ := strings.Cut(reference, "/")
	tag, err := name.NewTag(mirror+"/"+withoutRegistry, name.Insecure)
	if err != nil {
		return err
	}
	if err := remote.Push(tag, content, remote.WithContext(ctx)); err != nil {
		return fmt.Errorf("pushing %s: %w", reference, err)
	}
	return nil
}
