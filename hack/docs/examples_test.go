package docs

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/apis/apiserver/v1beta1"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned/scheme"
)

func TestEachExampleIsRunOrMarked(t *testing.T) {
	tests := declaredTests(t)
	for page, text := range documents(t) {
		examples := Examples(page, text)
		for i, block := range examples {
			assert.NoError(t, checkMarks(block, examples[i+1:], tests), "%s: see CONTRIBUTING.md, Documentation examples", block)
		}
	}
}

// checkMarks returns an error if no test runs a block, although the reader expects that.
func checkMarks(block Block, later []Block, tests map[string]string) error {
	marks := strings.Join(slices.Sorted(maps.Keys(block.Marks)), " ")
	switch {
	case block.NotRun() && marks == "":
		if block.Language == "yaml" {
			return decodeStrictly(block.Text)
		}
	case block.NotRun():
		return errors.New("a block that is not run has no marks")
	case marks == "test":
		if !strings.Contains(tests[block.Marks["test"]], path.Base(block.Page)+`"`) {
			return fmt.Errorf("%s does not open this page", block.Marks["test"])
		}
	case marks == "from":
		source, err := os.ReadFile(filepath.Join(root, block.Marks["from"]))
		if err != nil || path.Dir(block.Marks["from"]) != "artifacts/examples" || !strings.Contains(string(source), block.Text) {
			return errors.New("it is no excerpt of that file in artifacts/examples")
		}
	case marks == "file":
		usesFile := func(b Block) bool {
			return b.Language == "sh" && b.OnDemo() && strings.Contains(b.Text, block.Marks["file"])
		}
		if !slices.ContainsFunc(later, usesFile) {
			return errors.New("no later command that runs uses the file")
		}
	case block.Language == "sh" && (marks == "fails" || marks == "background"):
		if block.Output == "" {
			return errors.New("its output must follow in a text block")
		}
	case block.Language == "yaml" && marks == "":
		if !strings.Contains(block.Text, "apiVersion:") {
			return errors.New("a part of an object needs the mark patch or from")
		}
	case block.Language == "sh" && marks == "", block.Language == "yaml" && marks == "patch":
	default:
		return fmt.Errorf("no test runs the language %q with the marks %q", block.Language, marks)
	}
	return nil
}

// decodeStrictly checks the fields of YAML that no server gets. A part of an object fails: it needs the mark patch.
func decodeStrictly(text string) error {
	var fields map[string]any
	if err := yaml.UnmarshalStrict([]byte(text), &fields); err != nil {
		return err
	}
	switch {
	case fields["apiVersion"] == "v1alpha1" || fields["machine"] != nil || fields["cluster"] != nil:
		_, err := configpatcher.LoadPatch([]byte(text))
		return err
	case fields["kind"] == "AuthenticationConfiguration":
		return yaml.UnmarshalStrict([]byte(text), &v1beta1.AuthenticationConfiguration{})
	case fields["kind"] != nil || fields["spec"] != nil:
		decoder := serializer.NewCodecFactory(scheme.Scheme, serializer.EnableStrict).UniversalDeserializer()
		_, _, err := decoder.Decode([]byte(text), nil, nil)
		return err
	}
	return nil
}

func TestWrongMarksAreFound(t *testing.T) {
	tests := map[string]string{"TestOther": `docs.Open(t, "other.md")`}
	for _, text := range []string{
		"\nls",
		"python\nprint()",
		"python\n# Not run by tests:\nprint()",
		"python file=unused.py\nprint()",
		"sh skip\nls",
		"sh fails\nfalse",
		"sh test=TestOther\nls",
		"yaml\nspec: {}",
		"yaml from=artifacts/examples/30-mixing.yaml\nabsent: true",
		"yaml\n# Not run by tests: too hard.\nspec: {}",
		"yaml\n# Not run by tests: needs Talos.\nmachine: {kublet: {}}",
	} {
		examples := Examples("page.md", "```"+text+"\n```\n")
		require.Len(t, examples, 1, text)
		assert.Error(t, checkMarks(examples[0], nil, tests), text)
	}
}

// A text block or an indented block would escape the other checks.
func TestCommandsAreOnlyInExamples(t *testing.T) {
	hidden := regexp.MustCompile("(```text.*\n|\n\n    ) *" + `(\$ |kubectl |talosctl |helm |curl |plant |apiVersion:|spec:).*`)
	for page, text := range documents(t) {
		assert.Empty(t, hidden.FindAllString(text, -1), "%s: use a block with the language sh or yaml", page)
	}
}

func TestShellExamplesParse(t *testing.T) {
	for page, text := range documents(t) {
		for _, block := range Examples(page, text) {
			if block.Language == "sh" {
				output, err := exec.Command("sh", "-nc", block.Text).CombinedOutput()
				assert.NoError(t, err, "%s: %s", block, output)
			}
		}
	}
}

func TestOutputMayDifferOnlyInMeasurements(t *testing.T) {
	block := Examples("page.md", "```sh\nls\n```\n\nIt prints:\n\n```text\nmixing  Held  5s  67.3  100  02:14:07  by …\n```\n")[0]
	for output, matches := range map[string]bool{
		"NAME\nmixing Held 1m2s 70 100 13:00:00 by kim\n": true,
		"mixing Idle 5s 67.3 100 02:14:07 by kim":         false,
		"mixing Held 5s 67.3 1000 02:14:07 by kim":        false,
		"mixing Held 5s none 100 02:14:07 by kim":         false,
		"premixing Held 5s 67.3 100 02:14:07 by kim":      false,
	} {
		assert.Equal(t, matches, block.MissingLine(output) == "", output)
	}
}

// errorCounter counts errors instead of failing the test.
type errorCounter struct {
	testing.TB
	count int
}

func (c *errorCounter) Errorf(string, ...any) { c.count++ }

func TestUnusedBlockFailsItsTest(t *testing.T) {
	file := filepath.Join(t.TempDir(), "page.md")
	text := fmt.Sprintf("```sh test=%[1]s\nfirst\n```\n```sh test=%[1]s\nsecond\n```\n", t.Name())
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	counter := &errorCounter{TB: t}
	t.Cleanup(func() { assert.Equal(t, 1, counter.count) })
	assert.Equal(t, "first\n", Open(counter, file).Block("first"))
}
