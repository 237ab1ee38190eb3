package opcua

import (
	"crypto/sha1"
	"encoding/binary"
	"fmt"
	"io"
	"math"

	"github.com/gopcua/opcua/uapolicy"
	"github.com/gopcua/opcua/uasc"
)

// readChunk reads one chunk. message is the data after the first 8 bytes.
func readChunk(r io.Reader) (kind string, final byte, message []byte, err error) {
	var header [8]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return "", 0, nil, err
	}
	size := binary.LittleEndian.Uint32(header[4:])
	kind = string(header[:3])
	switch kind {
	case "MSG", "OPN", "CLO", "ERR", "ACK":
	default:
		return "", 0, nil, fmt.Errorf("%w: the peer does not speak OPC UA", errMalformed)
	}
	if size < 8 || size > maxChunk {
		return "", 0, nil, fmt.Errorf("%w: a chunk of %d bytes", errMalformed, size)
	}
	message = make([]byte, size-8)
	if _, err := io.ReadFull(r, message); err != nil {
		return "", 0, nil, err
	}
	return kind, header[3], message, nil
}

// openOPN verifies and decrypts a chunk of an OpenSecureChannel reply.
func (c *channel) openOPN(message []byte) ([]byte, error) {
	d := decoder{b: message}
	d.u32()
	policy := d.string()
	certificate := d.bytes()
	_ = d.bytes()
	if d.err != nil || policy != c.security.policy.uri() {
		return nil, fmt.Errorf("%w: opened with policy %q", errMalformed, policy)
	}
	if c.security.policy == PolicyNone {
		return d.b, nil
	}
	if leaf := leafOf(certificate); string(leaf) != string(c.security.remote.Raw) {
		return nil, unusable(leaf, "the server uses a different certificate than it announced")
	}
	header := 8 + len(message) - len(d.b)
	plain, err := c.handshake.Decrypt(d.b)
	if err != nil {
		return nil, fmt.Errorf("%w: cannot be decrypted", errMalformed)
	}
	signed := make([]byte, 0, header+len(plain))
	signed = appendHeader(signed, "OPN", 'F', 8+len(message))
	signed = append(append(signed, message[:header-8]...), plain...)
	return verifyChunk(signed, header, c.handshake, true, c.security.local.key.Size() > 256)
}

// openMSG verifies and decrypts a chunk of a message.
func (c *channel) openMSG(message []byte, final byte) ([]byte, error) {
	d := decoder{b: message}
	channelID := d.u32()
	tokenID := d.u32()
	if d.err != nil || channelID != c.id.Load() {
		return nil, fmt.Errorf("%w: a message of channel %d", errMalformed, channelID)
	}
	renewing := len(c.renewing) > 0
	used := c.token(tokenID)
	if used == nil && renewing {
		// Some servers use the new token at once, for a Publish request that they have kept. Wait until it is stored.
		c.renewing <- struct{}{}
		<-c.renewing
		used = c.token(tokenID)
	}
	if used == nil {
		return nil, fmt.Errorf("%w: a message with unknown token %d", errMalformed, tokenID)
	}
	if c.security.mode == ModeNone {
		return d.b, nil
	}
	plain := d.b
	encrypted := c.security.mode == ModeSignAndEncrypt
	if encrypted {
		var err error
		if plain, err = used.algorithm.Decrypt(d.b); err != nil {
			return nil, fmt.Errorf("%w: cannot be decrypted", errMalformed)
		}
	}
	const header = headerSize + 4
	signed := make([]byte, 0, header+len(plain))
	signed = appendHeader(signed, "MSG", final, 8+len(message))
	signed = append(append(signed, message[:header-8]...), plain...)
	return verifyChunk(signed, header, used.algorithm, encrypted, false)
}

// token returns the current or the previous token by its ID, or nil.
func (c *channel) token(id uint32) *token {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range [...]*token{c.previous, c.current} {
		if t != nil && t.id == id {
			return t
		}
	}
	return nil
}

func appendHeader(b []byte, kind string, final byte, size int) []byte {
	b = append(b, kind...)
	b = append(b, final)
	return binary.LittleEndian.AppendUint32(b, uint32(size))
}

// verifyChunk checks the signature of a chunk and returns the data between header and padding.
func verifyChunk(signed []byte, header int, algorithm *uapolicy.EncryptionAlgorithm, padded, longPadding bool) ([]byte, error) {
	end := len(signed) - algorithm.RemoteSignatureLength()
	if end < header {
		return nil, fmt.Errorf("%w: shorter than its signature", errMalformed)
	}
	if err := algorithm.VerifySignature(signed[:end], signed[end:]); err != nil {
		return nil, fmt.Errorf("%w: its signature is wrong", errMalformed)
	}
	body := signed[header:end]
	if padded {
		padding := 1
		if longPadding && len(body) >= 2 {
			padding = int(body[len(body)-1])<<8 + int(body[len(body)-2]) + 2
		} else if len(body) >= 1 {
			padding = int(body[len(body)-1]) + 1
		}
		if padding > len(body) {
			return nil, fmt.Errorf("%w: its padding is longer than itself", errMalformed)
		}
		body = body[:len(body)-padding]
	}
	return body, nil
}

