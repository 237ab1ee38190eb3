// Package opcua reads, writes and browses OPC UA servers (requirement P-13). IOModules with the same endpoint, security and identity share
// one session.
//
// From top to bottom: a device is one IOModule. Its connection opens a session, and opens it again after a loss. The session is a login on
// a secure channel, which sends chunks over TCP. The connection's monitor subscribes to all values that are read.
//
// gopcua provides the cryptography, and encodes and decodes most structures. This package has its own channel, login and decoder of values,
// because gopcua's client refuses flawed certificates, and can delay a hold. See docs/architecture/libraries/gopcua.md.
package opcua

import (
	"cmp"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// defaultPort is the port registered for OPC UA.
const defaultPort = "4840"

// defaultTimeout is the default request timeout.
const defaultTimeout = time.Second

// SecurityPolicy names an OPC UA security policy.
type SecurityPolicy string

// Supported policies. Basic128Rsa15 and Basic256 are broken and not supported.
const (
	PolicyNone                SecurityPolicy = "None"
	PolicyBasic256Sha256      SecurityPolicy = "Basic256Sha256"
	PolicyAes128Sha256RsaOaep SecurityPolicy = "Aes128_Sha256_RsaOaep"
	PolicyAes256Sha256RsaPss  SecurityPolicy = "Aes256_Sha256_RsaPss"
)

// policies are all supported policies.
var policies = [...]SecurityPolicy{PolicyNone, PolicyBasic256Sha256, PolicyAes128Sha256RsaOaep, PolicyAes256Sha256RsaPss}

// brokenPolicies are the only ones with which some controllers accept a password. They count as clear text.
var brokenPolicies = [...]SecurityPolicy{"Basic128Rsa15", "Basic256"}

// policyPrefix is the prefix of a policy's URI (OPC 10000-7).
const policyPrefix = "http://opcfoundation.org/UA/SecurityPolicy#"

func (p SecurityPolicy) uri() string { return policyPrefix + string(p) }

// policyOf returns the policy for a URI, or false if it is not supported.
func policyOf(uri string) (SecurityPolicy, bool) {
	name, ok := strings.CutPrefix(uri, policyPrefix)
	return SecurityPolicy(name), ok && slices.Contains(policies[:], SecurityPolicy(name))
}

// SecurityMode names a message security mode.
type SecurityMode string

// The message security modes.
const (
	ModeNone           SecurityMode = "None"
	ModeSign           SecurityMode = "Sign"
	ModeSignAndEncrypt SecurityMode = "SignAndEncrypt"
)

// IdentityKind names a kind of user identity token.
type IdentityKind string

// The kinds of identity.
const (
	Anonymous   IdentityKind = "Anonymous"
	UserName    IdentityKind = "UserName"
	Certificate IdentityKind = "Certificate"
)

// Credentials returns the current data of a key. It is called for every new connection and about once a second, so that changed credentials
// are used without a restart.
type Credentials func(key string) ([]byte, error)

// Config describes one OPC UA server, how to reach it and whom to trust.
type Config struct {
	// Endpoint is opc.tcp://host[:port][/path]. The driver connects to this address, even if the server advertises another one.
	Endpoint string
	// SecurityPolicy defaults to Basic256Sha256. SecurityMode defaults to SignAndEncrypt, or None for policy None. The server must offer
	// exactly these.
	SecurityPolicy SecurityPolicy
	SecurityMode   SecurityMode
	// Identity defaults to Anonymous.
	Identity IdentityKind
	UserName string
	// CredentialsKey is the key in Credentials for the user's password, or the user's PEM certificate and key. They are only sent to
	// servers in the binding CredentialsKey+BindingSuffix.
	CredentialsKey string
	// AllowInsecureAuth allows a password in clear text, or encrypted with an untrusted certificate.
	AllowInsecureAuth bool
	// TrustedThumbprint is the SHA-1 or SHA-256 of the server's certificate in hexadecimal. TrustedCertificateKey is the key in Credentials
	// for PEM certificates of the server or its CA. Without either, no server is trusted, except with policy None.
	TrustedThumbprint     string
	TrustedCertificateKey string
	// WithoutSubscriptions reads each value, and monitors none. Other devices of the session may still subscribe.
	WithoutSubscriptions bool
	// Timeout of one request; the default is 1 s.
	Timeout time.Duration
	// Channels are the declared channels.
	Channels []driver.Channel
}

// normalize sets the defaults, checks the configuration, and also returns the server's host:port. Errors have ReasonConfigurationError, or
// ReasonInsecureAuthentication for a password in clear text.
func (c Config) normalize() (Config, string, error) {
	host, err := ParseEndpoint(c.Endpoint)
	if err != nil {
		return c, "", err
	}
	c.SecurityPolicy = cmp.Or(c.SecurityPolicy, PolicyBasic256Sha256)
	if c.SecurityMode == "" {
		c.SecurityMode = ModeSignAndEncrypt
		if c.SecurityPolicy == PolicyNone {
			c.SecurityMode = ModeNone
		}
	}
	c.Identity = cmp.Or(c.Identity, Anonymous)
	if c.Timeout <= 0 {
		c.Timeout = defaultTimeout
	}
	if err := c.checkSecurity(); err != nil {
		return c, "", err
	}
	if err := c.checkIdentity(); err != nil {
		return c, "", err
	}
	if c.TrustedThumbprint != "" {
		raw, err := hex.DecodeString(strings.ReplaceAll(c.TrustedThumbprint, ":", ""))
		badLength := len(raw) != 20 && len(raw) != 32
		if err != nil || badLength {
			return c, "", driver.ConfigurationError(
				"the trusted thumbprint must be a SHA-1 (40 digits) or SHA-256 (64 digits) in hexadecimal")
		}
		c.TrustedThumbprint = hex.EncodeToString(raw)
	}
	for _, channel := range c.Channels {
		if _, err := parseAddress(channel.Address); err != nil {
			return c, "", driver.ChannelError(channel, err)
		}
	}
	return c, host, nil
}

// checkSecurity checks that the security policy and mode are supported, and fit each other.
func (c Config) checkSecurity() error {
	if !slices.Contains(policies[:], c.SecurityPolicy) {
		return driver.ConfigurationError("security policy %q must be one of %v", c.SecurityPolicy, policies)
	}
	if !slices.Contains([]SecurityMode{ModeNone, ModeSign, ModeSignAndEncrypt}, c.SecurityMode) {
		return driver.ConfigurationError("security mode %q must be None, Sign or SignAndEncrypt", c.SecurityMode)
	}
	if (c.SecurityPolicy == PolicyNone) != (c.SecurityMode == ModeNone) {
		return driver.ConfigurationError("security mode %s is not possible with security policy %s",
			c.SecurityMode, c.SecurityPolicy)
	}
	return nil
}

// checkIdentity checks that the identity has the settings that it needs, and that a password is protected.
func (c Config) checkIdentity() error {
	switch c.Identity {
	case Anonymous:
	case UserName:
		if c.UserName == "" || c.CredentialsKey == "" {
			return driver.ConfigurationError("identity UserName needs a user name and a credentials key")
		}
		unprotected := c.SecurityPolicy == PolicyNone && !c.trustsCertificate()
		if unprotected && !c.AllowInsecureAuth {
			return &driver.Error{Reason: driver.ReasonInsecureAuthentication, Err: errUntrustedPassword}
		}
	case Certificate:
		if c.CredentialsKey == "" {
			return driver.ConfigurationError("identity Certificate needs a credentials key")
		}
	default:
		return driver.ConfigurationError("identity %q must be Anonymous, UserName or Certificate", c.Identity)
	}
	if strings.HasSuffix(c.CredentialsKey, BindingSuffix) {
		return driver.ConfigurationError("credentials key %q is the binding of another key", c.CredentialsKey)
	}
	return nil
}

// errUntrustedPassword means that others than the trusted server could read the password.
var errUntrustedPassword = errors.New("with security policy None others could read the password: " +
	"choose another policy, trust the server's certificate (trustedThumbprint), with which the password is then encrypted, " +
	"or accept it with allowInsecureAuth")

// trustsCertificate reports whether the configuration names a trusted certificate.
func (c Config) trustsCertificate() bool {
	return c.TrustedThumbprint != "" || c.TrustedCertificateKey != ""
}

// showsCertificate reports whether the server gets our certificate. Without security it needs one to decrypt a password.
func (c Config) showsCertificate() bool {
	logsIn := c.Identity == UserName || c.Identity == Certificate
	verifiesServer := c.SecurityPolicy != PolicyNone || c.trustsCertificate()
	return logsIn || verifiesServer
}

// ParseEndpoint returns the host:port of an opc.tcp://host[:port][/path] endpoint.
func ParseEndpoint(endpoint string) (string, error) {
	const withPath = true
	return driver.ParseEndpoint(endpoint, "opc.tcp", defaultPort, withPath)
}
