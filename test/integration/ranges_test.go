package integration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// refusedEverywhere applies changes to the spec of accepted, and sends the resulting object with each kind of write,
// with and without dry run. The server must refuse each request with an error that contains the strings, and change
// nothing.
func refusedEverywhere(
	t *testing.T, k kind, accepted *unstructured.Unstructured, changes fields, refused func(error) bool, texts ...string,
) {
	t.Helper()
	namespace := accepted.GetNamespace()
	name := accepted.GetName()
	bad := accepted.DeepCopy()
	for member, value := range changes {
		if value == nil {
			delete(bad.Object["spec"].(fields), member)
		} else {
			bad.Object["spec"].(fields)[member] = value
		}
	}
	client := objects(t, k, namespace)
	patch := []byte(toJSON(fields{"spec": changes}))
	tries := []struct {
		name string
		do   func(dryRun []string) error
	}{
		{"create", func(dryRun []string) error {
			_, err := client.Create(t.Context(), bad, metav1.CreateOptions{DryRun: dryRun})
			return err
		}},
		{"server-side apply of a new object", func(dryRun []string) error {
			_, err := client.Apply(t.Context(), name, bad, metav1.ApplyOptions{FieldManager: "test", DryRun: dryRun})
			return err
		}},
		{"merge patch", func(dryRun []string) error {
			_, err := client.Patch(t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{DryRun: dryRun})
			return err
		}},
		{"server-side apply", func(dryRun []string) error {
			_, err := client.Apply(t.Context(), name, bad, metav1.ApplyOptions{FieldManager: "creator", Force: true, DryRun: dryRun})
			return err
		}},
		{"update", func(dryRun []string) (err error) {
			// Several controllers write the status of a new object.
			harness.Within(stepLimit).For(t, "an update without a conflict", func() bool {
				current := get(t, k, namespace, name)
				current.Object["spec"] = bad.Object["spec"]
				_, err = client.Update(t.Context(), current, metav1.UpdateOptions{DryRun: dryRun})
				return !apierrors.IsConflict(err)
			})
			return err
		}},
	}
	for i, try := range tries {
		if i == 2 {
			// The remaining requests need an existing object.
			_, err := client.Apply(t.Context(), name, accepted, metav1.ApplyOptions{FieldManager: "creator"})
			require.NoError(t, err)
		}
		for _, dryRun := range [][]string{{metav1.DryRunAll}, nil} {
			err := try.do(dryRun)
			if !refused(err) {
				t.Errorf("%s, dry run %v: %v", try.name, dryRun != nil, err)
				continue
			}
			for _, text := range texts {
				assert.ErrorContains(t, err, text, "%s, dry run %v", try.name, dryRun != nil)
			}
		}
		if i < 2 {
			_, err := client.Get(t.Context(), name, metav1.GetOptions{})
			assert.True(t, apierrors.IsNotFound(err), "%s: the object is there: %v", try.name, err)
		}
	}
	assert.EqualValues(t, 1, get(t, k, namespace, name).GetGeneration())
}

func list(n int, entry func(i int) string) []any {
	entries := make([]any, n)
	for i := range entries {
		entries[i] = entry(i)
	}
	return entries
}

