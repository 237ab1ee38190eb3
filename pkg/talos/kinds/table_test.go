package kinds_test

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/schematest"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

func machineryFields(t *testing.T) []schematest.Field {
	t.Helper()
	fields, err := schematest.Fields()
	require.NoError(t, err)
	return fields
}

func fieldOf(f schematest.Field) kinds.Field { return kinds.Of(cmp.Or(f.Kind, kinds.Main), "", f.Path) }

// isRelated reports whether one path is in the other. The machinery does not list the keys of mappings.
func isRelated(path, pattern string) bool {
	if head, tail, ok := strings.Cut(pattern, "*"); ok {
		return path == head || (strings.HasPrefix(path, head) && strings.Contains(path+".", tail+"."))
	}
	return strings.HasPrefix(path+".", pattern+".") || strings.HasPrefix(pattern, path+".")
}

// Req: L-13
func TestEachKindHasOneEntry(t *testing.T) {
	var listed []string
	for _, entry := range kinds.Entries() {
		listed = append(listed, entry.Kind)
		assert.Equal(t, entry.Kind == kinds.Main, entry.Since == 0, "set Since of %s in table.go", entry.Kind)
	}
	assert.ElementsMatch(t, schematest.Kinds(), listed, "table.go needs one entry for each kind of the machinery, which is list A")
}

// A row includes all paths below its own. So a new field would get decisions that no one has checked.
//
// Req: L-11, L-13
func TestEachFieldHasCheckedDecisions(t *testing.T) {
	text, err := os.ReadFile("testdata/fields.txt")
	require.NoError(t, err)
	checked := strings.Fields(string(text))
	var all []string
	for _, f := range machineryFields(t) {
		all = append(all, f.String())
		row := fieldOf(f).Decisions()
		hasClass := slices.ContainsFunc(row.Rules, func(rule kinds.Rule) bool { return rule.When == kinds.Always })
		assert.True(t, hasClass, "%s needs a rule without a condition in table.go", f)
		assert.NotEmpty(t, row.Mark, "%s needs a Mark in table.go, or NoMark", f)
		assert.NotEmpty(t, row.Values, "%s needs Values in table.go: Public, Free or Secret", f)
		if strings.HasSuffix(f.Path, "image") {
			assert.NotEqual(t, kinds.NoMark, row.Mark, "%s needs the mark Image in table.go", f)
		}
		if !slices.Contains(checked, f.String()) {
			t.Errorf("%s is new. Read what Talos does with it, correct table.go, and add it to testdata/fields.txt. It now has %+v", f, row)
		}
	}
	for _, name := range checked {
		assert.True(t, slices.Contains(all, name), "the machinery has no %s. Remove it from testdata/fields.txt and table.go", name)
	}
}

// Req: L-13
func TestEachRowNamesAField(t *testing.T) {
	byKind := map[string][]string{}
	var inMainDocument, inOwnDocument []string
	for _, f := range machineryFields(t) {
		field := fieldOf(f)
		byKind[field.Kind] = append(byKind[field.Kind], field.Path)
		path := strings.ReplaceAll(f.String(), "[]", "")
		if f.Kind == "" {
			inMainDocument = append(inMainDocument, path)
		} else {
			inOwnDocument = append(inOwnDocument, path)
		}
	}
	check := func(paths []string, kind, pattern string) {
		found := slices.ContainsFunc(paths, func(path string) bool { return isRelated(path, pattern) })
		assert.True(t, found || pattern == "", "the entry %s in table.go names %s, which the machinery does not have", kind, pattern)
	}
	for _, entry := range kinds.Entries() {
		for _, alias := range entry.Replaces {
			check(inMainDocument, entry.Kind, alias.Old)
			if alias.New != "" && alias.New[0] != '/' {
				check(inOwnDocument, entry.Kind, entry.Kind+"."+alias.New)
			}
		}
		for _, row := range entry.Except {
			for _, pattern := range row.Fields {
				check(byKind[entry.Kind], entry.Kind, pattern)
			}
		}
	}
}

func TestEachRuleCanApply(t *testing.T) {
	for _, entry := range kinds.Entries() {
		for _, row := range append(slices.Clone(entry.Except), kinds.Row{Rules: entry.Rules, Fields: []string{"kind"}}) {
			for _, rule := range row.Rules {
				assert.NotEmpty(t, rule.Reason, entry.Kind)
				assert.Equal(t, rule.Class == kinds.Refused, rule.Fix != "", "%s: only a refusal has a fix", entry.Kind)
				for _, path := range row.Fields {
					field := kinds.Field{Kind: entry.Kind, Name: append(slices.Clone(row.Names), "")[0], Path: path}
					rules := field.Decisions().Rules
					earlier := rules[:max(slices.Index(rules, rule), 0)]
					hides := func(other kinds.Rule) bool { return other.When == kinds.Always }
					assert.False(t, slices.ContainsFunc(earlier, hides), "an earlier row of %s in table.go hides %s", entry.Kind, path)
				}
			}
		}
	}
}

// Talos 1.13 refuses other changes of the main document in the mode NO_REBOOT.
//
// Req: L-11
func TestTalosTakesLowClassesWithoutReboot(t *testing.T) {
	immediate := strings.Fields(`debug cluster machine.ca machine.acceptedCAs machine.time machine.certSANs machine.install machine.network
		machine.sysfs machine.sysctls machine.logging machine.controlPlane machine.kubelet machine.kernel machine.registries machine.pods
		machine.seccompProfiles machine.nodeAnnotations machine.nodeLabels machine.nodeTaints machine.features.kubernetesTalosAPIAccess
		machine.features.kubePrism machine.features.hostDNS machine.features.imageCache machine.features.nodeAddressSortAlgorithm`)
	for _, f := range machineryFields(t) {
		isLow := slices.ContainsFunc(fieldOf(f).Decisions().Rules, func(rule kinds.Rule) bool { return rule.Class < kinds.NeedsReboot })
		if f.Kind == "" && isLow && fieldOf(f).Decisions().Since == 0 {
			path := strings.ReplaceAll(f.Path, "[]", "")
			assert.True(t, slices.ContainsFunc(immediate, func(section string) bool { return isRelated(path, section) }), path)
		}
	}
}

