package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	goruntime "runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/CycloneDX/cyclonedx-go"
	"github.com/google/go-containerregistry/pkg/name"
	inmemory "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// asRelease makes the test binary act as the release command, for GoReleaser's hooks and the bundle.
const asRelease = "FIELDPLANE_TEST_RELEASE"

func TestMain(m *testing.M) {
	if os.Getenv(asRelease) != "" {
		main()
		os.Exit(0)
	}
	tools, _ := filepath.Abs("../../_local/release-tools/bin")
	os.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	os.Setenv(asRelease, "1")
	os.Setenv("COSIGN_PASSWORD", "secret")
	os.Exit(m.Run())
}

// shell runs a script in a directory, and returns its output.
func shell(t *testing.T, dir, script string) string {
	t.Helper()
	text, err := output(t.Context(), dir, "sh", "-ec", script)
	require.NoError(t, err)
	return text
}

// newRepository returns a copy of the repository's manifests and scripts with tiny binaries, as one commit.
func newRepository(t *testing.T) source {
	t.Helper()
	root := filepath.Join(t.TempDir(), "Zoë's R&D (1)")
	write := func(path, content string) {
		t.Helper()
		path = filepath.Join(root, path)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(content), 0o755))
	}
	for _, path := range []string{
		"LICENSE", "hack/build.sh", "pkg/version/version.go", "test/framework/localcluster/version.ldflags", releaseConfig, demoConfig,
		"hack/release/install.sh", "hack/release/kubectl_complete-fieldplane", "hack/release/kubectl_complete-fieldplane.cmd",
	} {
		data, err := read("../..", path)
		require.NoError(t, err)
		write(path, string(data))
	}
	for _, directory := range []string{"artifacts/deploy", "artifacts/monitoring", "artifacts/profiles", "artifacts/schemas"} {
		require.NoError(t, os.CopyFS(filepath.Join(root, directory), os.DirFS("../../"+directory)))
	}
	write("artifacts/chart/fieldplane/Chart.yaml", "apiVersion: v2\nname: fieldplane\nversion: 0.0.0\nappVersion: 0.0.0\n")
	write("artifacts/chart/fieldplane/values.yaml",
		"# A comment.\nimage:\n  digests:\n    fieldplane-apiserver: \"\"\n    io-probe: \"\"\n    unit-runtime: \"\"\n"+
			"    kubectl-fieldplane: \"\"\n    fieldplane-console: \"\"\n")
	write(".gitignore", "/_local/\n")
	// Only the root module knows this dependency.
	write("go.mod", "module "+repository+"\n\ngo 1.27\nrequire example.com/lib v1.0.0\nreplace example.com/lib => ./lib\n")
	write("lib/go.mod", "module example.com/lib\n")
	write("lib/lib.go", "package lib\n")
	write("lib/LICENSE", "Apache License, Version 2.0\n")
	write("cmd/"+server+"/lib.go", "package main\n\nimport _ \"example.com/lib\"\n")
	write("test/go.mod", "module "+repository+"/test\n\ngo 1.27\n")
	for _, program := range []string{server, probe, runtime, plugin, console} {
		write("cmd/"+program+"/main.go",
			"package main\n\nimport \""+repository+"/pkg/version\"\n\nfunc main() { println(version.Version) }\n")
	}
	for _, program := range []string{
		"demo/fieldplane-local", "demo/plant/cmd/plant",
		"framework/localcluster/controlplane", "framework/localcluster/etcd", "framework/localcluster/kubectl",
	} {
		write("test/"+program+"/main.go", "package main\n\nfunc main() {}\n")
	}
	write("hack/release/go.mod", "module "+repository+"/hack/release\n\ngo 1.27\n")
	write("hack/release/main.go", "package main\n\nfunc main() {}\n")
	for _, args := range [][]string{{"init", "--quiet"}, {"add", "."}, {"commit", "--quiet", "--message=test"}} {
		git := exec.Command("git", args...)
		git.Dir = root
		git.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.com",
			"GIT_COMMITTER_NAME=test",
			"GIT_COMMITTER_EMAIL=test@example.com", "GIT_AUTHOR_DATE=2026-01-02T03:04:05Z", "GIT_COMMITTER_DATE=2026-01-02T03:04:05Z")
		out, err := git.CombinedOutput()
		require.NoError(t, err, "git %s: %v: %s", args[0], err, out)
	}
	s, err := readSource(t.Context(), root, "v0.2.0")
	require.NoError(t, err)
	return s
}

