package integration

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talosv1alpha1 "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: A-08
func TestTableColumnsOfEveryKind(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]struct {
		columns, wide []string
		// cells are some expected cells by column.
		cells map[string]string
	}{
		"IOModule": {
			[]string{"Name", "Protocol", "Endpoint", "State", "Reason", "Since"},
			[]string{"Controller", "Health", "Channels", "Fault time", "Probe", "Message"},
			map[string]string{"Protocol": "simulation", "State": "Unknown", "Controller": "nobody"},
		},
		"Controller": {[]string{"Name", "State", "Node"}, []string{"Heartbeat", "Last Alive"},
			map[string]string{"Node": "<none>", "Heartbeat": "<none>"}},
		"ControlModule": {
			[]string{"Name", "Unit", "Tags", "References"}, []string{"Message"}, map[string]string{"Unit": "first", "Tags": "0"},
		},
		"Unit": {
			[]string{"Name", "State", "Since", "Ready", "Safe", "Held By"},
			[]string{"Tag-Alarms", "Run", "IOModules", "Step", "Last Command", "Runtime Pod", "Message"},
			map[string]string{"State": "Idle", "Safe": "<none>", "Held By": "<none>"},
		},
		"TalosCluster": {
			[]string{"Name", "Machines", "Pending", "Running", "Failed", "Reason", "Upgrade", "Search"},
			[]string{"Endpoint", "Answered", "Contract", "Kubernetes", "Weak", "Collisions", "Paused"},
			map[string]string{
				"Endpoint": "https://192.0.2.1:6443", "Contract": "v1.13", "Kubernetes": "v1.36.1", "Paused": "true", "Reason": "Paused",
			},
		},
		"TalosMachine": {
			[]string{"Name", "Machine", "Role", "State", "Reason", "Endpoint"},
			[]string{
				"Cluster", "Serial", "Hardware", "Node", "Approved", "Approved By", "MACs", "Disks", "Seen At", "Fingerprint", "Talos",
				"Message",
			},
			map[string]string{
				"Machine":     "S1",
				"Cluster":     "cluster",
				"Role":        "worker",
				"State":       "Pending",
				"Serial":      "S1",
				"Seen At":     "192.0.2.9",
				"Approved":    "false",
				"Approved By": "<none>",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := kindOf(name)
			namespace := env.Namespace(t)
			create(t, k, k.object(namespace, k.name(1)))
			if k.status != nil {
				writeStatus(t, k, namespace, k.name(1), k.status)
			}
			body, err := rest(t, k).Get().AbsPath(k.url(namespace)).SetHeader("Accept", asTable).Do(t.Context()).Raw()
			require.NoError(t, err)
			var table metav1.Table
			err = json.Unmarshal(body, &table)
			require.NoError(t, err, "%s", body)
			require.Equal(t, "Table", table.Kind, err)
			require.Len(t, table.Rows, 1, err)
			var columns, wide, all []string
			cells := map[string]string{}
			for i, column := range table.ColumnDefinitions {
				all = append(all, column.Name)
				if cells[column.Name] = fmt.Sprint(table.Rows[0].Cells[i]); column.Priority == 0 {
					columns = append(columns, column.Name)
				} else {
					wide = append(wide, column.Name)
				}
				assert.NotEmpty(t, column.Description, "column %s has no description", column.Name)
			}
			assert.Equal(t, append(want.columns, "Age"), columns)
			assert.Equal(t, want.wide, wide)
			for column, cell := range want.cells {
				assert.Equal(t, cell, cells[column], column)
			}
			// kubectl prints the columns in the order of the server.
			for shown, args := range map[*[]string][]string{&columns: nil, &all: {"-o", "wide"}} {
				output := env.MustKubectl(t, "", append([]string{"get", k.shortName, "-n", namespace}, args...)...)
				header, _, _ := strings.Cut(output, "\n")
				squeezed := strings.ToUpper(strings.Join(*shown, " "))
				assert.Equal(t, squeezed, strings.Join(strings.Fields(header), " "),
					"kubectl get %v shows %q, and the columns are %q", args, header, squeezed)
			}
		})
	}
}

// Req: A-08
func TestCategoryListsEveryKind(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	for _, k := range kinds() {
		create(t, k, k.object(namespace, k.name(1)))
	}
	output := env.MustKubectl(t, "", "get", "fieldplane", "-n", namespace, "-o", "name")
	for _, k := range kinds() {
		assert.Contains(t, output, strings.ToLower(k.kind)+"."+k.gv.Group+"/"+k.name(1)+"\n", k.kind)
	}
}

