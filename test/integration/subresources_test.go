package integration

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
)

// write is one way to change part of an object.
type write struct {
	name string
	do   func(
		t *testing.T,
		client dynamic.ResourceInterface,
		stored *unstructured.Unstructured,
		change fields,
		dryRun bool,
		subresource ...string,
	) (*unstructured.Unstructured, error)
}

// matrixManager is the field manager for server-side apply in these tests.
const matrixManager = "matrix"

// writes returns all ways to change an object. A change contains new values for fields of metadata, spec and status.
func writes() []write {
	dry := func(dryRun bool) []string {
		if dryRun {
			return []string{metav1.DryRunAll}
		}
		return nil
	}
	patch := func(
		kind types.PatchType, body func(change fields) any,
	) func(*testing.T, dynamic.ResourceInterface, *unstructured.Unstructured, fields, bool, ...string) (*unstructured.Unstructured, error) {
		return func(
			t *testing.T,
			client dynamic.ResourceInterface,
			stored *unstructured.Unstructured,
			change fields,
			dryRun bool,
			subresource ...string,
		) (*unstructured.Unstructured, error) {
			return client.Patch(t.Context(), stored.GetName(), kind, []byte(toJSON(body(change))),
				metav1.PatchOptions{DryRun: dry(dryRun)}, subresource...)
		}
	}
	return []write{
		{
			"PUT",
			func(
				t *testing.T,
				client dynamic.ResourceInterface,
				stored *unstructured.Unstructured,
				change fields,
				dryRun bool,
				subresource ...string,
			) (*unstructured.Unstructured, error) {
				// Try again if a controller updated the object in between.
				for {
					current, err := client.Get(t.Context(), stored.GetName(), metav1.GetOptions{})
					if err != nil {
						return nil, err
					}
					overwrite(current, change)
					updated, err := client.Update(t.Context(), current, metav1.UpdateOptions{DryRun: dry(dryRun)}, subresource...)
					if !apierrors.IsConflict(err) {
						return updated, err
					}
				}
			},
		},
		{"merge patch", patch(types.MergePatchType, func(change fields) any { return change })},
		{"JSON patch", patch(types.JSONPatchType, func(change fields) any {
			var operations []fields
			for top, members := range change {
				for member, value := range members.(fields) {
					operations = append(operations, fields{"op": "add", "path": "/" + top + "/" + member, "value": value})
				}
			}
			return operations
		})},
		{
			"server-side apply",
			func(
				t *testing.T,
				client dynamic.ResourceInterface,
				stored *unstructured.Unstructured,
				change fields,
				dryRun bool,
				subresource ...string,
			) (*unstructured.Unstructured, error) {
				applied := &unstructured.Unstructured{Object: fields{"apiVersion": stored.GetAPIVersion(), "kind": stored.GetKind()}}
				overwrite(applied, change)
				applied.SetName(stored.GetName())
				return client.Apply(t.Context(), stored.GetName(), applied,
					metav1.ApplyOptions{FieldManager: matrixManager, Force: true, DryRun: dry(dryRun)}, subresource...)
			},
		},
	}
}

func overwrite(object *unstructured.Unstructured, change fields) {
	for top, members := range change {
		if _, isObject := object.Object[top].(fields); !isObject {
			object.Object[top] = fields{}
		}
		maps.Copy(object.Object[top].(fields), members.(fields))
	}
}

// approvalSet returns the spec fields that the approval subresource includes.
func approvalSet() fields {
	return fields{
		"approved":             true,
		"role":                 "worker",
		"install":              fields{"disk": "/dev/sda", "wipe": true},
		"network":              fields{"nameservers": []any{"192.0.2.53"}},
		"nodeLabels":           fields{"a": "b"},
		"nodeTaints":           []any{fields{"key": "k", "effect": "NoSchedule"}},
		"diskRoles":            []any{fields{"role": "data", "diskSelector": fields{"type": "ssd"}}},
		"trust":                fields{"mode": "Fingerprint", "fingerprint": "MTIzNDU2Nzg5MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTI="},
		"acceptSharedHardware": true,
	}
}

