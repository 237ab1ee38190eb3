package app

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// currentVersion stands for the resourceVersion of the stored object.
const currentVersion = "CURRENT_VERSION"

// textRoutes returns all ways to write JSON or YAML, also the subresources of Alarms.
func (s *testServer) textRoutes(t testing.TB) []route {
	return slices.DeleteFunc(s.allRoutes(t), func(r route) bool { return r.media == runtime.ContentTypeProtobuf })
}

// subjectFor is like newSubject, but an Alarm does not exist, because only the server creates one. The decoder runs before its lookup.
func (s *testServer) subjectFor(t testing.TB, r route) subject {
	if r.resource == "alarms" {
		return subject{s, r, apiserver.NewScheme(), "a"}
	}
	return s.newSubject(t, apiserver.NewScheme(), r)
}

// try sends a body by the route as a dry run, and returns the status and the message of a refusal.
func (o subject) try(t testing.TB, query string, body []byte) (int, string) {
	t.Helper()
	path := strings.TrimSuffix(o.path()+"/"+o.subresource, "/")
	if o.creates() {
		path = o.collection()
	}
	path += "?dryRun=All&fieldManager=a" + query
	if o.media == applyPatch {
		path += "&force=true"
	}
	var version string
	if bytes.Contains(body, []byte(currentVersion)) {
		version = o.stored(t).GetResourceVersion()
	}
	code, answer := o.send(t, o.method, path, o.media, bytes.ReplaceAll(body, []byte(currentVersion), []byte(version)))
	if code < http.StatusBadRequest {
		return code, ""
	}
	if code == http.StatusConflict && version != "" && version != o.stored(t).GetResourceVersion() {
		return o.try(t, query, body) // A controller has written the status.
	}
	var status metav1.Status
	require.NoError(t, json.Unmarshal(answer, &status), "%s", answer)
	return code, status.Message
}

// textWith returns a body that writes a part with one member.
func (o subject) textWith(part map[string]any) []byte {
	manifest := o.manifest(o.body)
	if o.method != http.MethodPost {
		manifest["metadata"].(map[string]any)["resourceVersion"] = currentVersion
	}
	whole := overlay(manifest, part)
	switch o.media {
	case jsonPatch:
		name := slices.Collect(maps.Keys(part))[0]
		return encode([]any{map[string]any{"op": "add", "path": "/" + name, "value": whole[name]}})
	case mergePatch, strategicPatch:
		return encode(part)
	case runtime.ContentTypeJSON:
		return encode(whole)
	}
	return append([]byte("# YAML\n"), bytes.ReplaceAll(encode(whole), []byte(`":`), []byte(`": `))...)
}

// partsWithUnknownField returns a part for each struct that a type contains. It has the field "bogus" in that struct.
func partsWithUnknownField(of reflect.Type) (parts []any) {
	switch {
	case of.Kind() == reflect.Pointer:
		return partsWithUnknownField(of.Elem())
	case of.Kind() == reflect.Slice:
		for _, item := range partsWithUnknownField(of.Elem()) {
			parts = append(parts, []any{item})
		}
	case of.Kind() == reflect.Struct && !reflect.PointerTo(of).Implements(reflect.TypeFor[json.Unmarshaler]()):
		parts = append(parts, map[string]any{"bogus": "x"})
		fields := jsonFields(of)
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			for _, member := range partsWithUnknownField(fields[name]) {
				parts = append(parts, map[string]any{name: member})
			}
		}
	}
	return parts
}

// Req: A-01
//
//test:extended
func TestNoRouteDropsAField(t *testing.T) {
	server := startServer(t)
	const unknown = `unknown field "bogus"`
	for _, r := range server.textRoutes(t) {
		t.Run(r.String(), func(t *testing.T) {
			o := server.subjectFor(t, r)
			strictByDefault := r.subresource != "status"
			withUnknown := o.textWith(map[string]any{"bogus": "x"})
			labelled := o.textWith(decode(`{"metadata": {"labels": {"twice": "x"}}}`))
			withDuplicate := bytes.Replace(labelled, []byte(`"twice":`), []byte(`"twice": "y", "twice":`), 1)
			if r.media == jsonPatch {
				withDuplicate = bytes.Replace(labelled, []byte(`"op":`), []byte(`"op": "twice", "op":`), 1)
			}
			for query, strict := range map[string]bool{
				"":                        strictByDefault,
				"&fieldValidation=":       strictByDefault,
				"&fieldValidation=Strict": true,
				"&fieldValidation=Warn":   false,
				"&fieldValidation=Ignore": false,
			} {
				// The other rules of a route may refuse its sample, so compare with the response to a body without the mistake.
				want, _ := o.try(t, query, labelled)
				code, message := o.try(t, query, withDuplicate)
				if strict {
					assert.Regexp(t, "duplicate field|already set", message, query)
				} else {
					assert.Equal(t, want, code, "%s: %s", query, message)
				}

				code, message = o.try(t, query, withUnknown)
				switch {
				case r.media == applyPatch:
					assert.Contains(t, message, "bogus", "an apply never drops a field: %s", query)
				case strict:
					assert.Contains(t, message, unknown, query)
				default:
					assert.Equal(t, want, code, "%s: %s", query, message)
				}
			}
			if !strictByDefault {
				return
			}
			parts := partsWithUnknownField(o.scheme.AllKnownTypes()[r.body])
			for i := 0; i < len(parts); i += testkit.Cases(7, 1) {
				code, message := o.try(t, "", o.textWith(parts[i].(map[string]any)))
				assert.Contains(t, []int{http.StatusBadRequest, http.StatusUnprocessableEntity}, code, parts[i])
				assert.Regexp(t, `unknown field "[^"]*bogus"`, message, parts[i])
			}
		})
	}
}