// Req: A-08
//
//test:extended
func TestDeclaredFieldsWorkInFieldSelectors(t *testing.T) {
	t.Parallel()
	declared := physicalv1alpha1.SelectableFields()
	maps.Copy(declared, talosv1alpha1.SelectableFields())
	// selected is a field value, and the changes that give it to one object only.
	type selected struct {
		value       string
		yes, status fields
		wait        bool
	}
	tests := map[string]map[string]selected{
		"IOModule": {
			"spec.protocol": {
				value: "modbus", yes: fields{"protocol": "modbus", "modbus": fields{"endpoint": "tcp://127.0.0.1:1"}, "simulation": nil},
			},
			"spec.controllerRef.name": {value: "chosen", yes: fields{"controllerRef": fields{"name": "chosen"}}},
			// A Controller with a heartbeat makes its IOModules Online.
			"status.state": {value: "Online", yes: fields{"controllerRef": fields{"name": "beating"}}, wait: true},
		},
		// The phase cannot be written, because the controller soon resets it to AwaitingNode.
		"Controller":    {"status.phase": {value: "Simulated", yes: fields{"simulation": true, "nodeName": nil}, wait: true}},
		"ControlModule": {"spec.unitRef.name": {value: "chosen", yes: fields{"unitRef": fields{"name": "chosen"}}}},
		// Only controllers write the state. A Unit without commands is Idle.
		"Unit":         {"status.state": {value: "Idle"}},
		"TalosCluster": {},
		"TalosMachine": {
			"spec.clusterRef.name":  {value: "chosen", yes: fields{"clusterRef": fields{"name": "chosen"}}},
			"spec.approved":         {value: "true", yes: fields{"approved": true, "install": fields{"disk": "/dev/sda"}}},
			"spec.role":             {value: "controlplane", yes: fields{"role": "controlplane"}},
			"spec.network.hostname": {value: "cp-1", yes: fields{"network": fields{"hostname": "cp-1"}}},
			"spec.identity.serial":  {value: "S1"},
			"status.phase": {
				value: "Rejected", yes: fields{"rejected": fields{"reason": "x"}}, status: fields{"phase": "Rejected"},
			},
		},
	}
	for _, k := range kinds() {
		assert.Len(t, tests[k.kind], len(declared[k.kind]), k.kind)
		for _, field := range append([]string{"metadata.name"}, declared[k.kind]...) {
			tc, known := tests[k.kind][field]
			if field == "metadata.name" {
				tc = selected{value: k.name(1)}
			} else if !known {
				t.Errorf("no test covers %s of %s", field, k.kind)
				continue
			}
			t.Run(k.kind+" by "+field, func(t *testing.T) {
				t.Parallel()
				namespace := env.Namespace(t)
				client := objects(t, k, namespace)
				if tc.wait && k.kind == "IOModule" {
					beat(t, namespace, "beating")
				}
				selector := field + "=" + tc.value
				// Start a watch before the objects exist.
				watcher, err := client.Watch(t.Context(), metav1.ListOptions{FieldSelector: selector})
				require.NoError(t, err)
				defer watcher.Stop()
				chosen := k.object(namespace, k.name(1), tc.yes)
				other := k.object(namespace, k.name(2))
				for member, value := range tc.yes {
					if value == nil {
						delete(chosen.Object["spec"].(fields), member)
					}
				}
				create(t, k, other)
				create(t, k, chosen)
				if tc.status != nil {
					writeStatus(t, k, namespace, k.name(1), tc.status)
				}
				all := k.kind == "Unit" && field == "status.state"
				if tc.wait {
					env.MustKubectl(t, "", "wait", k.full()+"/"+k.name(1), "-n", namespace, "--for=jsonpath={."+field+"}="+tc.value,
						"--timeout=20s")
				}
				event := nextEvent(t, watcher)
				assert.Equal(t, watch.Added, event.Type)
				if !all {
					assert.Equal(t, k.name(1), event.Object.(*unstructured.Unstructured).GetName())
				}
				names := func(options metav1.ListOptions) string {
					list, err := client.List(t.Context(), options)
					if err != nil {
						return err.Error()
					}
					var names []string
					for _, item := range list.Items {
						names = append(names, item.GetName())
					}
					return strings.Join(names, " ")
				}
				one := k.name(1)
				both := k.name(1) + " " + k.name(2)
				selects := one
				remains := k.name(2)
				if all {
					selects = both
					remains = ""
				}
				assert.Equal(t, selects, names(metav1.ListOptions{FieldSelector: selector}), selector)
				assert.Equal(t, remains, names(metav1.ListOptions{FieldSelector: field + "!=" + tc.value}), "%s, %s", field, tc.value)
				have := env.MustKubectl(t, "", "get", k.full(), "-n", namespace, "--field-selector", selector, "-o", "name")
				assert.Equal(t, len(strings.Fields(selects)), strings.Count(have, "\n"))
				err = client.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{FieldSelector: field + "=nothing"})
				assert.NoError(t, err)
				assert.Equal(t, both, names(metav1.ListOptions{}))
				if field == "spec.approved" {
					// Approved machines cannot be deleted, so delete the others.
					selector = "spec.approved=false"
					remains = one
				}
				assert.NoError(t, client.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{FieldSelector: selector}))
				have = names(metav1.ListOptions{})
				assert.Equal(t, remains, have, "after a deletecollection of %s there is %q", selector, have)
			})
		}
	}
}

