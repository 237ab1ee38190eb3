package hack

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// allowedReaders are the files and functions that may look into a message, each with the reason.
var allowedReaders = map[string]string{
	"pkg/talos/machine/errormessages.go":                       thirdPartyText + "Talos and etcd",
	"pkg/talos/render/bundle.go errorLines":                    thirdPartyText + "Talos's machinery",
	"pkg/talos/render/patch.go loadPatch":                      thirdPartyText + "Talos's machinery",
	"pkg/controllers/internal/hostpods/sizes.go LacksCapacity": thirdPartyText + "the scheduler",
	"pkg/validation/refusal/refusal.go":                        thirdPartyText + "Kubernetes's library",
	"pkg/driver/opcua/trust.go unreadable":                     thirdPartyText + "package x509",

	"pkg/talos/internal/apid/scrub.go Scrub": anyWording + "removes secrets",
	"pkg/backup/backup.go Explain":           anyWording + "removes the settings of the target",
	"pkg/frontend/errors.go FirstLine":       anyWording + "shortens it",
	"pkg/util/prose/prose.go WithFullStop":   anyWording + "adds a full stop",

	"pkg/console/snapshot/refusals.go inPageWords":                    anyWording + "replaces the names of fields",
	"pkg/controllers/physical/unit/decision/advice_stop.go findCause": anyWording + "keeps the first sentence",
	"pkg/talos/render/hidevalues.go withoutValues":                    anyWording + "removes secrets",
	"pkg/talos/render/hidevalues.go HideValues":                       anyWording + "removes secrets",

	"pkg/controllers/physical/networkprobe/problems.go Set": anyWording + "reports a change",
	"pkg/podapi/pod/configfile.go refuse":                   anyWording + "reports a change",
	"pkg/unitruntime/values/record.go setSample":            anyWording + "reports a change",
}

const (
	thirdPartyText = "the text has no code, and comes from "
	anyWording     = "works with any wording: it "
)

// People read messages, and their wording changes. Code uses reasons, typed fields and the causes of errors.
//
// Req: A-12
func TestNoProgramReadsAMessage(t *testing.T) {
	unused := maps.Clone(allowedReaders)
	files := token.NewFileSet()
	for _, root := range []string{"../apis", "../cmd", "../pkg"} {
		require.NoError(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && notProduct.MatchString(entry.Name()):
				return fs.SkipDir
			case !strings.HasSuffix(path, ".go") || notProduct.MatchString(entry.Name()):
				return nil
			}
			file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			name := strings.TrimPrefix(filepath.ToSlash(path), "../")
			for _, read := range messageReads(file) {
				function := name + " " + read.function
				delete(unused, name)
				delete(unused, function)
				if allowedReaders[name] == "" && allowedReaders[function] == "" {
					t.Errorf("%s: %s compares or searches a message. Use a reason or a typed field", files.Position(read.at), read.function)
				}
			}
			return nil
		}))
	}
	assert.Empty(t, unused, "remove these entries from allowedReaders")
}

// Req: A-12
func TestPageReadsNoMessage(t *testing.T) {
	reads := regexp.MustCompile(`(?i)message[?!]?(\.(includes|startsWith|endsWith|match|search|split|indexOf)\(| [!=]== ['"][^'"])`)
	paths, err := filepath.Glob("../pkg/console/web/src/*.ts*")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	for _, path := range paths {
		source, err := os.ReadFile(path)
		require.NoError(t, err)
		assert.Empty(t, reads.FindAllString(string(source), -1), path)
	}
}

func TestReadsOfMessagesAreFound(t *testing.T) {
	sources := []string{"c.Message", "err.Error()", "s.Message()", "message", "copied", `"a" + c.Message`, "fmt.Sprint(err)",
		"strings.ToLower(c.Message)", "(c.Message)[1:]"}
	for statement, want := range map[string]int{
		`_ = X == "text"`:                          1,
		`_ = constant != X`:                        1,
		`switch X { case "text": }`:                1,
		`_ = strings.Contains(X, "text")`:          1,
		`_, _, _ = strings.Cut(X, ": ")`:           1,
		`_ = strings.TrimPrefix(X, "text")`:        1,
		`_ = pattern.FindStringSubmatch(X)`:        1,
		`_ = slices.Contains(texts, X)`:            1,
		`fmt.Sscanf(X, "%d", &n)`:                  1,
		`_ = func() bool { return X == y }`:        1,
		`last := b.Message; _ = last != c.Message`: 0,
		`_ = X != ""`:                              0,
		`_ = strings.TrimSuffix(X, ".")`:           0,
		`log(X); _ = c.Reason == "text"`:           0,
	} {
		for _, source := range sources {
			code := "package p; func f(message string) { copied := c.Message; " + strings.ReplaceAll(statement, "X", source) + " }"
			file, err := parser.ParseFile(token.NewFileSet(), "", code, parser.SkipObjectResolution)
			require.NoError(t, err)
			assert.Len(t, messageReads(file), want, code)
		}
	}
}