// Req: I-01, I-02
func TestRelease(t *testing.T) {
	// Neither the build nor the verification may contact a transparency log or a public registry.
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("a tool connects to %s", r.Host)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer proxy.Close()
	t.Setenv("HTTPS_PROXY", proxy.URL)

	host := platform{"linux", goruntime.GOARCH}
	build := func(s source, key string) string {
		t.Helper()
		out := filepath.Join(s.root, "_local", "release", s.version)
		require.NoError(t, writeRelease(t.Context(), s, key, []platform{host, {"windows", "amd64"}}, true, out))
		return out
	}
	s := newRepository(t)
	shell(t, s.root, "cosign generate-key-pair --output-key-prefix 'my key'")
	out := build(s, "my key.key")
	contents := func(elements ...string) []byte {
		t.Helper()
		data, err := read(append([]string{out}, elements...)...)
		require.NoError(t, err)
		return data
	}

	t.Run("two unsigned builds are equal", func(t *testing.T) {
		first := shell(t, build(newRepository(t), ""), "sha256sum *")
		defer syscall.Umask(syscall.Umask(0o077))
		t.Setenv("TZ", "Asia/Tokyo")
		assert.Equal(t, first, shell(t, build(newRepository(t), ""), "sha256sum *"))
	})

	t.Run("the signature covers all assets except krew.yaml", func(t *testing.T) {
		const verify = "cosign verify-blob --key cosign.pub --insecure-ignore-tlog --bundle SHA256SUMS.sigstore.json "
		shell(t, out, verify+"SHA256SUMS; ! "+verify+"install.yaml")
		shell(t, out, "cmp cosign.pub '../../../my key.pub'")
		assert.Len(t, strings.Fields(shell(t, out, "stat -c %a cosign.pub *.json install.yaml | uniq")), 1, "file modes")
		assert.ElementsMatch(t, strings.Fields(shell(t, out, "ls | grep -v -e ^SHA256SUMS -e ^krew.yaml")),
			strings.Fields(shell(t, out, "sha256sum --check --strict SHA256SUMS | sed 's/: OK$//'")))
	})

	t.Run("each binary has an SBOM", func(t *testing.T) {
		for _, program := range imageBinaries() {
			assert.Contains(t, string(contents(program+"_v0.2.0_linux_"+host.arch+".cdx.json")), "#cmd/"+program)
		}
		assert.Contains(t, string(contents(plugin+"_v0.2.0_windows_amd64.cdx.json")), "#cmd/"+plugin)
	})

	t.Run("plugin archives fit the krew manifest", func(t *testing.T) {
		var manifest struct {
			Spec struct {
				Platforms []struct{ URI, SHA256, Bin string }
			}
		}
		require.NoError(t, yaml.Unmarshal(contents("krew.yaml"), &manifest))
		require.Len(t, manifest.Spec.Platforms, 2)
		for _, p := range manifest.Spec.Platforms {
			archive := contents(strings.TrimPrefix(p.URI, "https://"+repository+"/releases/download/v0.2.0/"))
			assert.Equal(t, p.SHA256, fmt.Sprintf("%x", sha256.Sum256(archive)), p.URI)
			files := unpack(t, archive)
			for _, name := range []string{p.Bin, "LICENSE", "licenses.txt", plugin + ".cdx.json"} {
				assert.NotEmpty(t, files[name], "%s has no %s", p.URI, name)
			}
			if files["kubectl_complete-fieldplane"] == nil && files["kubectl_complete-fieldplane.cmd"] == nil {
				t.Errorf("%s has no completion script", p.URI)
			}
		}
	})

	images, err := layout.ImageIndexFromPath(filepath.Join(s.root, "_local", "images"))
	require.NoError(t, err)
	t.Run("images run as the server starts them", func(t *testing.T) { checkImages(t, images) })

	t.Run("manifests name the images by digest", func(t *testing.T) {
		for name, replicas := range map[string]string{"install.yaml": "replicas: 1", "install-ha.yaml": "replicas: 3"} {
			text := string(contents(name))
			for _, want := range []string{
				replicas, "kind: Namespace", "kind: PriorityClass", "app.kubernetes.io/version: 0.2.0",
				"image: registry.invalid/fieldplane/fieldplane-apiserver:v0.2.0@" + digestOf(t, images, server),
				"--io-probe-image=registry.invalid/fieldplane/io-probe:v0.2.0@" + digestOf(t, images, probe),
				"--unit-runtime-image=registry.invalid/fieldplane/unit-runtime:v0.2.0@" + digestOf(t, images, runtime),
			} {
				assert.Contains(t, text, want, name)
			}
		}
		text := string(contents("migrate.yaml"))
		want := "image: registry.invalid/fieldplane/fieldplane-apiserver:v0.2.0@" + digestOf(t, images, server) + "\n"
		assert.Contains(t, text, want)
		for profile := range strings.SplitSeq(string(contents("profiles.yaml")), "\n---\n") {
			assert.Equal(t, 1, strings.Count(profile, "\nkind: DeviceProfile\n"),
				"profiles.yaml has a document without a profile: %s", profile)
		}
	})

	t.Run("the schemas are in one directory", func(t *testing.T) {
		files := unpack(t, contents("schemas.tar.gz"))
		assert.NotEmpty(t, files["schemas/all.json"])
		assert.NotEmpty(t, files["schemas/physical.fieldplane.dev/unit_v1alpha1.json"])
	})

	t.Run("monitoring has the files for Prometheus, its operator and Grafana", func(t *testing.T) {
		files := unpack(t, contents("monitoring.tar.gz"))
		names := []string{"prometheus.yaml", "prometheus-rules.yaml", "alertmanager.yaml", "kustomization.yaml", "dashboard.json"}
		for _, name := range names {
			assert.NotEmpty(t, files["monitoring/"+name], name)
		}
	})

	t.Run("the chart has version and digests", func(t *testing.T) {
		files := unpack(t, contents("fieldplane-0.2.0.tgz"))
		assert.Contains(t, string(files["fieldplane/Chart.yaml"]), "\nversion: 0.2.0\nappVersion: 0.2.0\n", "Chart.yaml")
		values := string(files["fieldplane/values.yaml"])
		assert.True(t, strings.HasPrefix(values, "# A comment.\n"), "values.yaml: %s", values)
		assert.Contains(t, values, `io-probe: "`+digestOf(t, images, probe)+`"`, "values.yaml")
		assert.Contains(t, values, `fieldplane-console: "`+digestOf(t, images, console)+`"`, "values.yaml")
	})

	t.Run("the demo archive has programs that run", func(t *testing.T) {
		assert.Equal(t, "0.2.0", shell(t, t.TempDir(), fmt.Sprintf(`tar -xf %q; cd fieldplane-demo; test -s licenses/etcd/licenses.txt
			./fieldplane-local; _local/bin/kube-scheduler; _local/bin/io-probe 2>&1`, out+"/fieldplane-demo_linux_"+host.arch+".tar.gz")))
	})

	t.Run("the bundle installs", func(t *testing.T) {
		checkBundle(t, out, images)
	})
}

