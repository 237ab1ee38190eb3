package admissiontest

import (
	_ "embed"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

//go:embed testdata/skid.yaml
var skidManifest string

// Skid has the objects of one version of testdata/skid.yaml.
type Skid struct {
	Module        *physical.IOModule
	ControlModule *physical.ControlModule
	Unit          *physical.Unit
}

// ReadSkid decodes the manifest. replacements are pairs of an old and a new text.
func ReadSkid(t *testing.T, replacements ...string) Skid {
	t.Helper()
	for pair := range slices.Chunk(replacements, 2) {
		require.Contains(t, skidManifest, pair[0])
	}
	documents := strings.Split(strings.NewReplacer(replacements...).Replace(skidManifest), "---")
	s := Skid{&physical.IOModule{}, &physical.ControlModule{}, &physical.Unit{}}
	for i, object := range s.In("ICU") {
		require.NoError(t, yaml.UnmarshalStrict([]byte(documents[i]), object))
		object.(metav1.Object).SetNamespace(Namespace)
	}
	physical.SetObjectDefaults_IOModule(s.Module)
	physical.SetObjectDefaults_ControlModule(s.ControlModule)
	physical.SetObjectDefaults_Unit(s.Unit)
	return s
}

// In returns the objects in an order such as "ICU": IOModule, ControlModule, Unit.
func (s Skid) In(order string) []runtime.Object {
	var objects []runtime.Object
	for _, kind := range order {
		objects = append(objects, map[rune]runtime.Object{'I': s.Module, 'C': s.ControlModule, 'U': s.Unit}[kind])
	}
	return objects
}