// maxBodySize returns the maximum size of a message's part in one chunk.
func (c *channel) maxBodySize(algorithm *uapolicy.EncryptionAlgorithm) int {
	capacity := c.chunkSize - headerSize - 4
	switch c.security.mode {
	case ModeSign:
		return capacity - algorithm.SignatureLength() - sequenceSize
	case ModeSignAndEncrypt:
		block := algorithm.BlockSize()
		return capacity/block*block - algorithm.SignatureLength() - 1 - sequenceSize
	default:
		return capacity - sequenceSize
	}
}

// nextSequence returns the next sequence number. The caller holds sendMu.
func (c *channel) nextSequence() uint32 {
	if c.sequence++; c.sequence > math.MaxUint32-1024 {
		c.sequence = 1
	}
	return c.sequence
}

// sealMSG returns a signed and encrypted chunk.
func (c *channel) sealMSG(kind string, final byte, used *token, id uint32, body []byte) ([]byte, error) {
	const header = headerSize + 4
	plain := make([]byte, 0, sequenceSize+len(body)+64)
	plain = binary.LittleEndian.AppendUint32(plain, c.nextSequence())
	plain = binary.LittleEndian.AppendUint32(plain, id)
	plain = append(plain, body...)

	signature := 0
	if c.security.mode != ModeNone {
		signature = used.algorithm.SignatureLength()
	}
	if c.security.mode == ModeSignAndEncrypt {
		plain = pad(plain, signature, used.algorithm.BlockSize(), false)
	}
	chunk := make([]byte, 0, header+len(plain)+signature)
	chunk = appendHeader(chunk, kind, final, header+len(plain)+signature)
	chunk = binary.LittleEndian.AppendUint32(chunk, c.id.Load())
	chunk = binary.LittleEndian.AppendUint32(chunk, used.id)
	chunk = append(chunk, plain...)
	return c.seal(chunk, header, used.algorithm, c.security.mode != ModeNone, c.security.mode == ModeSignAndEncrypt)
}

// sealOPN returns the chunk that opens the channel or renews its token.
func (c *channel) sealOPN(id uint32, body []byte) ([]byte, error) {
	secured := c.security.policy != PolicyNone
	var certificate, thumbprint []byte
	if secured {
		certificate = c.security.local.certificate.Raw
		sum := sha1.Sum(c.security.remote.Raw)
		thumbprint = sum[:]
	}
	securityHeader, err := uasc.NewAsymmetricSecurityHeader(c.security.policy.uri(), certificate, thumbprint).Encode()
	if err != nil {
		return nil, err
	}
	fixed := append(binary.LittleEndian.AppendUint32(nil, c.id.Load()), securityHeader...)
	var plain []byte
	plain = binary.LittleEndian.AppendUint32(plain, c.nextSequence())
	plain = binary.LittleEndian.AppendUint32(plain, id)
	plain = append(plain, body...)

	header := 8 + len(fixed)
	size := 8 + len(fixed) + len(plain)
	if secured {
		block := c.opening.PlaintextBlockSize()
		plain = pad(plain, c.opening.SignatureLength(), block, c.opening.BlockSize() > 256)
		size = header + (len(plain)+c.opening.SignatureLength())/block*c.opening.BlockSize()
	}
	chunk := appendHeader(nil, "OPN", 'F', size)
	chunk = append(append(chunk, fixed...), plain...)
	return c.seal(chunk, header, c.opening, secured, secured)
}

// seal signs a chunk and encrypts the data after its header.
func (c *channel) seal(chunk []byte, header int, algorithm *uapolicy.EncryptionAlgorithm, sign, encrypt bool) ([]byte, error) {
	if sign {
		signature, err := algorithm.Signature(chunk)
		if err != nil {
			return nil, err
		}
		chunk = append(chunk, signature...)
	}
	if encrypt {
		sealed, err := algorithm.Encrypt(chunk[header:])
		if err != nil {
			return nil, err
		}
		chunk = append(chunk[:header], sealed...)
	}
	return chunk, nil
}

// pad adds padding so that plain and its signature fill whole blocks (OPC 10000-6, 6.7.2.5).
func pad(plain []byte, signature, block int, long bool) []byte {
	sizes := 1
	if long {
		sizes = 2
	}
	n := (block - (len(plain)+sizes+signature)%block) % block
	for range n + 1 {
		plain = append(plain, byte(n))
	}
	if long {
		plain = append(plain, byte(n>>8))
	}
	return plain
}
