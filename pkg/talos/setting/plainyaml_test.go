package setting_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
)

func TestMain(m *testing.M) { golden.Main(m) }

func keys(n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, "  k%d: v\n", i)
	}
	return text.String()
}

// Req: T-15
func TestExpensiveYAMLIsRefused(t *testing.T) {
	for _, tc := range []struct {
		name, text string
		refused    bool
	}{
		{"nothing", "", false},
		{"several documents", "a: 1\n---\na: 2\n", false},
		{"maximum number of keys", "m:\n" + keys(1024), false},
		{"too many keys", "m:\n" + keys(1025), true},
		{"duplicate key", "m:\n  secret: 1\n  secret: 2\n", true},
		{"duplicate key in the second document", "a: 1\n---\nl: [{b: 1, b: 2}]\n", true},
		{"mapping as a key", "{a: 1}: 2\n", true},
		{"alias", "a: &a [1]\nb: *a\n", false},
		{"alias inside its anchor", "a: &a [*a]\n", true},
		{"many aliases", "a: &a " + strings.Repeat("x", 2000) + "\nb: [" + strings.Repeat("*a,", 100) + "]\n", true},
		{"invalid YAML", "{secret", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			err := plainyaml.CheckDocuments([]byte(tc.text))
			require.Equal(t, tc.refused, err != nil, err)
			if err != nil {
				golden.Record(t, err.Error())
			}
		})
	}
}
