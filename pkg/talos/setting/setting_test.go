package setting

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
)

func TestChangedPathsEndAtLists(t *testing.T) {
	paths, err := ChangedPaths(
		[]byte("machine: {a: 1, same: x, order: [1, 2], files: [{content: x}], empty: {}}\n---\n{kind: LinkConfig, name: eth0, mtu: 1}"),
		[]byte("machine: {b: 1, same: x, order: [2, 1], files: [{content: y}]}\n---\n{kind: LinkConfig, name: eth0, mtu: 2}"))
	require.NoError(t, err)
	assert.Equal(t, []string{"LinkConfig/eth0.mtu", "machine.a", "machine.b", "machine.empty", "machine.files", "machine.order"}, paths)
}

func TestReplaceKeepsNoTraceOfValues(t *testing.T) {
	text := "# hidden\na: &x hidden # hidden\nb: *x\nc: |\n  hidden\nd: shown\n"
	out, err := Replace([]byte(text), func(s Setting) string {
		if s.Path == "d" {
			return ""
		}
		return "***"
	})
	require.NoError(t, err)
	assert.NotContains(t, string(out), "hidden")
	assert.Contains(t, string(out), "d: shown")
}

// Req: L-09
func TestValuesAreSecretPublicOrNeither(t *testing.T) {
	const (
		secret  = "secret"
		public  = "public"
		neither = "neither"
		file    = "machine.files[].content"
	)
	key := "-----BEGIN ED25519 PRIVATE KEY-----\nMC4CAQ\n-----END ED25519 PRIVATE KEY-----\n"
	for _, tc := range []struct{ path, value, want string }{
		{"machine.registries.config.r.example.auth.password", "hunter2", secret},
		{"machine.registries.config.r.example.auth.password", "1234", secret},
		{"machine.registries.config.r.example.auth.auth", "dTpw", secret},
		{"machine.registries.config.r.example.tls.clientIdentity.key", base64.StdEncoding.EncodeToString([]byte(key)), secret},
		{"machine.network.interfaces[].wireguard.privateKey", "abcd", secret},
		{"machine.network.interfaces[].vip.hcloud.apiToken", "abcd", secret},
		{"WireguardConfig/wg0.peers[].presharedKey", "abcd", secret},
		{"VolumeConfig/STATE.encryption.keys[].static.passphrase", "open sesame", secret},
		{"machine.env.https_proxy", "http://u:p@proxy.example:3128", secret},
		{"machine.env.AWS_SECRET_ACCESS_KEY", "abcd", secret},
		{"machine.install.extraKernelArgs[]", "siderolink.api=https://a.example?jointoken=abcdefgh", secret},
		{"cluster.apiServer.extraArgs.oidc-client-secret", "abcd", secret},
		{"cluster.extraManifestHeaders.Authorization", "Bearer abcd", secret},
		{"ExtensionServiceConfig/vpn.environment[]", "TS_AUTHKEY=tskey-abcdef", secret},
		{"cluster.inlineManifests[].contents", "kind: ConfigMap\n---\napiVersion: v1\nkind: Secret\ndata:\n  a: YQ==\n", secret},
		{file, key, secret},
		{file, "[auth]\n  password = \"hunter2\"\n", secret},
		{file, "user: a\npassword: hunter2\n", secret},

		{file, "anything", neither},
		{file, "automountServiceAccountToken: true\nsecret:\n  secretName: ca\ntoken=/var/run/token\n--password=$(PASSWORD)", neither},
		{"cluster.inlineManifests[].contents", "kind: Role\nrules: [{resources: [secrets]}]\n---\nkind: ConfigMap\ndata: {}\n", neither},
		{"cluster.apiServer.extraArgs.token-auth-file", "/etc/tokens", neither},
		{"machine.registries.mirrors.a.endpoints[]", "https://m.example/?k=abcd", neither},
		{"machine.pods[].metadata.name", "a", neither},
		{"InlineDataVolumeConfig/a.files.b.contents", "abcd", neither},
		{"VirtualMachineConfig/a.guest.cloudInit.networkConfig", "abcd", neither},
		{"EtcdMemberConfig.extraArgs.discovery-user", "a:b", neither},
		{"FutureConfig/a.value", "abcd", neither},

		{"FutureConfig/a.name", "a", public},
		{"FutureConfig/a.kind", "FutureConfig", public},
		{"machine.pods[].spec.automountServiceAccountToken", "false", public},
		{"machine.registries.config.r.example.auth.password.$patch", "delete", public},
		{"cluster.scheduler.extraArgs.bind-address", "0.0.0.0", public},
		{"cluster.network.cni.name", "none", public},
		{"machine.network.interfaces[].vip.ip", "192.0.2.1", public},
		{"machine.install.image", "r.example/installer:v1.13.9@sha256:00", public},
		{"LinkConfig/eth0.addresses[].address", "192.0.2.1/24", public},
	} {
		s := Setting{Path: tc.path, Value: tc.value}
		if _, named, ok := strings.Cut(tc.path, "Config/"); ok {
			s.Name, _, _ = strings.Cut(named, ".")
		}
		name := fmt.Sprintf("%s: %q", tc.path, tc.value)
		assert.Equal(t, tc.want == secret, s.IsSecret(), name)
		assert.Equal(t, tc.want == public, s.IsPublic(), name)
	}
}

// Req: L-13
func TestNamesCannotImitateOtherPaths(t *testing.T) {
	for _, kind := range []string{"EtcFileConfig", "Future"} {
		for _, name := range []string{"a", "a.mode", "a/b", "a[]", "a[].mode", "a.name", "a.kind", "../LinkConfig/eth0", "/", "."} {
			text := fmt.Sprintf("{apiVersion: v1alpha1, kind: %s, name: %q, contents: hidden}", kind, name)
			settings, err := List([]byte(text))
			require.NoError(t, err)
			for _, header := range settings[:3] {
				assert.True(t, header.NamesDocument(), header.Path)
			}
			assert.Equal(t, kinds.Field{Kind: kind, Name: name, Path: "contents"}, settings[3].Field())
			assert.Equal(t, kind+"/"+name+".contents", settings[3].Shown())
			assert.False(t, settings[3].IsPublic(), settings[3].Path)
		}
	}
	for _, kind := range []string{"machine", "machine.sysctls", "LinkConfig/eth0", "LinkConfig.mtu"} {
		settings, err := List([]byte("{type: hidden, kind: " + kind + "}"))
		require.NoError(t, err)
		assert.False(t, settings[0].IsPublic(), kind)
	}
}

func FuzzReplace(f *testing.F) {
	for _, seed := range []string{"a: b", "a: &a [*a]", "? [a]\n: b", "---\n---\n", "kind: [x]", "a: {<<: {b: c}}"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		out, err := Replace(text, func(s Setting) string { return fmt.Sprint(s.IsPublic()) })
		if err != nil {
			assert.Equal(t, errUnreadable, err)
			assert.Empty(t, out)
		}
	})
}

// Each setting has a copy of its path, so long keys or names could fill the memory.
func TestPathsAreShort(t *testing.T) {
	long := strings.Repeat("a", 100_000)
	for _, text := range []string{"? " + long + "\n: [{a: b}]", "{kind: A, name: " + long + "}", "kind: " + long} {
		settings, _ := List([]byte(text))
		for _, s := range settings {
			assert.Less(t, len(s.Path), 2000)
		}
	}
}
