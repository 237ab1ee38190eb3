package setting_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
)

func keys(n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, "  k%d: v\n", i)
	}
	return text.String()
}

// Req: T-15
func TestExpensiveYAMLIsRefused(t *testing.T) {
	for _, tc := range []struct{ name, text, want string }{
		{"nothing", "", ""},
		{"several documents", "a: 1\n---\na: 2\n", ""},
		{"maximum number of keys", "m:\n" + keys(1024), ""},
		{"too many keys", "m:\n" + keys(1025), "must have at most 1024 keys in a mapping, but has 1025 in line 2"},
		{"duplicate key", "m:\n  secret: 1\n  secret: 2\n", "must not have duplicate keys in a mapping, but has one in line 3"},
		{"duplicate key in the second document", "a: 1\n---\nl: [{b: 1, b: 2}]\n",
			"must not have duplicate keys in a mapping, but has one in line 3"},
		{"mapping as a key", "{a: 1}: 2\n", "must have only text as keys, but has another type in line 1"},
		{"alias", "a: &a [1]\nb: *a\n", ""},
		{"alias inside its anchor", "a: &a [*a]\n",
			"must have at most 64 levels, but has more in line 1: remove levels, or an alias inside its anchor"},
		{
			"many aliases", "a: &a " + strings.Repeat("x", 2000) + "\nb: [" + strings.Repeat("*a,", 100) + "]\n",
			"must not grow to more than 4 times its size by aliases and indentation: use fewer aliases or levels",
		},
		{"invalid YAML", "{secret", "must be YAML"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			have := ""
			if err := plainyaml.CheckDocuments([]byte(tc.text)); err != nil {
				have = err.Error()
			}
			assert.Equal(t, tc.want, have)
		})
	}
}
