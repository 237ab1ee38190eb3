package opcua

import (
	"cmp"
	"encoding/binary"
	"math"
	"time"

	uaid "github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
)

// quickRequest is a request that encodes itself. gopcua is too slow for the reads of each cycle.
type quickRequest interface {
	// encoding returns the NodeId of the request's binary encoding.
	encoding() uint16
	// appendBody appends the data after the request's header.
	appendBody(b []byte) []byte
}

// encodingOf returns the NodeId of the binary encoding of a quickRequest or a ua.Request.
func encodingOf(request any) uint16 {
	if quick, ok := request.(quickRequest); ok {
		return quick.encoding()
	}
	return ua.ServiceTypeID(request)
}

// responseTo returns the encoding ID of the response to a request. It is always 3 higher, such as 634 for the 631 of Read (OPC 10000-6,
// Annex A).
func responseTo(request any) uint32 { return uint32(encodingOf(request)) + 3 }

// encode encodes a quickRequest or a ua.Request with its type and header.
func encode(request any, authentication *ua.NodeID, handle uint32, timeout time.Duration) ([]byte, error) {
	header := &ua.RequestHeader{
		AuthenticationToken: cmp.Or(authentication, ua.NewTwoByteNodeID(0)),
		Timestamp:           time.Now(),
		RequestHandle:       handle,
		TimeoutHint:         uint32(timeout / time.Millisecond),
	}
	id := appendNodeID(nil, numeric(uint32(encodingOf(request))))
	if quick, ok := request.(quickRequest); ok {
		encoded, err := ua.Encode(header)
		return quick.appendBody(append(id, encoded...)), err
	}
	request.(ua.Request).SetHeader(header)
	body, err := ua.Encode(request)
	return append(id, body...), err
}

// appendNodeID appends a NodeId in its shortest encoding.
func appendNodeID(b []byte, n nodeID) []byte {
	fitsTwoBytes := n.Namespace == 0 && n.Number <= math.MaxUint8
	fitsFourBytes := n.Namespace <= math.MaxUint8 && n.Number <= math.MaxUint16
	switch {
	case n.Kind == 'i' && fitsTwoBytes:
		return append(b, byte(ua.NodeIDTypeTwoByte), byte(n.Number))
	case n.Kind == 'i' && fitsFourBytes:
		return binary.LittleEndian.AppendUint16(append(b, byte(ua.NodeIDTypeFourByte), byte(n.Namespace)), uint16(n.Number))
	case n.Kind == 'i':
		b = binary.LittleEndian.AppendUint16(append(b, byte(ua.NodeIDTypeNumeric)), n.Namespace)
		return binary.LittleEndian.AppendUint32(b, n.Number)
	case n.Kind == 's':
		return appendText(binary.LittleEndian.AppendUint16(append(b, byte(ua.NodeIDTypeString)), n.Namespace), n.Text)
	case n.Kind == 'b':
		return appendText(binary.LittleEndian.AppendUint16(append(b, byte(ua.NodeIDTypeByteString)), n.Namespace), n.Text)
	default:
		encoded, err := encodable(n).Encode()
		if err != nil {
			// The text of a GUID was checked before. Use the null node if it is invalid anyway.
			return append(b, 0, 0)
		}
		return append(b, encoded...)
	}
}

// appendText appends a string with its length. An empty string is sent as null, which has the length -1.
func appendText(b []byte, text string) []byte {
	if text == "" {
		return append(b, 255, 255, 255, 255)
	}
	return append(binary.LittleEndian.AppendUint32(b, uint32(len(text))), text...)
}

// readRequest reads attributes with their source time.
type readRequest struct {
	attributes []attribute
}

func (readRequest) encoding() uint16 { return uaid.ReadRequest_Encoding_DefaultBinary }

func (r readRequest) appendBody(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, 0) // MaxAge: from the source
	b = binary.LittleEndian.AppendUint32(b, uint32(ua.TimestampsToReturnSource))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(r.attributes)))
	for _, a := range r.attributes {
		b = appendNodeID(b, a.node)
		b = binary.LittleEndian.AppendUint32(b, uint32(a.id))
		b = appendText(b, a.elements)       // IndexRange
		b = appendText(append(b, 0, 0), "") // DataEncoding
	}
	return b
}

// browseRequest asks for the same references of each node. description has no node.
func browseRequest(nodes []nodeID, description ua.BrowseDescription) *ua.BrowseRequest {
	request := &ua.BrowseRequest{
		View:                          &ua.ViewDescription{ViewID: ua.NewTwoByteNodeID(0)},
		RequestedMaxReferencesPerNode: maxReferencesPerNode,
	}
	for _, node := range nodes {
		one := description
		one.NodeID = encodable(node)
		one.ResultMask = resultMask
		request.NodesToBrowse = append(request.NodesToBrowse, &one)
	}
	return request
}

// writeRequest writes the value of a node or of one element. It has no status and time, because many servers reject them.
type writeRequest struct {
	attribute
	// value is an encoded Variant.
	value []byte
}

func (writeRequest) encoding() uint16 { return uaid.WriteRequest_Encoding_DefaultBinary }

func (r writeRequest) appendBody(b []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, 1)
	b = appendNodeID(b, r.node)
	b = binary.LittleEndian.AppendUint32(b, uint32(r.id))
	b = appendText(b, r.elements)
	return append(append(b, ua.DataValueValue), r.value...)
}

// elementOf converts an encoded Variant with a single value to an array with one element.
func elementOf(value []byte, dimensions int) []byte {
	b := binary.LittleEndian.AppendUint32([]byte{value[0] | ua.VariantArrayValues}, 1)
	b = append(b, value[1:]...)
	if dimensions > 1 {
		b[0] |= ua.VariantArrayDimensions
		b = binary.LittleEndian.AppendUint32(b, uint32(dimensions))
		for range dimensions {
			b = binary.LittleEndian.AppendUint32(b, 1)
		}
	}
	return b
}