// Req: T-01, A-04
func TestInvalidDiscoveryRangeIsRefusedOnEveryPath(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	k := kindOf("TalosCluster")
	for i, tc := range []struct {
		name      string
		discovery fields
		message   []string
	}{
		{"a /23", fields{"cidrs": []any{"192.0.2.0/24", "198.51.100.0/23"}},
			[]string{"spec.discovery.cidrs[1]", `"198.51.100.0/23"`, "/24 or smaller"}},
		{"an IPv6 address", fields{"addresses": []any{"2001:db8::1"}},
			[]string{"spec.discovery.addresses[0]", `"2001:db8::1"`, "must be an IPv4 address"}},
		{"an IPv6 range", fields{"cidrs": []any{"2001:db8::/120"}},
			[]string{"spec.discovery.cidrs[0]", `"2001:db8::/120"`, "must be an IPv4 range"}},
		{"65 addresses", fields{"addresses": list(65, func(i int) string { return fmt.Sprintf("192.0.2.%d", i) })},
			[]string{"spec.discovery.addresses", `"65"`, "at most 64"}},
		{"5 ranges", fields{"cidrs": list(5, func(i int) string { return fmt.Sprintf("192.0.2.%d/32", i) })},
			[]string{"spec.discovery.cidrs", `"5"`, "at most 4"}},
		{"a name", fields{"addresses": []any{"machine.example"}},
			[]string{"spec.discovery.addresses[0]", `"machine.example"`, "names are not resolved"}},
		{"host bits", fields{"cidrs": []any{"192.0.2.7/24"}}, []string{"spec.discovery.cidrs[0]", `"192.0.2.7/24"`, "host bits"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			refusedEverywhere(t, k, k.object(namespace, k.name(i)), fields{"discovery": tc.discovery}, apierrors.IsInvalid, tc.message...)
		})
	}

	t.Run("and what kubectl shows of it names field, value and rule", func(t *testing.T) {
		t.Parallel()
		bad := toJSON(k.object(namespace, "shown", fields{"discovery": fields{"cidrs": []any{"192.0.2.0/23"}}}).Object)
		for _, how := range [][]string{{"create"}, {"create", "--dry-run=server"}, {"apply"}, {"apply", "--server-side"}} {
			kubectlFails(t, bad, append(how, "-f", "-"), "spec.discovery.cidrs[0]", `"192.0.2.0/23"`, "must be /24 or smaller")
		}
	})
	t.Run("and the most that is allowed is accepted", func(t *testing.T) {
		t.Parallel()
		create(t, k, k.object(namespace, "most", fields{"discovery": fields{
			"addresses": list(64, func(i int) string { return fmt.Sprintf("192.0.2.%d", i) }),
			"cidrs":     list(4, func(i int) string { return fmt.Sprintf("203.0.%d.0/24", i) }),
		}}))
	})
}

// Req: P-02, P-09, P-17, A-04
func TestWrongBindingIsRefusedOnEveryPath(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	k := kindOf("IOModule")
	// The IOModule refers to a Controller that does not exist, so no probe connects.
	modbus := fields{"protocol": "modbus", "modbus": fields{"endpoint": "tcp://127.0.0.1:1"}, "simulation": nil}
	for i, tc := range []struct {
		name           string
		accepted       fields
		changes        fields
		field, because string
	}{
		{"simulation without a Controller", nil, fields{"controllerRef": nil}, "spec.controllerRef", `protocol "simulation"`},
		{"placement of a bound module", modbus, fields{"probePlacement": fields{"nodeSelector": fields{"zone": "a"}}},
			"spec.probePlacement.nodeSelector", "controllerRef"},
		{"placement of a simulation", nil, fields{"probePlacement": fields{"nodeSelector": fields{"zone": "a"}}},
			"spec.probePlacement.nodeSelector", "simulation"},
		{"a protocol that there is not", nil, fields{"protocol": "profibus"}, "spec.protocol", `"modbus"`},
		{"a protocol without its settings", nil, fields{"protocol": "modbus", "simulation": nil}, "spec.modbus", "connection settings"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			accepted := k.object(namespace, k.name(i), tc.accepted)
			for member, value := range tc.accepted {
				if value == nil {
					delete(accepted.Object["spec"].(fields), member)
				}
			}
			refusedEverywhere(t, k, accepted, tc.changes, apierrors.IsInvalid, tc.field, tc.because)
		})
	}
	for i, spec := range []fields{
		modbus,
		{"protocol": "modbus", "modbus": fields{"endpoint": "tcp://127.0.0.1:1"}, "probePlacement": fields{"nodeSelector": fields{}}},
		{"protocol": "opcua", "opcua": fields{"endpoint": "opc.tcp://127.0.0.1:1"}},
		{"protocol": "ethernetip", "ethernetip": fields{"endpoint": "tcp://127.0.0.1:1"}},
	} {
		t.Run(fmt.Sprintf("and %v is valid with and without a Controller", spec["protocol"]), func(t *testing.T) {
			t.Parallel()
			object := k.object(namespace, k.name(20+i), spec)
			delete(object.Object["spec"].(fields), "simulation")
			unbound := object.DeepCopy()
			delete(unbound.Object["spec"].(fields), "controllerRef")
			_, err := objects(t, k, namespace).Create(t.Context(), unbound, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
			assert.NoError(t, err, "without a Controller")
			create(t, k, object)
		})
	}
}

