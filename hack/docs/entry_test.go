package docs

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestReadmeHasAtMost15Links(t *testing.T) {
	link := regexp.MustCompile(`\]\([^)]+\)|\]: \S+|https?://\S+`)
	links := link.FindAllString(prose(documents(t)["README.md"]), -1)
	assert.LessOrEqual(t, len(links), 15, "move links from README.md to docs/README.md: %q", links)
}

func TestReadmeHasFewerThan160Lines(t *testing.T) {
	assert.Less(t, strings.Count(documents(t)["README.md"], "\n"), 160)
}

func TestIndexListsEveryPage(t *testing.T) {
	const index = "docs/README.md"
	texts := documents(t)
	for name := range texts {
		if page, ok := strings.CutPrefix(name, "docs/"); ok && name != index {
			assert.True(t, strings.Contains(texts[index], "]("+page+")"), "%s lacks a link to %s", index, page)
		}
	}
}

func TestGlossaryExplainsEveryKind(t *testing.T) {
	glossary := documents(t)["docs/glossary.md"]
	kind := regexp.MustCompile(`(?s)// \+genclient\n.*?\ntype (\w+) struct`)
	for _, name := range matchesIn(t, kind, "apis/*/v1alpha1/types_*.go") {
		row := regexp.MustCompile(`(?m)^\|[^|]* ` + name + `\b`)
		assert.True(t, row.MatchString(glossary), "docs/glossary.md lacks %s", name)
	}
}