// Req: A-05, T-13, T-14
func TestMachineSubresourcesWriteOnlyTheirOwnFields(t *testing.T) {
	t.Parallel()
	k := kindOf("TalosMachine")
	change := fields{
		"metadata": fields{"labels": fields{"touched": "yes"}},
		"spec": fields{
			"endpoint": "192.0.2.7", "configPatches": []any{map[string]any{"inline": "machine:\n  sysctls:\n    a.b: \"1\"\n"}},
		},
		"status": fields{
			"observedEndpoint": "192.0.2.99",
			"approval":         fields{"user": "mallory", "approvedAt": "2026-01-01T00:00:00Z", "identity": fields{"uuid": "x"}},
		},
	}
	maps.Copy(change["spec"].(fields), approvalSet())
	part := func(object *unstructured.Unstructured) []string {
		var parts []string
		if object.GetLabels()["touched"] == "yes" {
			parts = append(parts, "metadata")
		}
		spec, _ := object.Object["spec"].(fields)
		written := 0
		for member, value := range approvalSet() {
			if toJSON(spec[member]) == toJSON(value) {
				written++
			}
		}
		switch written {
		case 0:
		case len(approvalSet()):
			parts = append(parts, "approval")
		default:
			parts = append(parts, fmt.Sprintf("%d members of approval", written))
		}
		if spec["endpoint"] == "192.0.2.7" {
			parts = append(parts, "endpoint")
		}
		if spec["configPatches"] != nil {
			parts = append(parts, "configPatches")
		}
		if valueAt(object, "status", "observedEndpoint") != nil {
			parts = append(parts, "status")
		}
		if user := valueAt(object, "status", "approval", "user"); user == "mallory" {
			parts = append(parts, "a forged approval")
		}
		return parts
	}
	owned := map[string][]string{
		"":         {"metadata", "spec"},
		"status":   {"status"},
		"approval": {"spec"},
		"endpoint": {"spec"},
	}
	cases := []struct {
		subresource string
		writes      []string
		generations int64
	}{
		{"", []string{"metadata", "approval", "endpoint", "configPatches"}, 1},
		{"status", []string{"status"}, 0},
		{"approval", []string{"approval"}, 1},
		{"endpoint", []string{"endpoint"}, 1},
	}
	namespace := env.Namespace(t)
	client := objects(t, k, namespace)
	for i, tc := range cases {
		for j, write := range writes() {
			t.Run(write.name+" to "+subresourceName(tc.subresource), func(t *testing.T) {
				t.Parallel()
				name := k.name(10*i + j)
				fresh := k.object(namespace, name)
				delete(fresh.Object["spec"].(fields), "role")
				stored := create(t, k, fresh)
				writer := client
				if tc.subresource == "status" {
					writer = statusWriter(t, k, namespace)
				}
				for _, dryRun := range []bool{true, false} {
					answer, err := write.do(t, writer, stored, change, dryRun, subresourceArgs(tc.subresource)...)
					require.NoError(t, err, "dry run %v", dryRun)
					assert.Equal(t, tc.writes, part(answer), "dry run %v", dryRun)
					after := get(t, k, namespace, name)
					want := tc.writes
					generation := stored.GetGeneration() + tc.generations
					if dryRun {
						want = nil
						generation = stored.GetGeneration()
					}
					assert.Equal(t, want, part(after), "dry run %v", dryRun)
					assert.Equal(t, generation, after.GetGeneration(), "dry run %v", dryRun)
				}
				if write.name == "server-side apply" {
					have := managed(t, get(t, k, namespace, name), tc.subresource)
					assert.Equal(t, owned[tc.subresource], slices.Sorted(maps.Keys(have)))
					if _, spec := have["spec"]; spec && tc.subresource == "endpoint" {
						assert.Equal(t, []string{"endpoint"}, slices.Collect(maps.Keys(have["spec"])))
					}
					assert.Equal(t, tc.subresource == "" || tc.subresource == "endpoint", have["spec"]["endpoint"])
					assert.Equal(t, tc.subresource == "", have["spec"]["configPatches"])
				}
			})
		}
	}
}

