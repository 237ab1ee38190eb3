package shape

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/strategicpatch"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func items(count int, format string) string {
	all := make([]string, count)
	for i := range all {
		all[i] = strings.ReplaceAll(format, "§", fmt.Sprint(i))
	}
	return strings.Join(all, ",")
}

// protobufOf returns devices in one envelope. A decoder merges them.
func protobufOf(t *testing.T, texts ...string) []byte {
	envelope := runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: "IOModule"}}
	for _, text := range texts {
		var module v1alpha1.IOModule
		require.NoError(t, json.Unmarshal([]byte(text), &module))
		encoded, err := module.Marshal()
		require.NoError(t, err)
		envelope.Raw = append(envelope.Raw, encoded...)
	}
	encoded, err := envelope.Marshal()
	require.NoError(t, err)
	return append([]byte("k8s\x00"), encoded...)
}

func check(t *testing.T, want string, err error, what string) {
	t.Helper()
	if want == "" {
		assert.NoError(t, err, "%.100s", what)
	} else {
		assert.ErrorContains(t, err, want, "%.100s", what)
	}
}

// Req: I-12
func TestAllEncodingsHaveTheSameLimits(t *testing.T) {
	scheme := runtime.NewScheme()
	require.NoError(t, v1alpha1.AddToScheme(scheme))
	channels := func(count int, channel string) string {
		return `{"spec": {"channels": [` + items(count, channel) + `]}}`
	}
	texts := func(count int) string { return `{"texts": {` + items(count, `"§": ""`) + `}}` }
	fields := func(set string) string { return `{"metadata": {"managedFields": [{"fieldsV1": ` + set + `}]}}` }
	for body, want := range map[string]string{
		channels(maxItems, "{}"):       "",
		channels(maxItems+1, "{}"):     `4096 items in "channels"`,
		channels(1, texts(maxItems+1)): `4096 items in "texts"`,
		channels(50, texts(maxItems)):  "200000 values",
		`{"metadata": {"ownerReferences": [` + items(maxMetadataItems, "{}") + `]}}`:                             "",
		`{"metadata": {"ownerReferences": [` + items(maxMetadataItems+1, "{}") + `]}}`:                           "32 items",
		fields(strings.Repeat(`{"f:a": `, 30) + "{}" + strings.Repeat("}", 30)):                                  "24 levels",
		fields(`{"` + strings.Repeat("a", 1000) + `": {` + items(100, `"§": {`+items(400, `"§": 1`)+`}`) + `}}`): "long names",
	} {
		_, err := ReadJSON([]byte(body))
		check(t, want, err, "JSON "+body)
		_, err = ReadYAML([]byte(body))
		check(t, want, err, "YAML "+body)
		check(t, want, CheckProtobuf(protobufOf(t, body), scheme), "protobuf "+body)
	}

	half := channels(maxItems/2+1, "{}")
	check(t, "4096 items", CheckProtobuf(protobufOf(t, half, half), scheme), "a list in two parts")
	check(t, "unknown kind", CheckProtobuf(bytes.Replace(protobufOf(t, "{}"), []byte("IOM"), []byte("ABC"), 1), scheme), "no kind")
	_, err := ReadJSON([]byte(`{"a": [` + items(maxItems+1, "1") + `], "a": null}`))
	check(t, "4096 items", err, "a repeated key")
	_, err = ReadJSON([]byte(`[{"texts": {` + items(1000, `"§": {}`) + `}, "name": "` + strings.Repeat("a", 1<<20) + `"}]`))
	check(t, "long names", err, "a long name of an item")
}

// Req: I-12
func TestAliasesCountAsTheirValues(t *testing.T) {
	for body, want := range map[string]string{
		"a: &a {b: c}\nd: *a": "",
		"a: &a [*a]":          "24 levels",
		"a: &a " + strings.Repeat("a", 1<<20) + "\nb: [*a, *a, *a]":        "aliases",
		"a: &a [" + items(1000, "1") + "]\nb: [" + items(1000, "*a") + "]": "200000 values",
	} {
		_, err := ReadYAML([]byte(body))
		check(t, want, err, body)
	}
}

