package hack

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	repository = ".."
	// maxParts is the number of parts that a condition with both && and || may have, except in tests.
	maxParts = 4
)

// shape describes a condition.
type shape struct {
	parts int
	// hasAnd and hasOr: the operator occurs at any level.
	hasAnd, hasOr bool
	// needsBrackets: an && is an operand of || without brackets.
	needsBrackets bool
}

func operatorOf(node ast.Node) token.Token {
	if binary, ok := node.(*ast.BinaryExpr); ok && (binary.Op == token.LAND || binary.Op == token.LOR) {
		return binary.Op
	}
	return token.ILLEGAL
}

func (s *shape) add(e ast.Expr) {
	e = ast.Unparen(e)
	if not, ok := e.(*ast.UnaryExpr); ok && not.Op == token.NOT {
		s.add(not.X)
		return
	}
	operator := operatorOf(e)
	if operator == token.ILLEGAL {
		s.parts++
		return
	}
	s.hasAnd = s.hasAnd || operator == token.LAND
	s.hasOr = s.hasOr || operator == token.LOR
	binary := e.(*ast.BinaryExpr)
	for _, operand := range []ast.Expr{binary.X, binary.Y} {
		if operator == token.LOR && operatorOf(operand) == token.LAND {
			s.needsBrackets = true
		}
		s.add(operand)
	}
}

// isHardToRead reports whether a condition breaks the rules.
func isHardToRead(condition ast.Expr, inTest bool) bool {
	var s shape
	s.add(condition)
	tooLong := s.hasAnd && s.hasOr && s.parts > maxParts
	return s.needsBrackets || (tooLong && !inTest)
}

func TestRulesForConditions(t *testing.T) {
	for text, want := range map[string]bool{
		"a && b && c && d && e":      false,
		"a || (b && c)":              false,
		"a && b && (c || d)":         false,
		"a || b && c":                true,
		"!(a && b || c)":             true,
		"a && b && !(c || d || e)":   true,
		"(a && b) || (c && d) || !e": true,
	} {
		condition, err := parser.ParseExpr(text)
		require.NoError(t, err)
		assert.Equal(t, want, isHardToRead(condition, false), text)
	}
}

func TestCompoundConditionsHaveNamedParts(t *testing.T) {
	files := token.NewFileSet()
	for _, path := range goFiles(t) {
		file, err := parser.ParseFile(files, path, nil, parser.ParseComments|parser.SkipObjectResolution)
		require.NoError(t, err)
		if ast.IsGenerated(file) {
			continue
		}
		inTest := strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, repository+"/test/")
		ast.Inspect(file, func(node ast.Node) bool {
			if operatorOf(node) == token.ILLEGAL || !isHardToRead(node.(ast.Expr), inTest) {
				return true
			}
			t.Errorf("%s: name the parts of this condition. With both && and ||, it needs brackets and has at most %d parts",
				files.Position(node.Pos()), maxParts)
			return false
		})
	}
}

// goFiles returns the Go files of all modules.
func goFiles(t *testing.T) []string {
	var paths []string
	err := filepath.WalkDir(repository, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		switch name := entry.Name(); {
		case name == "_local", name == "node_modules", name == ".git" && entry.IsDir():
			return fs.SkipDir
		case strings.HasSuffix(name, ".go"):
			paths = append(paths, path)
		}
		return nil
	})
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	return paths
}
