package render

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	configdocument "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	talosv1alpha1 "github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/multidoc"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// Normalize formats a configuration so that equal configurations have equal bytes. The result has no comments, its documents are sorted
// by kind, and its sets have no item twice. Documents of a newer Talos are returned separately and unchanged. The result contains
// secrets, but the error does not.
func Normalize(data []byte) (known, unknown []byte, err error) {
	provider, unknown, _, err := multidoc.Load(data)
	if err != nil {
		return nil, nil, errorf("the configuration is not readable") // The cause is left out: it may quote secrets.
	}
	// Catch panics, because Talos's library panics when it copies some values, for example a date in a static pod.
	err = panics.Catch(func() error {
		if provider, err = normalize(provider); err == nil {
			known, err = encode(provider)
		}
		return err
	})
	if err != nil {
		return nil, nil, errorf("the configuration cannot be written")
	}
	return known, unknown, nil
}

// UnknownKinds returns the kinds of the documents of a configuration that only a newer Talos knows.
func UnknownKinds(config []byte) []string {
	_, _, kinds, _ := multidoc.Load(config)
	return kinds
}

// WithUnknown adds the running documents of a newer Talos to a new configuration, so that the machine keeps them.
func WithUnknown(config, unknown []byte) []byte { return multidoc.Join(config, unknown) }

func normalize(provider config.Provider) (config.Provider, error) {
	documents := provider.Clone().Documents()
	// The order of documents matters only within one kind.
	slices.SortStableFunc(documents, func(a, b configdocument.Document) int { return cmp.Compare(a.Kind(), b.Kind()) })
	for _, document := range documents {
		dropRepeatedItems(reflect.ValueOf(document), document.Kind(), "")
		if main, ok := document.(*talosv1alpha1.Config); ok {
			defaultWipe(main.MachineConfig)
		}
	}
	return container.New(documents...)
}

// defaultWipe sets machine.install.wipe if it is missing. A rendered configuration always has this field, and no patch may remove it.
func defaultWipe(section *talosv1alpha1.MachineConfig) {
	if section != nil && section.MachineInstall != nil {
		section.MachineInstall.InstallWipe = cmp.Or(section.MachineInstall.InstallWipe, new(false))
	}
}

// dropRepeatedItems removes the later copies of an item from each set. A merge appends lists, so two patches with the same item repeat it.
// A set is a list in which a repeated item has no effect. path leads to the value in its document, without the keys of maps.
func dropRepeatedItems(value reflect.Value, kind, path string) {
	switch value.Kind() {
	case reflect.Pointer:
		dropRepeatedItems(value.Elem(), kind, path)
	case reflect.Map:
		for _, item := range value.Seq2() {
			dropRepeatedItems(item, kind, path)
		}
	case reflect.Struct:
		for field, member := range value.Fields() {
			if !field.IsExported() {
				continue
			}
			name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
			memberPath := strings.Trim(path+"."+name, ".")
			dropRepeatedItems(member, kind, memberPath)
			if member.Kind() != reflect.Slice || !member.CanSet() {
				continue
			}
			if member.Len() > 1 && kinds.Of(kind, "", memberPath).Decisions().IsSet {
				member.Set(uniqueItems(member))
			}
		}
	case reflect.Slice:
		// Skip byte slices, such as keys. They contain no lists.
		if value.Type().Elem().Kind() != reflect.Uint8 {
			for _, item := range value.Seq2() {
				dropRepeatedItems(item, kind, path)
			}
		}
	default:
	}
}

func uniqueItems(list reflect.Value) reflect.Value {
	unique := reflect.MakeSlice(list.Type(), 0, list.Len())
	seen := map[string]bool{}
	for _, item := range list.Seq2() {
		text, err := yaml.Marshal(item.Interface())
		if err != nil || !seen[string(text)] {
			unique = reflect.Append(unique, item)
		}
		seen[string(text)] = true
	}
	return unique
}
