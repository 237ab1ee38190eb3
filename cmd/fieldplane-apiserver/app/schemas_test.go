package app

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/kube-openapi/pkg/validation/strfmt"
	"k8s.io/kube-openapi/pkg/validation/validate"
)

func jsonSchemaOf(t *testing.T, object *unstructured.Unstructured) *spec.Schema {
	t.Helper()
	kind := object.GroupVersionKind()
	text, err := os.ReadFile(filepath.Join("../../../artifacts/schemas", kind.Group, strings.ToLower(kind.Kind)+"_"+kind.Version+".json"))
	require.NoError(t, err, "add the kind to hack/openapi-schema")
	schema := &spec.Schema{}
	require.NoError(t, json.Unmarshal(text, schema))
	return schema
}

// visitObjects calls visit for each JSON object in a value that has a schema with properties.
func visitObjects(path string, value any, schema *spec.Schema, visit func(path string, fields map[string]any, schema *spec.Schema)) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			visitObjects(path, item, schema.Items.Schema, visit)
		}
	case map[string]any:
		visit(path, value, schema)
		for key, property := range schema.Properties {
			visitObjects(path+"."+key, value[key], &property, visit)
		}
	}
}

// Req: A-14
//
//test:extended
func TestSchemasAcceptAllThatTheServerAccepts(t *testing.T) {
	s := startServer(t)
	manifests := s.createExamples(t)
	for _, collection := range s.offered(t, "create") {
		for _, stored := range s.list(t, collection) {
			assert.NoError(t, validate.AgainstSchema(jsonSchemaOf(t, &stored), stored.Object, strfmt.Default), stored.GetName())
		}
	}

	// Each field gets each of these values. If the schema refuses it, the server must refuse it too.
	values := []any{nil, "", "0", "+1.5s", ".5m1s", strings.Repeat("x", 300), 0, -1, 1 << 20, 0.5, true, []any{}, map[string]any{}}
	refusals := []int{http.StatusBadRequest, http.StatusUnprocessableEntity}
	visited := map[string]bool{}
	for _, manifest := range manifests {
		target := collectionOf(manifest) + "?dryRun=All&fieldValidation=Strict"
		code, answer := s.send(t, http.MethodPost, target, runtime.ContentTypeJSON, encode(manifest.Object))
		require.Equal(t, http.StatusConflict, code, "a valid object that exists: %s", answer)
		schema := jsonSchemaOf(t, manifest)
		visitObjects(manifest.GetKind(), manifest.Object, schema, func(path string, fields map[string]any, of *spec.Schema) {
			if visited[path] || path == manifest.GetKind() {
				return
			}
			visited[path] = true
			compare := func(change string) {
				if validate.AgainstSchema(of, decode(string(encode(fields))), strfmt.Default) != nil {
					code, answer := s.send(t, http.MethodPost, target, runtime.ContentTypeJSON, encode(manifest.Object))
					assert.Contains(t, refusals, code, "%s.%s: %.200s", path, change, answer)
				}
			}
			for key, property := range of.Properties {
				original, present := fields[key]
				for _, value := range values {
					// Unlike kubeconform, this validator does not find null in an enum.
					if value == nil && slices.Contains(property.Enum, nil) {
						continue
					}
					fields[key] = value
					compare(fmt.Sprintf("%s=%#v", key, value))
				}
				delete(fields, key)
				compare(key + " is absent")
				if present {
					fields[key] = original
				}
			}
		})
	}
	assert.Greater(t, len(visited), 40)
}
