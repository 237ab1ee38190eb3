package docs

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const root = "../.."

// documents returns the text of each Markdown file in the repository. The key is its path from the root.
func documents(t *testing.T) map[string]string {
	t.Helper()
	texts, err := Read(root)
	require.NoError(t, err)
	for _, name := range []string{"README.md", "docs/quickstart.md", "docs/architecture/README.md"} {
		assert.NotEmpty(t, texts[name], "%s is missing", name)
	}
	return texts
}

func TestRelativeLinksLeadSomewhere(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)\s]+)\)`)
	texts := documents(t)
	for name, text := range texts {
		for _, match := range link.FindAllStringSubmatch(prose(text), -1) {
			target, anchor, _ := strings.Cut(match[1], "#")
			if strings.Contains(target, "://") {
				continue
			}
			to := name
			if target != "" {
				to = path.Join(path.Dir(name), target)
			}
			if _, err := os.Stat(filepath.Join(root, to)); err != nil {
				t.Errorf("%s links to %s: %v", name, match[1], err)
				continue
			}
			if anchor != "" && !slices.Contains(anchors(texts[to]), anchor) {
				t.Errorf("%s links to %s: %s has no such heading", name, match[1], to)
			}
		}
	}
}

func TestPathsInBackticksExist(t *testing.T) {
	quoted := regexp.MustCompile("`((?:apis|artifacts|cmd|docs|generated|hack|pkg|test)/[A-Za-z0-9_./-]+)`")
	for name, text := range documents(t) {
		for _, match := range quoted.FindAllStringSubmatch(text, -1) {
			_, err := os.Stat(filepath.Join(root, match[1]))
			assert.NoError(t, err, "%s names %s", name, match[1])
		}
	}
}

// Markdown cannot wrap rows of tables, code, or a single link.
func TestProseFitsInto140Columns(t *testing.T) {
	unbreakable := regexp.MustCompile("(?s:```.*?```)" + `|(?m:^ *(\|.*|\[[^]]*\]\S*)$)`)
	for name, text := range documents(t) {
		for line := range strings.SplitSeq(unbreakable.ReplaceAllString(text, ""), "\n") {
			assert.LessOrEqual(t, utf8.RuneCountInString(line), 140, "%s: %s", name, line)
		}
	}
}

func TestNamedMakeTargetsExist(t *testing.T) {
	makefile, err := os.ReadFile(filepath.Join(root, "Makefile"))
	require.NoError(t, err)
	named := regexp.MustCompile("(?m)(?:`|^    )make ([a-z-]+)")
	for name, text := range documents(t) {
		for _, match := range named.FindAllStringSubmatch(text, -1) {
			assert.True(t, regexp.MustCompile(`(?m)^`+match[1]+`:`).Match(makefile),
				"%s names make %s, which the Makefile does not have", name, match[1])
		}
	}
}

// declaredTests returns the source of each test function by its name.
func declaredTests(t *testing.T) map[string]string {
	declared := map[string]string{}
	function := regexp.MustCompile(`(?m)^func (Test\w+)\(.*(?:\n\t.*|\n$)*`)
	for _, dir := range []string{"apis", "cmd", "hack", "pkg", "test"} {
		err := filepath.WalkDir(filepath.Join(root, dir), func(name string, entry fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, "_test.go") {
				return err
			}
			text, err := os.ReadFile(name)
			for _, match := range function.FindAllSubmatch(text, -1) {
				declared[string(match[1])] += string(match[0])
			}
			return err
		})
		require.NoError(t, err)
	}
	return declared
}

// Req: I-07
func TestNamedTestsExist(t *testing.T) {
	declared := declaredTests(t)
	named := regexp.MustCompile("`(Test\\w+)`")
	for name, text := range documents(t) {
		for _, match := range named.FindAllStringSubmatch(text, -1) {
			assert.NotEmpty(t, declared[match[1]], "%s names %s, which does not exist", name, match[1])
		}
	}
}

// The architecture pages have every directory, kind and controller.
func TestArchitectureIsComplete(t *testing.T) {
	texts := documents(t)
	readme := texts["docs/architecture/README.md"]
	server := texts["docs/architecture/server.md"]
	_, layout, _ := strings.Cut(readme, "\n## Repository layout\n")
	layout, _, _ = strings.Cut(layout, "\n## ")
	for _, parent := range []string{"artifacts", "pkg", "pkg/device", "pkg/plantconfig", "pkg/podapi", "pkg/talos", "test"} {
		entries, err := os.ReadDir(filepath.Join(root, parent))
		require.NoError(t, err)
		for _, entry := range entries {
			// Small packages, such as pkg/isa88, are only in the section Import layers.
			if name := entry.Name(); entry.IsDir() && !strings.Contains(layout, name+"/") && !strings.Contains(readme, " pkg/"+name+" ") {
				assert.Contains(t, []string{"internal", "testdata"}, name,
					"the layout in docs/architecture/README.md lacks %s/%s", parent, name)
			}
		}
	}
	kind := regexp.MustCompile(`(?s)// \+genclient\n.*?\ntype (\w+) struct`)
	for _, group := range []string{"physical", "talos"} {
		for _, match := range matchesIn(t, kind, "apis/"+group+"/v1alpha1/types_*.go") {
			assert.Contains(t, readme, "\n| "+match+" | `", "the kinds in docs/architecture/README.md lack %s", match)
		}
	}
	for _, name := range matchesIn(t, regexp.MustCompile(`(?m)^\t\t\{(\w+)\.Name,`), "pkg/controllers/controllers.go") {
		assert.Contains(t, server, "\n| "+name+" |", "the controllers in docs/architecture/server.md lack %s", name)
	}
}

// matchesIn returns the first group of each match in the files.
func matchesIn(t *testing.T, pattern *regexp.Regexp, files string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(root, files))
	require.NoError(t, err)
	var found []string
	for _, name := range names {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, match := range pattern.FindAllStringSubmatch(string(text), -1) {
			found = append(found, match[1])
		}
	}
	assert.NotEmpty(t, found, "%s has no match", files)
	return found
}

// CI runs the test command of the README.
func TestCIRunsTheTestCommandOfTheReadme(t *testing.T) {
	run, err := os.ReadFile(filepath.Join(root, ".ci", "run"))
	require.NoError(t, err)
	assert.Contains(t, documents(t)["README.md"], "    make test ", "README.md and .ci/run do not both name make test")
	assert.Contains(t, string(run), "\nmake test\n")
}

// prose returns a document without its code.
func prose(text string) string {
	return regexp.MustCompile("(?s)```.*?```|`[^`\n]*`").ReplaceAllString(text, "")
}

// anchors returns the link targets of a document's headings.
func anchors(text string) []string {
	var names []string
	for _, match := range regexp.MustCompile(`(?m)^#+ +(.+)$`).FindAllStringSubmatch(text, -1) {
		names = append(names, strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, match[1]))
	}
	return names
}
