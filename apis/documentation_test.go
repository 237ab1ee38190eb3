package apis_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/kube-openapi/pkg/common"
	"k8s.io/kube-openapi/pkg/validation/spec"

	"github.com/fieldplane/fieldplane/generated/openapi"
)

// declaration is a type or function of a package.
type declaration struct {
	doc    string
	fields []*ast.Field
	isEnum bool
	// values are the constants of an enum's type.
	values []string
}

// sources returns the declarations of a package by name, without generated files. The key of a function is "func NAME".
func sources(t *testing.T, dir string) map[string]*declaration {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	declarations := map[string]*declaration{}
	get := func(name string) *declaration {
		if declarations[name] == nil {
			declarations[name] = &declaration{}
		}
		return declarations[name]
	}
	for _, file := range files {
		base := filepath.Base(file)
		if strings.HasPrefix(base, "zz_generated") || strings.HasPrefix(base, "generated") || strings.HasSuffix(base, "_test.go") {
			continue
		}
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.ParseComments)
		require.NoError(t, err)
		for _, decl := range parsed.Decls {
			switch decl := decl.(type) {
			case *ast.FuncDecl:
				get("func " + decl.Name.Name).doc = decl.Doc.Text()
			case *ast.GenDecl:
				for _, s := range decl.Specs {
					switch s := s.(type) {
					case *ast.TypeSpec:
						d := get(s.Name.Name)
						d.doc = decl.Doc.Text()
						d.isEnum = strings.Contains(comments(decl.Doc), "+enum")
						if structure, ok := s.Type.(*ast.StructType); ok {
							d.fields = structure.Fields.List
						}
					case *ast.ValueSpec:
						if typeName, ok := s.Type.(*ast.Ident); ok && decl.Tok == token.CONST && len(s.Values) == 1 {
							if literal, ok := s.Values[0].(*ast.BasicLit); ok {
								get(typeName.Name).values = append(get(typeName.Name).values, strings.Trim(literal.Value, `"`))
							}
						}
					}
				}
			}
		}
	}
	return declarations
}

func comments(group *ast.CommentGroup) string {
	if group == nil {
		return ""
	}
	var lines []string
	for _, comment := range group.List {
		lines = append(lines, comment.Text)
	}
	return strings.Join(lines, "\n")
}

// sentence returns a doc comment without its markers.
func sentence(doc string) string {
	var kept []string
	for line := range strings.Lines(doc) {
		if !strings.HasPrefix(strings.TrimSpace(line), "+") {
			kept = append(kept, strings.TrimSpace(line))
		}
	}
	return strings.TrimSpace(strings.Join(kept, " "))
}

// Req: A-07. kubectl explain shows these comments.
func TestEveryFieldHasDocComment(t *testing.T) {
	for _, dir := range []string{"physical", "physical/v1alpha1", "talos", "talos/v1alpha1"} {
		for name, d := range sources(t, dir) {
			if !ast.IsExported(strings.TrimPrefix(name, "func ")) {
				continue
			}
			if sentence(d.doc) == "" && !strings.HasPrefix(name, "func ") {
				t.Errorf("%s: %s has no comment", dir, name)
			}
			for _, member := range d.fields {
				if len(member.Names) == 0 {
					continue // TypeMeta
				}
				assert.LessOrEqual(t, len(member.Names), 1, "%s: %s has several fields on one line, so they share a comment", dir, name)
				doc := sentence(member.Doc.Text())
				if doc == "" || (!strings.HasSuffix(doc, ".") && !strings.HasSuffix(doc, ")")) {
					t.Errorf("%s: %s.%s needs a comment that is a sentence: %q", dir, name, member.Names[0].Name, doc)
				}
			}
		}
	}
}

// Req: A-07. OpenAPI lists the same values as the constants of each enum.
func TestOpenAPIListsValuesOfEveryEnum(t *testing.T) {
	definitions := openapi.GetOpenAPIDefinitions(func(path string) spec.Ref { return spec.MustCreateRef(path) })
	for _, group := range []string{"physical", "talos"} {
		types := sources(t, group+"/v1alpha1")
		checked := 0
		for name, d := range types {
			for _, member := range d.fields {
				typeName := ""
				switch kind := member.Type.(type) {
				case *ast.Ident:
					typeName = kind.Name
				case *ast.ArrayType:
					if element, ok := kind.Elt.(*ast.Ident); ok {
						typeName = element.Name
					}
				}
				if typeName == "" || types[typeName] == nil || !types[typeName].isEnum {
					continue
				}
				checked++
				property := propertyOf(definitions, group, name, member)
				if property == nil {
					t.Errorf("%s.%s is not in the OpenAPI", name, member.Names[0].Name)
					continue
				}
				enum := property.Enum
				if property.Items != nil {
					enum = property.Items.Schema.Enum
				}
				var offered []string
				for _, value := range enum {
					offered = append(offered, fmt.Sprint(value))
				}
				want := slices.Clone(types[typeName].values)
				slices.Sort(want)
				slices.Sort(offered)
				assert.Equal(t, want, offered, "%s.%s: OpenAPI offers %v, the constants are %v", name, member.Names[0].Name, offered, want)
			}
		}
		assert.GreaterOrEqual(t, checked, 4, "only %d enums found in %s", checked, group)
		// Validation checks the values only of types that are marked as enums.
		for name, d := range types {
			if len(d.values) > 0 && !d.isEnum {
				t.Errorf("%s/%s has constants but is not marked as an enum", group, name)
			}
		}
	}
}

func propertyOf(definitions map[string]common.OpenAPIDefinition, group, name string, member *ast.Field) *spec.Schema {
	var definition common.OpenAPIDefinition
	for model := range definitions {
		if strings.HasSuffix(model, "."+group+".v1alpha1."+name) {
			definition = definitions[model]
		}
	}
	_, tag, _ := strings.Cut(member.Tag.Value, `json:"`)
	tag, _, _ = strings.Cut(tag, `"`)
	tag, _, _ = strings.Cut(tag, ",")
	property, ok := definition.Schema.Properties[tag]
	if !ok {
		return nil
	}
	return &property
}
