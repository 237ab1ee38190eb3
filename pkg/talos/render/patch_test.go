package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Req: I-09
func TestDeletingMissingDocumentIsAnError(t *testing.T) {
	bundle := newBundle(t)
	for _, example := range examples(t) {
		for _, deletion := range []string{"$patch: delete", "url: {$patch: delete}"} {
			patch := fmt.Sprintf("apiVersion: v1alpha1\nkind: %s\nname: x\n%s\n", example.Kind(), deletion)
			if deletion != "$patch: delete" && ValidatePatch([]byte(patch)) != nil {
				continue // The kind has no name.
			}
			_, err := Render(newInput(bundle, func(c *v1alpha1.TalosClusterSpec, _ *v1alpha1.TalosMachineSpec) {
				c.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: patch}}
			}))
			assert.Contains(t, fmt.Sprint(err), "cluster spec.configPatches[0]: no such document: "+example.Kind()+"/x", deletion)
		}
	}
}

// Req: I-09
func TestEmptyListItemsAreRefused(t *testing.T) {
	for _, patch := range []string{
		"machine:\n  network:\n    interfaces:\n    -\n",
		"machine: {disks: [{partitions: [null]}]}",
		"machine: {env: &none ~, network: {interfaces: [*none]}}",
	} {
		assert.Contains(t, fmt.Sprint(ValidatePatch([]byte(patch))), "empty item in a list", "%q", patch)
	}
}

// A process cannot recover from a stack overflow or a lack of memory.
//
// Req: I-09
func TestAliasesAndDepthAreLimited(t *testing.T) {
	pod := func(text string) string { return "machine: {pods: [{" + text + "}]}\n" }
	bomb := "a0: &a0 [x]"
	for i := range 12 {
		bomb += fmt.Sprintf(", a%d: &a%d [%s]", i+1, i+1, strings.Repeat(fmt.Sprintf("*a%d, ", i), 9))
	}
	long := "a: &a " + strings.Repeat("x", 100<<10)
	for name, test := range map[string]struct{ patch, want string }{
		"ordinary alias":          {pod("a: &a {b: c}, d: *a"), "<nil>"},
		"alias inside its anchor": {pod("a: &a [*a]"), "64 levels"},
		"merge with itself":       {"machine: &m {<<: *m}", "64 levels"},
		"deep lists":              {pod("a: " + strings.Repeat("[", 9000) + strings.Repeat("]", 9000)), "64 levels"},
		"aliases of aliases":      {pod(bomb), "fewer aliases"},
		"indented first line":     {" debug: true\n " + pod(bomb), "fewer aliases"},
		"aliases of a long text":  {pod(long + ", b: [" + strings.Repeat("*a, ", 100) + "]"), "fewer aliases"},
		"alias in each document":  {pod(long) + strings.Repeat("---\nname: *a\n", 100), "unknown anchor"},
	} {
		assert.Contains(t, fmt.Sprint(ValidatePatch([]byte(test.patch))), test.want, name)
	}
}
