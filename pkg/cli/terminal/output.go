package terminal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/cli-runtime/pkg/printers"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned/scheme"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// Output is the flag -o. It offers no go-template, to keep the binary small: with text/template, the linker keeps every method of
// every type.
type Output struct {
	// Format is the value of the flag without its template.
	Format string

	ownFormats []string
	printer    printers.ResourcePrinter
}

// AddFlag registers -o with json, yaml, jsonpath, and the formats that the command prints itself, such as wide.
func (o *Output) AddFlag(cmd *cobra.Command, ownFormats ...string) {
	o.ownFormats = ownFormats
	cmd.Flags().VarP(o, "output", "o", "Output format: "+o.choices())
	formats := slices.Concat(ownFormats, []string{"json", "yaml", "jsonpath="})
	// This fails only for an unknown flag.
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp))
}

func (o *Output) choices() string {
	return strings.Join(append(slices.Clone(o.ownFormats), "json, yaml or jsonpath=TEMPLATE"), ", ")
}

func (o *Output) String() string { return o.Format }

// Type returns the name of the flag's value in the help.
func (o *Output) Type() string { return "format" }

// Set selects a format. It refuses a wrong format or template before the command sends anything.
func (o *Output) Set(value string) error {
	format, template, _ := strings.Cut(value, "=")
	isJSONPath := format == "jsonpath" || format == "jsonpath-as-json"
	switch {
	case value == "" || slices.Contains(o.ownFormats, value):
		o.printer = nil
	case value == "json":
		o.printer = &printers.JSONPrinter{}
	case value == "yaml":
		o.printer = &printers.YAMLPrinter{}
	case template != "" && isJSONPath:
		printer, err := printers.NewJSONPathPrinter(template)
		if err != nil {
			return err
		}
		printer.AllowMissingKeys(true)
		printer.EnableJSONOutput(format == "jsonpath-as-json")
		o.printer = printer
	default:
		return errors.New("use " + o.choices())
	}
	o.Format = format
	return nil
}

// IsTable reports whether the format is a table for people.
func (o *Output) IsTable() bool { return o.Format == "" || o.Wide() }

// Wide reports whether tables show all columns.
func (o *Output) Wide() bool { return o.Format == "wide" }

// Structured reports whether the format is one for Print. The command then writes nothing else to Out.
func (o *Output) Structured() bool { return o.printer != nil }

// Print prints an API object, the result of List, or another struct with JSON tags.
func (o *Output) Print(out io.Writer, value any) error {
	data, err := json.Marshal(withKind(value))
	if err != nil {
		return err
	}
	// Escape control characters first, because the YAML printer parses this JSON as YAML, which forbids them.
	var object runtime.Object = &runtime.Unknown{Raw: []byte(escape(string(data), notYAML))}
	if strings.HasPrefix(o.Format, "jsonpath") {
		// Decode the JSON here, because the JSONPath printer's own conversion would turn integers into floats.
		fields := &unstructured.Unstructured{}
		if err := json.Unmarshal(data, &fields.Object); err != nil {
			return err
		}
		object = fields
	}
	var text strings.Builder
	if err := o.printer.PrintObj(object, &text); err != nil {
		return frontend.NewError("cannot print the result: "+frontend.FirstLine(err), "Look at its fields with -o json.")
	}
	printed := text.String()
	// Escape characters that could harm a terminal. The YAML printer already uses its own escapes.
	if o.Format != "yaml" {
		printed = escape(printed, unprintable)
	}
	_, err = io.WriteString(Verbatim(out), printed)
	return err
}

// PrintEntry prints a value as an entry of a log: JSON as one line, and YAML after a separator, so that outputs can be appended.
func (o *Output) PrintEntry(out *bytes.Buffer, value any) error {
	switch o.Format {
	case "json":
		data, err := json.Marshal(withKind(value))
		if err == nil {
			out.WriteString(escape(string(data), unprintable) + "\n")
		}
		return err
	case "yaml":
		var text strings.Builder
		err := o.Print(&text, value)
		if err == nil {
			out.WriteString("---\n" + strings.TrimPrefix(text.String(), "---\n"))
		}
		return err
	default:
		return o.Print(out, value)
	}
}

// List returns the items in a List, as kubectl get prints it. They are API objects, pointers to them, or other structs.
func List[T any](items []T) any {
	printed := make([]any, len(items))
	for i := range items {
		if object, ok := any(&items[i]).(runtime.Object); ok {
			printed[i] = withKind(object)
		} else {
			printed[i] = withKind(items[i])
		}
	}
	return map[string]any{"apiVersion": "v1", "kind": "List", "items": printed}
}

// withKind returns a copy of an API object with its kind and without managed fields. It returns other values as they are.
func withKind(value any) any {
	object, ok := value.(runtime.Object)
	if !ok {
		return value
	}
	object = object.DeepCopyObject()
	if kinds, _, err := scheme.Scheme.ObjectKinds(object); err == nil {
		object.GetObjectKind().SetGroupVersionKind(kinds[0])
	}
	if metadata, ok := object.(metav1.Object); ok {
		metadata.SetManagedFields(nil)
	}
	return object
}

// notYAML reports whether YAML forbids a character.
func notYAML(r rune) bool {
	noncharacter := r == '\uFFFE' || r == '\uFFFF'
	return noncharacter || unicode.IsControl(r)
}

// unprintable reports whether a character can harm a terminal. Ordinary JSON keeps some, such as U+009B.
func unprintable(r rune) bool {
	whitespace := r == '\n' || r == '\t'
	return !whitespace && !unicode.IsGraphic(r)
}

// escape replaces characters with the escapes of JSON.
func escape(text string, replaces func(rune) bool) string {
	if !strings.ContainsFunc(text, replaces) {
		return text
	}
	var escaped strings.Builder
	for _, r := range text {
		if !replaces(r) {
			escaped.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&escaped, `\u%04x`, unit)
		}
	}
	return escaped.String()
}
