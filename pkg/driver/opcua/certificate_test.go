package opcua

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/json"
	"encoding/pem"
	"maps"
	"math/big"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
)

// certificateParts has the encoded fields of a certificate, and the encodings of its two outer sequences.
type certificateParts struct {
	version, serial, algorithm, issuer, validity, subject, key, extensions []byte
	signature                                                              []byte
	inner, outer                                                           func(content []byte) []byte
	trailer                                                                []byte
}

// tagged encodes an element.
func tagged(tag byte, content ...[]byte) []byte {
	encoded, _ := asn1.Marshal(slices.Concat(content...))
	encoded[0] = tag
	return encoded
}

func sequenceOf(content ...[]byte) []byte { return tagged(0x30, content...) }

func withoutLength(content []byte) []byte {
	return slices.Concat([]byte{0x30, 0x80}, content, []byte{0, 0})
}

func withLongLength(content []byte) []byte {
	return append([]byte{0x30, 0x84, 0, 0, byte(len(content) >> 8), byte(len(content))}, content...)
}

func commonName(tag byte, text string) []byte {
	return sequenceOf(tagged(0x31, sequenceOf(tagged(6, []byte{0x55, 4, 3}), tagged(tag, []byte(text)))))
}

func validUntil(tag byte, text string) []byte {
	return sequenceOf(tagged(0x17, []byte("000101000000Z")), tagged(tag, []byte(text)))
}

// extension encodes extension 2.5.29.id.
func extension(id byte, value []byte) []byte {
	return sequenceOf(tagged(6, []byte{0x55, 0x1D, id}), tagged(4, value))
}

func extensionsOf(all ...[]byte) []byte { return tagged(0xA3, sequenceOf(all...)) }

func alternativeName(tag byte, text string) []byte {
	return extension(17, sequenceOf(tagged(tag, []byte(text))))
}

// keyInfo encodes an RSA key of kind 1.2.840.113549.1.1.id.
func keyInfo(id byte, parameters, modulus []byte, exponent int64) []byte {
	numbers := sequenceOf(tagged(2, modulus), tagged(2, big.NewInt(exponent).Bytes()))
	return sequenceOf(sequenceOf(tagged(6, append([]byte(oidPKCS1), id)), parameters), tagged(3, []byte{0}, numbers))
}

// flaw changes a certificate without changing its key.
type flaw func(p *certificateParts, modulus []byte)