// Req: I-12
func TestJSONPatchCannotBuildWhatIsRefused(t *testing.T) {
	for operations, want := range map[string]string{
		items(1000, `{"op": "add", "path": "/spec/channels/-", "value": {}}`):                "",
		items(100, `{"op": "move", "from": "/spec/channels/0", "path": "/spec/channels/-"}`): "",
		`{"op": "copy", "from": "/metadata/labels", "path": "/metadata/annotations"}`:        "",
		`{"op": "replace", "path": "/metadata/managedFields", "value": [{}]}`:                "",
		`1, {"op": "move"}`: "over metadata",
		items(33, `{"op": "add", "path": "/metadata/managedFields/-", "value": {}}`):            "32 items",
		`{"op": "add", "path": "/metadata/ownerReferences", "value": [` + items(33, "1") + `]}`: "32 items",
		`{"op": "move", "from": "/a", "path": "/metadata/managedFields"}`:                       "over metadata",
		`{"op": "copy", "from": "/a", "path": "/metadata"}`:                                     "over metadata",
		`{"op": "add", "path": "` + strings.Repeat("/a", 25) + `", "value": 1}`:                 "24 levels",
		items(25, `{"op": "move", "from": "/a", "path": "/b/a"}`):                               "24 levels",
	} {
		check(t, want, CheckJSONPatch([]byte("["+operations+"]")), operations)
	}
}

// Req: I-12
func TestStrategicPatchMergesFewItems(t *testing.T) {
	list := func(key string, count int) string { return `"` + key + `": [` + items(count, `{"name": "a§"}`) + `]` }
	spec := func(members ...string) string { return `{"spec": {` + strings.Join(members, ",") + `}}` }
	for _, tc := range []struct {
		object     any
		body, want string
	}{
		{v1alpha1.ControlModule{}, spec(list("tags", 1024), list("$setElementOrder/tags", 1024)), ""},
		{v1alpha1.ControlModule{}, spec(list("tags", 1251), list("$setElementOrder/tags", 1250)), "2500 items"},
		{v1alpha1.Unit{}, spec(list("interlocks", 2501)), "2500 items"},
		{v1alpha1.Unit{}, `{"status": {` + list("conditions", 2000) + `}, "spec": {` + list("interlocks", 2000) + `}}`, "2500 items"},
		{v1alpha1.IOModule{}, spec(list("channels", 4096)), ""},
		{v1alpha1.IOModule{}, spec(list("$setElementOrder/channels", 2)), "replaces this field"},
		{v1alpha1.Unit{}, spec(list("$deleteFromPrimitiveList/safeWhen", 1)), "replaces this field"},
		{v1alpha1.Unit{}, spec(`"interlocks": [{"name": {}}, {"name": {}}]`), "use a string"},
		{v1alpha1.Unit{}, spec(`"interlocks": [null]`), "use a string"},
		{v1alpha1.Unit{}, spec(`"interlocks": [{"$patch": "replace"}]`, `"$retainKeys": ["interlocks"]`), ""},
		{v1alpha1.Unit{}, `{"metadata": {"$deleteFromPrimitiveList/finalizers": ["a"], "labels": {"a/b": null}}}`, ""},
		{v1alpha1.Unit{}, `{"metadata": {"$setElementOrder/finalizers": [{}]}}`, "use a string"},
		{v1alpha1.Unit{}, `{"metadata": {"labels": {"a": [{}], "b": {"c": [1]}}, "name": {"a": []}}, "unknown": [{}]}`, ""},
	} {
		content, err := ReadJSON([]byte(tc.body))
		require.NoError(t, err)
		schema, err := strategicpatch.NewPatchMetaFromStruct(tc.object)
		require.NoError(t, err)
		check(t, tc.want, CheckStrategicPatch(content, schema), tc.body)
	}
}