func TestReleaseWithoutDemoCompilesNoKubernetes(t *testing.T) {
	s := newRepository(t)
	// An empty Go file does not compile.
	shell(t, s.root, "touch test/framework/localcluster/controlplane/invalid.go")
	t.Chdir(s.root)
	require.NoError(t, run(t.Context(), []string{"all", "-version=v0.2.0", "-platforms=linux/" + goruntime.GOARCH, "-demo=false"}))
	assert.FileExists(t, "_local/release/v0.2.0/fieldplane_v0.2.0_bundle.tar")
}

func TestReleaseNeedsCommit(t *testing.T) {
	s := newRepository(t)
	require.NoError(t, os.WriteFile(filepath.Join(s.root, "LICENSE"), nil, 0o600))
	s, err := readSource(t.Context(), s.root, "v0.2.0")
	require.NoError(t, err)
	err = writeRelease(t.Context(), s, "", nil, true, t.TempDir())
	assert.ErrorContains(t, err, "Commit them first", "a release of files that are not committed")
	shell(t, s.root, "git checkout LICENSE; touch artifacts/monitoring/secret.yaml")
	assert.ErrorContains(t, writeRelease(t.Context(), s, "", nil, true, t.TempDir()), "secret.yaml")
	_, err = readSource(t.Context(), s.root, "0.2")
	assert.ErrorContains(t, err, "such as v0.2.0", "the version 0.2")
}

