package records

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/randfill"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// editableKinds returns an empty object of each stored kind, except Alarm.
func editableKinds(t *testing.T) []object {
	t.Helper()
	scheme := runtime.NewScheme()
	require.NoError(t, physical.AddToScheme(scheme))
	require.NoError(t, talos.AddToScheme(scheme))
	var all []object
	for kind, goType := range scheme.AllKnownTypes() {
		_, hasSpec := goType.FieldByName("Spec")
		if hasSpec && kind.Kind != "Alarm" && scheme.Recognizes(kind.GroupVersion().WithKind(kind.Kind+"List")) {
			all = append(all, reflect.New(goType).Interface().(object))
		}
	}
	require.GreaterOrEqual(t, len(all), 8)
	return all
}

// filled returns a copy of an object whose spec has a value in each field. text returns the value of each string.
func filled(empty object, seed int64, text func(randfill.Continue) string) object {
	full := empty.DeepCopyObject().(object)
	full.SetGeneration(seed)
	spec := reflect.ValueOf(full).Elem().FieldByName("Spec").Addr().Interface()
	randfill.NewWithSeed(seed).NilChance(0).NumElements(1, 2).Funcs(func(s *string, c randfill.Continue) { *s = text(c) }).Fill(spec)
	return full
}

// hiddenFields returns the fields that are hidden in an edit that gives all strings a text.
func hiddenFields(t *testing.T, text string) []string {
	t.Helper()
	keys := regexp.MustCompile(`\[[^]]*]`)
	found := sets.New[string]()
	for _, empty := range editableKinds(t) {
		for seed := range int64(5) {
			for _, r := range of(empty, filled(empty, seed+1, func(randfill.Continue) string { return text }), "eve") {
				for _, change := range r.Changes {
					if change.To == hidden {
						found.Insert(r.Object.Kind + " " + keys.ReplaceAllString(change.Field, ""))
					}
				}
			}
		}
	}
	return sets.List(found)
}

// Req: R-04. A new field is hidden. Add it to harmlessFields, or here.
func TestEachFieldIsHarmlessOrHidden(t *testing.T) {
	patches := []string{"TalosCluster spec.configPatches.inline", "TalosMachine spec.configPatches.inline"}
	assert.Equal(t, patches, hiddenFields(t, "text"))
	addresses := []string{
		"IOModule spec.ethernetip.endpoint", "IOModule spec.modbus.endpoint", "IOModule spec.opcua.endpoint", "IOModule spec.s7.endpoint",
		"TalosCluster spec.controlPlaneEndpoint", "TalosMachine spec.endpoint", "Unit spec.publish.broker",
	}
	for _, url := range []string{"tls://user:password@host", "https://host/?token=1"} {
		assert.ElementsMatch(t, append(addresses, patches...), hiddenFields(t, url))
	}
}

// Req: R-04
func TestNoRecordContainsASecret(t *testing.T) {
	const secret = "hunter2"
	patches := func(n int) []talos.ConfigPatch {
		return []talos.ConfigPatch{{Inline: secret}, {Inline: fmt.Sprint(secret, n)}}[:n]
	}
	var all []*record
	for _, n := range [][2]int{{0, 1}, {1, 2}, {2, 0}} {
		old := &talos.TalosCluster{Spec: talos.TalosClusterSpec{ConfigPatches: patches(n[0])}}
		updated := &talos.TalosCluster{Spec: talos.TalosClusterSpec{ConfigPatches: patches(n[1])}}
		updated.Generation = 2
		updated.Spec.ControlPlaneEndpoint = "https://admin:" + secret + "@host"
		updated.Annotations = map[string]string{"kubectl.kubernetes.io/last-applied-configuration": secret}
		all = append(all, of(old, updated, "eve")...)
		all = append(all, of(nil, updated, "eve")...)
		all = append(all, of(updated, nil, "eve")...)
	}
	require.Len(t, all, 9)
	text, err := json.Marshal(all)
	require.NoError(t, err)
	assert.NotContains(t, string(text), secret)
}

// Req: R-04. The reverse of an edit has the same fields, with the two values exchanged.
func TestGeneratedEditsAreRecordedBothWays(t *testing.T) {
	changes := func(old, updated object) (all []physical.RecordChange) {
		for _, r := range of(old, updated, "eve") {
			if r.Type == physical.RecordEdit {
				all = append(all, r.Changes...)
			}
		}
		return all
	}
	// With few strings, lists have shared, duplicate and empty keys.
	few := func(c randfill.Continue) string { return []string{"", "a", "b"}[c.Intn(3)] }
	for _, empty := range editableKinds(t) {
		for seed := range int64(30) {
			a := filled(empty, 2*seed+1, few)
			b := filled(empty, 2*seed+2, few)
			forward := changes(a, b)
			assert.Equal(t, equality.Semantic.DeepEqual(specOf(a), specOf(b)), len(forward) == 0, "%T, seed %d", a, seed)
			for i := range forward {
				forward[i].From, forward[i].To = forward[i].To, forward[i].From
			}
			assert.Equal(t, forward, changes(b, a), "%T, seed %d", a, seed)

			same := a.DeepCopyObject().(object)
			same.SetGeneration(0)
			assert.Empty(t, changes(a, same), "%T, seed %d", a, seed)
		}
	}
}
