package integration

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talosv1alpha1 "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// fields is a JSON object.
type fields = map[string]any

// kind describes one of our kinds for tests that cover all kinds. Its objects never start a probe, a connection or a
// heartbeat.
type kind struct {
	kind, resource, shortName string
	gv                        schema.GroupVersion
	// spec returns a valid spec for the object with this name.
	spec func(name string) fields
	// path is the path of a field. Its value is first, and tests change it to second.
	path          []string
	first, second any
	// defaulted is the path of a field that spec omits. The server sets it to filledIn.
	defaulted []string
	filledIn  any
	// invalid is a merge patch that the server refuses. The error contains refusal.
	invalid, refusal string
	// condition is a condition that a controller sets on the object, in the format of kubectl wait.
	condition string
	// reached is a status that the object reaches without further writes, in the format of kubectl wait.
	reached string
	// status is a status that controllers do not overwrite, or nil if there is none.
	status fields
	// serverWritesStatus reports whether only the server may write the status.
	serverWritesStatus bool
}

// name returns the n-th object name. TalosMachines are named by UUID.
func (k kind) name(n int) string {
	if k.kind == "TalosMachine" {
		return fmt.Sprintf("00000000-0000-4000-8000-%012d", n)
	}
	return fmt.Sprintf("%s-%d", k.shortName, n)
}

// serial returns the serial number of a machine. Every machine needs its own, because the status reports shared
// hardware.
func serial(name string) string {
	return "S" + strings.TrimLeft(name[strings.LastIndex(name, "-")+1:], "0")
}

func (k kind) gvr() schema.GroupVersionResource { return k.gv.WithResource(k.resource) }

// full returns the resource with its group, as kubectl accepts it.
func (k kind) full() string { return k.resource + "." + k.gv.Group }

// url returns the path of the resource in the API.
func (k kind) url(namespace string) string {
	return "/apis/" + k.gv.String() + "/namespaces/" + namespace + "/" + k.resource
}

// object returns a valid object. The changes replace fields of its spec.
func (k kind) object(namespace, name string, changes ...fields) *unstructured.Unstructured {
	spec := k.spec(name)
	for _, change := range changes {
		maps.Copy(spec, change)
	}
	return &unstructured.Unstructured{Object: fields{
		"apiVersion": k.gv.String(), "kind": k.kind,
		"metadata": fields{"name": name, "namespace": namespace},
		"spec":     spec,
	}}
}

// changed returns the object with the second value at the path.
func (k kind) changed(namespace, name string) *unstructured.Unstructured {
	object := k.object(namespace, name)
	if err := unstructured.SetNestedField(object.Object, k.second, k.path...); err != nil {
		panic(err)
	}
	return object
}

// patch returns a merge patch that sets the field at the path.
func (k kind) patch(value any) string { return nested(value, k.path...) }

// jsonPath returns the path in the format of kubectl -o jsonpath.
func (k kind) jsonPath() string { return jsonPath(k.path) }

func jsonPath(path []string) string {
	text := "{"
	for _, member := range path {
		text += "." + member
	}
	return text + "}"
}

// nested returns the JSON of a value at a path.
func nested(value any, path ...string) string {
	for _, p := range slices.Backward(path) {
		value = fields{p: value}
	}
	return toJSON(value)
}