var (
	asn1Null = []byte{5, 0}

	flaws = map[string]flaw{
		"negative serial number": func(p *certificateParts, _ []byte) { p.serial = tagged(2, []byte{0xF9}) },
		"padded serial number":   func(p *certificateParts, _ []byte) { p.serial = tagged(2, []byte{0, 0, 1}) },
		"empty serial number":    func(p *certificateParts, _ []byte) { p.serial = tagged(2) },
		"no version":             func(p *certificateParts, _ []byte) { p.version = nil },
		"version 4":              func(p *certificateParts, _ []byte) { p.version = tagged(0xA0, tagged(2, []byte{3})) },
		"other inner algorithm":  func(p *certificateParts, _ []byte) { p.algorithm = sequenceOf(tagged(6, []byte{0x2A, 3})) },
		"no signature":           func(p *certificateParts, _ []byte) { p.signature = nil },

		"underscore in a PrintableString": func(p *certificateParts, _ []byte) { p.subject = commonName(0x13, "PLC_1") },
		"Latin-1 in a UTF8String":         func(p *certificateParts, _ []byte) { p.subject = commonName(0x0C, "K\xFChler\x1B[2J") },
		"odd BMPString":                   func(p *certificateParts, _ []byte) { p.issuer = commonName(0x1E, "\x00A\x00") },
		"name of a number":                func(p *certificateParts, _ []byte) { p.issuer = commonName(2, "7") },
		"empty subject":                   func(p *certificateParts, _ []byte) { p.subject = sequenceOf() },
		"another key in the subject": func(p *certificateParts, _ []byte) {
			p.subject = commonName(0x13, string(keyInfo(1, asn1Null, bytes.Repeat([]byte{0x77}, 256), 3)))
		},

		"expired":            func(p *certificateParts, _ []byte) { p.validity = validUntil(0x17, "010101000000Z") },
		"local time":         func(p *certificateParts, _ []byte) { p.validity = validUntil(0x17, "490101000000") },
		"fraction in a time": func(p *certificateParts, _ []byte) { p.validity = validUntil(0x18, "21000101000000.5Z") },
		"month 13":           func(p *certificateParts, _ []byte) { p.validity = validUntil(0x17, "491301000000Z") },
		"year 10000 in UTC":  func(p *certificateParts, _ []byte) { p.validity = validUntil(0x18, "99991231235959-0100") },
		"empty validity":     func(p *certificateParts, _ []byte) { p.validity = sequenceOf() },

		"no extensions":    func(p *certificateParts, _ []byte) { p.extensions = nil },
		"other URI":        func(p *certificateParts, _ []byte) { p.extensions = extensionsOf(alternativeName(0x86, "urn:other")) },
		"URI with a space": func(p *certificateParts, _ []byte) { p.extensions = extensionsOf(alternativeName(0x86, "http://a b/")) },
		"host not ASCII":   func(p *certificateParts, _ []byte) { p.extensions = extensionsOf(alternativeName(0x82, "kühler")) },
		"IP address as text": func(p *certificateParts, _ []byte) {
			p.extensions = extensionsOf(alternativeName(0x87, "192.0.2.1"))
		},
		"duplicate extension": func(p *certificateParts, _ []byte) {
			p.extensions = extensionsOf(alternativeName(0x82, "a"), alternativeName(0x82, "b"))
		},
		"malformed key usage": func(p *certificateParts, _ []byte) { p.extensions = extensionsOf(extension(15, []byte{3, 9})) },
		"marked as a CA": func(p *certificateParts, _ []byte) {
			p.extensions = extensionsOf(extension(19, sequenceOf([]byte{1, 1, 0xFF})))
		},

		"key without parameters": func(p *certificateParts, n []byte) { p.key = keyInfo(1, nil, append([]byte{0}, n...), 65537) },
		"key for RSA-PSS":        func(p *certificateParts, n []byte) { p.key = keyInfo(10, nil, append([]byte{0}, n...), 65537) },
		"negative modulus":       func(p *certificateParts, n []byte) { p.key = keyInfo(1, asn1Null, n, 65537) },
		"padded modulus":         func(p *certificateParts, n []byte) { p.key = keyInfo(1, asn1Null, append([]byte{0, 0}, n...), 65537) },

		"long outer length":         func(p *certificateParts, _ []byte) { p.outer = withLongLength },
		"long inner length":         func(p *certificateParts, _ []byte) { p.inner = withLongLength },
		"no outer length":           func(p *certificateParts, _ []byte) { p.outer = withoutLength },
		"no inner length":           func(p *certificateParts, _ []byte) { p.inner = withoutLength },
		"field after the signature": func(p *certificateParts, _ []byte) { p.trailer = asn1Null },
	}
)

// flawed returns a valid certificate with flaws.
func flawed(t testing.TB, der []byte, all ...flaw) []byte {
	t.Helper()
	valid, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	algorithm := sequenceOf(tagged(6, append([]byte(oidPKCS1), 11)), asn1Null)
	definite := func(content []byte) []byte { return sequenceOf(content) }
	p := certificateParts{
		version: tagged(0xA0, tagged(2, []byte{2})), serial: tagged(2, []byte{7}), algorithm: algorithm,
		issuer: valid.RawIssuer, validity: validUntil(0x18, "21000101000000Z"), subject: valid.RawSubject,
		key: valid.RawSubjectPublicKeyInfo, extensions: extensionsOf(alternativeName(0x86, "urn:fieldplane:opcuatest")),
		signature: slices.Concat(algorithm, tagged(3, []byte{0}, valid.Signature)), inner: definite, outer: definite,
	}
	for _, apply := range all {
		apply(&p, valid.PublicKey.(*rsa.PublicKey).N.Bytes())
	}
	signed := p.inner(slices.Concat(p.version, p.serial, p.algorithm, p.issuer, p.validity, p.subject, p.key, p.extensions))
	return p.outer(slices.Concat(signed, p.signature, p.trailer))
}

