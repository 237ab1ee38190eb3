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
	if block == nil || block.Type != publicKeyType || len(bytes.TrimSpace(rest)) > 0 {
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
		strong = key.Params().BitSize >= 256
	case *rsa.PublicKey:
		// Go's TLS servers refuse longer keys.
		strong = key.N.BitLen() >= 2048 && key.N.BitLen() <= 8192 && key.E >= 65537
	}
	if !strong {
		return errWeakKey
	}
	return nil
}
