package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/mitchellh/go-wordwrap"
	"k8s.io/kube-openapi/pkg/validation/spec"
)

const (
	schemaFile = "generated/openapi/schema.json"
	ourPrefix  = "com.github.fieldplane.fieldplane.apis."
	refPrefix  = "#/definitions/"
)

// writeAPI writes each kind, followed by the types that it uses first.
func writeAPI(out *bytes.Buffer) error {
	data, err := os.ReadFile(schemaFile)
	if err != nil {
		return err
	}
	var schema spec.Swagger
	if err := json.Unmarshal(data, &schema); err != nil {
		return err
	}

	written := map[string]bool{}
	for _, group := range []string{"physical", "talos"} {
		fmt.Fprintf(out, "\n## %s.fieldplane.dev/v1alpha1\n", group)
		var kinds []string
		for name, definition := range schema.Definitions {
			if strings.HasPrefix(name, ourPrefix+group+".") && definition.Properties["apiVersion"].Type != nil &&
				!strings.HasSuffix(name, "List") && !strings.HasSuffix(name, "Options") {
				kinds = append(kinds, name)
			}
		}
		slices.Sort(kinds)
		for _, name := range kinds {
			writeType(out, schema.Definitions, "###", name, written)
		}
	}
	return nil
}

func writeType(out *bytes.Buffer, definitions spec.Definitions, heading, name string, written map[string]bool) {
	if written[name] || !strings.HasPrefix(name, ourPrefix) {
		return
	}
	written[name] = true
	definition := definitions[name]
	description := wordwrap.WrapString(cell(definition.Description), width)
	fmt.Fprintf(out, "\n%s %s\n\n%s\n\n| field | type | meaning |\n|---|---|---|\n", heading, shortName(name), description)
	var uses []string
	for _, field := range sortedFields(definition) {
		property := definition.Properties[field]
		kind, used := typeOf(property)
		if slices.Contains(definition.Required, field) {
			kind += ", required"
		}
		fmt.Fprintf(out, "| `%s` | %s | %s |\n", field, kind, cell(property.Description)+defaultOf(property))
		uses = append(uses, used)
	}
	for _, used := range uses {
		writeType(out, definitions, "####", used, written)
	}
}

// sortedFields returns required fields first. It omits what every kind has.
func sortedFields(definition spec.Schema) []string {
	_, isKind := definition.Properties["apiVersion"]
	var fields []string
	for field := range definition.Properties {
		if !isKind || !slices.Contains([]string{"apiVersion", "kind", "metadata"}, field) {
			fields = append(fields, field)
		}
	}
	slices.SortFunc(fields, func(a, b string) int {
		if x, y := slices.Contains(definition.Required, a), slices.Contains(definition.Required, b); x != y {
			if x {
				return -1
			}
			return 1
		}
		return strings.Compare(a, b)
	})
	return fields
}

// typeOf returns the type of a property for readers, and the definition that it uses.
func typeOf(property spec.Schema) (text, used string) {
	if reference := property.Ref.String(); reference != "" {
		name := strings.TrimPrefix(reference, refPrefix)
		if strings.HasPrefix(name, ourPrefix) && !strings.HasPrefix(name, ourPrefix+"scalar.") {
			return fmt.Sprintf("[%s](#%s)", shortName(name), strings.ToLower(shortName(name))), name
		}
		return shortName(name), ""
	}
	switch {
	case property.Type.Contains("array") && property.Items != nil:
		text, used = typeOf(*property.Items.Schema)
		return "list of " + text, used
	case property.Type.Contains("object") && property.AdditionalProperties != nil:
		text, used = typeOf(*property.AdditionalProperties.Schema)
		return "map of " + text, used
	}
	return strings.Join(property.Type, " or "), ""
}

func shortName(name string) string { return name[strings.LastIndex(name, ".")+1:] }

func defaultOf(property spec.Schema) string {
	switch property.Default.(type) {
	case string, bool, float64:
		if text := fmt.Sprint(property.Default); text != "" && text != "0" && text != "false" {
			return " Default: `" + text + "`."
		}
	}
	return ""
}

// cell makes a description fit into a cell of a table. Values of an enum that have no description are in one line.
func cell(description string) string {
	const item = "\n - "
	clean := strings.NewReplacer("<", "&lt;", "|", `\|`, "`\"", "`", "\"` : ", "`: ", "\"`", "`")
	text, enum, _ := strings.Cut(clean.Replace(strings.TrimSpace(description)), "\n\nPossible enum values:"+item)
	text = strings.ReplaceAll(text, "\n", " ")
	switch values := strings.Split(enum, item); {
	case enum == "":
		return text
	case !strings.Contains(enum, "` ") && !strings.Contains(enum, "`: "):
		return text + "<br>" + strings.Join(values, ", ")
	default:
		return text + "<br>" + strings.Join(values, "<br>")
	}
}