func nextEvent(t testing.TB, watcher watch.Interface) watch.Event {
	t.Helper()
	return testkit.Receive(t, 30*time.Second, watcher.ResultChan(), "an event of the watch")
}

// beat creates a simulated Controller and reports a heartbeat.
func beat(t *testing.T, namespace, name string) {
	t.Helper()
	k := kindOf("Controller")
	controller := k.object(namespace, name, fields{"simulation": true, "heartbeat": "External"})
	delete(controller.Object["spec"].(fields), "nodeName")
	create(t, k, controller)
	now := nested(metav1.Now().UTC().Format(time.RFC3339), "status", "lastAlive")
	_, err := objects(t, k, namespace).Patch(t.Context(), name, types.MergePatchType, []byte(now), metav1.PatchOptions{}, "status")
	require.NoError(t, err)
}

// Req: A-08
func TestNotFoundShowsHowToFindAMachine(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	k := kindOf("TalosMachine")
	create(t, k, k.object(namespace, k.name(1), fields{"network": fields{"hostname": "cp-1"}}))
	create(t, k, k.object(namespace, k.name(2)))
	for _, name := range []string{"cp-1", "S1"} {
		_, err := objects(t, k, namespace).Get(t.Context(), name, metav1.GetOptions{})
		require.True(t, apierrors.IsNotFound(err), "%v", err)
		commands := strings.Split(strings.ReplaceAll(err.Error(), "'", ""), "\n  kubectl ")[1:]
		require.Len(t, commands, 2, "%v", err)
		listed, err := env.Plugin(t.Context(), namespace, strings.Fields(commands[1])[1:]...).CombinedOutput()
		require.NoError(t, err, "%s", listed)
		for _, output := range []string{env.MustKubectl(t, "", strings.Fields(commands[0])...), string(listed)} {
			assert.Contains(t, output, k.name(1))
			assert.NotContains(t, output, k.name(2))
		}
	}
}

// Req: A-08
func TestUndeclaredFieldSelectorIsRefused(t *testing.T) {
	t.Parallel()
	forEveryKind(t, func(t *testing.T, k kind, namespace string) {
		create(t, k, k.object(namespace, k.name(1)))
		client := objects(t, k, namespace)
		for _, field := range []string{"spec.nonsense", "metadata.uid", "status.observedGeneration"} {
			options := metav1.ListOptions{FieldSelector: field + "=x"}
			_, listed := client.List(t.Context(), options)
			_, watched := client.Watch(t.Context(), options)
			deleted := client.DeleteCollection(t.Context(), metav1.DeleteOptions{}, options)
			for verb, err := range map[string]error{"list": listed, "watch": watched, "deletecollection": deleted} {
				require.True(t, apierrors.IsBadRequest(err), "%s by %s: %v", verb, field, err)
				assert.ErrorContains(t, err, field, verb)
			}
		}
		get(t, k, namespace, k.name(1))
	})
}

// Req: A-08, T-13
func TestKubectlShowsApprovingUser(t *testing.T) {
	t.Parallel()
	m := newMachines(t)
	machine := m.approved(t)
	harness.Within(20*time.Second).Until(t, func() string {
		output := env.MustKubectl(t, "", "get", "tm", machine.Name, "-n", m.namespace, "-o", "wide")
		if user := machine.Status.Approval.User; user == "" || !strings.Contains(output, user) {
			return output
		}
		return ""
	})
}
