package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTheRepositoryKeepsTheDirection(t *testing.T) {
	violations, packages, err := check(os.DirFS("../.."), rules())
	require.NoError(t, err)
	require.GreaterOrEqual(t, packages, 10, "want at least 10")
	for _, violation := range violations {
		t.Error(violation)
	}
}

func TestImportsAgainstTheDirectionAreRefused(t *testing.T) {
	for _, tc := range []struct {
		name, file, imports, want string
	}{
		{
			name:    "driver imports Kubernetes",
			file:    "pkg/driver/modbus/a.go",
			imports: "k8s.io/klog/v2",
			want:    "pkg/driver must not depend on Kubernetes",
		},
		{
			name:    "ranges import a Kubernetes library",
			file:    "pkg/util/ranges/a.go",
			imports: "sigs.k8s.io/yaml",
			want:    "pkg/util must not depend on Kubernetes",
		},
		{
			name:    "state table imports types",
			file:    "pkg/isa88/a.go",
			imports: module + "/apis/physical/v1alpha1",
			want:    "pkg/isa88 may import pkg/isa88",
		},
		{
			name:    "types import a client",
			file:    "apis/talos/v1alpha1/a.go",
			imports: module + "/generated/listers",
			want:    "imports generated/listers: apis may import",
		},
		{name: "console imports the plugin", file: "pkg/console/a.go", imports: module + "/pkg/cli/terminal", want: "imports pkg/cli"},
		{name: "console's program imports the plugin", file: "cmd/fieldplane-console/a.go", imports: module + "/pkg/cli", want: "may"},
		{name: "client imports talos", file: "pkg/frontend/a.go", imports: module + "/pkg/talos/render", want: "imports pkg/talos"},
		{name: "cobra in a client", file: "pkg/frontend/a.go", imports: "github.com/spf13/cobra", want: "pkg/frontend must not depend on"},
		{name: "types import the ranges", file: "pkg/validation/talosrules/a.go", imports: module + "/pkg/util/ranges"},
		{
			name:    "types import another talos package",
			file:    "pkg/validation/talosrules/a.go",
			imports: module + "/pkg/talos/render",
			want:    "pkg/validation/talosrules may import",
		},
		{
			name:    "registry imports a controller",
			file:    "pkg/registry/a/a.go",
			imports: module + "/pkg/controllers/b",
			want:    "imports pkg/controllers/b: pkg/registry may import",
		},
		{
			name:    "admission imports the registry",
			file:    "pkg/admission/a.go",
			imports: module + "/pkg/registry/b",
			want:    "imports pkg/registry/b",
		},
		{name: "admission imports the console", file: "pkg/admission/a.go", imports: module + "/pkg/console/access", want: "may import"},
		{name: "physical imports talos", file: "pkg/controllers/physical/a/a.go", imports: module + "/pkg/controllers/talos/b",
			want: "pkg/controllers/physical may import"},
		{name: "decision imports its controller", file: "pkg/controllers/physical/unit/decision/a.go",
			imports: module + "/pkg/controllers/physical/unit", want: "unit/decision may import"},
		{name: "decision imports a cache", file: "pkg/controllers/physical/unit/decision/a.go",
			imports: module + "/pkg/plantconfig/sharedindex", want: "unit/decision must not depend on"},
		{name: "talos imports physical", file: "pkg/controllers/talos/a/a.go", imports: module + "/pkg/controllers/physical/b",
			want: "pkg/controllers/talos may import"},
		{
			name:    "controller imports the server",
			file:    "pkg/controllers/a/a.go",
			imports: module + "/pkg/apiserver",
			want:    "imports pkg/apiserver",
		},
		{
			name:    "controller imports clients, probe and certificates",
			file:    "pkg/controllers/a/a.go",
			imports: module + "/generated/clientset " + module + "/pkg/podapi/probeclient " + module + "/pkg/pki",
		},
		{
			name:    "io-probe imports a server package",
			file:    "cmd/io-probe/app/a.go",
			imports: module + "/pkg/pki",
			want:    "imports pkg/pki: cmd/io-probe may import",
		},
		{
			name:    "server imports a package of the runtime",
			file:    "pkg/apiserver/a.go",
			imports: module + "/pkg/unitruntime/config",
			want:    "pkg/unitruntime is only for cmd/unit-runtime",
		},
		{
			name:    "runtime imports the probe",
			file:    "pkg/unitruntime/a.go",
			imports: module + "/pkg/ioprobe",
			want:    "pkg/ioprobe is only for cmd/io-probe",
		},
		{name: "io-probe imports the certificate authority", file: "cmd/io-probe/app/a.go", imports: module + "/pkg/pki/authority"},
		{name: "directory without a rule", file: "pkg/newthing/a.go", imports: "fmt", want: "a directory without a rule"},
		{
			name:    "import of a directory without a rule",
			file:    "pkg/apiserver/a.go",
			imports: module + "/pkg/newthing",
			want:    "which has no rule",
		},
		{name: "import in a test", file: "pkg/driver/a_test.go", imports: "k8s.io/klog/v2"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			text := "package a\n"
			for imported := range strings.FieldsSeq(tc.imports) {
				text += "import _ \"" + imported + "\"\n"
			}
			violations, _, err := check(fstest.MapFS{tc.file: {Data: []byte(text)}}, rules())
			require.NoError(t, err)
			got := strings.Join(violations, "\n")
			assert.Equal(t, tc.want == "", got == "")
			assert.Contains(t, got, tc.want)
		})
	}
	t.Run("other Go modules are ignored", func(t *testing.T) {
		violations, packages, err := check(fstest.MapFS{"test/go.mod": {}, "test/a/a.go": {Data: []byte("package a\nimport _ \"x\"\n")}},
			rules())
		require.NoError(t, err)
		assert.Empty(t, violations)
		assert.LessOrEqual(t, packages, 0)
	})
}