// fill sets each text and each flag of a document, and gives each list and mapping an item.
func fill(value reflect.Value) {
	const text = "filled"
	switch value.Kind() {
	case reflect.String:
		value.SetString(text)
	case reflect.Bool:
		value.SetBool(true)
	case reflect.Pointer:
		value.Set(reflect.New(value.Type().Elem()))
		fill(value.Elem())
		if address, ok := value.Interface().(*url.URL); ok {
			*address = url.URL{Scheme: "https", Host: "a.example", RawQuery: "jointoken=" + text}
		}
	case reflect.Interface:
		if value.NumMethod() == 0 {
			value.Set(reflect.ValueOf(map[string]any{"keys": []any{map[string]any{"secret": text}}}))
		}
	case reflect.Slice:
		value.Set(reflect.MakeSlice(value.Type(), 1, 1))
		fill(value.Index(0))
	case reflect.Map:
		key, item := reflect.New(value.Type().Key()).Elem(), reflect.New(value.Type().Elem()).Elem()
		fill(key)
		fill(item)
		value.Set(reflect.MakeMap(value.Type()))
		value.SetMapIndex(key, item)
	case reflect.Struct:
		for field, member := range value.Fields() {
			if field.IsExported() && field.Name != "MetaKind" {
				fill(member)
			}
		}
	default:
	}
}

// Req: L-09, L-13
func TestWhatTalosRedactsIsSecret(t *testing.T) {
	found := 0
	for _, kind := range schematest.Kinds() {
		document, err := schematest.New(kind)
		require.NoError(t, err)
		redactable, ok := document.(config.SecretDocument)
		if !ok {
			continue
		}
		fill(reflect.ValueOf(document).Elem())
		if kind != kinds.Main {
			reflect.ValueOf(document).Elem().FieldByName("MetaKind").SetString(kind)
		}
		encode := func() []setting.Setting {
			text, err := encoder.NewEncoder(document, encoder.WithComments(encoder.CommentsDisabled)).Encode()
			require.NoError(t, err, kind)
			settings, err := setting.List(text)
			require.NoError(t, err, kind)
			return settings
		}
		before := encode()
		secrets := setting.Secrets(before)
		redactable.Redact("redacted")
		after := encode()
		redacted := slices.DeleteFunc(before, func(s setting.Setting) bool { return slices.Contains(after, s) })
		assert.NotEmpty(t, redacted, "fill does not reach the secrets of %s", kind)
		for _, s := range redacted {
			// Only a part of a URL is secret.
			isDecided := s.Field().Decisions().Values == kinds.Secret || kinds.EntryOf(kind).SecretFlag != "" ||
				strings.Contains(s.Value, "://")
			assert.True(t, isDecided && slices.Contains(secrets, s), "%s needs Values: Secret in table.go", s.Path)
			found++
		}
	}
	assert.Greater(t, found, 30)
}

// Req: L-13
func TestSpellingsGiveOneField(t *testing.T) {
	for old, want := range map[string]string{
		"machine.sysctls.net/ipv4/ip_forward":                           "SysctlConfig/ params.net.ipv4.ip_forward",
		"machine.kubelet.extraArgs.hostname_override[]":                 "KubeletConfig/ extraArgs.hostname-override",
		"machine.kubelet.extraConfig.maxPods":                           "KubeletConfig/ config.maxPods",
		"machine.kubelet.nodeIP.validSubnets[]":                         "KubeNodeConfig/ nodeIP.validSubnets",
		"machine.systemDiskEncryption.state.keys[].slot":                "VolumeConfig/STATE encryption.keys.slot",
		"machine.registries.config.r.example:5000.tls.ca":               "RegistryTLSConfig/ ca",
		"machine.registries.config.r.tls.auth.password":                 "RegistryAuthConfig/ password",
		"machine.env.machine.sysctls.a":                                 "EnvironmentConfig/ variables.machine.sysctls.a",
		"cluster.etcd.ca.key":                                           "EtcdCAConfig/ issuingCA.key",
		"cluster.etcd.extraArgs.data_dir":                               "EtcdMemberConfig/ extraArgs.data-dir",
		"machine.seccompProfiles[].value.defaultAction":                 "SeccompProfileConfig/ profile.defaultAction",
		"cluster.extraManifestHeaders.a":                                "KubeExternalManifestConfig/ headers.a",
		"cluster.network.cni.flannel.extraArgs[]":                       "KubeFlannelCNIConfig/ extraArgs",
		"machine.features.kubernetesTalosAPIAccess.allowedRoles[]":      "KubeTalosAPIAccessConfig/ allowedRoles",
		"cluster.apiServer.authorizationConfig[].webhook.timeout":       "KubeAuthorizerConfig/ webhook.timeout",
		"cluster.apiServer.admissionControl[].configuration.apiVersion": "KubeAdmissionControlConfig/ configuration.apiVersion",
	} {
		field := kinds.Of(kinds.Main, "", old)
		assert.Equal(t, want, fmt.Sprintf("%s/%s %s", field.Kind, field.Name, field.Path))
	}
}
