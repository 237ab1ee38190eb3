// Command reference writes the generated pages of docs/reference: the API, the
// command line, flags, metrics and change classes. Run it from the root of the repository.
//
//	reference          write the pages
//	reference -check   fail if a page is out of date
package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

const (
	dir = "docs/reference"
	// introductions has the text with which each page begins.
	introductions = "hack/reference/introductions"
)

var trailingSpace = regexp.MustCompile(` +\n`)

func main() {
	check := flag.Bool("check", false, "fail if a page is out of date")
	flag.Parse()
	if err := run(*check); err != nil {
		fmt.Fprintln(os.Stderr, "reference:", err)
		os.Exit(1)
	}
}

func run(check bool) error {
	// Some flags take their defaults from these.
	for name, value := range map[string]string{"POD_NAME": "$POD_NAME", "POD_NAMESPACE": ""} {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	for _, page := range []struct {
		name  string
		write func(*bytes.Buffer) error
	}{
		{"api.md", writeAPI},
		{"changes.md", writeChanges},
		{"cli.md", writeCLI},
		{"flags.md", writeFlags},
		{"metrics.md", writeMetrics},
	} {
		introduction, err := os.ReadFile(filepath.Join(introductions, page.name+".txt"))
		if err != nil {
			return err
		}
		text := bytes.NewBuffer(introduction)
		if err := page.write(text); err != nil {
			return fmt.Errorf("%s: %w", page.name, err)
		}
		content := trailingSpace.ReplaceAll(text.Bytes(), []byte("\n"))
		name := filepath.Join(dir, page.name)
		if !check {
			if err := os.WriteFile(name, content, 0o644); err != nil {
				return err
			}
			continue
		}
		if stored, err := os.ReadFile(name); err != nil || !bytes.Equal(stored, content) {
			return fmt.Errorf("%s is out of date: run make codegen, and commit the result", name)
		}
	}
	return nil
}
