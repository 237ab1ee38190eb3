package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

func writeMetrics(out *bytes.Buffer) error {
	for _, program := range []struct {
		title string
		dirs  []string
	}{
		{"All binaries", []string{"pkg/version"}},
		{"fieldplane-apiserver", []string{"cmd/fieldplane-apiserver", "pkg/apiserver", "pkg/controllers", "pkg/journal", "pkg/pki"}},
		{"io-probe", []string{"cmd/io-probe", "pkg/podapi/pod", "pkg/ioprobe"}},
		{"unit-runtime", []string{"cmd/unit-runtime", "pkg/podapi/pod", "pkg/unitruntime"}},
	} {
		var rows []string
		for _, root := range program.dirs {
			found, err := metricsBelow(root)
			if err != nil {
				return err
			}
			rows = append(rows, found...)
		}
		slices.Sort(rows)
		fmt.Fprintf(out, "\n## %s\n\n| metric | what it measures |\n|---|---|\n%s", program.title, strings.Join(rows, ""))
	}
	out.WriteString(`
## Kubernetes metrics

The server also exposes the [standard Kubernetes API server metrics](https://kubernetes.io/docs/reference/instrumentation/metrics/).
Alerts and dashboard use these:

| metric | what it measures |
|---|---|
| ` + "`apiserver_storage_size_bytes{storage_cluster_id}`" + ` | Store size. |
| ` + "`process_resident_memory_bytes`" + ` | Process memory. io-probe and unit-runtime also expose it. |
| ` + "`workqueue_depth{name}`" + ` | Objects that wait for a controller. |

The kube-apiserver exposes ` + "`aggregator_unavailable_apiservice{name}`" + `: 1 if it cannot reach the server.
`)
	return nil
}

// metricsBelow returns a row of the table for each metric that the Go files below root declare.
func metricsBelow(root string) ([]string, error) {
	var rows []string
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(node ast.Node) bool {
			if call, ok := node.(*ast.CallExpr); ok {
				if name, help, labels := metric(call); name != "" {
					rows = append(rows, fmt.Sprintf("| `%s%s` | %s |\n", name, labels, help))
				}
			}
			return true
		})
		return nil
	})
	return rows, err
}

// metric reads prometheus.NewDesc(name, help, labels, …) and prometheus.New…(…Opts{Name, Help}, labels).
func metric(call *ast.CallExpr) (name, help, labels string) {
	constructor, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || len(call.Args) == 0 {
		return "", "", ""
	}
	rest := call.Args[1:]
	if options, ok := call.Args[0].(*ast.CompositeLit); ok && isOptions(options.Type) {
		for _, element := range options.Elts {
			if pair, ok := element.(*ast.KeyValueExpr); ok {
				switch fmt.Sprint(pair.Key) {
				case "Name":
					name = text(pair.Value)
				case "Help":
					help = text(pair.Value)
				}
			}
		}
	} else if constructor.Sel.Name == "NewDesc" && len(rest) > 1 {
		name = text(call.Args[0])
		help = text(rest[0])
		rest = rest[1:]
	}
	if len(rest) > 0 {
		if list, ok := rest[0].(*ast.CompositeLit); ok {
			var names []string
			for _, label := range list.Elts {
				names = append(names, text(label))
			}
			labels = "{" + strings.Join(names, ",") + "}"
		}
	}
	return name, help, labels
}

// text returns the value of a string literal, or of a sum of them.
func text(expression ast.Expr) string {
	if sum, ok := expression.(*ast.BinaryExpr); ok {
		return text(sum.X) + text(sum.Y)
	}
	literal, ok := expression.(*ast.BasicLit)
	if !ok {
		return ""
	}
	value, _ := strconv.Unquote(literal.Value)
	return value
}

// isOptions reports whether a type is one of the …Opts of the Prometheus client.
func isOptions(kind ast.Expr) bool {
	selector, ok := kind.(*ast.SelectorExpr)
	return ok && strings.HasSuffix(selector.Sel.Name, "Opts")
}
