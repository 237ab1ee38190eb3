package app

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/apiserver"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/pkg/validation/shape"
)

const (
	jsonPatch      = string(types.JSONPatchType)
	mergePatch     = string(types.MergePatchType)
	strategicPatch = string(types.StrategicMergePatchType)
	applyPatch     = string(types.ApplyYAMLPatchType)
)

// sample is a valid spec of a kind, and the limit of its objects without status and managedFields. NAME is the object's name.
type sample struct {
	spec   string
	maxKiB int
}

func samples() map[string]sample {
	return map[string]sample{
		"controllers":    {`{"nodeName": "a"}`, 128},
		"controlmodules": {`{"unitRef": {"name": "a"}}`, 512},
		"deviceprofiles": {`{"protocol": "modbus", "channels": [{"name": "a", "address": "holding:0", "dataType": "int16"}]}`, 512},
		"devicescans":    {`{"cidrs": ["192.0.2.0/30"], "protocols": [{"protocol": "modbus"}]}`, 128},
		"iomodules":      {`{"protocol": "modbus", "modbus": {"endpoint": "tcp://192.0.2.1:502"}}`, 512},
		"units":          {`{}`, 128},
		"talosclusters": {`{"controlPlaneEndpoint": "https://192.0.2.1:6443", "secretsRef": {"name": "a"}, "versionContract": "v1.13",
			"kubernetesVersion": "v1.36.0"}`, 640},
		"talosmachines": {`{"clusterRef": {"name": "a"}, "identity": {"uuid": "NAME"}}`, 640},
	}
}

// route is a way to write a resource or subresource.
type route struct {
	// object is the kind of the resource, and body the kind that the route takes.
	object, body          schema.GroupVersionKind
	resource, subresource string
	method, media         string
}

func (r route) String() string {
	return r.method + " " + r.resource + "/" + r.subresource + " " + r.media
}

func (r route) collection() string {
	return "/apis/" + r.object.GroupVersion().String() + "/namespaces/site/" + r.resource
}

// routes returns allRoutes without those of Alarms. Users cannot write an Alarm, and the requests to its subresources have no part of
// variable shape.
func (s *testServer) routes(t testing.TB) []route {
	return slices.DeleteFunc(s.allRoutes(t), func(r route) bool { return r.resource == "alarms" })
}

// allRoutes returns all ways to write that discovery shows.
func (s *testServer) allRoutes(t testing.TB) []route {
	encodings := []string{runtime.ContentTypeJSON, runtime.ContentTypeYAML, runtime.ContentTypeProtobuf}
	media := map[string][]string{"create": encodings, "update": encodings, "patch": {jsonPatch, mergePatch, strategicPatch, applyPatch}}
	methods := map[string]string{"create": http.MethodPost, "update": http.MethodPut, "patch": http.MethodPatch}
	var routes []route
	for _, name := range apiserver.APIServiceNames() {
		version, group, _ := strings.Cut(name, ".")
		served := schema.GroupVersion{Group: group, Version: version}
		var list metav1.APIResourceList
		_, answer := s.send(t, http.MethodGet, "/apis/"+served.String(), "", nil)
		require.NoError(t, json.Unmarshal(answer, &list))
		require.NotEmpty(t, list.APIResources, "%s", answer)
		kinds := map[string]schema.GroupVersionKind{}
		// A resource comes before its subresources.
		for _, entry := range list.APIResources {
			kinds[entry.Name] = served.WithKind(entry.Kind)
			resource, subresource, _ := strings.Cut(entry.Name, "/")
			for _, verb := range entry.Verbs {
				for _, media := range media[verb] {
					routes = append(routes, route{kinds[resource], kinds[entry.Name], resource, subresource, methods[verb], media})
				}
			}
		}
	}
	return routes
}

// subject is one object on which a test tries requests.
type subject struct {
	*testServer
	route
	scheme *runtime.Scheme
	name   string
}

// newSubject creates an object, unless the route does that.
func (s *testServer) newSubject(t testing.TB, scheme *runtime.Scheme, r route) subject {
	o := subject{s, r, scheme, string(uuid.NewUUID())}
	require.Contains(t, samples(), r.resource, "add a sample for the new kind")
	if !o.creates() {
		code, answer := s.send(t, http.MethodPost, r.collection(), runtime.ContentTypeJSON, encode(o.manifest(r.object)))
		require.Equal(t, http.StatusCreated, code, "%s", answer)
	}
	return o
}

