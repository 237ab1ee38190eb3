// Package docs reads the code blocks in the documentation, so that tests can run them. CONTRIBUTING.md explains their marks.
// The tests of this package check links, paths and marks.
package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Block is a fenced block of a document.
type Block struct {
	Page     string
	Line     int
	Language string
	// Marks are the words after the language, such as "fails" or "file=meter.csv".
	Marks map[string]string
	Text  string
	// Output is the text block that follows a block of commands in the same section.
	Output string
}

// String returns the block's location.
func (b Block) String() string { return fmt.Sprintf("%s:%d", b.Page, b.Line) }

// Has reports whether the block has a mark.
func (b Block) Has(mark string) bool {
	_, found := b.Marks[mark]
	return found
}

// NotRun reports whether the first line of the block tells the reader why no test runs it.
func (b Block) NotRun() bool {
	return regexp.MustCompile(`^(#|//) Not run by tests: \S+ \S`).MatchString(b.Text)
}

// OnDemo reports whether the tests of the demo must run the block.
func (b Block) OnDemo() bool { return !b.NotRun() && !b.Has("test") && !b.Has("from") }

// Examples returns the blocks of a document, except for diagrams and output.
func Examples(page, text string) []Block {
	var examples []Block
	afterCommands := false
	headingOrBlock := regexp.MustCompile("(?ms)^#+ |^( *)```(\\S*)([^\n]*)\n(.*?)^ *```$")
	for _, at := range headingOrBlock.FindAllStringSubmatchIndex(text, -1) {
		if text[at[0]] == '#' {
			afterCommands = false
			continue
		}
		group := func(n int) string { return text[at[2*n]:at[2*n+1]] }
		block := Block{Page: page, Line: 1 + strings.Count(text[:at[0]], "\n"), Language: group(2), Marks: map[string]string{}}
		for mark := range strings.FieldsSeq(group(3)) {
			name, value, _ := strings.Cut(mark, "=")
			block.Marks[name] = value
		}
		for line := range strings.Lines(group(4)) {
			block.Text += strings.TrimPrefix(line, group(1))
		}
		isSample := block.Has("sample") && (block.Language == "text" || block.Language == "json")
		switch {
		case block.Language == "mermaid" || isSample:
		case block.Language != "text" || len(block.Marks) > 0:
			examples = append(examples, block)
		case afterCommands:
			examples[len(examples)-1].Output = block.Text
		}
		afterCommands = block.Language == "sh"
	}
	return examples
}

// Read returns the text of each Markdown file in a repository. The key is its path from the root.
func Read(root string) (map[string]string, error) {
	texts := map[string]string{}
	ignored := regexp.MustCompile(`^(\..+|_local|node_modules)$`)
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && ignored.MatchString(entry.Name()):
			return fs.SkipDir
		case entry.IsDir() || filepath.Ext(name) != ".md":
			return nil
		}
		text, err := os.ReadFile(filepath.Join(root, name))
		texts[name] = string(text)
		return err
	})
	return texts, err
}
