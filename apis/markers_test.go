package apis_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The markers +optional and +required decide the OpenAPI and the JSON schemas. Those with +k8s: decide what the server refuses.
func TestEveryFieldIsEitherOptionalOrRequired(t *testing.T) {
	paths, err := filepath.Glob("*/v1alpha1/types_*.go")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	files := token.NewFileSet()
	for _, path := range paths {
		file, err := parser.ParseFile(files, path, nil, parser.ParseComments)
		require.NoError(t, err)
		ast.Inspect(file, func(node ast.Node) bool {
			if spec, ok := node.(*ast.TypeSpec); ok {
				return !strings.HasSuffix(spec.Name.Name, "List")
			}
			field, ok := node.(*ast.Field)
			if !ok || field.Tag == nil || strings.Contains(field.Tag.Value, ",inline") {
				return true
			}
			has := func(marker string) bool { return strings.Contains(field.Doc.Text(), "+"+marker+"\n") }
			optional := has("optional") && !has("required") && !has("k8s:required")
			required := has("required") && !has("optional") && !has("k8s:optional")
			assert.True(t, optional || required, "%s: mark the field either +optional or +required", files.Position(field.Pos()))
			return false
		})
	}
}
