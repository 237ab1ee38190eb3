package effect

import (
	"strings"

	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// comparison has two configurations and the paths at which they differ.
type comparison struct {
	running, desired *configuration
	paths            []string
}

// configuration is a configuration in the form of render.Normalise.
type configuration struct {
	// known has the documents that the machinery knows, and text has all.
	known, text []byte
	// values has the values of each path. Only paths in lists have several.
	values map[string][]string
	// kinds has the kind of each document except the main one, by a path like LinkConfig/eth0.
	kinds map[string]string
	// claims are the host name and the addresses.
	claims []render.Claim
	// hasGateway is true if a link document has a route through a gateway.
	hasGateway bool
}

func compare(runningText, desiredText []byte) (*comparison, error) {
	runningKnown, runningUnknown, err := render.Normalise(runningText)
	if err != nil {
		return nil, err
	}
	desiredKnown, desiredUnknown, err := render.Normalise(desiredText)
	if err != nil {
		return nil, err
	}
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
	c.paths, err = setting.ChangedPaths(c.running.text, c.desired.text)
	return c, err
}

func newConfiguration(known, unknown []byte) (*configuration, error) {
	c := &configuration{
		known:  known,
		text:   render.WithUnknown(known, unknown),
		values: map[string][]string{},
		kinds:  map[string]string{},
		claims: render.ClaimsOf(known),
	}
	settings, err := setting.List(c.text)
	for _, s := range settings {
		c.values[s.Path] = append(c.values[s.Path], s.Value)
		if document, ok := strings.CutSuffix(s.Path, ".kind"); ok && s.NamesDocument() {
			c.kinds[document] = s.Value
		}
		if strings.HasSuffix(s.Path, ".routes[].gateway") {
			c.hasGateway = true
		}
	}
	return c, err
}

// value returns the value at a path outside of lists, or "".
func (c *configuration) value(path string) string { return strings.Join(c.values[path], ",") }

func (c *configuration) hasDocument(document string) bool { return c.kinds[document] != "" }

// location is a changed path in the forms that rules need.
type location struct {
	// shown is the path for users. It is the document if only its header has changed.
	shown string
	// document is like LinkConfig/eth0, or "" for the main document.
	document string
	// named is like LinkConfig.eth0.mtu, and unnamed like LinkConfig.mtu.
	named, unnamed string
}

func (c *comparison) locate(path string) location {
	l := location{shown: path, named: withDots(path), unnamed: withDots(path)}
	// The name of a document can contain dots.
	for end := strings.LastIndex(path, "."); end > 0; end = strings.LastIndex(path[:end], ".") {
		document := path[:end]
		if !c.running.hasDocument(document) && !c.desired.hasDocument(document) {
			continue
		}
		kind, _, _ := strings.Cut(document, "/")
		field := path[end:]
		l.document = document
		l.unnamed = kind + withDots(field)
		if field == ".apiVersion" || field == ".kind" || field == ".name" {
			l.shown = document
		}
		break
	}
	return l
}
