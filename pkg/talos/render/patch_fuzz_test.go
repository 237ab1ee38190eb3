package render

import (
	"cmp"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/config/types/cluster"
	"github.com/siderolabs/talos/pkg/machinery/config/types/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/cri"
	"github.com/siderolabs/talos/pkg/machinery/config/types/hardware"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
	"github.com/siderolabs/talos/pkg/machinery/config/types/runtime/extensions"
	"github.com/siderolabs/talos/pkg/machinery/config/types/security"
	"github.com/siderolabs/talos/pkg/machinery/config/types/siderolink"
	"github.com/siderolabs/talos/pkg/machinery/config/types/storage"
	talosv1alpha1 "github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// examples returns an example of each kind of document, except the main one.
func examples(t testing.TB) []config.Document {
	t.Helper()
	byKind := map[string]config.Document{}
	for _, file := range []*encoder.FileDoc{
		block.GetFileDoc(), cri.GetFileDoc(), extensions.GetFileDoc(), hardware.GetFileDoc(),
		network.GetFileDoc(), runtime.GetFileDoc(), security.GetFileDoc(), siderolink.GetFileDoc(),
		cluster.GetFileDoc(), container.GetFileDoc(), k8s.GetFileDoc(), storage.GetFileDoc(),
	} {
		for _, described := range file.Structs {
			for _, example := range described.Examples {
				if doc, ok := example.GetValue().(config.Document); ok {
					byKind[doc.Kind()] = doc
				}
			}
		}
	}
	require.GreaterOrEqual(t, len(byKind), 80)
	return slices.SortedFunc(maps.Values(byKind), func(a, b config.Document) int { return cmp.Compare(a.Kind(), b.Kind()) })
}

// patchGenerator makes patches from the Go types of documents. Random bytes would rarely pass the parser.
type patchGenerator struct {
	*rand.Rand

	text string
}

func (g patchGenerator) oneOf(values ...any) any { return values[g.IntN(len(values))] }

func (g patchGenerator) scalar() any {
	return g.oneOf(g.text, g.text, "", "x", "eth0", "192.0.2.7", "192.0.2.0/24", "192.0.2.7:80", "tcp://h:1", "1s", "1GiB", "eA==", "true",
		1, -1)
}

func (g patchGenerator) value(of reflect.Type) any {
	if g.IntN(8) == 0 {
		return g.oneOf(nil, nil, document{}, document{"$patch": "delete"}, document{"$patch": "delete"})
	}
	for of.Kind() == reflect.Pointer {
		of = of.Elem()
	}
	switch of.Kind() {
	case reflect.Struct:
		fields := document{}
		if g.addFields(fields, of); len(fields) > 0 {
			return fields
		}
	case reflect.Slice:
		return []any{g.value(of.Elem()), g.value(of.Elem())}[g.IntN(2):]
	case reflect.Map:
		return document{"x": g.value(of.Elem())}
	case reflect.Interface:
		return g.oneOf(g.scalar(), []any{g.scalar()}, document{"x": g.scalar()})
	case reflect.Bool:
		return g.oneOf(true, false)
	case reflect.String:
	default:
		return g.oneOf(0, 1, 200, 1<<31-1, g.scalar())
	}
	return g.scalar()
}

// addFields sets one or two fields of a struct.
func (g patchGenerator) addFields(to document, of reflect.Type) {
	for range min(of.NumField(), 1+g.IntN(2)) {
		field := of.Field(g.IntN(of.NumField()))
		switch name, option, _ := strings.Cut(field.Tag.Get("yaml"), ","); {
		case option == "inline":
			inlined, _ := g.value(field.Type).(document)
			maps.Copy(to, inlined)
		case name != "":
			to[name] = g.value(field.Type)
		}
	}
	if g.IntN(20) == 0 {
		to["$patch"] = "delete"
	}
}

// patch changes an example, or starts with an empty document of its kind.
func (g patchGenerator) patch(t *testing.T, example config.Document) string {
	t.Helper()
	doc := document{}
	if _, main := example.(*talosv1alpha1.Config); main {
		doc = g.oneOf(
			document{"machine": g.value(reflect.TypeFor[talosv1alpha1.MachineConfig]())},
			// Users still write it.
			document{"machine": document{"network": g.value(reflect.TypeFor[talosv1alpha1.NetworkConfig]())}},
			document{"cluster": g.value(reflect.TypeFor[talosv1alpha1.ClusterConfig]())},
		).(document)
	} else {
		text, err := yaml.Marshal(example)
		err = cmp.Or(err, yaml.Unmarshal(text, &doc))
		require.NoError(t, err)

		if g.IntN(2) == 0 {
			maps.DeleteFunc(doc, func(key string, _ any) bool { return key != "name" })
		}
		g.addFields(doc, reflect.TypeOf(example).Elem())
		doc["apiVersion"] = example.APIVersion()
		doc["kind"] = example.Kind()
	}
	text, err := json.Marshal(doc)
	require.NoError(t, err)
	return string(text)
}

// FuzzRenderPatches checks that no patch of any kind causes a panic or an error with secrets.
//
// Req: I-09, T-15
//
//test:extended
func FuzzRenderPatches(f *testing.F) {
	kinds := examples(f)
	// The main document has as many fields as all others.
	kinds = append(kinds, slices.Repeat([]config.Document{&talosv1alpha1.Config{}}, len(kinds))...)
	bundle := newBundle(f)
	for i := range kinds {
		f.Add(uint8(i), uint64(i), "x")
	}

	f.Fuzz(func(t *testing.T, kind uint8, seed uint64, text string) {
		g := patchGenerator{Rand: rand.New(rand.NewPCG(seed, uint64(kind))), text: text}
		// Patches of the same kind are merged. Use only those that admission accepts.
		var patches []v1alpha1.ConfigPatch
		for range 1 + g.IntN(3) {
			if patch := g.patch(t, kinds[int(kind)%len(kinds)]); ValidatePatch([]byte(patch)) == nil {
				patches = append(patches, v1alpha1.ConfigPatch{Inline: patch})
			}
		}

		if len(patches) == 0 {
			return
		}
		t.Logf("patches: %v", patches)
		in := newInput(bundle, func(c *v1alpha1.TalosClusterSpec, m *v1alpha1.TalosMachineSpec) {
			c.ConfigPatches = patches
			c.VersionContract = contracts[g.IntN(len(contracts))]
			c.Upgrade.TalosVersion = "v1.14.1"
			m.Role = g.oneOf(v1alpha1.RoleWorker, v1alpha1.RoleControlPlane).(v1alpha1.MachineRole)
		})
		out, err := Render(in)
		if err == nil {
			// Otherwise the machine would look drifted.
			normal, _, normalErr := Normalize(out)
			require.NoError(t, normalErr)
			require.Equal(t, string(out), string(normal))
			Summarize(out)
			_, err = Redacted(in)
		}

		if err != nil {
			checkNoLeak(t, bundle, err.Error())
		}
	})
}
