package opcua

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/gen/xslices"

	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// noVariable marks the visit of an object.
const noVariable = -1

// visit is a node to browse. variable is its index among the discovered variables, or noVariable.
type visit struct {
	node     nodeID
	at       *position
	variable int
}

// position is the name of a node with its parent. Paths are only built for variables, because those of 200,000 objects would need too much
// memory.
type position struct {
	parent *position
	name   string
}

// path returns the path, truncated if it is too long.
func (p *position) path() string {
	var names []string
	for ; p != nil; p = p.parent {
		names = append(names, p.name)
	}
	slices.Reverse(names)
	return texts.CutBytes(strings.Join(names, "/"), maxPath)
}

// search searches the server's tree of nodes breadth-first, from the folder Objects, for at most limit variables. truncated is true if a
// limit on the count, the depth, the time or the received bytes has kept it from visiting all nodes.
func search(ctx context.Context, b *browser, limit int) (all []variable, truncated bool, err error) {
	until := time.Now().Add(searchTimeout)
	// Mark the Server object as visited, so that the search skips the diagnostics of the server itself.
	state := searchState{limit: limit, visited: map[nodeID]struct{}{numeric(nodeObjects): {}, numeric(nodeServer): {}}}
	state.arraysWithNodes = map[nodeID]bool{}
	level := []visit{{node: numeric(nodeObjects), variable: noVariable}}
	for depth := 0; len(level) > 0; depth++ {
		var next []visit
		for part := range slices.Chunk(level, browseSlice) {
			if time.Now().After(until) || b.receivedBytes() > maxBrowsed {
				return state.result(), true, nil
			}
			references, err := b.references(ctx, xslices.Map(part, func(v visit) nodeID { return v.node }))
			if err != nil {
				return nil, false, err
			}
			for i, from := range part {
				for _, r := range references[i] {
					if r.kind == numeric(referenceHasProperty) {
						state.recordProperty(from, r)
					} else if child, added := state.addChild(from, r, depth); added {
						next = append(next, child)
					}
				}
			}
		}
		if len(state.variables) == limit && state.truncated {
			// Once the list is known to be truncated, skip objects. Still browse the variables, to find their properties.
			next = slices.DeleteFunc(next, func(v visit) bool { return v.variable == noVariable })
		}
		level = next
	}
	return state.result(), state.truncated, nil
}

// searchState is what a search has found so far.
type searchState struct {
	// limit is the maximum number of variables.
	limit     int
	variables []variable
	visited   map[nodeID]struct{}
	// arraysWithNodes has s=T if the server has a node such as s=T[1], even if a limit has left out that node.
	arraysWithNodes map[nodeID]bool
	// truncated is true if a node was left out because of a limit.
	truncated bool
}

// result returns the variables that the search has found.
func (s *searchState) result() []variable {
	for i := range s.variables {
		s.variables[i].hasElementNodes = s.arraysWithNodes[s.variables[i].node]
	}
	return s.variables
}

// recordElement remembers the array of a node that is named like an element.
func (s *searchState) recordElement(node nodeID) {
	if array, _, ok := strings.CutLast(node.Text, "["); ok && node.Kind == 's' && len(s.arraysWithNodes) < maxVisited {
		node.Text = array
		s.arraysWithNodes[node] = true
	}
}

// recordProperty remembers a property if it has the range or the unit of a variable. A property never becomes a channel itself.
func (s *searchState) recordProperty(owner visit, r reference) {
	if property := slices.Index(propertyNames[:], r.name); property >= 0 && owner.variable != noVariable {
		s.variables[owner.variable].properties[property] = r.target
	}
}

// addChild adds the target of a reference if it is a new object or variable, and within the limits. The caller must browse an added child.
func (s *searchState) addChild(parent visit, r reference, depth int) (child visit, added bool) {
	if r.class != classObject && r.class != classVariable {
		return visit{}, false
	}
	if _, ok := s.visited[r.target]; ok {
		return visit{}, false
	}
	s.recordElement(r.target)
	if depth >= maxLevels || len(s.visited) >= maxVisited {
		s.truncated = true
		return visit{}, false
	}
	child = visit{node: r.target, at: &position{parent: parent.at, name: r.name}, variable: noVariable}
	if r.class == classVariable {
		if len(s.variables) == s.limit {
			s.truncated = true
			return visit{}, false
		}
		child.variable = len(s.variables)
		s.variables = append(s.variables, variable{node: child.node, path: child.at.path()})
	}
	s.visited[r.target] = struct{}{}
	return child, true
}
