package admission

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: S-12
func TestTakingDeviceOutOfServiceNeedsOverride(t *testing.T) {
	inNamespace := metav1.ObjectMeta{Namespace: namespace}
	named := func(name string) metav1.ObjectMeta {
		m := inNamespace
		m.Name = name
		return m
	}
	uses := func(unit string) runtime.Object {
		return &physical.ControlModule{ObjectMeta: named("of-" + unit), Spec: physical.ControlModuleSpec{
			UnitRef: physical.UnitReference{Name: unit},
			Tags:    []physical.Tag{{Name: "speed", IOModuleRef: physical.IOModuleReference{Name: "press"}}},
		}}
	}
	required := []runtime.Object{
		&physical.Unit{ObjectMeta: named("idle"), Status: physical.UnitStatus{State: physical.UnitIdle}}, uses("idle"),
		&physical.Unit{ObjectMeta: named("runs"), Status: physical.UnitStatus{State: physical.UnitRunning}}, uses("runs"),
	}
	out := func(hours int, reason string) *physical.IOModule {
		return &physical.IOModule{ObjectMeta: named("press"), Spec: physical.IOModuleSpec{
			OutOfService: &physical.OutOfService{Reason: reason, Until: metav1.NewTime(time.Unix(int64(3600*hours), 0))},
		}}
	}
	in := &physical.IOModule{ObjectMeta: named("press")}
	for _, c := range []struct {
		name            string
		stored, updated *physical.IOModule
		objects         []runtime.Object
		may             []string
		want            int32
	}{
		{"no permission", in, out(1, "seal"), required, nil, http.StatusForbidden},
		{"permission on the running Unit only", in, out(1, "seal"), required, []string{"runs"}, http.StatusForbidden},
		{"permission on both Units", in, out(1, "seal"), required, []string{"runs", "idle"}, http.StatusOK},
		{"permission on all Units", in, out(1, "seal"), required, []string{""}, http.StatusOK},
		{"module without Units, permission on one Unit", in, out(1, "seal"), nil, []string{"runs"}, http.StatusForbidden},
		{"new module, out of service", nil, out(1, "seal"), required, nil, http.StatusForbidden},
		{"extended", out(1, "seal"), out(2, "seal"), required, nil, http.StatusForbidden},
		{"another reason", out(1, "seal"), out(1, "nothing"), required, nil, http.StatusForbidden},
		{"unchanged", out(1, "seal"), out(1, "seal"), required, nil, http.StatusOK},
		{"shortened", out(2, "seal"), out(1, "seal"), required, nil, http.StatusForbidden},
		{"ended", out(1, "seal"), in, required, nil, http.StatusForbidden},
		{"ended, permission on the running Unit", out(1, "seal"), in, required, []string{"runs"}, http.StatusOK},
		{"ended in Idle", out(1, "seal"), in, required[:2], nil, http.StatusOK},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := &unitPlant{objects: c.objects, reviewer: reviewer{may: c.may}}
			operation := admission.Update
			stored := runtime.Object(c.stored)
			if c.stored == nil {
				operation = admission.Create
				stored = nil
			}
			err := p.plugin(t).Validate(context.Background(),
				admission.NewAttributesRecord(c.updated, stored, schema.GroupVersionKind{}, namespace, "press",
					schema.GroupVersionResource{Group: physical.GroupName, Version: "v1alpha1", Resource: "iomodules"}, "", operation, nil,
					false, &user.DefaultInfo{Name: "eve"}), nil)
			assert.Equal(t, c.want, code(err))
			if err != nil {
				assert.ErrorContains(t, err, `needs the verb "override"`)
			}
		})
	}
}

// Req: S-08, S-12
func TestNewWatchdogNeedsOverrideInEveryState(t *testing.T) {
	module := func(tag physical.Tag) *physical.ControlModule {
		tag.Name = "alive"
		tag.IOModuleRef.Name = "press"
		tag.Access = physical.AccessWrite
		tag.DataType = physical.DataTypeUint16
		return &physical.ControlModule{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "drive"}, Spec: physical.ControlModuleSpec{
			UnitRef: physical.UnitReference{Name: "mixer"}, Tags: []physical.Tag{tag},
		}}
	}
	plain := module(physical.Tag{Address: "holding:1"})
	watchdog := module(physical.Tag{Address: "holding:1", Role: physical.TagRoleWatchdog})
	moved := module(physical.Tag{Address: "holding:2", Role: physical.TagRoleWatchdog})
	for name, c := range map[string]struct {
		stored, updated runtime.Object
		want            int32
	}{
		"created":                            {nil, watchdog, http.StatusForbidden},
		"added":                              {plain, watchdog, http.StatusForbidden},
		"moved":                              {watchdog, moved, http.StatusForbidden},
		"unchanged watchdog":                 {watchdog, watchdog, http.StatusOK},
		"watchdog removed from an idle Unit": {watchdog, plain, http.StatusOK},
	} {
		for who, may := range map[string][]string{"an editor": nil, "with override": {"mixer"}} {
			p := &unitPlant{reviewer: reviewer{may: may}}
			want := c.want
			if may != nil {
				want = http.StatusOK
			}
			err := p.write(t, c.stored, c.updated, "eve", true)
			assert.Equal(t, want, code(err), "%s by %s", name, who)
		}
	}
}
