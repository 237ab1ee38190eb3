package effect

import (
	"errors"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// Many settings of Talos have two spellings: an old field in the main document, and a field in a document of its own kind. A comparison
// treats both as one field. The machinery is Talos's library for configurations.

// errUnreadable has no cause, because the cause may quote the configuration.
var errUnreadable = errors.New("the configuration is not readable")

// comparison has two configurations and the settings in which they differ.
type comparison struct {
	running, desired *configuration
	changed          []setting.Setting
	// talosVersion is the version that the machine runs, or "" if it is unknown.
	talosVersion string
	// facts has the results of the rules' conditions that depend on the whole configurations, such as "the host name changes".
	facts map[kinds.Condition]bool
}

// configuration is a configuration in the form of render.Normalize.
type configuration struct {
	// Provider has the documents that the machinery knows. Its accessors return the same values for both formats.
	config.Provider
	// text has all documents.
	text    []byte
	summary render.Summary
	// values has the values of each field. Only fields in lists have several.
	values map[kinds.Field][]value
	// keys has the cryptographic keys and CAs, by the kind of their document.
	keys map[string]any
	// claims are the host name and the addresses.
	claims []render.Claim
	// hasGateway is true if a link has a route through a gateway.
	hasGateway bool
}

// value is the text of a setting, with its indexes if it is in lists.
type value struct{ indexes, text string }

func compare(runningText, desiredText []byte) (*comparison, error) {
	runningKnown, runningUnknown, err := render.Normalize(runningText)
	if err != nil {
		return nil, err
	}
	desiredKnown, desiredUnknown, err := render.Normalize(desiredText)
	if err != nil {
		return nil, err
	}
	// The server keeps the machine's documents of a newer Talos when it sends a configuration, so they do not count as removed.
	if len(desiredUnknown) == 0 {
		desiredUnknown = runningUnknown
	}
	c := &comparison{}
	if c.running, err = newConfiguration(runningKnown, runningUnknown); err != nil {
		return nil, err
	}
	if c.desired, err = newConfiguration(desiredKnown, desiredUnknown); err != nil {
		return nil, err
	}
	// Catch panics: the machinery's accessors may panic on an invalid configuration, and the running one comes from the network.
	readMeaning := func() {
		c.running.keys = keysOf(c.running)
		c.desired.keys = keysOf(c.desired)
		c.running.summary = render.Summarize(runningKnown)
		c.desired.summary = render.Summarize(desiredKnown)
		c.facts = factsOf(c.running, c.desired)
	}
	if panics.Try(readMeaning) != nil {
		return nil, errUnreadable
	}
	changed, err := setting.Changed(c.running.text, c.desired.text)
	c.changed = withoutFilledSections(changed)
	return c, err
}

// withoutFilledSections leaves out each empty mapping that has fields in the other configuration. For example, if "a: {}" becomes "a: {b:
// 1}", both a and a.b differ, but only a.b is a real change.
func withoutFilledSections(changed []setting.Setting) []setting.Setting {
	// Collect all parents of the changed paths: a.b.c has the parents a.b and a.
	sections := map[string]bool{}
	for _, s := range changed {
		for end := strings.LastIndex(s.Path, "."); end > 0; end = strings.LastIndex(s.Path[:end], ".") {
			sections[s.Path[:end]] = true
		}
	}
	return slices.DeleteFunc(changed, func(s setting.Setting) bool { return s.Value == "" && sections[s.Path] })
}

func newConfiguration(known, unknown []byte) (*configuration, error) {
	provider, err := configloader.NewFromBytes(known)
	if err != nil {
		return nil, errUnreadable
	}
	c := &configuration{
		Provider: provider,
		text:     render.WithUnknown(known, unknown),
		values:   map[kinds.Field][]value{},
		claims:   render.ClaimsOf(known),
	}
	settings, err := setting.Locate(c.text)
	for _, s := range settings {
		field := s.Field()
		// Keep the location from its first index on. The part before it differs between the two spellings.
		_, indexes, _ := strings.Cut(s.Location, "[")
		c.values[field] = append(c.values[field], value{indexes: indexes, text: s.Value})
		if strings.HasSuffix(field.Path, "routes.gateway") {
			c.hasGateway = true
		}
	}
	return c, err
}

// has reports whether a field has a value that matches.
func (c *configuration) has(field kinds.Field, matches func(string) bool) bool {
	return slices.ContainsFunc(c.values[field], func(v value) bool { return matches(v.text) })
}

// hasDocumentOf reports whether the document to which a field belongs exists. It looks for the key "kind", which each such document has.
func (c *configuration) hasDocumentOf(field kinds.Field) bool {
	return c.values[kinds.Of(field.Kind, field.Name, "kind")] != nil
}

// isMoved reports whether the values of a field have only moved from one spelling to the other, for example from machine.network.hostname
// to HostnameConfig.hostname. Each spelling then has exactly the values that the other one had before.
func (c *comparison) isMoved(field kinds.Field) bool {
	other := field
	other.Old = !field.Old
	return slices.Equal(c.running.values[field], c.desired.values[other]) && slices.Equal(c.running.values[other], c.desired.values[field])
}