// Req: T-05
func TestMachineIdentityIsImmutable(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	k := kindOf("TalosMachine")
	name := k.name(1)
	create(t, k, k.object(namespace, name, fields{
		"identity": fields{"uuid": name, "serial": "S1", "macAddresses": []any{"02:00:00:00:00:01"}},
	}))
	client := objects(t, k, namespace)
	for _, tc := range []struct{ name, spec, field string }{
		{"uuid", `{"identity":{"uuid":"` + k.name(2) + `"}}`, "spec.identity"},
		{"serial", `{"identity":{"serial":"S2"}}`, "spec.identity"},
		{"MACs", `{"identity":{"macAddresses":["02:00:00:00:00:02"]}}`, "spec.identity"},
		{"no identity", `{"identity":null}`, "spec.identity"},
		{"cluster", `{"clusterRef":{"name":"other"}}`, "spec.clusterRef"},
	} {
		for _, dryRun := range [][]string{{metav1.DryRunAll}, nil} {
			_, err := client.Patch(t.Context(), name, types.MergePatchType, []byte(`{"spec":`+tc.spec+`}`),
				metav1.PatchOptions{DryRun: dryRun})
			require.True(t, apierrors.IsInvalid(err), "%s, dry run %v: %v", tc.name, dryRun != nil, err)
			assert.ErrorContains(t, err, tc.field, "%s, dry run %v", tc.name, dryRun != nil)
		}
		// Writes to subresources ignore these fields.
		for _, subresource := range []string{"status", "approval", "endpoint"} {
			writer := client
			if subresource == "status" {
				writer = statusWriter(t, k, namespace)
			}
			_, err := writer.Patch(t.Context(), name, types.MergePatchType, []byte(`{"spec":`+tc.spec+`}`), metav1.PatchOptions{},
				subresource)
			assert.NoError(t, err, "%s through %s", tc.name, subresource)
		}
	}
	output, err := edit(t, "s/serial:.S1/serial:\\ S2/", "edit", k.full(), name, "-n", namespace)
	assert.Error(t, err, "edit")
	assert.False(t, !strings.Contains(output, "spec.identity") && !strings.Contains(output, "is invalid"), "edit: %s", output)
	now := get(t, k, namespace, name)
	assert.EqualValues(t, 1, now.GetGeneration())
	assert.Equal(t, "S1", valueAt(now, "spec", "identity", "serial"))
	assert.Equal(t, "cluster", valueAt(now, "spec", "clusterRef", "name"))

	stranger := k.object(namespace, k.name(3), fields{"identity": fields{"uuid": k.name(4)}})
	for _, dryRun := range [][]string{{metav1.DryRunAll}, nil} {
		_, err := client.Create(t.Context(), stranger, metav1.CreateOptions{DryRun: dryRun})
		require.True(t, apierrors.IsInvalid(err), "a name that is not the UUID: %v", err)
		assert.ErrorContains(t, err, "metadata.name", "a name that is not the UUID")
		assert.ErrorContains(t, err, k.name(4), "a name that is not the UUID")
	}
	generated := k.object(namespace, "", fields{"identity": fields{"uuid": k.name(5)}})
	generated.SetGenerateName("machine-")
	_, err = client.Create(t.Context(), generated, metav1.CreateOptions{})
	assert.True(t, apierrors.IsInvalid(err), "a generated name: %v", err)
}

// Req: T-16
func TestClusterKeepsItsSecretsAndFormat(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	k := kindOf("TalosCluster")
	create(t, k, k.object(namespace, "cluster"))
	for want, spec := range map[string]string{
		"spec.secretsRef: Forbidden: is immutable: ":              `{"secretsRef":{"name":"other"}}`,
		"spec.versionContract: Forbidden: must not be lower than": `{"versionContract":"v1.12"}`,
	} {
		_, err := objects(t, k, namespace).Patch(t.Context(), "cluster", types.MergePatchType, []byte(`{"spec":`+spec+`}`),
			metav1.PatchOptions{})
		require.True(t, apierrors.IsInvalid(err), "%s: %v", spec, err)
		assert.ErrorContains(t, err, want)
	}
}

