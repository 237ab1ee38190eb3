package opcua

import (
	"encoding/base64"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

// nodeID is a comparable NodeId.
type nodeID = address.NodeID

// numeric returns a numeric NodeId of namespace 0.
func numeric(n uint32) nodeID { return nodeID{Kind: 'i', Number: n} }

// encodable converts a NodeId for gopcua's encoder.
func encodable(n nodeID) *ua.NodeID {
	switch n.Kind {
	case 's':
		return ua.NewStringNodeID(n.Namespace, n.Text)
	case 'g':
		return ua.NewGUIDNodeID(n.Namespace, n.Text)
	case 'b':
		return ua.NewByteStringNodeID(n.Namespace, []byte(n.Text))
	default:
		return ua.NewNumericNodeID(n.Namespace, n.Number)
	}
}

// nodeIDOf converts a NodeId from gopcua's decoder.
func nodeIDOf(n *ua.NodeID) nodeID {
	switch n.Type() {
	case ua.NodeIDTypeString:
		return nodeID{Namespace: n.Namespace(), Kind: 's', Text: n.StringID()}
	case ua.NodeIDTypeGUID:
		return nodeID{Namespace: n.Namespace(), Kind: 'g', Text: n.StringID()}
	case ua.NodeIDTypeByteString:
		raw, _ := base64.StdEncoding.DecodeString(n.StringID()) // gopcua has just encoded it
		return nodeID{Namespace: n.Namespace(), Kind: 'b', Text: string(raw)}
	default:
		return nodeID{Namespace: n.Namespace(), Kind: 'i', Number: n.IntID()}
	}
}

// parseAddress parses an address. A namespace URI is resolved later, because only a session knows the server's namespaces.
func parseAddress(text string) (address.Address, error) {
	a, err := address.Parse(text)
	if err != nil {
		return a, driver.ConfigurationError("address %q %w", text, err)
	}
	return a, nil
}
