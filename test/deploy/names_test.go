package deploy

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talosv1alpha1 "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

const namedObjects = `
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: unit}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: drive}
spec:
  unitRef: {name: unit}
  tags:
  - {name: a, ioModuleRef: {name: module}, address: "coil:0"}
  - {name: b, ioModuleRef: {name: module}, address: "coil:1"}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: module}
spec:
  controllerRef: {name: edge}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Controller
metadata: {name: edge}
spec:
  machineRef: {name: machine}
---
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosCluster
metadata: {name: cluster}
spec:
  secretsRef: {name: bundle}
---
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosMachine
metadata: {name: machine}
spec:
  clusterRef: {name: cluster}
`

func TestKustomizeRenamesReferences(t *testing.T) {
	references, err := os.ReadFile("../../artifacts/kustomize/namereference.yaml")
	require.NoError(t, err)
	files := filesys.MakeFsInMemory()
	for name, text := range map[string]string{
		"objects.yaml": namedObjects, "namereference.yaml": string(references),
		"kustomization.yaml": "namePrefix: a-\nresources: [objects.yaml]\nconfigurations: [namereference.yaml]\n",
	} {
		require.NoError(t, files.WriteFile(name, []byte(text)))
	}
	rendered, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(files, ".")
	require.NoError(t, err)
	text, err := rendered.AsYaml()
	require.NoError(t, err)
	for name, want := range map[string]int{"unit": 2, "module": 3, "edge": 2, "machine": 2, "cluster": 2, "drive": 1} {
		assert.Equal(t, want, strings.Count(string(text), "name: a-"+name+"\n"), name)
	}
	// The Secret is in the server's namespace, which this kustomization does not rename.
	assert.Contains(t, string(text), "name: bundle\n", "the reference to the bundle was changed")
	if t.Failed() {
		t.Logf("%s", text)
	}
}

// A new reference needs an entry in namereference.yaml.
func TestKustomizeKnowsEveryReference(t *testing.T) {
	references, err := os.ReadFile("../../artifacts/kustomize/namereference.yaml")
	require.NoError(t, err)
	var walk func(of reflect.Type, path string)
	walk = func(of reflect.Type, path string) {
		for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
			of = of.Elem()
		}
		if of.Kind() != reflect.Struct || !strings.Contains(of.PkgPath(), "fieldplane") {
			return
		}
		if strings.HasSuffix(of.Name(), "Reference") && !strings.HasPrefix(of.Name(), "Secret") {
			assert.Contains(t, string(references), "path: "+path+"/name\n")
			return
		}
		for field := range of.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			walk(field.Type, path+"/"+name)
		}
	}
	for _, spec := range []any{
		physicalv1alpha1.UnitSpec{},
		physicalv1alpha1.ControlModuleSpec{},
		physicalv1alpha1.IOModuleSpec{},
		physicalv1alpha1.ControllerSpec{},
		talosv1alpha1.TalosClusterSpec{},
		talosv1alpha1.TalosMachineSpec{},
	} {
		walk(reflect.TypeOf(spec), "spec")
	}
}
