package admission

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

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
