package docs

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// Page is a document with blocks that a test runs on its own system instead of the demo.
type Page struct {
	t      testing.TB
	blocks []Block
	used   map[int]bool
}

// Open reads a document. The test fails at its end if it has not used each block that names it with the mark "test".
func Open(t testing.TB, file string) Page {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	page := Page{t: t, blocks: Examples(file, string(text)), used: map[int]bool{}}
	t.Cleanup(func() {
		for _, block := range page.blocks {
			if page.namesTest(block) && !page.used[block.Line] && !t.Failed() {
				t.Errorf("%s names this test, but the test does not run it", block)
			}
		}
	})
	return page
}

// Block returns the text of the first block that matches a regular expression.
func (p Page) Block(pattern string) string {
	p.t.Helper()
	for _, block := range p.blocks {
		if regexp.MustCompile("(?m)" + pattern).MatchString(block.Text) {
			p.used[block.Line] = true
			return block.Text
		}
	}
	p.t.Fatalf("the page has no block that matches %q", pattern)
	return ""
}

// Blocks returns the contents of all blocks in a language that name the test.
func (p Page) Blocks(language string) []string {
	var texts []string
	for _, block := range p.blocks {
		if block.Language == language && p.namesTest(block) {
			p.used[block.Line] = true
			texts = append(texts, block.Text)
		}
	}
	return texts
}

func (p Page) namesTest(block Block) bool {
	test, _, _ := strings.Cut(p.t.Name(), "/")
	return block.Marks["test"] == test
}
