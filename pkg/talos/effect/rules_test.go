package effect

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/schematest"
)

// machineryPaths returns the paths of all fields of the machinery. They end at the first list.
func machineryPaths(t *testing.T) []string {
	t.Helper()
	fields, err := schematest.Fields()
	require.NoError(t, err)
	var paths []string
	for _, field := range fields {
		path, _, _ := strings.Cut(field.String(), "[]")
		paths = append(paths, path)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

func at(path string) location { return location{named: withDots(path), unnamed: withDots(path)} }

func alwaysCovers(path string) func(Rule) bool {
	return func(rule Rule) bool { return rule.When.holds == nil && rule.covers(at(path)) }
}

// A rule includes all paths below its own. So a new field would get a class that no one has checked.
//
// Req: L-11
func TestEachPathOfTheMachineryHasAClass(t *testing.T) {
	reviewed, err := os.ReadFile("testdata/paths.txt")
	require.NoError(t, err)
	paths := machineryPaths(t)
	assert.Equal(t, strings.Fields(string(reviewed)), paths,
		"find out what Talos does with each new path, check its class in Rules, and add it to testdata/paths.txt")
	for _, path := range paths {
		assert.True(t, slices.ContainsFunc(Rules(), alwaysCovers(path)), "%s has no class", path)
	}
}

func TestEachPathOfARuleCanApply(t *testing.T) {
	known := machineryPaths(t)
	rules := Rules()
	for i, rule := range rules {
		assert.NotEmpty(t, rule.Reason, rule.Paths)
		assert.Equal(t, rule.Class == Refused, rule.Fix != "", rule.Paths)
		assert.Equal(t, rule.When.holds == nil, rule.When.Text == "", rule.Paths)
		for _, path := range rule.Paths {
			assert.False(t, slices.ContainsFunc(rules[:i], alwaysCovers(path)), "an earlier rule hides %s", path)
			unnamed := path
			if kind, named, ok := strings.Cut(path, "/"); ok {
				_, field, _ := strings.Cut(named, ".")
				unnamed = strings.TrimSuffix(kind+"."+field, ".")
			}
			isRelated := func(field string) bool { return isBelow(field, unnamed) || isBelow(unnamed, field) }
			assert.True(t, slices.ContainsFunc(known, isRelated), "the machinery has no %s", path)
		}
	}
}

// Talos 1.13 refuses other changes of the main document in the mode NO_REBOOT.
//
// Req: L-11
func TestTalosTakesLowClassesWithoutReboot(t *testing.T) {
	immediate := Rule{Paths: slices.Concat(
		[]string{"debug", "cluster"},
		below("machine", "ca", "acceptedCAs", "time", "certSANs", "install", "network", "sysfs", "sysctls", "logging", "controlPlane"),
		below("machine", "kubelet", "kernel", "registries", "pods", "seccompProfiles", "nodeAnnotations", "nodeLabels", "nodeTaints"),
		below("machine.features", "kubernetesTalosAPIAccess", "kubePrism", "hostDNS", "imageCache", "nodeAddressSortAlgorithm"),
	)}
	for _, rule := range Rules() {
		for _, path := range rule.Paths {
			inMainDocument := path[0] >= 'a'
			if inMainDocument && rule.Class < NeedsReboot {
				assert.True(t, immediate.covers(at(path)), path)
			}
		}
	}
}