func (o subject) creates() bool { return o.method == http.MethodPost && o.subresource == "" }

func (o subject) path() string { return o.collection() + "/" + o.name }

func (o subject) manifest(kind schema.GroupVersionKind) map[string]any {
	manifest := map[string]any{"apiVersion": kind.GroupVersion().String(), "kind": kind.Kind, "metadata": map[string]any{"name": o.name}}
	if kind == o.object {
		manifest["spec"] = decode(strings.ReplaceAll(samples()[o.resource].spec, "NAME", o.name))
	}
	return manifest
}

// stored returns the object, or nil if it does not exist.
func (o subject) stored(t testing.TB) metav1.Object {
	code, answer := o.send(t, http.MethodGet, o.path(), "", nil)
	if code == http.StatusNotFound {
		return nil
	}
	object, err := o.scheme.New(o.object)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(answer, object))
	return object.(metav1.Object)
}

// bodyWith returns the body that writes a part of the object. It is nil if the part has no form in the media type.
func (o subject) bodyWith(t testing.TB, g generator, part map[string]any) []byte {
	manifest := o.manifest(o.body)
	if o.method == http.MethodPut {
		manifest["metadata"].(map[string]any)["resourceVersion"] = o.stored(t).GetResourceVersion()
	}
	whole := encode(overlay(manifest, part))
	switch o.media {
	case jsonPatch:
		return []byte(g.jsonPatch(part))
	case mergePatch, strategicPatch:
		return encode(part)
	case runtime.ContentTypeYAML, applyPatch:
		return pick(g, whole, []byte(g.yaml(whole)))
	case runtime.ContentTypeProtobuf:
		object, err := o.scheme.New(o.body)
		require.NoError(t, err)
		if json.Unmarshal(whole, object) != nil {
			return nil
		}
		encoded, err := runtime.Encode(protobuf.NewSerializer(o.scheme, o.scheme), object)
		require.NoError(t, err)
		return encoded
	}
	return whole
}

// write sends a body by the route, and checks its cost and the stored object.
func (o subject) write(t testing.TB, query string, body []byte) (code int, answer []byte) {
	t.Helper()
	path := strings.TrimSuffix(o.path()+"/"+o.subresource, "/")
	if o.creates() {
		path = o.collection()
	}
	what := fmt.Sprintf("%s with %d bytes: %.400s", o.route, len(body), body)
	testkit.AtMost(t, testkit.Cost{AllocatedMiB: 1024, CPU: 20 * time.Second}, what, func() {
		code, answer = o.send(t, o.method, path+"?"+query, o.media, body)
	})
	assert.NotEqual(t, http.StatusGatewayTimeout, code, what)
	assert.False(t, strings.Contains(string(answer), "panic"), "%s: %.400s", what, answer)
	if object := o.stored(t); object != nil {
		o.checkSize(t, object, what)
	}
	return code, answer
}

func (o subject) checkSize(t testing.TB, object metav1.Object, what string) {
	size := object.(interface{ Size() int }).Size
	assert.LessOrEqual(t, len(object.GetManagedFields())+len(object.GetFinalizers())+len(object.GetOwnerReferences()), 64, what)
	_, err := shape.ReadJSON(encode(object))
	assert.NoError(t, err, "users cannot send the object again after %s", what)
	withStatus := size()
	if status := reflect.ValueOf(object).Elem().FieldByName("Status"); status.IsValid() {
		status.SetZero()
	}
	assert.LessOrEqual(t, withStatus-size(), 257<<10, "the status after %s", what)
	assert.LessOrEqual(t, size(), 1250<<10, "no room for the status after %s", what)
	object.SetManagedFields(nil)
	// The server adds a few fields after its check.
	assert.LessOrEqual(t, size(), samples()[o.resource].maxKiB<<10+100, "the size after %s", what)
}