func pemOf(all ...[]byte) (text []byte) {
	for _, der := range all {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return text
}

// pinnedServer has the ways in which a device reaches a server whose certificate it knows.
type pinnedServer struct {
	options opcuatest.Options
	policy  SecurityPolicy
	stored  bool
}

var pinnedServers = map[string]pinnedServer{
	"thumbprint":                  {policy: PolicyBasic256Sha256},
	"stored, without policy None": {options: opcuatest.Options{WithoutNone: true}, policy: PolicyBasic256Sha256, stored: true},
	"thumbprint for the password": {options: opcuatest.Options{EncryptPasswords: true}, policy: PolicyNone},
	"stored, and hidden by server": {
		options: opcuatest.Options{EncryptPasswords: true, HideCertificate: true}, policy: PolicyNone, stored: true,
	},
}

// check logs in with a password that is bound to the certificate.
func (p pinnedServer) check(t *testing.T, certificate, issuers []byte) (driver.CheckResult, error) {
	t.Helper()
	p.options.Address = "127.0.0.1:0"
	p.options.Users = map[string]string{"probe": "secret"}
	p.options.Certificate = certificate
	p.options.Issuers = issuers
	server, err := opcuatest.New(p.options)
	require.NoError(t, err)
	require.NoError(t, server.Start())
	defer server.Stop()
	application, err := ParseApplication(readIdentity(t))
	require.NoError(t, err)
	credentials := map[string][]byte{
		"user": []byte("secret"), "user" + BindingSuffix: []byte(thumbprintPrefix + thumbprint(certificate)), "server": pemOf(certificate),
	}
	config := Config{
		Endpoint: server.Endpoint(), SecurityPolicy: p.policy, Identity: UserName, UserName: "probe", CredentialsKey: "user",
		Timeout: time.Minute,
	}
	if p.stored {
		config.TrustedCertificateKey = "server"
	} else {
		config.TrustedThumbprint = thumbprint(certificate)
	}
	var dialer net.Dialer
	options := Options{Application: application, Credentials: func(key string) ([]byte, error) { return credentials[key], nil }}
	device, err := New(dialer.DialContext, driver.NewConnectLimit(1), options).Open(config)
	require.NoError(t, err)
	defer func() { _ = device.Close() }()
	return device.Check(t.Context())
}

// Req: P-13
//
//test:extended
func TestPinnedCertificateWorksWithEveryFlaw(t *testing.T) {
	own, err := ParseApplication(readIdentity(t))
	require.NoError(t, err)
	for name, flaw := range flaws {
		certificate := flawed(t, own.Certificate(), flaw)
		for way, server := range pinnedServers {
			response, err := server.check(t, certificate, own.Certificate())
			assert.NoError(t, err, "%s, %s", name, way)
			expiring := name == "expired" && server.policy != PolicyNone
			assert.Equal(t, expiring, response.Reason != "", "%s, %s: %+v", name, way, response)
		}
	}
}

// Req: P-13, S-10
func TestPinBindsKeyInEveryMixOfFlaws(t *testing.T) {
	now := time.Now()
	own, err := ParseApplication(readIdentity(t))
	require.NoError(t, err)
	authority := issued(t, "authority", true, nil, now.Add(time.Hour))
	names := slices.Sorted(maps.Keys(flaws))
	random := rand.New(rand.NewPCG(5, 6))
	for range 500 {
		var mix []flaw
		var chosen []string
		for range 1 + random.IntN(6) {
			name := names[random.IntN(len(names))]
			chosen = append(chosen, name)
			mix = append(mix, flaws[name])
		}
		certificate := flawed(t, own.Certificate(), mix...)
		stored, err := parseTrusted(pemOf(certificate))
		require.NoError(t, err, chosen)
		foreign := flawed(t, authority.Certificate(), mix...)
		for _, trusted := range []trust{
			{thumbprint: thumbprint(certificate)}, {certificates: stored}, {certificates: []*x509.Certificate{own.certificate}},
		} {
			server, err := trusted.verify(slices.Concat(certificate, foreign), now)
			require.NoError(t, err, chosen)
			require.Equal(t, certificate, server.Raw, chosen)
			require.True(t, own.key.PublicKey.Equal(server.PublicKey), chosen)
			_, err = trusted.verify(slices.Concat(foreign, certificate), now)
			require.Equal(t, driver.ReasonCertificateUntrusted, driver.ReasonOf(err), chosen)
		}
		_, err = trust{certificates: []*x509.Certificate{authority.certificate}}.verify(certificate, now)
		require.Equal(t, driver.ReasonCertificateUntrusted, driver.ReasonOf(err), chosen)
		_, err = json.Marshal(identifyCertificate(certificate))
		require.NoError(t, err, chosen)
	}
}

// Req: P-13, S-10
func TestServerMustHaveThePinnedKey(t *testing.T) {
	other := issued(t, "other", false, nil, time.Now().Add(time.Hour))
	own, err := ParseApplication(readIdentity(t))
	require.NoError(t, err)
	// The server has the key of its issuer, which is also hidden in the pinned certificate.
	certificate := flawed(t, other.Certificate(), func(p *certificateParts, _ []byte) {
		p.subject = commonName(0x13, string(own.certificate.RawSubjectPublicKeyInfo))
		p.extensions = own.certificate.RawSubjectPublicKeyInfo
	})
	for way, server := range pinnedServers {
		_, err := server.check(t, certificate, own.Certificate())
		assert.Error(t, err, way)
	}
}

// Req: P-13
func TestCertificateWithoutSuitableKeyIsUnusable(t *testing.T) {
	own, err := ParseApplication(readIdentity(t))
	require.NoError(t, err)
	edwards, err := x509.MarshalPKIXPublicKey(make(ed25519.PublicKey, ed25519.PublicKeySize))
	require.NoError(t, err)
	for name, key := range map[string][]byte{
		"1024 bits":     keyInfo(1, asn1Null, bytes.Repeat([]byte{0x77}, 128), 65537),
		"8192 bits":     keyInfo(1, asn1Null, bytes.Repeat([]byte{0x77}, 1024), 65537),
		"even modulus":  keyInfo(1, asn1Null, bytes.Repeat([]byte{0x66}, 256), 65537),
		"exponent 1":    keyInfo(1, asn1Null, bytes.Repeat([]byte{0x77}, 256), 1),
		"huge exponent": keyInfo(1, asn1Null, bytes.Repeat([]byte{0x77}, 256), 1<<40+1),
		"Ed25519":       edwards,
		"no key":        nil,
	} {
		certificate := flawed(t, own.Certificate(), func(p *certificateParts, _ []byte) { p.key = key })
		for _, way := range []string{"thumbprint", "thumbprint for the password"} {
			_, err := pinnedServers[way].check(t, certificate, nil)
			assert.Equal(t, driver.ReasonCertificateUnusable, driver.ReasonOf(err), "%s, %s: %v", name, way, err)
		}
	}
}

// Req: F-07
func TestInvalidCertificateIsDescribed(t *testing.T) {
	own, err := ParseApplication(readIdentity(t))
	require.NoError(t, err)
	certificate := flawed(t, own.Certificate(), flaws["underscore in a PrintableString"], flaws["local time"])
	expiry := time.Date(2049, 1, 1, 0, 0, 0, 0, time.UTC)
	want := &driver.Certificate{Thumbprint: thumbprint(certificate), Subject: "CN=PLC_1", ExpiresAt: expiry}
	assert.Equal(t, want, identifyCertificate(certificate))
}