func toJSON(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// conditions returns a condition of type Tested, which no controller writes.
func conditions(status string) []any {
	return []any{fields{
		"type": "Tested", "status": status, "reason": "Test", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z",
	}}
}

func kinds() []kind {
	return []kind{
		{
			kind: "IOModule", resource: "iomodules", shortName: "iom", gv: physicalv1alpha1.SchemeGroupVersion,
			spec: func(string) fields {
				return fields{"protocol": "simulation", "controllerRef": fields{"name": "nobody"}, "simulation": fields{"seed": int64(1)}}
			},
			path: []string{"spec", "simulation", "seed"}, first: int64(1), second: int64(2),
			defaulted: []string{"spec", "probe", "period"}, filledIn: "1s",
			invalid: `{"spec":{"controllerRef":null}}`, refusal: "spec.controllerRef",
			condition: "ControllerFound=False", reached: "{.status.state}=Unknown",
			serverWritesStatus: true,
		},
		{
			kind: "Controller", resource: "controllers", shortName: "ctlr", gv: physicalv1alpha1.SchemeGroupVersion,
			spec: func(string) fields { return fields{"nodeName": "first.example"} },
			path: []string{"spec", "nodeName"}, first: "first.example", second: "second.example",
			invalid: `{"spec":{"simulation":true}}`, refusal: "at most one of nodeName, machineRef and simulation",
			condition: "Ready=False", reached: "{.status.phase}=AwaitingNode",
			status: fields{"lastAlive": "2026-01-01T00:00:00Z"},
		},
		{
			kind:      "ControlModule",
			resource:  "controlmodules",
			shortName: "cmod",
			gv:        physicalv1alpha1.SchemeGroupVersion,
			spec:      func(string) fields { return fields{"unitRef": fields{"name": "first"}} },
			path:      []string{"spec", "unitRef", "name"},
			first:     "first",
			second:    "second",
			invalid:   `{"spec":{"unitRef":{"name":"Not A Name"}}}`,
			refusal:   "spec.unitRef.name",
			condition: "ReferencesResolved=False",
			reached:   `{.status.conditions[?(@.type=="ReferencesResolved")].reason}=ReferenceNotFound`,
			status:    fields{"conditions": conditions("True")},
		},
		{
			kind: "Unit", resource: "units", shortName: "un", gv: physicalv1alpha1.SchemeGroupVersion,
			spec: func(string) fields { return fields{"nodeSelector": fields{"zone": "first"}} },
			path: []string{"spec", "nodeSelector", "zone"}, first: "first", second: "second",
			defaulted: []string{"spec", "unknownHoldAfter"}, filledIn: "1m0s",
			invalid: `{"spec":{"safeWithin":"1h"}}`, refusal: "spec.safeWithin",
			condition: "EquipmentHealthy=True", reached: "{.status.state}=Idle",
			serverWritesStatus: true,
		},
		{
			kind: "TalosCluster", resource: "talosclusters", shortName: "tc", gv: talosv1alpha1.SchemeGroupVersion,
			spec: func(string) fields {
				return fields{
					"controlPlaneEndpoint": "https://192.0.2.1:6443", "secretsRef": fields{"name": "bundle"},
					"versionContract": "v1.13", "kubernetesVersion": "v1.36.1", "paused": true,
				}
			},
			path: []string{"spec", "kubernetesVersion"}, first: "v1.36.1", second: "v1.36.2",
			invalid: `{"spec":{"discovery":{"cidrs":["192.0.2.0/23"]}}}`, refusal: "spec.discovery.cidrs[0]",
			condition: "DiscoveryReady=False", reached: "{.status.bundleHash}=tested",
			status: fields{"bundleHash": "tested"}, serverWritesStatus: true,
		},
		{
			kind: "TalosMachine", resource: "talosmachines", shortName: "tm", gv: talosv1alpha1.SchemeGroupVersion,
			spec: func(name string) fields {
				return fields{
					"clusterRef": fields{"name": "cluster"}, "identity": fields{"uuid": name, "serial": serial(name)}, "role": "worker",
				}
			},
			path: []string{"spec", "role"}, first: "worker", second: "controlplane",
			defaulted: []string{"status", "phase"}, filledIn: "Pending",
			invalid: `{"spec":{"identity":{"serial":"another"}}}`, refusal: "spec.identity",
			condition: "Tested=True", reached: "{.status.phase}=Pending",
			status: fields{"observedEndpoint": "192.0.2.9", "conditions": conditions("True")}, serverWritesStatus: true,
		},
	}
}

func kindOf(name string) kind {
	for _, k := range kinds() {
		if k.kind == name {
			return k
		}
	}
	panic("no kind " + name)
}

// forEveryKind runs a test for every kind, each in its own namespace.
func forEveryKind(t *testing.T, test func(t *testing.T, k kind, namespace string)) {
	t.Helper()
	for _, k := range kinds() {
		t.Run(k.kind, func(t *testing.T) {
			t.Parallel()
			test(t, k, env.Namespace(t))
		})
	}
}

// objects returns the administrator's dynamic client for a kind in a namespace.
func objects(t testing.TB, k kind, namespace string) dynamic.ResourceInterface {
	t.Helper()
	client, err := dynamic.NewForConfig(env.Cluster.AdminConfig())
	require.NoError(t, err)
	return client.Resource(k.gvr()).Namespace(namespace)
}

// statusWriter returns a client that may write the status of a kind.
func statusWriter(t testing.TB, k kind, namespace string) dynamic.ResourceInterface {
	t.Helper()
	if !k.serverWritesStatus {
		return objects(t, k, namespace)
	}
	client, err := dynamic.NewForConfig(env.ServerConfig())
	require.NoError(t, err)
	return client.Resource(k.gvr()).Namespace(namespace)
}

// writeStatus merges a status into a stored object.
func writeStatus(t testing.TB, k kind, namespace, name string, status fields) *unstructured.Unstructured {
	t.Helper()
	written, err := statusWriter(t, k, namespace).Patch(t.Context(), name, types.MergePatchType, []byte(toJSON(fields{"status": status})),
		metav1.PatchOptions{}, "status")
	require.NoError(t, err, "status of %s %s", k.kind, name)
	return written
}

// create creates an object. The server must accept it.
func create(t testing.TB, k kind, object *unstructured.Unstructured) *unstructured.Unstructured {
	t.Helper()
	created, err := objects(t, k, object.GetNamespace()).Create(t.Context(), object, metav1.CreateOptions{})
	require.NoError(t, err, "create %s %s", k.kind, object.GetName())
	return created
}

// get returns an existing object.
func get(t testing.TB, k kind, namespace, name string) *unstructured.Unstructured {
	t.Helper()
	object, err := objects(t, k, namespace).Get(t.Context(), name, metav1.GetOptions{})
	require.NoError(t, err, "get %s %s", k.kind, name)
	return object
}

// valueAt returns the value at a path of an object, or nil.
func valueAt(object *unstructured.Unstructured, path ...string) any {
	value, found, err := unstructured.NestedFieldNoCopy(object.Object, path...)
	if err != nil || !found {
		return nil
	}
	return value
}
