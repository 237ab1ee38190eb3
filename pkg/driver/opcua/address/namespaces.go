package address

import "slices"

// OwnNamespace replaces the application URI of a server in a list of namespaces. That URI contains the name of the host, so it differs
// between redundant servers that have the same nodes.
const OwnNamespace = "(application URI)"

// Bind returns the URI that each namespace index means, after a server has reported its current list. An index in bound keeps its URI.
// Another index gets its current URI, unless that URI is already bound. Otherwise one node would have two addresses, and two writers of
// that node would not be detected. An index without a URI is "".
//
// For example, with bound = [A, B] and current = [A, C, B, D], the result is [A, B, "", D]. Index 1 still means B, although the server has
// moved B. Index 2 stays without a URI, because it would be a second name for B.
func Bind(bound, current []string) []string {
	next := slices.Clone(bound)
	for i, uri := range current {
		alreadyBound := URIAt(bound, i) != "" || slices.Contains(bound, uri)
		if uri == "" || alreadyBound {
			continue
		}
		for len(next) <= i {
			next = append(next, "")
		}
		next[i] = uri
	}
	return next
}

// URIAt returns the URI of an index, or "".
func URIAt(namespaces []string, index int) string {
	if index >= len(namespaces) {
		return ""
	}
	return namespaces[index]
}