// Req: A-05
//
//test:extended
func TestSubresourcesOfEveryKindWriteOnlyTheirFields(t *testing.T) {
	t.Parallel()
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		client := objects(t, k, namespace)
		status := k.status
		if status == nil {
			status = fields{"state": map[string]string{"IOModule": "Online", "Unit": "Running"}[k.kind]}
		}
		// marked reports whether the object has the status of this test.
		marked := func(object *unstructured.Unstructured) bool {
			for member, value := range status {
				have := toJSON(valueAt(object, "status", member))
				if member == "conditions" {
					// Controllers add other conditions to the list.
					if !strings.Contains(have, `"type":"Tested"`) {
						return false
					}
					continue
				}
				if have != toJSON(value) {
					return false
				}
			}
			return true
		}
		change := fields{
			"metadata": fields{"labels": fields{"touched": "yes"}},
			"spec":     fields{k.path[1]: k.changed("", k.name(1)).Object["spec"].(fields)[k.path[1]]},
			"status":   status,
		}
		number := 0
		for _, subresource := range []string{"", "status"} {
			for _, write := range writes() {
				number++
				name := k.name(number)
				stored := create(t, k, k.object(namespace, name))
				for _, dryRun := range []bool{true, false} {
					cell := fmt.Sprintf("%s to %s, dry run %v", write.name, subresourceName(subresource), dryRun)
					writer := client
					if subresource == "status" && k.serverWritesStatus {
						_, err := write.do(t, client, stored, change, dryRun, subresourceArgs(subresource)...)
						require.True(t, apierrors.IsForbidden(err), "%s: %v", cell, err)
						assert.ErrorContains(t, err, "written only by the server's controllers", cell)
						if k.status == nil {
							continue
						}
						writer = statusWriter(t, k, namespace)
					}
					answer, err := write.do(t, writer, stored, change, dryRun, subresourceArgs(subresource)...)
					require.NoError(t, err, cell)
					for _, object := range []*unstructured.Unstructured{answer, get(t, k, namespace, name)} {
						spec := subresource == ""
						wrote := true
						if dryRun && object != answer {
							spec = false
							wrote = false
						}
						assert.Equal(t, spec, object.GetLabels()["touched"] == "yes", cell)
						assert.Equal(t, spec, valueAt(object, k.path...) == k.second, cell)
						assert.Equal(t, wrote && subresource == "status", marked(object), cell)
						generation := int64(1)
						if spec {
							generation = 2
						}
						assert.Equal(t, generation, object.GetGeneration(), cell)
					}
				}
				if write.name == "server-side apply" && (subresource == "" || k.status != nil) {
					owned := managed(t, get(t, k, namespace, name), subresource)
					if _, spec := owned["spec"]; spec != (subresource == "") {
						t.Errorf("applied to %s: %s owns spec: %v", subresourceName(subresource), matrixManager, spec)
					}
					if _, status := owned["status"]; status != (subresource == "status") {
						t.Errorf("applied to %s: %s owns status: %v", subresourceName(subresource), matrixManager, status)
					}
				}
			}
		}

		// Changing a label must not increase the generation.
		labelled, err := client.Patch(t.Context(), k.name(1), types.MergePatchType, []byte(`{"metadata":{"labels":{"other":"yes"}}}`),
			metav1.PatchOptions{})
		require.NoError(t, err)
		assert.EqualValues(t, 2, labelled.GetGeneration())
	})
}

func subresourceName(subresource string) string {
	if subresource == "" {
		return "the main resource"
	}
	return subresource
}

func subresourceArgs(subresource string) []string {
	if subresource == "" {
		return nil
	}
	return []string{subresource}
}

