package validate

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/scheme"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/lint"
	"github.com/fieldplane/fieldplane/pkg/util/typo"
	"github.com/fieldplane/fieldplane/pkg/validation/manifest"
)

// header has the fields that identify an object or a list. It is decoded leniently, and errors are ignored, because the full check of the
// object reports them later.
type header struct {
	APIVersion, Kind string
	Metadata         struct{ Name string }
	Items            []json.RawMessage
}

// object is an object in a document.
type object struct {
	header
	document *document
	// prefix is the path of the object in its document: "items.2." for an item of a List, and otherwise empty.
	prefix  string
	decoded manifest.Object
}

func (o object) key() string { return o.Kind + "/" + o.Metadata.Name }

// addAt records a finding about the field with this path, at the position of a YAML node.
func (v *validation) addAt(o object, at *yaml.Node, severity lint.Severity, path, problem string) {
	// The line begins like "Unit/mixing: spec.interlocks: ". Both parts are shortened, because a manifest can have names of any length.
	subject := fmt.Sprintf("%.300s: %.500s: ", cmp.Or(strings.Trim(o.key(), "/"), "document"), path)
	// Findings with the same position and dedupKey are printed once. A YAML alias can repeat one wrong line under several paths, such as
	// tags[0].address and tags[1].address. So dedupKey includes only the last field of the path.
	lastField := path[strings.LastIndex(path, ".")+1:]
	dedupKey := lastField + problem
	line := o.document.linesBefore + at.Line
	v.findings = append(v.findings, finding{o.document.file.name, line, at.Column, severity, subject + problem, dedupKey})
}

// add records a finding for each error, at the position of its field.
func (v *validation) add(o object, severity lint.Severity, errs ...*field.Error) {
	for _, err := range errs {
		v.addAt(o, o.document.find(o.prefix+err.Field), severity, err.Field, lint.Problem(err))
	}
}

// checkFile checks each object of a file by itself, and collects the valid ones for the checks across objects.
//
// The names of invalid objects go into v.broken, so that those later checks do not report them as missing. The entry unknownName stands for
// a document that is so damaged that it could have declared any object.
func (v *validation) checkFile(ctx context.Context, f file) {
	// v.total counts the objects of fieldplane in all files so far.
	totalBeforeFile := v.total
	for _, d := range split(f) {
		body, err := d.parse()
		if err != nil {
			v.findings = append(v.findings, d.syntaxError(err))
			v.broken[unknownName] = true
		}
		isObject := bytes.HasPrefix(body, []byte("{"))
		if err != nil || !isObject {
			continue
		}
		o := object{document: d}
		_ = json.Unmarshal(body, &o.header)
		// A document without a kind that follows one of our objects may be a part of it, cut off by a stray ---.
		hasNoType := o.APIVersion == "" && o.Kind == ""
		followsOurObject := v.total > totalBeforeFile
		if hasNoType && followsOurObject {
			v.add(o, lint.Error, field.Required(field.NewPath("kind"), "add apiVersion and kind, or remove the --- above this part"))
		}
		v.checkDuplicateKeys(o)
		v.checkObject(ctx, o, body)
	}
}

// checkDuplicateKeys reports the first key that a document has twice, if the document concerns fieldplane. A typical cause is a missing
// "---", which merges two objects. The header then has only the apiVersion of the second object, which may belong to another API. So the
// whole text is searched for an apiVersion of fieldplane.
func (v *validation) checkDuplicateKeys(o object) {
	d := o.document
	if path, first, second := firstDuplicate(d.root, nil); path != nil && bytes.Contains(d.text, []byte(".fieldplane.dev/v")) {
		problem := fmt.Sprintf("duplicate field, also in line %d; remove one, or add a missing - or ---", d.linesBefore+first.Line)
		v.addAt(o, second, lint.Error, path.String(), problem)
		v.broken[unknownName] = true
	}
}

// checkObject checks one object, or each item of a list. Only a top-level list, which has no prefix, is unpacked.
func (v *validation) checkObject(ctx context.Context, o object, body []byte) {
	if itemKind, isList := strings.CutSuffix(o.Kind, "List"); isList && o.prefix == "" {
		for i, body := range o.Items {
			item := object{document: o.document, prefix: fmt.Sprintf("items.%d.", i)}
			// Set defaults for the type, because the items of a typed list such as UnitList may leave it out.
			item.header = header{APIVersion: o.APIVersion, Kind: itemKind}
			_ = json.Unmarshal(body, &item.header)
			v.checkObject(ctx, item, body)
		}
		return
	}
	if !o.isOurs() {
		if o.Kind != "" {
			v.otherObjects = append(v.otherObjects, frontend.Clean(o.Kind+" "+o.Metadata.Name))
		}
		return
	}
	v.total++
	errs := o.decode(ctx, body, v.namespace)
	v.add(o, lint.Error, errs...)
	if len(errs) > 0 {
		v.broken[o.Metadata.Name] = true
	} else {
		v.valid = append(v.valid, o)
	}
}

var apiVersions = []string{physical.SchemeGroupVersion.String(), talos.SchemeGroupVersion.String()}

// isOurs reports whether an object is meant for fieldplane, even if its apiVersion is wrong. Either its apiVersion resembles ours, or it
// has one of our kinds and an apiVersion without a domain, such as "v1alpha1". With another domain, a kind such as Unit may belong to
// another API.
func (h header) isOurs() bool {
	resemblesOurAPI := strings.Contains(h.APIVersion, "fieldplane") || typo.Nearest(h.APIVersion, apiVersions) != ""
	hasDomain := strings.Contains(h.APIVersion, ".")
	lacksGroup := !hasDomain && slices.Contains(manifest.Kinds(), h.Kind)
	return resemblesOurAPI || lacksGroup
}

// decode sets o.decoded, and checks it.
func (o *object) decode(ctx context.Context, body []byte, namespace string) field.ErrorList {
	wrong := func(name, problem string) *field.Error {
		return field.Invalid(field.NewPath(name), field.OmitValueType{}, problem)
	}
	if !slices.Contains(manifest.Kinds(), o.Kind) {
		fix := cmp.Or(typo.Hint(o.Kind, manifest.Kinds()), ": correct it, or remove the object")
		return field.ErrorList{wrong("kind", "is not a kind that users declare"+fix)}
	}
	var errs field.ErrorList
	// Find the API group by the kind, so that an object with a wrong apiVersion still gets all other checks.
	for _, version := range apiVersions {
		if empty, err := scheme.Scheme.New(schema.FromAPIVersionAndKind(version, o.Kind)); err == nil {
			o.decoded = empty.(manifest.Object)
			if o.APIVersion != version {
				errs = append(errs, wrong("apiVersion", "must be "+version))
			}
		}
	}
	return append(errs, manifest.Check(ctx, body, o.decoded, namespace)...)
}