// Req: I-12
//
//test:extended
func FuzzRequests(f *testing.F) {
	server := startServer(f)
	scheme := apiserver.NewScheme()
	routes := server.routes(f)
	// A resource or subresource has 3, 4 or 7 routes in a row, so each fifth route still meets all media types.
	for i := 0; i < len(routes); i += testkit.Cases(5, 1) {
		f.Add(uint16(i), uint64(i), uint8(12))
	}
	f.Fuzz(func(t *testing.T, index uint16, seed uint64, scale uint8) {
		g := generator{rand.New(rand.NewPCG(seed, uint64(index))), int(scale % 22)}
		o := server.newSubject(t, scheme, routes[int(index)%len(routes)])
		defer o.send(t, http.MethodDelete, o.path(), "", nil)
		// The second request meets what the first one has stored.
		for i := range 2 {
			part := decode(g.object(scheme.AllKnownTypes()[o.body]))
			query := pick(g, "", "", "&dryRun=All", "&fieldValidation=Strict", "&fieldValidation=Ignore")
			if body := o.bodyWith(t, g, part); len(body) <= 3<<20 {
				o.write(t, fmt.Sprint("fieldManager=m", i, query), body)
			}
		}
	})
}

func items(count int, format string) string {
	all := make([]string, count)
	for i := range all {
		all[i] = strings.ReplaceAll(format, "§", fmt.Sprint(i))
	}
	return strings.Join(all, ",")
}

// Req: I-12
//
//test:extended
func TestLimitsHoldOnEveryRoute(t *testing.T) { sendLargestRequests(t) }

// Req: I-12
func BenchmarkCostLargestRequests(b *testing.B) {
	// Go prints all output of a benchmark, and the server logs each record.
	klog.SetLogger(logr.Discard())
	b.Cleanup(klog.ClearLogger)
	sendLargestRequests(b)
}

