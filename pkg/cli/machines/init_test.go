package machines

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/version"
)

// Req: L-08
func TestInitRefusesMalformedFlags(t *testing.T) {
	const valid = "cluster init plant --address 192.0.2.10 "
	for _, args := range []string{
		"cluster init --address 192.0.2.10",
		"cluster init plant",
		"cluster init plant --address 192.0.2.10:50000",
		valid + "--static-address 192.0.2.7",
		valid + "--gateway 192.0.2.1",
		valid + "--fingerprint abc",
		valid + "--registry me:secret@example.com",
		valid + "--mirror me:secret@example.com",
		valid + "--patch missing.yaml",
		valid + "--mirror example.com",
		"cluster init --list-images --talos-version v1.11.6",
		"cluster init --list-images --talos-version v1.14",
		"cluster init --list-images --talos-version v1.14.1 --install-image example.com/installer:v1.13.9",
		"cluster init --list-images --kubernetes-version 1",
	} {
		s := newSession().Run(t, strings.Fields(args)...)
		s.WantRefused(t)
		assert.NotContains(t, s.ErrOut, "me:secret")
	}
}

// Req: L-08
func TestBadPatchNamesFileLineAndCause(t *testing.T) {
	for text, want := range map[string]string{
		"machine:\r\n  # S\xFCd\r\n":     "line 2 .* UTF-8",
		"machine:\n\tsysctls: {}\n":      "(?s)line 2.*tabs",
		"":                               "must not be empty",
		"\xFF\xFE":                       "must not be empty",
		"machine:\n  tokn: hidden-value": "tokn",
		"machine: hidden-value":          "machine|Machine",
		"machine: {pin: '4711'}":         "pin",
		"machine: {words: my 4711 door}": "words",
		"machine: {lgin: {user: station, password: station-hidden}}": "lgin",
	} {
		file := filepath.Join(t.TempDir(), "site.yaml")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		for _, flag := range []string{"--patch", "--control-plane-patch", "--machine-patch"} {
			s := newSession().RunUnrecorded("cluster", "init", "plant", "--address", "192.0.2.10", flag, file)
			assert.NotZero(t, s.Code)
			assert.Contains(t, s.ErrOut, file)
			assert.Regexp(t, want, s.ErrOut)
			assert.NotRegexp(t, "hidden|4711", strings.ReplaceAll(s.ErrOut, file, ""))
		}
	}
}

// Req: L-08
func TestPatchThatBreaksConfigurationIsNamed(t *testing.T) {
	write := func(text string) string {
		file := filepath.Join(t.TempDir(), "site.yaml")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		return file
	}
	good := write("machine: {files: [{path: /var/good, op: create, content: hidden-1}]}")
	for _, tc := range []struct{ text, want string }{
		{"machine: {install: {disk: /dev/sdb}}", "must not change machine.install.disk"},
		{"{apiVersion: v1alpha1, kind: UserVolumeConfig, name: data, $patch: delete}", "no such document"},
		{"{apiVersion: v1alpha1, kind: RegistryAuthConfig, password: hidden-2}", "name must be"},
		{"machine: {files: [{path: /var/bad, op: write, content: hidden-3}]}", "op: must be"},
		{"cluster: {externalCloudProvider: {enabled: true, manifests: ['https://me:hidden#4@example.com/a.yaml']}}", "invalid port"},
		{"{apiVersion: v1alpha1, kind: EnvironmentConfig, variables: {'proxy=http://me:hidden@example.com': a}}", "variable name"},
	} {
		// With a comment, every patch goes into a Secret.
		plain, commented := write(tc.text), write(tc.text+" # hidden-5")
		for _, flags := range [][]string{
			{"--patch", plain}, {"--control-plane-patch", commented}, {"--machine-patch", commented},
			{"--patch", commented, "--patch", commented},
		} {
			s := newSession().RunUnrecorded(append([]string{"cluster", "init", "--list-images", "--patch", good}, flags...)...)
			assert.NotZero(t, s.Code)
			assert.Contains(t, s.ErrOut, "patch "+flags[1]+": ")
			assert.Contains(t, s.ErrOut, tc.want)
			assert.NotRegexp(t, "hidden|Secret|configPatches", s.ErrOut)
		}
	}
}

// Req: L-08
func TestInitListsImagesWithoutMachine(t *testing.T) {
	out := newSession().RunUnrecorded(strings.Fields(
		"cluster init --list-images --kubernetes-version v1.35.1 --registry example.com/fp --mirror http://example.com:5000/m")...).
		WantOK(t).Out
	var names []string
	for line := range strings.Lines(out) {
		name, _, _ := strings.Cut(line, ":")
		names = append(names, name[strings.LastIndex(name, "/")+1:])
		assert.Len(t, strings.Fields(line), 2, "each image needs a copy")
	}
	assert.Len(t, names, 13)
	assert.Subset(t, names, []string{
		"fieldplane-apiserver", "io-probe", "unit-runtime", "kubelet", "kube-apiserver", "kube-controller-manager", "kube-scheduler",
		"kube-proxy", "etcd", "coredns", "flannel", "pause",
	})
	assert.Contains(t, out, " example.com:5000/m/metal-installer/")
	assert.Contains(t, out, " example.com/fp/io-probe:v"+version.Version+"\n")
	assert.Contains(t, out, "registry.k8s.io/kube-proxy:v1.35.1 example.com:5000/m/kube-proxy:v1.35.1\n")
}

// Req: L-13
func TestInitListsImagesOfTalosVersion(t *testing.T) {
	for talos, want := range map[string][]string{
		"v1.15.0": {"kubelet:v1.38.0", "etcd:v3.7.5", "coredns:v1.15.0", "flannel:v0.29.0", "pause:3.10.2"},
		"v1.14.7": {"kubelet:v1.37.0", "etcd:v3.7.4", "coredns:v1.14.7", "flannel:v0.28.11", "pause:3.10.2"},
		"v1.14.1": {"kubelet:v1.37.0", "etcd:3.7.1", "coredns:v1.14.7", "flannel:0.28.9", "pause:3.10.2"},
		"v1.13.9": {"kubelet:v1.36.3", "etcd:v3.6.12", "coredns:v1.14.6", "flannel:0.28.8", "pause:3.10.1"},
	} {
		s := newSession().RunUnrecorded("cluster", "init", "--list-images", "--talos-version", talos[1:]).WantOK(t)
		assert.NotContains(t, s.ErrOut, "Warning")
		assert.Regexp(t, `factory\.talos\.dev/metal-installer/\w+:`+talos, s.Out)
		for _, image := range want {
			assert.Contains(t, s.Out, "/"+image+"\n")
		}
	}
	s := newSession().RunUnrecorded("cluster", "init", "--list-images", "--talos-version", "v1.15.1").WantOK(t)
	assert.Contains(t, s.ErrOut, "k8s-bundle")
}
