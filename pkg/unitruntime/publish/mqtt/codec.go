package mqtt

import (
	"bytes"
	"fmt"
	"io"

	"github.com/eclipse/paho.golang/packets"
	packets311 "github.com/eclipse/paho.mqtt.golang/packets"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// codec is the wire format of one version of MQTT. Its callers use the packets of MQTT 5 for both versions.
type codec interface {
	encode(io.Writer, packets.Packet) error
	// decode decodes one whole packet. It may panic. An *Error is a refusal, and any other error means an invalid packet.
	decode([]byte) (*packets.ControlPacket, error)
	// maxSize is the size of the largest packet to decode, in bytes.
	maxSize() int
}

func codecOf(version v1alpha1.MQTTVersion) codec {
	if version == v1alpha1.MQTTVersion311 {
		return codec311{}
	}
	return codec5{}
}

type codec5 struct{}

func (codec5) maxSize() int { return maxIncoming }

func (codec5) encode(w io.Writer, packet packets.Packet) error {
	_, err := packet.WriteTo(w)
	return err
}

func (codec5) decode(data []byte) (*packets.ControlPacket, error) {
	// A CONNACK without properties comes from a version before MQTT 5.
	const connack311Size = 4
	if data[0]>>4 == packets.CONNACK && len(data) == connack311Size {
		return nil, errVersion
	}
	return packets.ReadPacket(bytes.NewReader(data))
}

// protocolLevel311 stands for version 3.1.1 in a CONNECT (MQTT 3.1.1, section 3.1.2.2).
const protocolLevel311 = 4

type codec311 struct{}

// maxSize exceeds maxIncoming, because the broker does not know that limit. A large message of another client must not end the connection.
func (codec311) maxSize() int { return 1 << 20 }

func (codec311) encode(w io.Writer, packet packets.Packet) error {
	switch p := packet.(type) {
	case *packets.Connect:
		return (&packets311.ConnectPacket{
			FixedHeader:  packets311.FixedHeader{MessageType: packets311.Connect},
			ProtocolName: p.ProtocolName, ProtocolVersion: protocolLevel311, ClientIdentifier: p.ClientID,
			CleanSession: p.CleanStart, Keepalive: p.KeepAlive,
			// A password needs a user name, which may be empty.
			UsernameFlag: p.UsernameFlag || p.PasswordFlag, Username: p.Username,
			PasswordFlag: p.PasswordFlag, Password: p.Password,
			WillFlag: p.WillFlag, WillTopic: p.WillTopic, WillMessage: p.WillMessage, WillQos: p.WillQOS, WillRetain: p.WillRetain,
		}).Write(w)
	case *packets.Publish:
		header := packets311.FixedHeader{MessageType: packets311.Publish, Qos: p.QoS, Retain: p.Retain}
		return (&packets311.PublishPacket{FixedHeader: header, MessageID: p.PacketID, TopicName: p.Topic, Payload: p.Payload}).Write(w)
	case *packets.Puback:
		header := packets311.FixedHeader{MessageType: packets311.Puback}
		return (&packets311.PubackPacket{FixedHeader: header, MessageID: p.PacketID}).Write(w)
	case *packets.Subscribe:
		header := packets311.FixedHeader{MessageType: packets311.Subscribe, Qos: 1}
		s := p.Subscriptions[0]
		subscribe := packets311.SubscribePacket{FixedHeader: header, MessageID: p.PacketID, Topics: []string{s.Topic}, Qoss: []byte{s.QoS}}
		return subscribe.Write(w)
	case *packets.Unsubscribe:
		header := packets311.FixedHeader{MessageType: packets311.Unsubscribe, Qos: 1}
		return (&packets311.UnsubscribePacket{FixedHeader: header, MessageID: p.PacketID, Topics: p.Topics}).Write(w)
	case *packets.Pingreq:
		return packets311.NewControlPacket(packets311.Pingreq).Write(w)
	case *packets.Disconnect:
		// Send nothing, so that the broker publishes the will when the connection closes. After a DISCONNECT it would discard the will.
		return nil
	default:
		return fmt.Errorf("cannot encode %T", packet)
	}
}

func (codec311) decode(data []byte) (*packets.ControlPacket, error) {
	packet, err := packets311.ReadPacket(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	var content packets.Packet
	switch p := packet.(type) {
	case *packets311.ConnackPacket:
		if p.ReturnCode != packets311.Accepted {
			return nil, refusal311(p.ReturnCode)
		}
		content = &packets.Connack{Properties: &packets.Properties{}}
	case *packets311.PublishPacket:
		message := &packets.Publish{PacketID: p.MessageID, QoS: p.Qos, Retain: p.Retain}
		// A large message loses its content, but still needs its PUBACK.
		if len(data) <= maxIncoming {
			message.Topic = p.TopicName
			message.Payload = p.Payload
		}
		content = message
	case *packets311.PubackPacket:
		content = &packets.Puback{PacketID: p.MessageID}
	case *packets311.SubackPacket:
		if len(p.ReturnCodes) != 1 {
			return nil, errGarbage
		}
		content = &packets.Suback{PacketID: p.MessageID, Reasons: p.ReturnCodes}
	case *packets311.UnsubackPacket:
		content = &packets.Unsuback{PacketID: p.MessageID}
	case *packets311.PingrespPacket:
		content = &packets.Pingresp{}
	default:
		return nil, errGarbage
	}
	// Both versions have the same numbers for the types.
	return &packets.ControlPacket{FixedHeader: packets.FixedHeader{Type: data[0] >> 4}, Content: content}, nil
}
