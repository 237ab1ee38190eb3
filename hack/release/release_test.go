package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	goruntime "runtime"
	"strings"
	"testing"

	"github.com/CycloneDX/cyclonedx-go"
	"github.com/google/go-containerregistry/pkg/name"
	inmemory "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"sigs.k8s.io/yaml"
)

// asRelease makes the test binary the program that a bundle contains.
const asRelease = "FIELDPLANE_TEST_RELEASE"

func TestMain(m *testing.M) {
	if os.Getenv(asRelease) != "" {
		main()
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// newRepository returns a copy of the repository's manifests and scripts with tiny programs, as one commit.
func newRepository(t *testing.T) source {
	t.Helper()
	root := t.TempDir()
	write := func(path, content string) {
		t.Helper()
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{"LICENSE", "hack/build.sh", "pkg/version/version.go", "test/localcluster/version.ldflags"} {
		data, err := read("../..", path)
		if err != nil {
			t.Fatal(err)
		}
		write(path, string(data))
	}
	for _, folder := range []string{"artifacts/deploy", "artifacts/profiles"} {
		if err := os.CopyFS(filepath.Join(root, folder), os.DirFS("../../"+folder)); err != nil {
			t.Fatal(err)
		}
	}
	write("artifacts/chart/fieldplane/Chart.yaml", "apiVersion: v2\nname: fieldplane\nversion: 0.0.0\nappVersion: 0.0.0\n")
	write("artifacts/chart/fieldplane/values.yaml", "# A comment.\nimage:\n  digests:\n    fieldplane-apiserver: \"\"\n    io-probe: \"\"\n    unit-runtime: \"\"\n    kubectl-fieldplane: \"\"\n")
	write(".gitignore", "/_local/\n")
	write("go.mod", "module "+repository+"\n\ngo 1.26\n")
	for _, program := range []string{server, probe, runtime, plugin} {
		write("cmd/"+program+"/main.go", "package main\n\nimport \""+repository+"/pkg/version\"\n\nfunc main() { println(version.Version) }\n")
	}
	for _, program := range []string{"cmd/fieldplane-local", "plant/cmd/plant", "localcluster/controlplane", "localcluster/etcd", "localcluster/kubectl"} {
		write("test/"+program+"/main.go", "package main\n\nfunc main() {}\n")
	}
	write("hack/release/go.mod", "module "+repository+"/hack/release\n\ngo 1.26\n")
	write("hack/release/main.go", "package main\n\nfunc main() {}\n")
	for _, args := range [][]string{{"init", "--quiet"}, {"add", "."}, {"commit", "--quiet", "--message=test"}} {
		git := exec.Command("git", args...)
		git.Dir = root
		git.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.com", "GIT_COMMITTER_NAME=test",
			"GIT_COMMITTER_EMAIL=test@example.com", "GIT_AUTHOR_DATE=2026-01-02T03:04:05Z", "GIT_COMMITTER_DATE=2026-01-02T03:04:05Z")
		if out, err := git.CombinedOutput(); err != nil {
			t.Fatalf("git %s: %v: %s", args[0], err, out)
		}
	}
	s, err := readSource(t.Context(), root, "v0.2.0")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Req: I-01, I-02
func TestRelease(t *testing.T) {
	ecKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(ecKey)
	if err != nil {
		t.Fatal(err)
	}
	keyFile := filepath.Join(t.TempDir(), "key.pem")
	if err := os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	key, err := readKey(keyFile)
	if err != nil {
		t.Fatal(err)
	}
	host := platform{"linux", goruntime.GOARCH}
	build := func(s source) string {
		t.Helper()
		out, err := writeRelease(t.Context(), s, key, []platform{host}, []platform{host, {"windows", "amd64"}})
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	s := newRepository(t)
	out := build(s)
	contents := func(elements ...string) []byte {
		t.Helper()
		data, err := read(append([]string{out}, elements...)...)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}

	t.Run("two builds are equal", func(t *testing.T) {
		other := build(newRepository(t))
		for _, name := range []string{"SHA256SUMS", "SHA256SUMS.sig"} {
			second, err := read(other, name)
			if err != nil {
				t.Fatal(err)
			}
			if first := contents(name); !bytes.Equal(first, second) {
				t.Errorf("%s differs:\n%s\n%s", name, first, second)
			}
		}
	})

	t.Run("standard tools accept checksums and signature", func(t *testing.T) {
		for _, command := range []string{
			"sha256sum --check --strict SHA256SUMS",
			"openssl dgst -sha256 -verify release-key.pub -signature SHA256SUMS.sig SHA256SUMS",
		} {
			tool := exec.Command("sh", "-c", command)
			tool.Dir = out
			if text, err := tool.CombinedOutput(); err != nil {
				t.Errorf("%s: %v: %s", command, err, text)
			}
		}
		files, err := os.ReadDir(out)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			if name := file.Name(); !strings.Contains(string(contents("SHA256SUMS")), "  "+name+"\n") && !strings.HasPrefix(name, "SHA256SUMS") && name != "release-key.pub" {
				t.Errorf("%s has no checksum", name)
			}
		}
	})

	t.Run("plugin archives fit the krew manifest", func(t *testing.T) {
		var manifest struct {
			Spec struct {
				Platforms []struct{ URI, SHA256, Bin string }
			}
		}
		if err := yaml.Unmarshal(contents("krew.yaml"), &manifest); err != nil {
			t.Fatal(err)
		}
		if len(manifest.Spec.Platforms) != 2 {
			t.Fatalf("%d platforms, want 2", len(manifest.Spec.Platforms))
		}
		for _, p := range manifest.Spec.Platforms {
			archive := contents(strings.TrimPrefix(p.URI, releaseURL+"v0.2.0/"))
			if sum := fmt.Sprintf("%x", sha256.Sum256(archive)); sum != p.SHA256 {
				t.Errorf("%s has the sum %s, want %s", p.URI, sum, p.SHA256)
			}
			files := unpack(t, archive)
			for _, name := range []string{p.Bin, "LICENSE", "licenses.txt", plugin + ".cdx.json"} {
				if len(files[name]) == 0 {
					t.Errorf("%s has no %s", p.URI, name)
				}
			}
			if files["kubectl_complete-fieldplane"] == nil && files["kubectl_complete-fieldplane.cmd"] == nil {
				t.Errorf("%s has no completion script", p.URI)
			}
		}
	})

	images, err := layout.ImageIndexFromPath(filepath.Join(s.root, "_local", "images"))
	if err != nil {
		t.Fatal(err)
	}
	t.Run("images run as the server starts them", func(t *testing.T) { checkImages(t, images) })

	t.Run("manifests name the images by digest", func(t *testing.T) {
		for name, replicas := range map[string]string{"install.yaml": "replicas: 1", "install-ha.yaml": "replicas: 3"} {
			text := string(contents(name))
			for _, want := range []string{
				replicas, "kind: Namespace", "kind: PriorityClass", "app.kubernetes.io/version: 0.2.0",
				"image: ghcr.io/fieldplane/fieldplane-apiserver:v0.2.0@" + digestOf(t, images, server),
				"--io-probe-image=ghcr.io/fieldplane/io-probe:v0.2.0@" + digestOf(t, images, probe),
				"--unit-runtime-image=ghcr.io/fieldplane/unit-runtime:v0.2.0@" + digestOf(t, images, runtime),
			} {
				if !strings.Contains(text, want) {
					t.Errorf("%s has no %q", name, want)
				}
			}
		}
		if text, want := string(contents("migrate.yaml")), "image: ghcr.io/fieldplane/fieldplane-apiserver:v0.2.0@"+digestOf(t, images, server)+"\n"; !strings.Contains(text, want) {
			t.Errorf("migrate.yaml has no %q", want)
		}
		for _, profile := range strings.Split(string(contents("profiles.yaml")), "\n---\n") {
			if strings.Count(profile, "\nkind: DeviceProfile\n") != 1 {
				t.Errorf("profiles.yaml has a document without a profile: %s", profile)
			}
		}
	})

	t.Run("the chart has version and digests", func(t *testing.T) {
		files := unpack(t, contents("fieldplane-0.2.0.tgz"))
		if chart := string(files["fieldplane/Chart.yaml"]); !strings.Contains(chart, "\nversion: 0.2.0\nappVersion: 0.2.0\n") {
			t.Errorf("Chart.yaml: %s", chart)
		}
		if values := string(files["fieldplane/values.yaml"]); !strings.HasPrefix(values, "# A comment.\n") || !strings.Contains(values, `io-probe: "`+digestOf(t, images, probe)+`"`) {
			t.Errorf("values.yaml: %s", values)
		}
	})

	t.Run("the demo archive has programs that run", func(t *testing.T) {
		archive := filepath.Join(out, "fieldplane-demo_linux_"+host.arch+".tar.gz")
		shell := exec.Command("sh", "-ec", `tar -xf "$0"; cd fieldplane-demo; ./fieldplane-local; _local/bin/kube-scheduler; _local/bin/io-probe`, archive)
		shell.Dir = t.TempDir()
		if text, err := shell.CombinedOutput(); err != nil || string(text) != "0.2.0\n" {
			t.Errorf("output %q, error %v", text, err)
		}
	})

	t.Run("the bundle installs", func(t *testing.T) {
		checkBundle(t, contents("fieldplane_v0.2.0_bundle.tar"), images, &ecKey.PublicKey)
	})
}

func TestReleaseNeedsCommit(t *testing.T) {
	s := newRepository(t)
	if err := os.WriteFile(filepath.Join(s.root, "LICENSE"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := readSource(t.Context(), s.root, "v0.2.0")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := writeRelease(t.Context(), s, nil, nil, nil); err == nil || !strings.Contains(err.Error(), "Commit them first") {
		t.Errorf("a release of files that are not committed: %v", err)
	}
	if _, err := readSource(t.Context(), s.root, "0.2"); err == nil || !strings.Contains(err.Error(), "such as v0.2.0") {
		t.Errorf("the version 0.2: %v", err)
	}
}

func TestKeys(t *testing.T) {
	for command, problem := range map[string]string{
		"openssl ecparam -name prime256v1 -genkey":                           "",
		"openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048":       "",
		"openssl genpkey -algorithm ed25519":                                 "must be an ECDSA or RSA key",
		"openssl genpkey -algorithm ed25519 -aes256 -pass pass:secret":       "without password",
		"openssl ecparam -name prime256v1 -genkey | openssl ec -pubout 2>&1": "must be a private key",
	} {
		dir := t.TempDir()
		run := func(command string) {
			t.Helper()
			shell := exec.Command("sh", "-c", command)
			shell.Dir = dir
			if out, err := shell.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", command, err, out)
			}
		}
		run(command + " >key.pem")
		key, err := readKey(filepath.Join(dir, "key.pem"))
		if problem != "" {
			if err == nil || !strings.Contains(err.Error(), problem) {
				t.Errorf("%s: %v, want %s", command, err, problem)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", command, err)
			continue
		}
		signature, err := sign(key, []byte("text"))
		if err != nil {
			t.Fatal(err)
		}
		public, err := publicKey(key)
		if err != nil {
			t.Fatal(err)
		}
		for name, data := range map[string][]byte{"data": []byte("text"), "data.sig": signature, "key.pub": public} {
			if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		run("openssl dgst -sha256 -verify key.pub -signature data.sig data")
	}
}

// digestOf returns the digest of a program's image.
func digestOf(t *testing.T, images v1.ImageIndex, program string) string {
	t.Helper()
	manifest, err := images.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	for _, descriptor := range manifest.Manifests {
		if descriptor.Annotations[containerdName] == "ghcr.io/fieldplane/"+program+":v0.2.0" {
			return descriptor.Digest.String()
		}
	}
	t.Fatalf("no image of %s", program)
	return ""
}

func checkImages(t *testing.T, images v1.ImageIndex) {
	for _, program := range []string{server, probe, runtime, plugin} {
		digest, err := v1.NewHash(digestOf(t, images, program))
		if err != nil {
			t.Fatal(err)
		}
		index, err := images.ImageIndex(digest)
		if err != nil {
			t.Fatal(err)
		}
		manifest, err := index.IndexManifest()
		if err != nil {
			t.Fatal(err)
		}
		image, err := index.Image(manifest.Manifests[0].Digest)
		if err != nil {
			t.Fatal(err)
		}
		config, err := image.ConfigFile()
		if err != nil {
			t.Fatal(err)
		}
		if config.Architecture != goruntime.GOARCH || config.Config.User != "65532:65532" || config.Config.Entrypoint[0] != "/usr/bin/"+program || config.Config.Env[0] != "PATH=/usr/bin" {
			t.Errorf("%s has the configuration %+v", program, config)
		}
		files := untar(t, mutate.Extract(image))
		binary := filepath.Join(t.TempDir(), program)
		if err := os.WriteFile(binary, files["usr/bin/"+program], 0o700); err != nil {
			t.Fatal(err)
		}
		if version, err := exec.Command(binary).CombinedOutput(); err != nil || string(version) != "0.2.0\n" {
			t.Errorf("%s prints the version %q: %v", program, version, err)
		}
		if _, found := files["etc/ssl/certs/ca-certificates.crt"]; found != (program == server || program == plugin) {
			t.Errorf("%s has CA certificates: %t", program, found)
		}
		document := "usr/share/doc/" + program + "/"
		if !strings.Contains(string(files[document+"licenses.txt"]), "BSD-3-Clause   std 1.") {
			t.Errorf("%s does not list the license of the standard library", program)
		}
		var components cyclonedx.BOM
		if err := cyclonedx.NewBOMDecoder(bytes.NewReader(files[document+program+".cdx.json"]), cyclonedx.BOMFileFormatJSON).Decode(&components); err != nil {
			t.Fatal(err)
		}
		if (*components.Components)[0].Name != "std" || components.Metadata.Component.Version != "v0.2.0" {
			t.Errorf("SBOM of %s: %+v", program, components)
		}
	}
}

// checkBundle runs install.sh with a registry, and with containerd. kubectl and ctr record what they get, and report a suitable cluster.
func checkBundle(t *testing.T, archive []byte, images v1.ImageIndex, key *ecdsa.PublicKey) {
	dir := t.TempDir()
	for path, data := range untar(t, io.NopCloser(bytes.NewReader(archive))) {
		path = filepath.Join(dir, path)
		if strings.HasSuffix(path, "/"+goruntime.GOARCH+"/release") {
			data = []byte("#!/bin/sh\n" + asRelease + "=1 exec " + os.Args[0] + ` "$@"` + "\n")
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, data, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, tool := range []string{"kubectl", "ctr"} {
		script := "#!/bin/sh\ncase \"$*\" in *' -') cat >" + dir + "/" + tool + " ;; *'get pvc'*) echo Bound ;; 'get --raw'*) echo validatingadmissionpolicies ;; esac\n"
		if err := os.MkdirAll(filepath.Join(dir, "bin"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "bin", tool), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	install := func(args ...string) {
		t.Helper()
		command := exec.Command("sh", append([]string{"fieldplane-v0.2.0/install.sh"}, args...)...)
		command.Dir = dir
		command.Env = append(os.Environ(), "PATH="+dir+"/bin:"+os.Getenv("PATH"))
		if out, err := command.CombinedOutput(); err != nil {
			t.Fatalf("install.sh %s: %v: %s", args, err, out)
		}
	}

	host := httptest.NewServer(inmemory.New(inmemory.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(host.Close)
	to := strings.TrimPrefix(host.URL, "http://") + "/plant"
	install("--registry", to)
	applied, err := read(dir, "kubectl")
	if err != nil {
		t.Fatal(err)
	}
	digest := digestOf(t, images, probe)
	if !strings.Contains(string(applied), "--io-probe-image="+to+"/io-probe:v0.2.0@"+digest) || strings.Contains(string(applied), "ghcr.io") {
		t.Errorf("kubectl applies:\n%s", applied)
	}

	pull := func(path string) *remote.Descriptor {
		t.Helper()
		reference, err := name.ParseReference(to + "/" + path)
		if err != nil {
			t.Fatal(err)
		}
		descriptor, err := remote.Get(reference)
		if err != nil {
			t.Fatal(err)
		}
		return descriptor
	}
	if pushed := pull("io-probe:v0.2.0").Digest.String(); pushed != digest {
		t.Errorf("the registry has io-probe as %s, want %s", pushed, digest)
	}

	// cosign verifies the payload, and that it names the image.
	signature, payload := onlyLayer(t, pull("io-probe:"+strings.Replace(digest, ":", "-", 1)+".sig"))
	der, err := base64.StdEncoding.DecodeString(signature.Annotations["dev.cosignproject.cosign/signature"])
	if err != nil {
		t.Fatal(err)
	}
	if sum := sha256.Sum256(payload); !ecdsa.VerifyASN1(key, sum[:], der) || !strings.Contains(string(payload), digest) {
		t.Errorf("the signature does not fit %s", payload)
	}

	chart, content := onlyLayer(t, pull("charts/fieldplane:0.2.0"))
	if chart.MediaType != "application/vnd.cncf.helm.chart.content.v1.tar+gzip" || unpack(t, content)["fieldplane/Chart.yaml"] == nil {
		t.Errorf("the registry has the chart as %+v", chart)
	}

	install("--containerd")
	imported, err := os.Open(filepath.Join(dir, "ctr"))
	if err != nil {
		t.Fatal(err)
	}
	var index v1.IndexManifest
	if err := json.Unmarshal(untar(t, imported)["./index.json"], &index); err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, image := range index.Manifests {
		names[image.Annotations[containerdName]] = true
	}
	if !names["ghcr.io/fieldplane/io-probe:v0.2.0"] || !names["ghcr.io/fieldplane/io-probe@"+digest] {
		t.Errorf("containerd gets the images %v", names)
	}
}

// onlyLayer returns the layer of an artifact.
func onlyLayer(t *testing.T, descriptor *remote.Descriptor) (v1.Descriptor, []byte) {
	t.Helper()
	image, err := descriptor.Image()
	if err != nil {
		t.Fatal(err)
	}
	manifest, err := image.Manifest()
	if err != nil {
		t.Fatal(err)
	}
	layers, err := image.Layers()
	if err != nil {
		t.Fatal(err)
	}
	content, err := layers[0].Compressed()
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(content)
	if err != nil {
		t.Fatal(err)
	}
	return manifest.Layers[0], data
}

// unpack returns the files of a .tar.gz or .zip archive.
func unpack(t *testing.T, archive []byte) map[string][]byte {
	t.Helper()
	if zipped, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive))); err == nil {
		files := map[string][]byte{}
		for _, file := range zipped.File {
			content, err := file.Open()
			if err != nil {
				t.Fatal(err)
			}
			if files[file.Name], err = io.ReadAll(content); err != nil {
				t.Fatal(err)
			}
		}
		return files
	}
	content, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		t.Fatal(err)
	}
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
		if err != nil {
			t.Fatal(err)
		}
		if header.Typeflag == tar.TypeReg {
			if files[header.Name], err = io.ReadAll(reader); err != nil {
				t.Fatal(err)
			}
		}
	}
}