// Req: T-14, A-04
func TestEndpointOutsideRangesRequiresEndpointPermission(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	cluster := kindOf("TalosCluster")
	create(t, cluster, cluster.object(m.namespace, "declaring", fields{
		"discovery": fields{"addresses": []any{"192.0.2.7"}, "cidrs": []any{"198.51.100.0/28"}},
	}))
	create(t, cluster, cluster.object(m.namespace, "silent"))
	m.grant(t, "create,update,patch", "talosmachines")

	type place struct{ cluster, endpoint string }
	declared := []place{{"declaring", "192.0.2.7"}, {"declaring", "198.51.100.15"}}
	foreign := []place{{"declaring", "192.0.2.8"}, {"declaring", "198.51.100.16"}, {"silent", "192.0.2.7"}, {"absent", "192.0.2.7"}}
	object := func(p place, endpoint string) *unstructured.Unstructured {
		m.made++
		change := fields{"clusterRef": fields{"name": p.cluster}}
		if endpoint != "" {
			change["endpoint"] = endpoint
		}
		return m.kind.object(m.namespace, m.kind.name(m.made), change)
	}
	apply := func(object *unstructured.Unstructured, dryRun []string) error {
		_, err := m.alice.Patch(t.Context(), object.GetName(), types.ApplyPatchType, []byte(toJSON(object.Object)), metav1.PatchOptions{
			FieldManager: "alice", Force: new(true), DryRun: dryRun,
		})
		return err
	}
	paths := map[string]func(p place, dryRun []string) error{
		"create by apply": func(p place, dryRun []string) error { return apply(object(p, p.endpoint), dryRun) },
		"merge patch": func(p place, dryRun []string) error {
			name := create(t, m.kind, object(p, "")).GetName()
			_, err := m.alice.Patch(t.Context(), name, types.MergePatchType, []byte(nested(p.endpoint, "spec", "endpoint")),
				metav1.PatchOptions{DryRun: dryRun})
			return err
		},
		"server-side apply": func(p place, dryRun []string) error {
			object := object(p, "")
			create(t, m.kind, object)
			object.Object["spec"].(fields)["endpoint"] = p.endpoint
			return apply(object, dryRun)
		},
		"update": func(p place, dryRun []string) error {
			machine := m.read(t, create(t, m.kind, object(p, "")).GetName())
			machine.Spec.Endpoint = p.endpoint
			_, err := m.alice.Update(t.Context(), machine, metav1.UpdateOptions{DryRun: dryRun})
			return err
		},
	}
	for how, try := range paths {
		for _, dryRun := range [][]string{{metav1.DryRunAll}, nil} {
			for _, p := range declared {
				assert.NoError(t, try(p, dryRun), "%s of the declared %v", how, p)
			}
			for _, p := range foreign {
				err := try(p, dryRun)
				if !apierrors.IsForbidden(err) {
					t.Errorf("%s of %v: %v", how, p, err)
					continue
				}
				for _, text := range []string{
					"spec.endpoint", p.endpoint, p.cluster, "spec.discovery", "talosmachines/endpoint", `verb "update"`,
				} {
					assert.ErrorContains(t, err, text, "%s, %v", how, p)
				}
			}
		}
	}

	revoke := m.grant(t, "update", "talosmachines/endpoint")
	for how, try := range paths {
		for _, p := range foreign {
			assert.NoError(t, try(p, nil), "%s of %v with the permission", how, p)
		}
	}
	kept := m.read(t, create(t, m.kind, object(foreign[0], "")).GetName())
	kept.Spec.Endpoint = "203.0.113.9"
	kept, err := m.alice.UpdateEndpoint(t.Context(), kept.Name, kept, metav1.UpdateOptions{})
	require.NoError(t, err, "through the subresource")
	require.Equal(t, "203.0.113.9", kept.Spec.Endpoint, "through the subresource")
	revoke()
	// The next request is refused. An existing endpoint may stay when the machine is updated or the ranges shrink.
	err = paths["merge patch"](foreign[0], nil)
	assert.True(t, apierrors.IsForbidden(err), "revoked: %v", err)
	err = m.patch(t, kept.Name, `{"metadata":{"labels":{"a":"b"}},"spec":{"endpoint":"203.0.113.9"}}`)
	assert.NoError(t, err, "the endpoint that stands")
	_, err = objects(t, cluster, m.namespace).Patch(t.Context(), "declaring", types.MergePatchType, []byte(`{"spec":{"discovery":null}}`),
		metav1.PatchOptions{})
	require.NoError(t, err)
	assert.NoError(t, m.patch(t, kept.Name, `{"metadata":{"labels":{"a":"c"}}}`), "after the ranges have shrunk")
	for endpoint, message := range map[string]string{
		"2001:db8::1": "IPv4", "machine.example": "names are not resolved", "192.0.2.7:50000": "without a port",
	} {
		_, err := m.admin.Patch(t.Context(), kept.Name, types.MergePatchType, []byte(nested(endpoint, "spec", "endpoint")),
			metav1.PatchOptions{}, "endpoint")
		require.True(t, apierrors.IsInvalid(err), "%s: %v", endpoint, err)
		assert.ErrorContains(t, err, "spec.endpoint", endpoint)
		assert.False(t, !strings.Contains(err.Error(), message) && !strings.Contains(err.Error(), "15"), "%s: %v", endpoint, err)
	}
}