var (
	// notProduct matches the names of tests, of their helpers, and of generated files.
	notProduct = regexp.MustCompile(`(test|_test\.go|\.pb\.go)$|^(zz_|testkit$|testdata$|node_modules$)`)
	// searches matches the functions that look into a text.
	searches = regexp.MustCompile(`^(strings|bytes|slices)\.(Contains|Cut|Has|Index|LastIndex|Split|Fields|Lines|Count|Equal|Replace)|` +
		`\.(Match(String)?|Find(All)?String\w*|ReplaceAll\w+|Sscanf?)$`)
	// keepsText matches the functions whose result is still the message.
	keepsText   = regexp.MustCompile(`^strings\.(To|Trim)|^fmt\.Sprint|^cmp\.Or$|^string$|\.Clean$`)
	printsError = regexp.MustCompile(`^fmt\.Sprint|\.(FirstLine|Explain)$`)
	punctuation = regexp.MustCompile(`^"[.:; ]+"$`)
)

type messageRead struct {
	function string
	at       token.Pos
}

// messageReads returns the places that compare or search a message. It follows a message through the variables of one function.
func messageReads(file *ast.File) []messageRead {
	var reads []messageRead
	for _, declaration := range file.Decls {
		name := "a declaration"
		if function, ok := declaration.(*ast.FuncDecl); ok {
			name = function.Name.Name
		}
		variables := messageVariables{"message": composed, "msg": composed}
		ast.Inspect(declaration, variables.follow)
		ast.Inspect(declaration, func(node ast.Node) bool {
			if variables.reads(node) {
				reads = append(reads, messageRead{name, node.Pos()})
			}
			return true
		})
	}
	return reads
}

// messageVariables has the variables that hold a message, by name.
type messageVariables map[string]origin

// origin is how a variable has got its message.
type origin int

const (
	composed origin = iota + 1
	copied
)

func (v messageVariables) follow(node ast.Node) bool {
	assignment, ok := node.(*ast.AssignStmt)
	if !ok || len(assignment.Lhs) != len(assignment.Rhs) {
		return true
	}
	for i, target := range assignment.Lhs {
		switch variable, ok := target.(*ast.Ident); {
		case !ok || variable.Name == "_":
		case v.isUnchanged(assignment.Rhs[i]):
			v[variable.Name] = copied
		case v.isMessage(assignment.Rhs[i]):
			v[variable.Name] = composed
		}
	}
	return true
}

// isUnchanged reports whether an expression is a stored message or a copy of one.
func (v messageVariables) isUnchanged(expression ast.Expr) bool {
	return isStoredMessage(expression) || v[nameOf(expression)] == copied
}

func (v messageVariables) reads(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.SwitchStmt:
		return v.isMessage(node.Tag)
	case *ast.BinaryExpr:
		compares := node.Op == token.EQL || node.Op == token.NEQ
		checksPresence := literal(node.Y) == `""` || nameOf(node.Y) == "nil"
		// Two stored messages may be compared, to see that something has changed.
		detectsChange := v.isUnchanged(node.X) && v.isUnchanged(node.Y)
		hasMessage := v.isMessage(node.X) || v.isMessage(node.Y)
		return compares && hasMessage && !checksPresence && !detectsChange
	case *ast.CallExpr:
		function := nameOf(node.Fun)
		if function == "strings.TrimPrefix" || function == "strings.TrimSuffix" {
			return v.isMessage(node.Args[0]) && !punctuation.MatchString(literal(node.Args[1]))
		}
		return searches.MatchString(function) && slices.ContainsFunc(node.Args, v.isMessage)
	}
	return false
}

func (v messageVariables) isMessage(expression ast.Expr) bool {
	switch expression := expression.(type) {
	case *ast.Ident:
		return v[expression.Name] != 0
	case *ast.ParenExpr:
		return v.isMessage(expression.X)
	case *ast.SliceExpr:
		return v.isMessage(expression.X)
	case *ast.BinaryExpr:
		return expression.Op == token.ADD && slices.ContainsFunc([]ast.Expr{expression.X, expression.Y}, v.isMessage)
	case *ast.CallExpr:
		function := nameOf(expression.Fun)
		isError := func(argument ast.Expr) bool { return nameOf(argument) == "err" }
		if printsError.MatchString(function) && slices.ContainsFunc(expression.Args, isError) {
			return true
		}
		if keepsText.MatchString(function) {
			return slices.ContainsFunc(expression.Args, v.isMessage)
		}
	}
	return isStoredMessage(expression)
}

// isStoredMessage reports whether an expression is the field Message, or the text of an error.
func isStoredMessage(expression ast.Expr) bool {
	if call, ok := expression.(*ast.CallExpr); ok {
		name := nameOf(call.Fun)
		returnsText := strings.HasSuffix(name, ".Error") || strings.HasSuffix(name, ".Message")
		return returnsText && len(call.Args) == 0
	}
	field, ok := expression.(*ast.SelectorExpr)
	return ok && strings.EqualFold(field.Sel.Name, "Message")
}

// nameOf returns a name such as err or strings.Cut. Parts that are not names are empty.
func nameOf(expression ast.Expr) string {
	switch expression := expression.(type) {
	case *ast.Ident:
		return expression.Name
	case *ast.SelectorExpr:
		return nameOf(expression.X) + "." + expression.Sel.Name
	}
	return ""
}

func literal(expression ast.Expr) string {
	if constant, ok := expression.(*ast.BasicLit); ok {
		return constant.Value
	}
	return ""
}
