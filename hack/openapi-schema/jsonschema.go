package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"k8s.io/kube-openapi/pkg/validation/spec"
)

const (
	dir     = "artifacts/schemas"
	dialect = "http://json-schema.org/draft-07/schema#"
	// ourModels is the name of a definition, with its group and type.
	ourModels = "com.github.fieldplane.fieldplane.apis.%s.v1alpha1.%s"
	// goDuration matches what time.ParseDuration accepts. The format duration of JSON Schema is ISO 8601.
	goDuration = `^[-+]?(0|(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+)$`
)

var limitMarker = regexp.MustCompile(`(?m)^\+k8s:(maxLength|maxItems|minimum|maximum)=(\S+)`)

// object is a JSON object.
type object = map[string]any

// converter makes JSON schemas from OpenAPI. OpenAPI lacks the +k8s: markers, so it also needs the source of each definition.
type converter struct {
	definitions spec.Definitions
	sources     map[string]*ast.StructType
}

// writeJSONSchemas writes a schema for each kind that users declare, and all.json, which selects one of them by the kind.
func writeJSONSchemas(definitions spec.Definitions) error {
	c := converter{definitions: definitions, sources: map[string]*ast.StructType{}}
	var selections []object
	var kinds []string
	for _, declared := range []struct {
		group string
		kinds []string
	}{
		{"physical", []string{"Controller", "ControlModule", "DeviceProfile", "DeviceScan", "IOModule", "Unit"}},
		{"talos", []string{"TalosCluster", "TalosMachine"}},
	} {
		if err := c.readSources(declared.group); err != nil {
			return err
		}
		group := declared.group + ".fieldplane.dev"
		for _, kind := range declared.kinds {
			schema := c.definition(fmt.Sprintf(ourModels, declared.group, kind))
			properties := schema["properties"].(object)
			properties["apiVersion"] = object{"enum": []string{group + "/v1alpha1"}}
			properties["kind"] = object{"enum": []string{kind}}
			required, _ := schema["required"].([]string)
			schema["required"] = append(required, "apiVersion", "kind", "metadata")
			if err := write(filepath.Join(group, strings.ToLower(kind)+"_v1alpha1.json"), schema); err != nil {
				return err
			}
			kinds = append(kinds, kind)
			selections = append(selections, object{"if": with("kind", properties["kind"]), "then": schema})
		}
	}
	selections = append(selections, with("kind", object{"enum": kinds}))
	return write("all.json", object{"if": with("apiVersion", object{"pattern": "fieldplane"}), "then": object{"allOf": selections}})
}

// with returns the schema of objects that have a property.
func with(property string, schema any) object {
	return object{"required": []string{property}, "properties": object{property: schema}}
}

func write(name string, schema object) error {
	schema = maps.Clone(schema)
	schema["$schema"] = dialect
	text, err := json.MarshalIndent(schema, "", " ")
	if err != nil {
		return err
	}
	name = filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return os.WriteFile(name, append(text, '\n'), 0o644)
}

func (c converter) readSources(group string) error {
	names, err := filepath.Glob(filepath.Join("apis", group, "v1alpha1", "types*.go"))
	if err != nil {
		return err
	}
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if declared, ok := node.(*ast.TypeSpec); ok {
				c.sources[fmt.Sprintf(ourModels, group, declared.Name)], _ = declared.Type.(*ast.StructType)
			}
		}
	}
	return nil
}

// comment returns the comment of a property with its markers. It is empty for the types of Kubernetes.
func (c converter) comment(definition, property string) string {
	source := c.sources[definition]
	if source == nil {
		return ""
	}
	for _, field := range source.Fields.List {
		if regexp.MustCompile(`json:"` + property + `[,"]`).MatchString(field.Tag.Value) {
			return field.Doc.Text()
		}
		if embedded, ok := field.Type.(*ast.Ident); ok && field.Names == nil {
			if comment := c.comment(strings.TrimSuffix(definition, path.Ext(definition))+"."+embedded.Name, property); comment != "" {
				return comment
			}
		}
	}
	return ""
}

// definition returns the schema of a named type.
func (c converter) definition(name string) object {
	source := c.definitions[name]
	schema := c.convert(source)
	if name == "com.github.fieldplane.fieldplane.apis.scalar.Duration" {
		schema["pattern"] = goDuration
	}
	properties := object{}
	var required []string
	for _, key := range slices.Sorted(maps.Keys(source.Properties)) {
		property := c.convert(source.Properties[key])
		if key == "status" {
			property = object{"type": "object", "description": "The server writes the status, and ignores it in a manifest."}
		}
		comment := c.comment(name, key)
		for _, marker := range limitMarker.FindAllStringSubmatch(comment, -1) {
			property[marker[1]] = json.Number(marker[2])
		}
		// OpenAPI also requires fields whose zero value is valid. The server accepts their absence.
		if strings.Contains(comment, "+k8s:required") || (slices.Contains(source.Required, key) && property["required"] != nil) {
			required = append(required, key)
		} else {
			allowEmpty(property)
		}
		properties[key] = property
	}
	if len(properties) > 0 {
		schema["properties"] = properties
		schema["additionalProperties"] = false
	}
	if len(required) > 0 {
		schema["required"] = required
	}
	return schema
}

// convert returns a schema without references, because some tools cannot follow them.
func (c converter) convert(source spec.Schema) object {
	var schema object
	if reference := source.Ref.String(); reference != "" {
		schema = c.definition(path.Base(reference))
	} else {
		schema = object{"type": source.Type[0]}
	}
	if source.Description != "" {
		schema["description"] = source.Description
	}
	if source.Enum != nil {
		schema["enum"] = source.Enum
	}
	if source.Items != nil {
		schema["items"] = c.convert(*source.Items.Schema)
	}
	if source.AdditionalProperties != nil {
		schema["additionalProperties"] = allowEmpty(c.convert(*source.AdditionalProperties.Schema))
	}
	return schema
}

// allowEmpty allows the values that the server takes for an absent field. Templates often produce them.
func allowEmpty(schema object) object {
	schema["type"] = []any{schema["type"], "null"}
	if values, ok := schema["enum"].([]any); ok {
		schema["enum"] = append(slices.Clone(values), "", nil)
	}
	return schema
}
