package opcuatest

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uacp"
	"github.com/gopcua/opcua/uasc"
)

// frameHeaderSize is the size of a frame's type and length.
const frameHeaderSize = 8

// plainChannel is a channel with security policy None and one frame for each message. It serves connections in memory, because the
// channels of gopcua need a real socket.
type plainChannel struct {
	*responder
	conn     net.Conn
	id       uint32
	sequence uint32
}

func (*plainChannel) NewSessionSignature(_, _ []byte) ([]byte, string, error) { return nil, "", nil }
func (*plainChannel) VerifySessionSignature(_, _, _ []byte) error             { return nil }

// serve handles the connection until it ends.
func (c *plainChannel) serve(ctx context.Context) error {
	for {
		header := make([]byte, frameHeaderSize)
		if _, err := io.ReadFull(c.conn, header); err != nil {
			return err
		}
		body, err := io.ReadAll(io.LimitReader(c.conn, int64(binary.LittleEndian.Uint32(header[4:]))-frameHeaderSize))
		if err != nil {
			return err
		}
		switch kind := string(header[:4]); {
		case kind == "CLOF":
			return nil
		case kind != "MSGF" && !c.server.delayReply(ctx):
		case kind == "HELF":
			err = c.send("ACKF", uacp.DefaultServerACK)
		default:
			err = c.answer(ctx, append(header, body...))
		}
		if err != nil {
			return err
		}
	}
}

func (c *plainChannel) answer(ctx context.Context, frame []byte) error {
	var message uasc.Message
	if _, err := message.Decode(frame); err != nil {
		return err
	}
	switch request := message.Service.(type) {
	case *ua.OpenSecureChannelRequest:
		if request.SecurityMode != ua.MessageSecurityModeNone {
			return ua.StatusBadSecurityPolicyRejected
		}
		if !c.server.currentHandshake().InBackground {
			return c.issueToken(ctx, &message, request)
		}
		// After an error, receiving fails too.
		c.publishing.Go(func() { _ = c.issueToken(ctx, &message, request) })
		return nil
	case ua.Request:
		return c.handle(ctx, c, request, func(response ua.Response) error {
			return c.respond("MSGF", message.SymmetricSecurityHeader, message.RequestID, response)
		})
	default:
		return fmt.Errorf("%T is not a request", request)
	}
}

func (c *plainChannel) issueToken(ctx context.Context, message *uasc.Message, request *ua.OpenSecureChannelRequest) error {
	c.server.compute(ctx, request)
	lifetime := min(request.RequestedLifetime, uint32(c.server.tokenLifetime.Milliseconds()))
	token := &ua.ChannelSecurityToken{ChannelID: c.id, TokenID: 1, CreatedAt: time.Now(), RevisedLifetime: lifetime}
	response := &ua.OpenSecureChannelResponse{ResponseHeader: responseHeader(request, ua.StatusOK), SecurityToken: token}
	c.sending.Lock()
	defer c.sending.Unlock()
	return c.respond("OPNF", message.AsymmetricSecurityHeader, message.RequestID, response)
}

func (c *plainChannel) respond(kind string, security any, requestID uint32, response ua.Response) error {
	c.sequence++
	typeID := ua.NewFourByteExpandedNodeID(0, ua.ServiceTypeID(response))
	return c.send(kind, c.id, security, c.sequence, requestID, typeID, response)
}

func (c *plainChannel) send(kind string, parts ...any) error {
	body := ua.NewBuffer(nil)
	for _, part := range parts {
		body.WriteStruct(part)
	}
	if err := body.Error(); err != nil {
		return err
	}
	header := binary.LittleEndian.AppendUint32([]byte(kind), uint32(frameHeaderSize+body.Len()))
	_, err := c.conn.Write(append(header, body.Bytes()...))
	return err
}