// Req: A-01, P-16
func TestOnlyStopsTolerateUnknownFields(t *testing.T) {
	server := startServer(t)
	routes := server.textRoutes(t)
	o := server.subjectFor(t, routes[slices.IndexFunc(routes, func(r route) bool { return r.subresource == "command" })])
	// kubectl create --raw names no media type.
	for _, o.media = range []string{"", runtime.ContentTypeJSON + "; charset=utf-8", runtime.ContentTypeYAML} {
		for _, command := range []physical.UnitCommandName{"START", "RESTART", "RESET", "CLEAR", "HOLD", "STOP", "ABORT"} {
			wantCode, wantMessage := o.try(t, "", fmt.Appendf(nil, `{"spec": {"command": %q}}`, command))
			require.NotEqual(t, http.StatusBadRequest, wantCode, wantMessage)
			for _, format := range []string{
				`{"spec": {"command": %q, "parameter": [{"name": "litres", "value": "5"}]}}`,
				`{"spec": {"command": %q}, "reason": "a"}`,
				`{"spec": {"command": %q, "reason": "a", "reason": "b"}}`,
				`{"spec": {"command": "HOLD", "command": %q}}`,
				`{"spec": {"command": %q, "Command": "HOLD"}}`,
			} {
				body := fmt.Appendf(nil, format, command)
				code, message := o.try(t, "", body)
				if command.Stops() {
					assert.Equal(t, wantCode, code, "%s: %s", body, message)
					code, _ = o.try(t, "&fieldValidation=Strict", body)
				}
				assert.Equal(t, http.StatusBadRequest, code, "%s", body)
			}
		}
	}
	o.media = runtime.ContentTypeJSON
	_, message := o.try(t, "", []byte(`{"spec": {"command": "START", "parameter": []}}`))
	assert.Equal(t, `unknown field "spec.parameter". Did you mean "parameters"?`, message)
	_, message = o.try(t, "", []byte(`{"spec": {"command": "HOLD"}, "spec": {"reason": "the decoder merges both"}}`))
	assert.NotContains(t, message, "duplicate field")
}

// The bodies are those of the garbage collector and the namespace controller of Kubernetes, and of Helm and kubectl. Older versions send
// a creationTimestamp of null.
//
// Req: A-01
func TestPatchesAndDeletionsOfToolsStillWork(t *testing.T) {
	server := startServer(t)
	const (
		owner     = `{"apiVersion": "v1", "kind": "ConfigMap", "name": "a", "uid": "a", "blockOwnerDeletion": false}`
		dropOwner = `{"metadata": {"ownerReferences": [{"$patch": "delete", "uid": "a"}],
			"$deleteFromPrimitiveList/finalizers": ["a.io/a"]}}`
		ownedByOne = `{"metadata": {"creationTimestamp": null, "ownerReferences": [` + owner + `]}}`
	)
	for _, r := range server.routes(t) {
		if r.subresource != "" || r.media != mergePatch {
			continue
		}
		o := server.subjectFor(t, r)
		for _, patch := range []struct{ media, body string }{
			{strategicPatch, dropOwner}, // The object has no owner.
			{strategicPatch, ownedByOne},
			{mergePatch, ownedByOne},
			{strategicPatch, `{"metadata": {"$setElementOrder/finalizers": ["a.io/a"], "finalizers": ["a.io/a"]}}`},
			{strategicPatch, dropOwner},
			{mergePatch, `{"metadata": {"finalizers": null, "ownerReferences": null}}`},
			{mergePatch, `{"spec": {"mistakeOfTheLastRelease": null}}`},
			{strategicPatch, `{"spec": {"mistakeOfTheLastRelease": null}}`},
		} {
			code, answer := server.send(t, http.MethodPatch, o.path(), patch.media, []byte(patch.body))
			assert.Equal(t, http.StatusOK, code, "%s, %s: %s", r.resource, patch.body, answer)
		}
		const options = `{"kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": "Background", "optionOfALaterVersion": true}`
		for _, path := range []string{o.path(), o.collection()} {
			code, answer := server.send(t, http.MethodDelete, path, runtime.ContentTypeJSON, []byte(options))
			assert.Equal(t, http.StatusOK, code, "%s: %s", path, answer)
		}
	}
}