// managed returns the fields that matrixManager owns through apply to a subresource, by their top-level field.
func managed(t testing.TB, object *unstructured.Unstructured, subresource string) map[string]map[string]bool {
	t.Helper()
	owned := map[string]map[string]bool{}
	for _, entry := range object.GetManagedFields() {
		if entry.Manager != matrixManager || entry.Operation != metav1.ManagedFieldsOperationApply {
			continue
		}
		assert.Equal(t, subresource, entry.Subresource)
		var tops map[string]map[string]any
		require.NoError(t, json.Unmarshal(entry.FieldsV1.GetRawBytes(), &tops))
		for top, members := range tops {
			top = strings.TrimPrefix(top, "f:")
			owned[top] = map[string]bool{}
			for member := range members {
				owned[top][strings.TrimPrefix(member, "f:")] = true
			}
		}
	}
	assert.NotEmpty(t, owned)
	return owned
}

// Req: A-05, T-13
func TestStatusIsIgnoredOnCreate(t *testing.T) {
	t.Parallel()
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		object := k.object(namespace, k.name(1))
		forged := fields{"conditions": conditions("True"), "observedGeneration": int64(9)}
		initial := fields{}
		switch k.kind {
		case "IOModule":
			forged["state"] = "Online"
			initial = fields{"state": "Unknown", "reason": "NotMeasured"}
		case "Unit":
			forged["state"] = "Running"
			initial = fields{"state": "Idle"}
		case "TalosMachine":
			forged["phase"] = "Running"
			initial = fields{"phase": "Pending"}
			forged["approval"] = fields{"user": "mallory", "approvedAt": "2026-01-01T00:00:00Z", "identity": fields{}}
		case "TalosCluster":
			initial = fields{"machines": fields{}}
		}
		// A new object has the server's first condition, or none if no controller handles it.
		checkStatus := func(what string, object *unstructured.Unstructured) {
			t.Helper()
			status := valueAt(object, "status").(fields)
			ready, _ := status["conditions"].([]any)
			if k.kind == "TalosMachine" {
				initial["observedGeneration"] = int64(1)
			} else if len(ready) != 1 || ready[0].(fields)["type"] != "Ready" || ready[0].(fields)["status"] != "Unknown" {
				t.Errorf("%s: conditions are %s", what, toJSON(ready))
			} else {
				delete(status, "conditions")
			}
			assert.Equal(t, toJSON(initial), toJSON(status), what)
		}
		object.Object["status"] = forged
		checkStatus("created", create(t, k, object))
		object.SetName(k.name(2))
		if k.kind == "TalosMachine" {
			object.Object["spec"].(fields)["identity"].(fields)["uuid"] = k.name(2)
		}
		applied, err := objects(t, k, namespace).Apply(t.Context(), k.name(2), object, metav1.ApplyOptions{FieldManager: matrixManager})
		require.NoError(t, err)
		checkStatus("applied", applied)
	})
}

// Req: A-05
func TestSubresourceWritesNeverCreateObjects(t *testing.T) {
	t.Parallel()
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		subresources := []string{"status"}
		if k.kind == "TalosMachine" {
			subresources = []string{"status", "approval", "endpoint"}
		}
		client := objects(t, k, namespace)
		absent := k.object(namespace, k.name(1))
		for _, subresource := range subresources {
			withVersion := absent.DeepCopy()
			withVersion.SetResourceVersion("1")
			writer := client
			if subresource == "status" {
				writer = statusWriter(t, k, namespace)
			}
			_, err := writer.Update(t.Context(), withVersion, metav1.UpdateOptions{}, subresource)
			assert.True(t, apierrors.IsNotFound(err), "PUT to %s: %v", subresource, err)
			_, err = writer.Apply(t.Context(), k.name(1), absent, metav1.ApplyOptions{FieldManager: matrixManager}, subresource)
			assert.True(t, apierrors.IsNotFound(err), "server-side apply to %s: %v", subresource, err)
		}
		// A PUT to the main resource does not create the object either.
		if _, err := client.Update(t.Context(), absent, metav1.UpdateOptions{}); !apierrors.IsNotFound(err) && !apierrors.IsInvalid(err) {
			t.Errorf("PUT: %v", err)
		}
	})
}
