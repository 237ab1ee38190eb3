package address

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
)

// NodeID is a comparable NodeId.
type NodeID struct {
	Namespace uint16
	// Kind is the letter of the text form: i, s, g or b.
	Kind   byte
	Number uint32
	// Text is the string, the GUID's canonical text, or the opaque bytes.
	Text string
}

// identifier returns the part after the namespace.
func (n NodeID) identifier() string {
	switch n.Kind {
	case 'i':
		return "i=" + strconv.FormatUint(uint64(n.Number), 10)
	case 'b':
		return "b=" + base64.StdEncoding.EncodeToString([]byte(n.Text))
	default:
		return string(n.Kind) + "=" + n.Text
	}
}

// String returns the NodeId with its namespace index, like other tools. The index is only valid in one session.
func (n NodeID) String() string {
	if n.Namespace == 0 {
		return n.identifier()
	}
	return fmt.Sprintf("ns=%d;%s", n.Namespace, n.identifier())
}

// Address returns the NodeId with its namespace URI, which stays valid if the indices change.
func (n NodeID) Address(namespaces []string) string {
	uri := URIAt(namespaces, int(n.Namespace))
	if n.Namespace == 0 || uri == "" {
		return n.String()
	}
	return "nsu=" + escapeURI.Replace(uri) + ";" + n.identifier()
}

// guidText returns the canonical text of 16 bytes in text order.
func guidText(raw []byte) string {
	return strings.ToUpper(fmt.Sprintf("%x-%x-%x-%x-%x", raw[:4], raw[4:6], raw[6:8], raw[8:10], raw[10:]))
}

// A semicolon ends the URI, so semicolons in the URI are escaped (OPC 10000-6, 5.1.12).
var (
	escapeURI   = strings.NewReplacer("%", "%25", ";", "%3B")
	unescapeURI = strings.NewReplacer("%25", "%", "%3B", ";", "%3b", ";")
)
