package apis_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// conditionsSection returns the section about the kind that the comment names, or the whole page if it names none.
func conditionsSection(t *testing.T, comment string) string {
	t.Helper()
	page, err := os.ReadFile("../docs/reference/conditions.md")
	require.NoError(t, err)
	kind := regexp.MustCompile(`of an? ([A-Z]\w+)`).FindStringSubmatch(comment)
	if kind == nil {
		return string(page)
	}
	_, section, found := strings.Cut(string(page), "\n## "+kind[1]+" ")
	require.True(t, found, "no heading starts with %q", kind[1])
	section, _, _ = strings.Cut(section, "\n## ")
	return section
}

func TestEveryConditionAndReasonIsDocumented(t *testing.T) {
	for _, path := range []string{
		"physical/v1alpha1/conditions.go", "physical/v1alpha1/reasons.go", "physical/v1alpha1/blockers.go",
		"talos/v1alpha1/conditions.go", "talos/v1alpha1/reasons.go",
	} {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		require.NoError(t, err)
		count := 0
		for _, declaration := range file.Decls {
			block := declaration.(*ast.GenDecl)
			section := conditionsSection(t, block.Doc.Text())
			for _, spec := range block.Specs {
				constant, ok := spec.(*ast.ValueSpec)
				if !ok || constant.Type != nil || constant.Values[0].(*ast.BasicLit).Kind != token.STRING {
					continue
				}
				count++
				name := constant.Names[0].Name
				value := strings.Trim(constant.Values[0].(*ast.BasicLit).Value, `"`)
				assert.Contains(t, []string{"Condition" + value, "Reason" + value}, name)
				hasRow := name == "Condition"+value && strings.Contains(section, "\n| "+value)
				assert.True(t, hasRow || strings.Contains(section, "`"+value+"`"), "conditions.md does not explain %s of %s", name, path)
			}
		}
		assert.Greater(t, count, 10, path)
	}
}

func TestBundleReasonsAreDocumentedWithTheirStatus(t *testing.T) {
	section := conditionsSection(t, "of a TalosCluster")
	for reason, status := range map[string]string{
		talos.ReasonAsExpected:              "True",
		talos.ReasonBundleRotated:           "True",
		talos.ReasonBundleUnreadable:        "Unknown",
		talos.ReasonBundleNotFound:          "False",
		talos.ReasonBundleInvalid:           "False",
		talos.ReasonBundleNotForThisCluster: "False",
	} {
		assert.Contains(t, section, "\n| "+status+" `"+reason+"` |")
	}
}

// Drivers and the messages between the binaries have their own reasons, which the server passes on.
func TestReasonsAreDeclaredOnlyInAPIs(t *testing.T) {
	literal := regexp.MustCompile(`(?:` + strings.Join([]string{
		`\b(?:\w*[rR]eason|[cC]ondition)(?:[A-Z]\w*)?(?: +\w+)? +[:!=]?= `, // a declaration or a comparison
		`\bReason: +`,
		`Condition\{\s*Type: +`,
		`StatusCondition\w*\([^,()]+, `,
	}, "|") + `)"([A-Z]\w+)"`)
	capital := regexp.MustCompile(`"[A-Z]\w+"`)
	kubernetesReasons := []string{"Evicted", "OOMKilled"}

	for _, dir := range []string{"cli", "controllers", "plantconfig", "registry", "talos"} {
		err := filepath.WalkDir("../pkg/"+dir, func(path string, _ fs.DirEntry, err error) error {
			// That package derives a state for display. It sets no condition.
			if filepath.Base(path) == "machinestate" {
				return fs.SkipDir
			}
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			// Only a few lines have a string that begins with a capital. The others would slow the search down.
			var candidates strings.Builder
			for line := range strings.Lines(string(source)) {
				if capital.MatchString(line) || strings.Contains(line, "Condition{") {
					candidates.WriteString(line)
				}
			}
			for _, match := range literal.FindAllStringSubmatch(candidates.String(), -1) {
				assert.Contains(t, kubernetesReasons, match[1], "%s: %s: use a constant of apis", path, match[0])
			}
			return err
		})
		require.NoError(t, err)
	}
}
