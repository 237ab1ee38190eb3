package app

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/cli/validate"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/validation/manifest"
)

// Req: A-14
//
//test:extended
func TestValidateAgreesWithTheServer(t *testing.T) {
	s := startServer(t, "--allow-loopback-machines")
	objects := exampleObjects(t)
	kinds := sets.New[string]()
	for _, r := range s.routes(t) {
		if o := (subject{route: r, name: "4c4c4544-0000-4000-8000-000000000001"}); o.creates() && !kinds.Has(r.object.Kind) {
			kinds.Insert(r.object.Kind)
			objects = append(objects, o.manifest(r.object))
		}
	}
	require.Equal(t, manifest.Kinds(), sets.List(kinds))

	random := rand.New(rand.NewPCG(1, 2))
	results := sets.New[bool]()
	for i := range testkit.Cases(400, 5000) {
		object := decode(string(encode(objects[i%len(objects)])))
		object["metadata"].(map[string]any)["labels"] = map[string]any{"a": "b"}
		mutate(random, object)
		body := encode(object)
		path := fmt.Sprintf("/apis/%s/namespaces/default/%ss", object["apiVersion"], strings.ToLower(object["kind"].(string)))
		code, answer := s.send(t, http.MethodPost, path+"?dryRun=All&fieldValidation=Strict", runtime.ContentTypeJSON, body)

		var out bytes.Buffer
		streams := genericiooptions.IOStreams{In: bytes.NewReader(body), Out: &out, ErrOut: &out}
		cmd := validate.NewCommand(connection.Environment{Terminal: terminal.New(streams)})
		cmd.SilenceUsage = true
		cmd.SetErr(&out)
		cmd.SetArgs([]string{"-f", "-", "--allow-warnings"})
		accepted := cmd.Execute() == nil
		results.Insert(accepted)
		assert.Equal(t, code == http.StatusCreated, accepted, "%.600s\nserver: %.600s\nvalidate: %.600s", body, answer, &out)
	}
	assert.Len(t, results, 2, "some objects must be valid, and some not")
}

// exampleObjects returns the shipped objects of fieldplane without their namespaces.
func exampleObjects(t *testing.T) []map[string]any {
	names, err := filepath.Glob("../../../artifacts/examples/*.yaml")
	require.NoError(t, err)
	var objects []map[string]any
	for _, name := range append(names, "../../../artifacts/station/station.yaml", "../../../artifacts/profiles/schneider-atv320.yaml") {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		for document := range strings.SplitSeq(string(text), "\n---\n") {
			var object map[string]any
			require.NoError(t, yaml.Unmarshal([]byte(document), &object))
			if strings.Contains(fmt.Sprint(object["apiVersion"]), "fieldplane") {
				delete(object["metadata"].(map[string]any), "namespace")
				objects = append(objects, object)
			}
		}
	}
	return objects
}

// mutate makes one random change in the metadata or the spec.
func mutate(random *rand.Rand, object map[string]any) {
	var changes []func()
	values := []any{nil, "", "a", "A b", "1s", "0", "holding:7", "169.254.0.0/30", 0, -1, 1.5, 1 << 40, true, []any{}, map[string]any{}}
	other := values[random.IntN(len(values))]
	var visit func(value any, set func(any))
	visit = func(value any, set func(any)) {
		changes = append(changes, func() { set(other) })
		switch value := value.(type) {
		case string:
			changes = append(changes, func() { set(value + "1") }, func() { set(strings.Repeat(value, 100)) })
		case []any:
			changes = append(changes, func() { set(slices.Repeat(value, 2)) })
			for i, item := range value {
				visit(item, func(to any) { value[i] = to })
			}
		case map[string]any:
			changes = append(changes, func() { value["description"] = other })
			for _, name := range slices.Sorted(maps.Keys(value)) {
				changes = append(changes, func() { delete(value, name) })
				visit(value[name], func(to any) { value[name] = to })
			}
		}
	}
	for _, name := range []string{"metadata", "spec"} {
		visit(object[name], func(to any) { object[name] = to })
	}
	changes[random.IntN(len(changes))]()
}
