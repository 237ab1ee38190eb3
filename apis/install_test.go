package apis_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/install"
)

const apis = "github.com/fieldplane/fieldplane/apis/"

func elementOf(goType reflect.Type) reflect.Type {
	for slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, goType.Kind()) {
		goType = goType.Elem()
	}
	return goType
}

// addTimes adds the JSON name of each time in a type of this API and in the types that it contains. The key is TYPE.FIELD.
func addTimes(names map[string]string, goType reflect.Type) {
	if goType.Kind() != reflect.Struct || !strings.HasPrefix(goType.PkgPath(), apis) {
		return
	}
	for field := range goType.Fields() {
		switch element := elementOf(field.Type); element {
		case reflect.TypeFor[metav1.Time](), reflect.TypeFor[metav1.MicroTime]():
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			names[goType.Name()+"."+field.Name] = name
		default:
			addTimes(names, element)
		}
	}
}

func TestNamesOfTimesEndWithAt(t *testing.T) {
	exceptions := []string{
		"lastTransitionTime", // as in Kubernetes
		"sourceTimestamp",    // as in OPC UA
		"lastAlive",          // the heartbeat of a Controller
		"until",              // an end that a user chooses
	}
	scheme := runtime.NewScheme()
	install.Served(scheme)
	names := map[string]string{}
	for _, kind := range scheme.AllKnownTypes() {
		addTimes(names, kind)
	}
	assert.Equal(t, "detectedAt", names["UnitHoldCause.DetectedAt"], "the search must reach lists in optional fields")
	for field, name := range names {
		if !slices.Contains(exceptions, name) {
			assert.Regexp(t, `^[a-z]\w*At$`, name, field)
		}
	}
}
