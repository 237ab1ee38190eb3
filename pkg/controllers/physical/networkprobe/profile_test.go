package networkprobe

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/ioprobe"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// profileOf returns a profile whose channels have about size bytes in a config file.
func profileOf(name string, size int) *v1alpha1.DeviceProfile {
	profile := &v1alpha1.DeviceProfile{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name, UID: "u", Generation: 1},
		Spec:       v1alpha1.DeviceProfileSpec{Protocol: v1alpha1.ProtocolModbus},
	}
	for i := range size / 200 {
		profile.Spec.Channels = append(profile.Spec.Channels, v1alpha1.Channel{
			Name: fmt.Sprintf("%0160d", i), Address: fmt.Sprintf("holding:%05d", i),
		})
	}
	return profile
}

// Req: F-05
func TestProbeHasEachProfileOnce(t *testing.T) {
	p := newPlant(t)
	for i := range 300 {
		module := modbus(fmt.Sprintf("m%03d", i), nil)
		module.Spec.ProfileRef = &v1alpha1.DeviceProfileReference{Name: []string{"large-a", "large-b", "gone"}[i%3]}
		p.add(module)
	}
	for _, profile := range []*v1alpha1.DeviceProfile{profileOf("large-a", 500<<10), profileOf("large-b", 500<<10)} {
		require.NoError(t, p.profiles.Add(profile))
	}
	p.settle()
	channels := 0
	missing := 0
	// Two large profiles do not fit into one config file.
	for _, name := range []string{"network-io-probe", "network-io-probe-2"} {
		configMap, err := p.host.CoreV1().ConfigMaps(ns).Get(t.Context(), name, metav1.GetOptions{})
		require.NoError(t, err)
		text := configMap.Data[podspec.ConfigKey]
		config, err := ioprobe.ParseConfig([]byte(text))
		require.NoError(t, err, name)
		require.LessOrEqual(t, len(text), MaxConfigBytes, name)
		for _, module := range config.Modules {
			channels += len(module.Spec.Channels)
			if module.Err != nil && strings.Contains(module.Err.Error(), "there is no DeviceProfile gone") {
				missing++
			}
		}
	}
	assert.Equal(t, 200*(500<<10/200), channels)
	assert.Equal(t, 100, missing)
}
