package kinds

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Field is a field of a document in a Talos configuration. Talos has moved many fields from its main document to documents of their own
// kinds, and accepts both spellings. A Field always has the new spelling, so that the table needs only one entry for both.
type Field struct {
	Kind, Name string
	// Path has dots as its only separator, and no brackets.
	Path string
	// Old is true if the field was translated from the main document.
	Old bool
}

// Of returns the field at a path, such as addresses[].address, in the document with the given kind and name. name is empty if the document
// has none.
func Of(kind, name, path string) Field {
	// Remove the brackets of lists. Turn slashes into dots, because Talos accepts both in the names of sysctls.
	path = strings.ReplaceAll(strings.ReplaceAll(path, "[]", ""), "/", ".")
	field := Field{Kind: kind, Name: name, Path: path}
	if kind == Main {
		field = translate(field)
	}
	if strings.Contains(field.Path, "extraArgs.") {
		// Give each flag one spelling, because Kubernetes reads secure_port as secure-port, and ends the name at an equals sign.
		field.Path = strings.ReplaceAll(strings.ReplaceAll(field.Path, "_", "-"), "=", ".")
	}
	return field
}

// translate returns the new spelling of a field of the main document, or the field itself if it has none. For example,
// machine.kubelet.image becomes the field image of KubeletConfig. An alias replaces the beginning of a path. If several aliases match,
// the longest one applies.
func translate(old Field) Field {
	field := old
	longest := 0
	for i := range table {
		for _, alias := range table[i].Replaces {
			rest, ok := pathBelow(old.Path, alias.Old)
			if !ok || len(alias.Old) <= longest {
				continue
			}
			longest = len(alias.Old)
			field = Field{Kind: table[i].Kind, Path: alias.New, Old: true}
			// An alias like /STATE.encryption begins with the name of its document.
			if named, ok := strings.CutPrefix(alias.New, "/"); ok {
				field.Name, field.Path, _ = strings.Cut(named, ".")
			}
			if field.Path != "" && rest != "" {
				field.Path += "."
			}
			field.Path += rest
		}
	}
	return field
}

// pathBelow returns the part of a path below a pattern. It returns false if the pattern does not match the path.
// For example, the path a.b.c.d has the rest c.d for the pattern a.b, and the rest d for a*.c.
func pathBelow(path, pattern string) (rest string, ok bool) {
	head, tail, hasWildcard := strings.Cut(pattern, "*")
	if rest, ok = strings.CutPrefix(path, head); !ok {
		return "", false
	}
	// Match only whole names, so that a.b does not match a.bc: a dot must follow the pattern. Append a dot to the path first, so that this
	// rule also works at the end of the path.
	if hasWildcard {
		_, rest, ok = strings.Cut(rest+".", tail+".")
	} else {
		rest, ok = strings.CutPrefix(rest+".", ".")
	}
	return strings.TrimSuffix(rest, "."), ok
}

// Entries returns the table. Callers must not change it.
func Entries() []Entry { return table }

// EntryOf returns the entry of a kind. It has no decisions if the kind is unknown.
func EntryOf(kind string) *Entry {
	for i := range table {
		if table[i].Kind == kind {
			return &table[i]
		}
	}
	return &Entry{}
}

// Decisions returns how the server treats a field, for example whether a change needs a reboot (see Row). The table has one Entry for each
// kind, with defaults and with exceptions for single fields. The exceptions that cover this field override the defaults.
func (f Field) Decisions() Row {
	entry := EntryOf(f.Kind)
	out := Row{Rules: entry.Rules, Mark: entry.Mark, Values: entry.Values, DecidedBy: entry.DecidedBy, Since: entry.Since}
	// Go backward, so that the first matching exception wins.
	for _, row := range slices.Backward(entry.Except) {
		if !row.covers(f) || row.Containing != nil {
			continue
		}
		out.Rules = row.Rules.otherwise(out.Rules)
		out.Since = max(out.Since, row.Since)
		out.Mark = cmp.Or(row.Mark, out.Mark)
		out.Values = cmp.Or(row.Values, out.Values)
		out.DecidedBy = cmp.Or(row.DecidedBy, out.DecidedBy)
		// Claim and IsSet apply only to the fields that the row names exactly, and not to the paths below them.
		if slices.Contains(row.Fields, f.Path) {
			out.Claim = cmp.Or(row.Claim, out.Claim)
			out.IsSet = row.IsSet || out.IsSet
		}
	}
	// Since is the first Talos version that knows the new spelling, so it does not restrict the old one.
	if f.Old {
		out.Since = 0
	}
	return out
}

// celString matches a string in a selector, which is an expression in CEL.
var celString = regexp.MustCompile(`"(\\.|[^"\\])*"|'(\\.|[^'\\])*'`)

// Since returns the minor version of the first Talos that accepts a value in the field. It is 0 if all versions do.
func (f Field) Since(value string) int {
	if strings.HasSuffix(f.Path, ".match") {
		value = celString.ReplaceAllString(value, `""`)
	}
	since := f.Decisions().Since
	for _, row := range EntryOf(f.Kind).Except {
		if slices.ContainsFunc(row.Containing, func(text string) bool { return strings.Contains(value, text) }) && row.covers(f) {
			since = max(since, row.Since)
		}
	}
	return since
}

// CanFormat reports whether a new value of the field can make Talos format a disk for a volume.
func (f Field) CanFormat() bool { return f.isBelow(EntryOf(f.Kind).Formats) }

func (r Row) covers(f Field) bool {
	if r.Names != nil && !slices.Contains(r.Names, f.Name) {
		return false
	}
	return r.Fields == nil || f.isBelow(r.Fields)
}

func (f Field) isBelow(patterns []string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		_, ok := pathBelow(f.Path, pattern)
		return ok
	})
}
