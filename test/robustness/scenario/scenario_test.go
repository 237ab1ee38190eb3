package scenario

import (
	"math/rand/v2"
	"reflect"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

func TestSeedDeterminesTheScenario(t *testing.T) {
	options := Options{Rounds: 3}
	for seed := range uint64(100) {
		assert.Equal(t, Generate(seed, options), Generate(seed, options))
		assert.NotEqual(t, Generate(seed, options).Steps, Generate(seed+1, options).Steps)
	}
}

func TestDaysRepeatAndHaveEveryKind(t *testing.T) {
	missing := sets.New(EventKinds()...)
	for seed := range uint64(24) {
		generated := Day(seed, 30, EventKinds())
		assert.Equal(t, generated, Day(seed, 30, EventKinds()))
		assert.Len(t, generated.Events, 30)
		missing.Delete(generated.Events...)
	}
	assert.Empty(t, missing)
}

func TestEachUpsetMeetsEachProtocol(t *testing.T) {
	count := UpsetCount() * uint64(len(devices.Protocols()))
	pairs := sets.New[string]()
	for seed := range count {
		generated := Batch(seed)
		assert.Equal(t, generated, Batch(seed))
		pairs.Insert(string(generated.Events[0]) + string(generated.Plant.Devices[0].Protocol))
	}
	assert.Len(t, pairs, int(count))
}

//test:extended
func TestMutationsReachEveryField(t *testing.T) {
	indexesAndValue := regexp.MustCompile(`\[\d+\]| .*`)
	// The fields of conditions are deep, and the same in each place.
	place := regexp.MustCompile(`^.*(\.and\.|\.until\.)`)
	for _, object := range []history.Object{&v1alpha1.Unit{}, &v1alpha1.ControlModule{}, &v1alpha1.IOModule{}, &v1alpha1.DeviceProfile{}} {
		m := newMutator(rand.New(rand.NewPCG(1, 0)), nil)
		unchanged := sets.New[string]()
		for _, path := range fieldPaths(SpecOf(object).Type(), "") {
			unchanged.Insert(place.ReplaceAllString(path, "$1"))
		}
		// Fields in nested lists are rare.
		for i := 0; i < 5_000_000 && len(unchanged) > 0; i++ {
			path := indexesAndValue.ReplaceAllString(m.mutate(SpecOf(object), ""), "")
			unchanged.Delete(place.ReplaceAllString(path, "$1"))
		}
		assert.Empty(t, unchanged, history.KindOf(object))
	}
}

func fieldPaths(t reflect.Type, path string) (paths []string) {
	if t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		return fieldPaths(t.Elem(), path)
	}
	if t.Kind() != reflect.Struct || isLeaf(reflect.Zero(t)) {
		return []string{path}
	}
	for field := range t.Fields() {
		paths = append(paths, fieldPaths(field.Type, path+"."+jsonName(field))...)
	}
	return paths
}
