package referencerules

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
)

const namespace = admissiontest.Namespace

func attributes(obj, old runtime.Object, subresource string, op admission.Operation, dryRun bool) admission.Attributes {
	return admission.NewAttributesRecord(obj, old, schema.GroupVersionKind{}, "site-a", "m",
		schema.GroupVersionResource{Group: physical.GroupName, Version: "v1alpha1", Resource: "iomodules"}, subresource, op, nil, dryRun,
		nil)
}

// Req: P-02, P-09, P-17
func TestBinding(t *testing.T) {
	rules := newReferenceRules(nil)
	controller := &physical.ControllerReference{Name: "plc-1"}
	pinned := &physical.ProbePlacement{NodeSelector: map[string]string{"zone": "b"}}
	network := []physical.Protocol{physical.ProtocolModbus, physical.ProtocolOPCUA, physical.ProtocolEtherNetIP}

	type cell struct {
		name      string
		protocols []physical.Protocol
		spec      physical.IOModuleSpec
		refused   []string // what the message names; none: accepted
	}
	for _, tc := range []cell{
		{"network module without a Controller", network, physical.IOModuleSpec{}, nil},
		{"network module with a Controller", network, physical.IOModuleSpec{ControllerRef: controller}, nil},
		{"network module with probe placement", network, physical.IOModuleSpec{ProbePlacement: pinned}, nil},
		{
			"network module with Controller and probe placement", network,
			physical.IOModuleSpec{ControllerRef: controller, ProbePlacement: pinned},
			[]string{"spec.probePlacement.nodeSelector", `{"zone":"b"}`, `Controller "plc-1"`, "remove one of the two"},
		},
		{"network module with a Controller and an empty selector", network,
			physical.IOModuleSpec{ControllerRef: controller, ProbePlacement: &physical.ProbePlacement{}}, nil},

		{"simulation with a Controller", []physical.Protocol{physical.ProtocolSimulation},
			physical.IOModuleSpec{ControllerRef: controller}, nil},
		{"simulation without a Controller", []physical.Protocol{physical.ProtocolSimulation}, physical.IOModuleSpec{},
			[]string{"spec.controllerRef", "Required", `"simulation"`, "needs a simulation Controller"}},
		{
			"simulation with probe placement", []physical.Protocol{physical.ProtocolSimulation},
			physical.IOModuleSpec{ControllerRef: controller, ProbePlacement: pinned},
			[]string{"spec.probePlacement.nodeSelector", `{"zone":"b"}`, `"simulation"`},
		},
		{"simulation with two errors", []physical.Protocol{physical.ProtocolSimulation}, physical.IOModuleSpec{ProbePlacement: pinned},
			[]string{"spec.controllerRef", "spec.probePlacement.nodeSelector"}},
		{
			"simulation with an empty selector", []physical.Protocol{physical.ProtocolSimulation},
			physical.IOModuleSpec{ControllerRef: controller, ProbePlacement: &physical.ProbePlacement{NodeSelector: map[string]string{}}},
			nil,
		},
	} {
		for _, protocol := range tc.protocols {
			for _, op := range []admission.Operation{admission.Create, admission.Update} {
				for _, dryRun := range []bool{false, true} {
					t.Run(string(op)+" "+string(protocol)+": "+tc.name, func(t *testing.T) {
						module := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Name: "m"}, Spec: tc.spec}
						module.Spec.Protocol = protocol
						var old runtime.Object
						if op == admission.Update {
							old = module.DeepCopy()
						}
						err := rules.Validate(context.Background(), attributes(module, old, "", op, dryRun), nil)
						if len(tc.refused) == 0 {
							assert.NoError(t, err, "refused")
							return
						}
						require.True(t, apierrors.IsInvalid(err), "have %v", err)
						for _, text := range tc.refused {
							assert.ErrorContains(t, err, text)
						}
					})
				}
			}
		}
	}
}

func TestOtherResourcesAndSubresourcesPass(t *testing.T) {
	rules := newReferenceRules(nil)
	invalid := &physical.IOModule{Spec: physical.IOModuleSpec{Protocol: physical.ProtocolSimulation}}
	assert.NoError(t, rules.Validate(context.Background(), attributes(invalid, invalid, "status", admission.Update, false), nil), "status")
	other := admission.NewAttributesRecord(invalid, nil, schema.GroupVersionKind{}, "", "",
		schema.GroupVersionResource{Group: "example.com", Resource: "iomodules"}, "", admission.Create, nil, false, nil)
	assert.NoError(t, rules.Validate(context.Background(), other, nil), "another group")
	err := rules.Validate(context.Background(), attributes(&physical.Unit{}, nil, "", admission.Create, false), nil)
	assert.True(t, apierrors.IsInternalError(err), "a wrong object: %v", err)
}
