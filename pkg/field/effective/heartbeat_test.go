package effective

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/field/wire/runtimeapi"
)

// Req: S-19
func TestModulesWithoutHeartbeatAreNamed(t *testing.T) {
	tag := func(name, module string, access v1alpha1.Access) Tag {
		return Tag{TagKey: runtimeapi.TagKey{ControlModule: "m", Name: name}, IOModule: module, Access: access}
	}
	c := Config{
		Tags: []Tag{
			tag("command", "watched", v1alpha1.AccessWrite), tag("beat", "watched", v1alpha1.AccessRead),
			tag("pump", "drive", v1alpha1.AccessWrite), tag("level", "sensor", v1alpha1.AccessRead),
			tag("power", "meter", v1alpha1.AccessRead),
		},
		Logic: Logic{Interlocks: []v1alpha1.Interlock{
			{TagCondition: v1alpha1.TagCondition{Tag: "m/beat", UnchangedFor: &metav1.Duration{Duration: time.Minute}}},
			{TagCondition: v1alpha1.TagCondition{Tag: "m/level", Above: new(90.0)}},
		}},
	}
	assert.Equal(t, []string{"drive", "sensor"}, c.WithoutHeartbeat(func(string) *v1alpha1.IOModuleSpec { return nil }))
}
