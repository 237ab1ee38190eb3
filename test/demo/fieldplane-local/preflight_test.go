package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
	"github.com/fieldplane/fieldplane/test/demo/plant"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// Req: U-09
func TestPreflightChecksEveryFixedPort(t *testing.T) {
	portsIn := func(text []byte) sets.Set[string] {
		ports := sets.New[string]()
		for _, match := range regexp.MustCompile(`(?:127\.[\d.]+|unused_host):(\d+)`).FindAllSubmatch(text, -1) {
			ports.Insert(string(match[1]))
		}
		return ports
	}
	simulators, err := json.Marshal(plant.Example())
	require.NoError(t, err)
	want := portsIn(simulators)
	for _, port := range []int{installation.Port, probeapi.Port, runtimeapi.Port, podspec.HealthPort, ranges.TalosPort} {
		want.Insert(fmt.Sprint(port))
	}
	script, err := os.ReadFile("../../../hack/preflight.sh")
	require.NoError(t, err)
	assert.Equal(t, want, portsIn(script))
}
