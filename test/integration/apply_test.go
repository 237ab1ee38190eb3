package integration

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/fieldplane/fieldplane/pkg/validation/manifest"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// A twin is a CustomResourceDefinition with the schema of one of our kinds. Its names differ, so that other tests do not find it.
var (
	toTwin   = strings.NewReplacer(".fieldplane.dev", ".example.com", "\nkind: ", "\nkind: Twin")
	fromTwin = strings.NewReplacer(".example.com", ".fieldplane.dev", "twin", "")
)

// Req: A-13
//
//test:extended
func TestApplyWorksAsForACRD(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/spellings.yaml")
	require.NoError(t, err)
	installTwins(t, string(text))
	first := withSpellings(string(text), 0)
	second := withSpellings(string(text), 1)
	third := withSpellings(string(text), 2)
	const asOther = "apply --server-side --field-manager=other"
	type step struct {
		command, manifests string
		conflicts          bool
	}
	for name, steps := range map[string][]step{
		"client-side first": {
			{command: "apply", manifests: first},
			{command: "apply", manifests: first},
			{command: "apply", manifests: second},
			{command: "apply --server-side", manifests: second},
			{command: asOther, manifests: second},
			{command: asOther, manifests: third, conflicts: true},
		},
		"server-side first": {
			{command: "apply --server-side", manifests: third},
			{command: asOther, manifests: strings.ReplaceAll(third, "false", "true"), conflicts: true},
			{command: asOther + " --force-conflicts", manifests: first},
			{command: "apply", manifests: second},
		},
	} {
		t.Run(name, func(t *testing.T) {
			namespace := env.Namespace(t)
			for i, step := range steps {
				ours := applyAndRead(t, namespace, step.command, step.manifests)
				twins := applyAndRead(t, namespace, step.command, toTwin.Replace(step.manifests))
				require.Equal(t, step.conflicts, ours.failed, "step %d: %s", i, ours.output)
				assert.Equal(t, twins.output, ours.output, "step %d", i)
				require.Len(t, ours.objects, len(manifest.Kinds()))
				for j, object := range ours.objects {
					assert.Equal(t, twins.objects[j].Object["spec"], object.Object["spec"], "step %d, %s", i, object.GetKind())
					// Unlike for a CRD, another spelling is no new generation. So no controller acts on it.
					assert.EqualValues(t, 1, object.GetGeneration(), "step %d, %s", i, object.GetKind())
				}
			}
		})
	}
}

// withSpellings replaces each <MILLISECONDS> by a duration. Each round gives each duration another spelling.
func withSpellings(manifests string, round int) string {
	return regexp.MustCompile(`<\d+>`).ReplaceAllStringFunc(manifests, func(placeholder string) string {
		milliseconds, _ := strconv.Atoi(strings.Trim(placeholder, "<>"))
		d := time.Duration(milliseconds) * time.Millisecond
		spellings := []string{
			fmt.Sprintf("%gs", d.Seconds()), fmt.Sprintf("%dms", milliseconds), fmt.Sprintf("%gm", d.Minutes()),
			d.String(), fmt.Sprintf("0h%.3fs", d.Seconds()),
		}
		round++
		return spellings[round%len(spellings)]
	})
}

type applyResult struct {
	failed bool
	// output has the sorted lines that kubectl has printed, without warnings.
	output  []string
	objects []unstructured.Unstructured
}

func applyAndRead(t *testing.T, namespace, command, manifests string) applyResult {
	t.Helper()
	output, err := env.Kubectl(t, manifests, append(strings.Fields(command), "-n", namespace, "-f", "-")...)
	lines := slices.Sorted(strings.Lines(fromTwin.Replace(output)))
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "Warning:") })
	var list unstructured.UnstructuredList
	require.NoError(t, list.UnmarshalJSON([]byte(env.MustKubectl(t, manifests, "get", "-n", namespace, "-o", "json", "-f", "-"))))
	return applyResult{failed: err != nil, output: lines, objects: list.Items}
}

// installTwins creates a twin for each kind in the manifests.
func installTwins(t *testing.T, manifests string) {
	t.Helper()
	text, err := os.ReadFile("../../generated/openapi/schema.json")
	require.NoError(t, err)
	var document struct{ Definitions map[string]fields }
	require.NoError(t, json.Unmarshal(text, &document))
	var twins strings.Builder
	for _, match := range regexp.MustCompile(`apiVersion: (\w+).*\nkind: (\w+)`).FindAllStringSubmatch(manifests, -1) {
		group, kind := match[1], match[2]
		spec := document.Definitions["com.github.fieldplane.fieldplane.apis."+group+".v1alpha1."+kind+"Spec"]
		schema := fields{"type": "object", "properties": fields{"spec": structuralSchema(spec, document.Definitions)}}
		plural := "twin" + strings.ToLower(kind) + "s"
		twins.WriteString(toJSON(fields{
			"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
			"metadata": fields{"name": plural + "." + group + ".example.com"},
			"spec": fields{
				"group": group + ".example.com", "scope": "Namespaced", "names": fields{"kind": "Twin" + kind, "plural": plural},
				"versions": []fields{{"name": "v1alpha1", "served": true, "storage": true, "schema": fields{"openAPIV3Schema": schema}}},
			},
		}))
	}
	env.MustKubectl(t, twins.String(), "apply", "--server-side", "-f", "-")
	harness.Within(time.Minute).NoError(t, func() error {
		_, err := env.Kubectl(t, toTwin.Replace(manifests), "get", "--ignore-not-found", "-f", "-")
		return err
	})
}

// structuralSchema returns a schema as a CustomResourceDefinition accepts it: without references, patch strategies and invalid defaults.
func structuralSchema(schema fields, definitions map[string]fields) fields {
	result := fields{}
	if reference, ok := schema["$ref"].(string); ok {
		result = structuralSchema(definitions[path.Base(reference)], definitions)
	}
	for key, value := range schema {
		switch key {
		case "$ref", "description", "x-kubernetes-patch-merge-key", "x-kubernetes-patch-strategy":
		case "default":
			// The generator also gives required fields their zero value as a default.
			if _, isText := value.(string); !isText && result["required"] == nil {
				result[key] = value
			}
		case "properties":
			properties := fields{}
			for name, property := range value.(fields) {
				properties[name] = structuralSchema(property.(fields), definitions)
			}
			result[key] = properties
		case "items", "additionalProperties":
			result[key] = structuralSchema(value.(fields), definitions)
		default:
			result[key] = value
		}
	}
	return result
}
