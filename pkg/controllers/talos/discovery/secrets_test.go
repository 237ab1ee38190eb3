package discovery

import (
	"go/build"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Before you allow another package, check that it cannot read a Secret.
// Req: T-03
func TestDiscoveryImportsNoSecretReaders(t *testing.T) {
	allowed := []string{
		"cmp", "context", "errors", "fmt", "maps", "net/netip", "slices", "strings", "sync", "sync/atomic", "time",

		"github.com/siderolabs/gen/xslices", "k8s.io/api/core/v1", "k8s.io/apimachinery/pkg/api/equality",
		"k8s.io/apimachinery/pkg/api/errors", "k8s.io/apimachinery/pkg/api/meta", "k8s.io/apimachinery/pkg/apis/meta/v1",
		"k8s.io/apimachinery/pkg/types", "k8s.io/client-go/tools/cache", "k8s.io/klog/v2", "k8s.io/utils/clock", "k8s.io/utils/ptr",

		"apis/talos/v1alpha1", "pkg/controllers/failure", "pkg/controllers/internal/notice", "pkg/controllers/internal/work",
		"pkg/controllers/talos/fleet", "pkg/controllers/talos/internal/machines", "pkg/talos/machinename", "pkg/talos/machinestate",
		"pkg/talos/identity", "pkg/talos/inventory", "pkg/talos/maintenance", "pkg/talos/nodeerror",
		"pkg/util/panics", "pkg/util/ranges", "pkg/util/shortlist", "pkg/util/wakeup",
	}
	discovery, err := build.ImportDir(".", 0)
	require.NoError(t, err)
	for _, path := range discovery.Imports {
		assert.Contains(t, allowed, strings.TrimPrefix(path, "github.com/fieldplane/fieldplane/"))
	}
}

// Discovery would need no import to use a reader of Secrets in its options, which it shares with other controllers.
// Req: T-03
func TestDiscoveryReceivesNoSecretReaders(t *testing.T) {
	allowed := []string{"Dependencies", "Client", "Clusters", "Machines", "Recorder", "Clock", "Dial"}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Options]()) {
		assert.Contains(t, allowed, field.Name)
	}
}