func TestBadKeysAreRefusedBeforeTheBuild(t *testing.T) {
	s := newRepository(t)
	shell(t, s.root, "COSIGN_PASSWORD=other cosign generate-key-pair")
	for _, key := range []string{"cosign.key", "cosign.pub", "missing.key", "env://UNSET"} {
		err := writeRelease(t.Context(), s, key, []platform{{"linux", goruntime.GOARCH}}, false, t.TempDir())
		assert.ErrorContains(t, err, "SIGN_KEY must be", key)
	}
	assert.NoDirExists(t, filepath.Join(s.root, "_local/programs"))
}

// digestOf returns the digest of a binary's image.
func digestOf(t *testing.T, images v1.ImageIndex, program string) string {
	t.Helper()
	manifest, err := images.IndexManifest()
	require.NoError(t, err)
	for _, descriptor := range manifest.Manifests {
		if descriptor.Annotations[containerdName] == "registry.invalid/fieldplane/"+program+":v0.2.0" {
			return descriptor.Digest.String()
		}
	}
	t.Fatalf("no image of %s", program)
	return ""
}

func checkImages(t *testing.T, images v1.ImageIndex) {
	for _, program := range []string{server, probe, runtime, plugin, console} {
		digest, err := v1.NewHash(digestOf(t, images, program))
		require.NoError(t, err)
		index, err := images.ImageIndex(digest)
		require.NoError(t, err)
		manifest, err := index.IndexManifest()
		require.NoError(t, err)
		image, err := index.Image(manifest.Manifests[0].Digest)
		require.NoError(t, err)
		config, err := image.ConfigFile()
		require.NoError(t, err)
		assert.Equal(t, goruntime.GOARCH, config.Architecture, program)
		assert.Equal(t, "65532:65532", config.Config.User, program)
		assert.Equal(t, "/usr/bin/"+program, config.Config.Entrypoint[0], program)
		assert.Equal(t, "PATH=/usr/bin", config.Config.Env[0], program)
		files := untar(t, mutate.Extract(image))
		binary := filepath.Join(t.TempDir(), program)
		require.NoError(t, os.WriteFile(binary, files["usr/bin/"+program], 0o700))
		version, err := exec.Command(binary).CombinedOutput()
		require.NoError(t, err, "%s prints the version %q", program, version)
		assert.Equal(t, "0.2.0\n", string(version), "%s prints the version %q", program, version)
		_, found := files["etc/ssl/certs/ca-certificates.crt"]
		assert.Equal(t, program != probe, found, "%s has CA certificates", program)
		document := "usr/share/doc/" + program + "/"
		assert.Contains(t, string(files[document+"licenses.txt"]),
			"BSD-3-Clause   stdlib 1.", "%s does not list the license of the standard library", program)
		var components cyclonedx.BOM
		err = cyclonedx.NewBOMDecoder(bytes.NewReader(files[document+program+".cdx.json"]), cyclonedx.BOMFileFormatJSON).Decode(&components)
		require.NoError(t, err)
		listed := *components.Components
		assert.Equal(t, "stdlib", listed[len(listed)-1].Name, "SBOM of %s", program)
		assert.Equal(t, program == server, listed[0].Name == "example.com/lib", "SBOM of %s", program)
		assert.Equal(t, "v0.2.0", components.Metadata.Component.Version, "SBOM of %s", program)
	}
}

