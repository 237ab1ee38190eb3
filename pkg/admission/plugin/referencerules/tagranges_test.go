package referencerules

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	clienttesting "k8s.io/client-go/testing"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

// Req: S-06
func TestSafeValueOutsideRangeOfChannelIsRefused(t *testing.T) {
	pump := &physical.IOModule{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "pump"}, Spec: physical.IOModuleSpec{
		Protocol: physical.ProtocolModbus,
		Channels: []physical.Channel{
			{Name: "flow", Address: "holding:1", DataType: "uint16", Range: &physical.ValueRange{Low: new(10.)}},
		},
	}}
	for _, tc := range []struct {
		name, module, safeValue string
		broken                  bool
		refused                 func(error) bool
	}{
		{"inside", "pump", "10", false, nil},
		{"outside", "pump", "0", false, apierrors.IsInvalid},
		{"module that does not exist yet", "valve", "0", false, nil},
		{"unreadable module", "pump", "10", true, apierrors.IsServiceUnavailable},
	} {
		t.Run(tc.name, func(t *testing.T) {
			client := fake.NewSimpleClientset(pump)
			if tc.broken {
				client.PrependReactor("get", "iomodules", func(clienttesting.Action) (bool, runtime.Object, error) {
					return true, nil, errors.New("the store is away")
				})
			}
			rules := newReferenceRules(client)
			module := &physical.ControlModule{
				ObjectMeta: metav1.ObjectMeta{Name: "dosing"}, Spec: physical.ControlModuleSpec{Tags: []physical.Tag{
					{
						Name:        "rate",
						IOModuleRef: physical.IOModuleReference{Name: tc.module},
						Address:     "holding:1",
						DataType:    "uint16",
						Access:      physical.AccessReadWrite,
						SafeValue:   &tc.safeValue,
					},
				}},
			}
			err := rules.Validate(t.Context(), admission.NewAttributesRecord(module, nil, schema.GroupVersionKind{}, "site-a", "dosing",
				schema.GroupVersionResource{Group: physical.GroupName, Version: "v1alpha1", Resource: "controlmodules"}, "",
				admission.Create, nil, false, nil), nil)
			assert.Equal(t, tc.refused == nil, err == nil)
			if err != nil {
				assert.True(t, tc.refused(err), err)
			}
			if apierrors.IsInvalid(err) {
				golden.Record(t, err.Error())
			}
		})
	}
}

// The channel's range may be newer than the tag. Users can still change the ControlModule's metadata.
//
// Req: S-06
func TestUnchangedTagsAreNotRefused(t *testing.T) {
	client := fake.NewSimpleClientset(&physical.IOModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "pump"}, Spec: physical.IOModuleSpec{
			Protocol: physical.ProtocolModbus,
			Channels: []physical.Channel{
				{Name: "flow", Address: "holding:1", DataType: "uint16", Range: &physical.ValueRange{Low: new(10.)}},
			},
		},
	})
	rules := newReferenceRules(client)
	stored := &physical.ControlModule{
		ObjectMeta: metav1.ObjectMeta{Name: "dosing", Finalizers: []string{"example.com/last"}}, Spec: physical.ControlModuleSpec{
			Tags: []physical.Tag{{
				Name: "rate", IOModuleRef: physical.IOModuleReference{Name: "pump"}, Address: "holding:1",
				DataType: "uint16", SafeValue: new("0"),
			}},
		},
	}
	update := func(change func(*physical.ControlModule)) error {
		updated := stored.DeepCopy()
		change(updated)
		return rules.Validate(t.Context(), admission.NewAttributesRecord(updated, stored, schema.GroupVersionKind{}, "site-a", "dosing",
			schema.GroupVersionResource{Group: physical.GroupName, Version: "v1alpha1", Resource: "controlmodules"}, "", admission.Update,
			nil, false, nil), nil)
	}
	assert.NoError(t, update(func(m *physical.ControlModule) { m.Finalizers = nil }), "without its finalizer")
	err := update(func(m *physical.ControlModule) { m.Spec.Tags[0].SafeValue = new("1") })
	assert.True(t, apierrors.IsInvalid(err), "another safe value: %v", err)
}

// Req: R-05
func TestAlarmMustFitTheTypeOfItsChannel(t *testing.T) {
	rules := newReferenceRules(fake.NewSimpleClientset(&physical.IOModule{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "drive"}, Spec: physical.IOModuleSpec{
			Protocol: physical.ProtocolModbus,
			Channels: []physical.Channel{
				{Name: "fault", Address: "coil:1", DataType: physical.DataTypeBool},
				{Name: "state", Address: "holding:1", DataType: physical.DataTypeUint16},
			},
		},
	}))
	for _, tc := range []struct {
		module, channel string
		alarm           physical.TagAlarm
		want            string
	}{
		{"drive", "fault", physical.TagAlarm{In: []string{"true"}}, ""},
		{"drive", "fault", physical.TagAlarm{High: new(0.5)}, `alarm.high: Forbidden: must be absent for a bool: write in: ["true"]`},
		{"drive", "fault", physical.TagAlarm{In: []string{"true", "false"}}, "is always true"},
		{"drive", "fault", physical.TagAlarm{In: []string{"tripped"}}, "spec.tags[0].alarm.in[0]"},
		{"drive", "state", physical.TagAlarm{In: []string{"8", "9"}}, ""},
		{"drive", "state", physical.TagAlarm{High: new(8.0)}, ""},
		{"drive", "state", physical.TagAlarm{In: []string{"8", "70000"}}, "spec.tags[0].alarm.in[1]"},
		{"declared-later", "fault", physical.TagAlarm{High: new(0.5)}, ""},
	} {
		tag := physical.Tag{Name: "t", IOModuleRef: physical.IOModuleReference{Name: tc.module}, Channel: tc.channel, Alarm: &tc.alarm}
		module := &physical.ControlModule{Spec: physical.ControlModuleSpec{Tags: []physical.Tag{tag}}}
		err := rules.Validate(t.Context(), admission.NewAttributesRecord(module, nil, schema.GroupVersionKind{}, "site-a", "fan",
			physical.SchemeGroupVersion.WithResource("controlmodules"), "", admission.Create, nil, false, nil), nil)
		if tc.want == "" {
			assert.NoError(t, err)
		} else {
			assert.ErrorContains(t, err, tc.want)
		}
	}
}
