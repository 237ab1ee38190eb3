package access

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
)

const publicKeyType = "PUBLIC KEY"

// The limits of the keys that the server signs.
const (
	minECDSABits   = 256
	minRSABits     = 2048
	maxRSABits     = 8192 // Go's TLS servers refuse longer keys.
	minRSAExponent = 65537
)

var (
	errNotAKey = errors.New("must be one PEM block of the type " + publicKeyType)
	errWeakKey = errors.New("must be Ed25519, ECDSA with at least 256 bits, or RSA with 2048 to 8192 bits")
)

// Key is the key pair of a client.
type Key struct {
	PrivatePEM []byte
	PublicPEM  []byte
	public     crypto.PublicKey
}

// NewKey creates an ECDSA key, which both Kubernetes and Talos accept.
func NewKey() (Key, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Key{}, err
	}
	private, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return Key{}, err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return Key{}, err
	}
	return Key{
		PrivatePEM: pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private}),
		PublicPEM:  pem.EncodeToMemory(&pem.Block{Type: publicKeyType, Bytes: public}),
		public:     key.Public(),
	}, nil
}

// ParsePublicKey parses a key in PEM that Sign accepts. Its errors do not quote the text, which may be a private key.
func ParsePublicKey(text []byte) (crypto.PublicKey, error) {
	block, rest := pem.Decode(text)
	isOneBlock := block != nil && len(bytes.TrimSpace(rest)) == 0
	if !isOneBlock || block.Type != publicKeyType {
		return nil, errNotAKey
	}
	key, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return nil, errNotAKey
	}
	return key, checkKey(key)
}

func checkKey(key crypto.PublicKey) error {
	var strong bool
	switch key := key.(type) {
	case ed25519.PublicKey:
		strong = true
	case *ecdsa.PublicKey:
		strong = key.Params().BitSize >= minECDSABits
	case *rsa.PublicKey:
		validLength := key.N.BitLen() >= minRSABits && key.N.BitLen() <= maxRSABits
		strong = validLength && key.E >= minRSAExponent
	}
	if !strong {
		return errWeakKey
	}
	return nil
}