// checkBundle runs install.sh with a registry, and with containerd. kubectl and ctr record what they get, and report a suitable cluster.
func checkBundle(t *testing.T, release string, images v1.ImageIndex) {
	dir := t.TempDir()
	shell(t, release, fmt.Sprintf(`tar -xf fieldplane_v0.2.0_bundle.tar -C %[1]q
		for file in install*.yaml *.tgz *.zip kubectl-*.tar.gz schemas.* monitoring.*; do cmp $file %[1]q/fieldplane-v0.2.0/$file; done
		cd %[1]q/fieldplane-v0.2.0; test -x install.sh; test -s machine-images.txt
		cd release/%s; test -s licenses.txt; ./release; ln -sf %q release`, dir, goruntime.GOARCH, os.Args[0]))
	for _, tool := range []string{"kubectl", "ctr"} {
		script := "#!/bin/sh\ncase \"$*\" in *' -') cat >" + dir + "/" + tool +
			" ;; *'get pvc'*) echo Bound ;; 'get --raw'*) echo validatingadmissionpolicies ;; esac\n"
		require.NoError(t, os.MkdirAll(filepath.Join(dir, "bin"), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "bin", tool), []byte(script), 0o755))
	}
	install := func(args ...string) {
		t.Helper()
		command := exec.Command("sh", append([]string{"fieldplane-v0.2.0/install.sh"}, args...)...)
		command.Dir = dir
		command.Env = append(os.Environ(), "PATH="+dir+"/bin:"+os.Getenv("PATH"))
		out, err := command.CombinedOutput()
		require.NoError(t, err, "install.sh %s: %s", args, out)
	}

	host := httptest.NewServer(inmemory.New(inmemory.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(host.Close)
	to := strings.TrimPrefix(host.URL, "http://") + "/plant"
	install("--registry", to)
	applied, err := read(dir, "kubectl")
	require.NoError(t, err)
	digest := digestOf(t, images, probe)
	assert.Contains(t, string(applied), "--io-probe-image="+to+"/io-probe:v0.2.0@"+digest, "kubectl applies")
	assert.NotContains(t, string(applied), registry, "kubectl applies")

	pull := func(path string) *remote.Descriptor {
		t.Helper()
		reference, err := name.ParseReference(to + "/" + path)
		require.NoError(t, err)
		descriptor, err := remote.Get(reference)
		require.NoError(t, err)
		return descriptor
	}
	assert.Equal(t, digest, pull("io-probe:v0.2.0").Digest.String())

	for _, program := range imageBinaries() {
		verified := shell(t, release, "cosign verify --key cosign.pub --insecure-ignore-tlog "+to+"/"+program+":v0.2.0")
		assert.Contains(t, verified, digestOf(t, images, program))
	}

	chart, content := onlyLayer(t, pull("charts/fieldplane:0.2.0"))
	assert.EqualValues(t, "application/vnd.cncf.helm.chart.content.v1.tar+gzip", chart.MediaType)
	assert.NotNil(t, unpack(t, content)["fieldplane/Chart.yaml"])

	install("--containerd")
	imported, err := os.Open(filepath.Join(dir, "ctr"))
	require.NoError(t, err)
	var index v1.IndexManifest
	require.NoError(t, json.Unmarshal(untar(t, imported)["./index.json"], &index))
	names := map[string]bool{}
	for _, image := range index.Manifests {
		names[image.Annotations[containerdName]] = true
	}
	assert.True(t, names["registry.invalid/fieldplane/io-probe:v0.2.0"])
	assert.True(t, names["registry.invalid/fieldplane/io-probe@"+digest])
}

// onlyLayer returns the layer of an artifact.
func onlyLayer(t *testing.T, descriptor *remote.Descriptor) (v1.Descriptor, []byte) {
	t.Helper()
	image, err := descriptor.Image()
	require.NoError(t, err)
	manifest, err := image.Manifest()
	require.NoError(t, err)
	layers, err := image.Layers()
	require.NoError(t, err)
	content, err := layers[0].Compressed()
	require.NoError(t, err)
	data, err := io.ReadAll(content)
	require.NoError(t, err)
	return manifest.Layers[0], data
}

// unpack returns the files of a .tar.gz or .zip archive.
func unpack(t *testing.T, archive []byte) map[string][]byte {
	t.Helper()
	if zipped, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive))); err == nil {
		files := map[string][]byte{}
		for _, file := range zipped.File {
			content, err := file.Open()
			require.NoError(t, err)
			files[file.Name], err = io.ReadAll(content)
			require.NoError(t, err)
		}
		return files
	}
	content, err := gzip.NewReader(bytes.NewReader(archive))
	require.NoError(t, err)
	return untar(t, content)
}

func untar(t *testing.T, archive io.ReadCloser) map[string][]byte {
	t.Helper()
	defer func() { _ = archive.Close() }()
	files := map[string][]byte{}
	for reader := tar.NewReader(archive); ; {
		header, err := reader.Next()
		if err == io.EOF {
			return files
		}
		require.NoError(t, err)
		if header.Typeflag == tar.TypeReg {
			files[header.Name], err = io.ReadAll(reader)
			require.NoError(t, err)
		}
	}
}
