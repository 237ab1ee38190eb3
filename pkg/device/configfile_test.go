package device_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/configfile"
)

func TestFilesHaveNoDescriptions(t *testing.T) {
	encode := func(description string) string {
		channels := []v1alpha1.Channel{{Name: "level", Description: description}}
		module := &v1alpha1.IOModule{Spec: v1alpha1.IOModuleSpec{
			Description: description, Channels: channels, ProfileRef: &v1alpha1.DeviceProfileReference{Name: "meter"},
		}}
		profiles, err := configfile.ProfilesOf([]*v1alpha1.IOModule{module}, func(_, _ string) *v1alpha1.DeviceProfile {
			return &v1alpha1.DeviceProfile{Spec: v1alpha1.DeviceProfileSpec{Channels: channels}}
		})
		require.NoError(t, err)
		text, err := json.Marshal([]any{configfile.ModuleOf(module), profiles})
		require.NoError(t, err)
		assert.Equal(t, description, channels[0].Description, "the objects belong to a cache")
		return string(text)
	}
	assert.JSONEq(t, encode(""), encode("Level of tank 1"))
}