func sendLargestRequests(t testing.TB) {
	server := startServer(t)
	scheme := apiserver.NewScheme()
	routes := server.routes(t)
	subjectOf := func(t testing.TB, name string) subject {
		i := slices.IndexFunc(routes, func(r route) bool { return r.String() == name })
		require.NotEqual(t, -1, i, name)
		return server.newSubject(t, scheme, routes[i])
	}

	testkit.Run(t, "the largest module can be written", func(t testing.TB) {
		channel := `{"name": "temperature-§", "address": "holding:§", "dataType": "int16", "access": "ReadWrite", "engineeringUnit": "°C",
			"scaling": {"factor": 0.1, "offset": 1}, "range": {"low": 0, "high": 100}}`
		o := subjectOf(t, "PATCH iomodules/ "+applyPatch)
		manifest := encode(overlay(o.manifest(o.body), decode(`{"spec": {"channels": [`+items(4096, channel)+`]}}`)))
		code, answer := o.write(t, "fieldManager=a", append([]byte("# YAML\n"), manifest...))
		require.Equal(t, http.StatusOK, code, "%.400s", answer)
		o.method = http.MethodPut
		o.media = runtime.ContentTypeJSON
		code, answer = o.write(t, "", answer)
		require.Equal(t, http.StatusOK, code, "with its managedFields: %.400s", answer)
		o.media = runtime.ContentTypeProtobuf
		code, answer = o.write(t, "", o.bodyWith(t, generator{}, decode(string(answer))))
		require.Equal(t, http.StatusOK, code, "%.400s", answer)
	})
	testkit.Run(t, "the longest lists can be reordered", func(t testing.TB) {
		list := func(count int, item string) (forward, backward string) {
			all := strings.Split(items(count, item+"\n"), "\n,")
			forward = strings.Join(all, ",")
			slices.Reverse(all)
			return forward, strings.Join(all, ",")
		}
		channels, reversedChannels := list(testkit.Cases(512, 4096), `{"name": "c§", "address": "holding:§", "dataType": "int16"}`)
		tags, reversedTags := list(1024, `{"name": "t§", "ioModuleRef": {"name": "a"}, "address": "holding:§", "dataType": "int16"}`)
		for resource, specs := range map[string][]string{
			"iomodules":      {`"channels": [` + channels + `]`, `"channels": [` + reversedChannels + `]`},
			"controlmodules": {`"tags": [` + tags + `]`, `"$setElementOrder/tags": [` + reversedTags + `], "tags": [` + reversedTags + `]`},
		} {
			o := subjectOf(t, "PATCH "+resource+"/ "+strategicPatch)
			for _, spec := range specs {
				testkit.AtMost(t, testkit.Cost{AllocatedMiB: 1024, CPU: 5 * time.Second}, resource, func() {
					code, answer := o.send(t, o.method, o.path(), o.media, []byte(`{"spec": {`+spec+`}}`))
					require.Equal(t, http.StatusOK, code, "%.400s", answer)
				})
			}
		}
	})
	testkit.Run(t, "field managers cannot add up", func(t testing.TB) {
		for _, resource := range []string{"controllers/", "controllers/status"} {
			o := subjectOf(t, "PATCH "+resource+" "+applyPatch)
			manifest := encode(overlay(o.manifest(o.body), decode(`{"status": {"observedGeneration": 1}}`)))
			for i := range 17 {
				code, answer := o.write(t, fmt.Sprint("fieldManager=m", i), manifest)
				assert.Equal(t, i < 16, code == http.StatusOK, "%s, manager %d: %.400s", resource, i, answer)
			}
		}
	})
	condition := `{"type": "A§", "status": "True", "reason": "A", "lastTransitionTime": "2026-01-01T00:00:00Z", "message": "` +
		strings.Repeat("a", 10_000) + `"}`
	for _, tc := range []struct{ route, query, body, want string }{
		{"PATCH units/ " + mergePatch, "dryRun=All", `{"spec": {"publish": {"queueSize": "1e-2000000000"}}}`, "queueSize"},
		{"PATCH units/ " + applyPatch, "", "a: &a " + strings.Repeat("a", 1<<20) + "\nb: [" + items(4000, "*a") + "]", "aliases"},
		{"PATCH iomodules/ " + strategicPatch, "", `{"spec": {"channels": [` + items(100_000, `{"name": "§"}`) + `]}}`, "4096 items"},
		{"PATCH units/ " + strategicPatch, "", `{"spec": {"interlocks": [` + items(4000, `{"name": "§"}`) + `]}}`, "2500 items"},
		{"PATCH units/status " + strategicPatch, "", `{"spec": {"$setElementOrder/safeWhen": [{}], "safeWhen": [{}]}}`, "replaces"},
		{"PUT units/tags " + runtime.ContentTypeJSON, "", `{"writes": [{"tag": "a/b", "value": 7.5}]}`, "[0].value: must be a string"},
		{
			"PATCH units/ " + jsonPatch, "",
			`[{"op": "add", "path": "/a", "value": [1]},` + items(40, `{"op": "copy", "from": "/a", "path": "/a/-"}`) + "]", "levels",
		},
		{
			"PATCH units/ " + jsonPatch, "",
			`[{"op": "add", "path": "/a", "value": [` + items(4000, "{}") + `]},` +
				items(200, `{"op": "copy", "from": "/a", "path": "/b§"}`) + "]",
			"rejected our request",
		},
		{"PATCH units/ " + mergePatch, "", `{"spec": {"nodeSelector": {` + items(4097, `"a§": ""`) + `}}}`, "4097 entries"},
		{"PATCH controllers/status " + mergePatch, "", `{"status": {"conditions": [` + items(40, condition) + `]}}`, "status: Too long"},
		{"PATCH controllers/status " + mergePatch, "", `{"status": {"conditions": [` + items(5000, "{}") + `]}}`, "at most 64 items"},
		{
			"PATCH talosmachines/approval " + mergePatch, "",
			`{"spec": {"nodeLabels": {` + items(4000, `"`+strings.Repeat("a.", 100)+`a/a§": "a"`) + `}}}`, "the limit is 640 KiB",
		},
	} {
		testkit.Run(t, tc.want, func(t testing.TB) {
			code, answer := subjectOf(t, tc.route).write(t, cmp.Or(tc.query, "fieldManager=a"), []byte(tc.body))
			assert.True(t, code >= http.StatusBadRequest && strings.Contains(string(answer), tc.want), "%d %.400s", code, answer)
		})
	}
	testkit.Run(t, "selectors", func(t testing.TB) {
		code, _ := server.send(t, http.MethodGet, routes[0].collection()+"?labelSelector="+items(2000, "!a§"), "", nil)
		assert.Equal(t, http.StatusBadRequest, code)
	})
}
