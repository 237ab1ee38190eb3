package mqtttest

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/eclipse/paho.golang/packets"
	packets311 "github.com/eclipse/paho.mqtt.golang/packets"
)

// Level311 is the protocol level of MQTT 3.1.1.
const Level311 = 4

// ProtocolLevel returns the protocol level of the CONNECT that comes next, without reading it. It returns 0 if the connection ends.
func ProtocolLevel(r *bufio.Reader) byte {
	// The type, at most 4 bytes of the length, the name with its length, and the level.
	const nameSize = 2 + len("MQTT")
	data, err := r.Peek(1 + 4 + nameSize + 1)
	if err != nil {
		return 0
	}
	_, lengthSize := binary.Uvarint(data[1:5])
	return data[1+lengthSize+nameSize]
}

// read311 reads a packet of a client in MQTT 3.1.1, and returns its equivalent in MQTT 5.
func read311(r io.Reader) (packets.Packet, error) {
	packet, err := packets311.ReadPacket(r)
	switch p := packet.(type) {
	case *packets311.ConnectPacket:
		return &packets.Connect{
			ProtocolVersion: p.ProtocolVersion, ClientID: p.ClientIdentifier, CleanStart: p.CleanSession, Password: p.Password,
			WillFlag: p.WillFlag, WillTopic: p.WillTopic, WillMessage: p.WillMessage, WillQOS: p.WillQos, WillRetain: p.WillRetain,
		}, packets311.ConnErrors[p.Validate()]
	case *packets311.PublishPacket:
		return &packets.Publish{
			PacketID: p.MessageID, Topic: p.TopicName, Payload: p.Payload, QoS: p.Qos, Retain: p.Retain, Properties: &packets.Properties{},
		}, nil
	case *packets311.PubackPacket:
		return &packets.Puback{PacketID: p.MessageID}, nil
	case *packets311.SubscribePacket:
		return &packets.Subscribe{PacketID: p.MessageID, Subscriptions: []packets.SubOptions{{Topic: p.Topics[0]}}}, nil
	case *packets311.UnsubscribePacket:
		return &packets.Unsubscribe{PacketID: p.MessageID}, nil
	case *packets311.PingreqPacket:
		return &packets.Pingreq{}, nil
	case *packets311.DisconnectPacket:
		return &packets.Disconnect{ReasonCode: packets.DisconnectNormalDisconnection}, nil
	default:
		return nil, fmt.Errorf("no packet of a client: %T, %w", packet, err)
	}
}

// write311 writes the equivalent of a broker's packet in MQTT 3.1.1. A DISCONNECT has none.
func write311(w io.Writer, packet packets.Packet) error {
	header := func(packetType byte) packets311.FixedHeader { return packets311.FixedHeader{MessageType: packetType} }
	switch p := packet.(type) {
	case *packets.Connack:
		ack := packets311.ConnackPacket{FixedHeader: header(packets311.Connack)}
		if p.ReasonCode != packets.ConnackSuccess {
			ack.ReturnCode = packets311.ErrRefusedBadUsernameOrPassword
		}
		return ack.Write(w)
	case *packets.Publish:
		flags := packets311.FixedHeader{MessageType: packets311.Publish, Qos: p.QoS, Retain: p.Retain}
		return (&packets311.PublishPacket{FixedHeader: flags, MessageID: p.PacketID, TopicName: p.Topic, Payload: p.Payload}).Write(w)
	case *packets.Puback:
		return (&packets311.PubackPacket{FixedHeader: header(packets311.Puback), MessageID: p.PacketID}).Write(w)
	case *packets.Suback:
		return (&packets311.SubackPacket{FixedHeader: header(packets311.Suback), MessageID: p.PacketID, ReturnCodes: p.Reasons}).Write(w)
	case *packets.Unsuback:
		return (&packets311.UnsubackPacket{FixedHeader: header(packets311.Unsuback), MessageID: p.PacketID}).Write(w)
	case *packets.Pingresp:
		return packets311.NewControlPacket(packets311.Pingresp).Write(w)
	default:
		return nil
	}
}
