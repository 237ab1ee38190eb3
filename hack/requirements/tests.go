package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	longSuffix    = " (not in make test)"
	nightlySuffix = " (nightly)"
)

var (
	longTag = regexp.MustCompile(`^//go:build .*(extended|robustness)`)
	reqLine = regexp.MustCompile(`Req:\s*(.*)`)
	reqID   = regexp.MustCompile(`\b[A-Z]-\d\d[a-z]?\b`)
)

// findTests returns the tests below root by the requirements that their comments
// name. Each is written as "directory: TestName", and ends with nightlySuffix or longSuffix if make test does not run it.
func findTests(root string) (map[string][]string, error) {
	tests := map[string][]string{}
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			name := entry.Name()
			ignored := strings.ContainsAny(name[:1], "_.") || name == "node_modules"
			if path != root && ignored {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		for _, declaration := range file.Decls {
			test, ok := declaration.(*ast.FuncDecl)
			if !ok || !isTest(test.Name.Name) {
				continue
			}
			for _, id := range named(file, test) {
				entry := filepath.ToSlash(filepath.Dir(path)) + ": " + test.Name.Name
				if isNightly(test) {
					entry += nightlySuffix
				} else if hasBuildTag(file) || isExtended(test) || strings.HasPrefix(test.Name.Name, "Benchmark") {
					entry += longSuffix
				}
				if !slices.Contains(tests[id], entry) {
					tests[id] = append(tests[id], entry)
				}
			}
		}
		return nil
	})
	for _, names := range tests {
		slices.Sort(names)
	}
	return tests, err
}

// hasBuildTag reports whether a file belongs to one of the long suites.
func hasBuildTag(file *ast.File) bool {
	return len(file.Comments) > 0 && longTag.MatchString(file.Comments[0].List[0].Text)
}

// isExtended reports whether a directive moves a test to make test-extended.
func isExtended(test *ast.FuncDecl) bool {
	return test.Doc != nil && test.Doc.List[len(test.Doc.List)-1].Text == "//test:extended"
}

// isNightly reports whether a test calls testkit.Nightly.
func isNightly(test *ast.FuncDecl) bool {
	for node := range ast.Preorder(test) {
		if selector, ok := node.(*ast.SelectorExpr); ok && selector.Sel.Name == "Nightly" {
			return true
		}
	}
	return false
}

func isTest(name string) bool {
	for _, prefix := range []string{"Test", "Fuzz", "Benchmark"} {
		if strings.HasPrefix(name, prefix) && name != "TestMain" {
			return true
		}
	}
	return false
}

// named returns the requirements in the doc comment and the body of a test.
func named(file *ast.File, test *ast.FuncDecl) []string {
	var ids []string
	for _, group := range file.Comments {
		outside := group.Pos() < test.Pos() || group.End() > test.End()
		if group != test.Doc && outside {
			continue
		}
		for _, comment := range group.List {
			if match := reqLine.FindStringSubmatch(comment.Text); match != nil {
				ids = append(ids, reqID.FindAllString(match[1], -1)...)
			}
		}
	}
	return ids
}
