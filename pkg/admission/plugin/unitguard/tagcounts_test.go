package unitguard

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// inform does what an informer does for a new object.
func (p *unitPlant) inform(t *testing.T, object runtime.Object) {
	t.Helper()
	stored := object.DeepCopyObject().(metav1.Object)
	p.guard.index.Update(nil, stored)
}

// Req: S-16
func TestTagLimitHoldsInEveryOrder(t *testing.T) {
	profile := []runtime.Object{&physical.DeviceProfile{ObjectMeta: objectMeta("meter"), Spec: physical.DeviceProfileSpec{
		Protocol: physical.ProtocolModbus, Channels: []physical.Channel{{Name: "many", Address: "input:0", Count: ptr.To[int32](2000)}},
	}}}
	press := storedIOModule()
	press.Spec.ProfileRef = &physical.DeviceProfileReference{Name: "meter"}
	module := []runtime.Object{press}
	var parts []runtime.Object
	for i := range plantconfig.MaxUnitTags/2000 + 1 {
		parts = append(parts, &physical.ControlModule{ObjectMeta: objectMeta(fmt.Sprint("c", i)), Spec: physical.ControlModuleSpec{
			UnitRef:  physical.UnitReference{Name: "mixer"},
			TagsFrom: []physical.TagSource{{IOModuleRef: physical.IOModuleReference{Name: "press"}, Channels: []string{"*"}}},
		}})
	}
	for _, objects := range [][]runtime.Object{
		slices.Concat(profile, module, parts), slices.Concat(parts, profile, module), slices.Concat(module, parts, profile),
	} {
		p := &unitPlant{reviewer: reviewer{may: []string{""}}}
		p.guard = p.plugin(t)
		for i, object := range objects {
			err := p.write(t, nil, object, "ada", true)
			last := i == len(objects)-1
			assert.Equal(t, err != nil, last, "object %d, a %T", i, object)
			if last {
				assert.ErrorContains(t, err, `Unit "mixer" 122000 tags`, "object %d, a %T", i, object)
			}
			p.inform(t, object)
		}
		assert.NoError(t, p.write(t, parts[0], nil, "ada", true), "a Unit above the limit cannot shrink")
	}
}

// Req: S-16
func TestSimultaneousEditsCannotEvadeTagLimit(t *testing.T) {
	for _, informed := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			p := &unitPlant{}
			p.guard = p.plugin(t)
			press := storedIOModule()
			press.Spec.Channels = []physical.Channel{{Name: "many", Address: "input:0", Count: ptr.To[int32](2000)}}
			p.inform(t, press)
			add := func(i int) error {
				c := &physical.ControlModule{ObjectMeta: objectMeta(fmt.Sprint("c", i)), Spec: physical.ControlModuleSpec{
					UnitRef:  physical.UnitReference{Name: "mixer"},
					TagsFrom: []physical.TagSource{{IOModuleRef: physical.IOModuleReference{Name: "press"}, Channels: []string{"*"}}},
				}}
				err := p.write(t, nil, c, "eve", true)
				if err == nil && informed {
					p.inform(t, c)
				}
				return err
			}
			const fitting = plantconfig.MaxUnitTags / 2000
			for i := range fitting {
				require.NoError(t, add(i))
			}
			assert.EqualValues(t, http.StatusForbidden, admissiontest.Code(add(fitting)), "informed %v", informed)
			// Edits that were never stored no longer count.
			time.Sleep(2 * reservationTime)
			assert.Equal(t, informed, add(fitting) != nil)
		})
	}
}
