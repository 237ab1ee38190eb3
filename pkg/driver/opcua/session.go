package opcua

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/address"
)

const (
	// sessionTimeout is how long a server keeps the session of a probe that was killed. With the default of some hours, the server could
	// run out of sessions.
	sessionTimeout = 30 * time.Second
	// maxNamespaces and maxNamespaceURI limit the stored namespaces. Namespaces without a stored URI are addressed by their index.
	maxNamespaces   = 1000
	maxNamespaceURI = address.MaxURI
	// nonceSize is the size of the nonce in CreateSession.
	nonceSize = 32
	// transportProfile is OPC UA TCP with binary encoding, the only supported profile.
	transportProfile = "http://opcfoundation.org/UA-Profile/Transport/uatcp-uasc-uabinary"
)

// tokenTypes has the type of the user identity token for each identity.
var tokenTypes = map[IdentityKind]ua.UserTokenType{
	Anonymous:   ua.UserTokenTypeAnonymous,
	UserName:    ua.UserTokenTypeUserName,
	Certificate: ua.UserTokenTypeCertificate,
}

// session is a login at an OPC UA server, together with the secure channel (one TCP connection) that carries its requests.
//
// opener.open creates a session, and end closes it. If the TCP connection breaks, the server keeps the login for sessionTimeout. The next
// open can then resume it: it builds a new session value with a new channel, and activates the old login there.
type session struct {
	*channel
	// table has the server's namespaces.
	table atomic.Pointer[namespaceTable]
	// serials are the nodes with serial numbers, or nil if they are not known.
	serials atomic.Pointer[[]attribute]
	// secrets is the digest of the credentials with which the session was opened. A different digest later shows that they have changed.
	secrets [sha256.Size]byte

	// offer is the server's description of the endpoint that we use. It lists the accepted ways to log in.
	offer *ua.EndpointDescription
	// certificate is the server's certificate. It can be empty with policy None.
	certificate []byte
	// nonce is the server's latest random challenge. The next activation must include it, also when it resumes the session.
	nonce []byte
	// reads is how many attributes one Read request may have.
	reads readBatch
	// locations caches which node has the value of an address that names an element, a member or a bit.
	locations *locations
	// latency estimates the round-trip time of the link. It is the duration of the session's first read.
	latency time.Duration
	// handshake is how long the server has computed to open the channel and the session. A small PLC can need seconds.
	handshake time.Duration
	// resumed is set on a lost session when open tries to resume it. There is only one try, because some servers close the connection
	// instead of refusing, and would do so each time.
	resumed bool
}

// secrets are the current credentials.
type secrets struct {
	password string
	// userKeys is the certificate and key of the user, if the identity is Certificate.
	userKeys *Application
	// application is the certificate and key that identify this client. It is nil if the credentials have none.
	application *Application
	// trust decides which server certificates are accepted.
	trust trust
	// binding lists the servers that may receive the password or the proof of the user's key.
	binding binding
	digest  [sha256.Size]byte
}

// readSecrets reads the credentials that c names: the trusted certificates, the user's password or key with the list of servers that may
// receive it, and our client certificate if there is one. All that it reads goes into the digest.
func readSecrets(c Config, hostPort string, options Options) (secrets, error) {
	s := secrets{trust: trust{thumbprint: c.TrustedThumbprint}}
	digest := sha256.New()
	get := func(key string) ([]byte, error) {
		if options.Credentials == nil {
			return nil, driver.ConfigurationError("there are no credentials, but the IOModule uses the key %q", key)
		}
		raw, err := options.Credentials(key)
		if err != nil {
			return nil, driver.ConfigurationError("the credentials have no key %q: %w", key, err)
		}
		_ = binary.Write(digest, binary.LittleEndian, int64(len(raw)))
		digest.Write(raw)
		return raw, nil
	}
	if c.TrustedCertificateKey != "" {
		raw, err := get(c.TrustedCertificateKey)
		if err != nil {
			return s, err
		}
		if s.trust.certificates, err = parseTrusted(raw); err != nil {
			return s, driver.ConfigurationError("key %q of the credentials: %w", c.TrustedCertificateKey, err)
		}
	}
	if c.Identity == UserName || c.Identity == Certificate {
		raw, err := get(c.CredentialsKey)
		if err != nil {
			return s, err
		}
		if c.Identity == UserName {
			// Files end with a newline, passwords do not.
			s.password = strings.TrimRight(string(raw), "\r\n")
		} else if s.userKeys, err = parseKeyPair(raw); err != nil {
			return s, driver.ConfigurationError("key %q of the credentials: %w", c.CredentialsKey, err)
		}
		if s.binding, err = readBinding(c, hostPort, get); err != nil {
			return s, err
		}
	}
	mayHaveApplication := options.ApplicationKey != "" && options.Credentials != nil
	if mayHaveApplication && c.showsCertificate() {
		raw, err := get(options.ApplicationKey)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return s, err
		default:
			if s.application, err = ParseApplication(raw); err != nil {
				return s, driver.ConfigurationError("key %q of the credentials: %w", options.ApplicationKey, err)
			}
		}
	}
	digest.Sum(s.digest[:0])
	return s, nil
}

// opener has everything that is needed to open a session. The steps are: ask for the server's endpoints, verify its certificate, open the
// secure channel, create the session, and activate it with the user's identity.
type opener struct {
	driver   *Driver
	config   Config
	hostPort string
	dial     Dial
	// presented receives the server's certificate before it is verified.
	presented func(certificate []byte)
	// acknowledged is called when the server has answered the Hello, which is the first message of a connection. It may be nil.
	acknowledged func()
	// patience is how long the server may compute for one step of the handshake.
	patience time.Duration
}

// stepTimeout returns the timeout of each request of the handshake after the Hello.
func (o opener) stepTimeout() time.Duration { return max(3*o.config.Timeout, o.patience) }

// open opens a session. If the server still has a session whose connection was lost, open resumes it. Otherwise an unstable link would fill
// the server with old sessions. No secret is sent before the server has proved that it owns the trusted certificate.
// lost is the previous session if it may be resumed, or nil.
func (o opener) open(ctx context.Context, secrets secrets, lost *session) (s *session, err error) {
	defer func() {
		if p := recover(); p != nil {
			s = nil
			err = &driver.Error{Reason: driver.ReasonProtocolError, Err: fmt.Errorf("connecting to %s: %v", o.hostPort, p)}
		}
	}()
	secured := security{policy: o.config.SecurityPolicy, mode: o.config.SecurityMode}
	if o.config.showsCertificate() {
		secured.local = secrets.application
		if secured.local == nil {
			if secured.local, err = o.driver.application(); err != nil {
				return nil, &driver.Error{Reason: driver.ReasonConfigurationError, Err: fmt.Errorf("our own certificate: %w", err)}
			}
		}
	}
	// A secure channel needs the server's certificate in advance. Get it from the list of endpoints, over a channel without security.
	var offer *ua.EndpointDescription
	if secured.policy != PolicyNone {
		offers, err := o.endpoints(ctx, security{policy: PolicyNone, mode: ModeNone})
		if refusesNone[driver.ReasonOf(err)] {
			offers, err = o.endpointsEncrypted(ctx, secured, secrets.trust, err)
		}
		if err != nil {
			return nil, err
		}
		if offer, err = o.choose(offers); err != nil {
			return nil, err
		}
		o.presented(leafOf(offer.ServerCertificate))
		// Do this even if nothing is trusted yet: the error has the thumbprint that the operator compares and pins.
		if secured.remote, err = secrets.trust.verify(offer.ServerCertificate, time.Now()); err != nil {
			return nil, err
		}
		if err := secrets.binding.allows(secured.remote); err != nil {
			return nil, err
		}
	}
	c, err := o.openChannel(ctx, secured)
	if err != nil {
		return nil, o.explain(err, secured)
	}
	s = &session{channel: c, secrets: secrets.digest, offer: offer, locations: newLocations()}
	// Resume only if the credentials are unchanged. To resume means to activate the old session on the new channel.
	resumes := lost != nil && lost.secrets == secrets.digest
	if resumes {
		lost.resumed = true
		s.authentication = lost.authentication
		s.offer = lost.offer
		s.certificate = lost.certificate
		s.nonce = lost.nonce
		if err = o.activate(ctx, s, secured, secrets); isStatus(err) {
			// The server refuses to resume the session, so create a new one.
			resumes = false
			s.authentication = nil
			s.offer = offer
		}
	}
	if !resumes {
		if err = o.create(ctx, s, secured, secrets); err == nil {
			err = o.activate(ctx, s, secured, secrets)
		}
	}
	if err != nil {
		s.end(o.config.Timeout)
		return nil, o.explain(atStep(err, o.hostPort, "opening the session"), secured)
	}
	// Subtract four round trips (OpenSecureChannel, CreateSession, ActivateSession and the first read), so that a slow link does not count
	// as a slow server.
	s.handshake = max(0, time.Since(c.acknowledgedAt)-4*s.latency)
	if resumes && slices.Equal(lost.namespaces(), s.namespaces()) {
		// A resumed session keeps the changes that its subscription has reported and that no reader has fetched yet. These changes were
		// decoded with the cached locations, so keep the locations too.
		s.locations = lost.locations
	}
	return s, nil
}

// explain adds our own thumbprint if the server does not trust us. The operator can then find our certificate among the rejected ones.
func (o opener) explain(err error, s security) error {
	e := linkError(err, o.hostPort, "")
	if e.Reason == driver.ReasonClientCertificateRejected && s.local != nil {
		note := ""
		switch certificate := s.local.certificate; {
		case certificate.Subject.CommonName == temporaryName:
			note = "; it is temporary: do not trust it"
		case time.Now().After(certificate.NotAfter):
			note = "; it has expired"
		}
		return &driver.Error{
			Reason: e.Reason, Err: fmt.Errorf("%w; our certificate's SHA-256 thumbprint is %s%s", e.Err, s.local.Thumbprint(), note),
		}
	}
	if e.Reason == driver.ReasonAccessDenied {
		// While a session is opened, this status means that the user was rejected, for example because of a wrong password.
		return &driver.Error{Reason: driver.ReasonCredentialsRejected, Err: e.Err}
	}
	return e
}

// refusesNone are errors that a server without security policy None may return when it is asked for its endpoints.
var refusesNone = map[driver.Reason]bool{
	driver.ReasonSecurityModeRejected: true, driver.ReasonClientCertificateRejected: true, driver.ReasonConnectionLost: true,
}

// endpointsEncrypted gets the endpoints of a server that refuses channels without security. A secure channel needs the server's certificate
// in advance, so each trusted server certificate is tried in turn. refusal is the error of the attempt without security.
func (o opener) endpointsEncrypted(ctx context.Context, s security, trust trust, refusal error) ([]*ua.EndpointDescription, error) {
	var first error
	for _, certificate := range trust.serverCertificates() {
		s.remote = certificate
		offers, err := o.endpoints(ctx, s)
		if err == nil {
			return offers, nil
		}
		first = cmp.Or(first, o.explain(err, s))
	}
	// Without an error, there was no certificate to try. Ask the user for one, unless the server has only closed the connection, which can
	// have other causes.
	if first == nil && driver.ReasonOf(refusal) != driver.ReasonConnectionLost {
		return nil, missingCertificate("the server refuses security policy None, over which it would show its certificate")
	}
	return nil, cmp.Or(first, refusal)
}

// endpoints returns the endpoints that the server offers. It uses a separate channel.
func (o opener) endpoints(ctx context.Context, s security) ([]*ua.EndpointDescription, error) {
	c, err := o.openChannel(ctx, s)
	if err != nil {
		return nil, err
	}
	defer c.close()
	d, err := c.request(ctx, &ua.GetEndpointsRequest{EndpointURL: o.config.Endpoint}, o.stepTimeout())
	if err != nil {
		return nil, atStep(err, o.hostPort, "asking for the endpoints")
	}
	var response ua.GetEndpointsResponse
	if !d.decodeResponse(&response) {
		return nil, atStep(d.err, o.hostPort, "asking for the endpoints")
	}
	return withOurTransport(response.Endpoints), nil
}

// withOurTransport removes the endpoints of other transports.
func withOurTransport(all []*ua.EndpointDescription) []*ua.EndpointDescription {
	return slices.DeleteFunc(all, func(e *ua.EndpointDescription) bool {
		return e.TransportProfileURI != "" && e.TransportProfileURI != transportProfile
	})
}

// maxOffered is the maximum number of different securities of a server that are reported.
const maxOffered = 16

// securityOf returns the security of an endpoint as POLICY/MODE.
func securityOf(e *ua.EndpointDescription) string {
	mode := strings.TrimPrefix(e.SecurityMode.String(), "MessageSecurityMode")
	return printable(strings.TrimPrefix(e.SecurityPolicyURI, policyPrefix) + "/" + mode)
}

// securities returns the different securities of endpoints, sorted.
func securities(endpoints []*ua.EndpointDescription) []string {
	var names []string
	for _, e := range endpoints {
		if name := securityOf(e); !slices.Contains(names, name) && len(names) < maxOffered {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// choose returns the endpoint with exactly the configured mode and policy. It ignores the server's own ranking, because the response is not
// authenticated.
func (o opener) choose(offers []*ua.EndpointDescription) (*ua.EndpointDescription, error) {
	wanted := string(o.config.SecurityPolicy) + "/" + string(o.config.SecurityMode)
	// A server with several network addresses may offer the same security at each. Prefer the offer for the address that we have dialed.
	var elsewhere *ua.EndpointDescription
	for _, e := range offers {
		if securityOf(e) != wanted {
			continue
		}
		if advertisedElsewhere(e.EndpointURL, o.hostPort) == "" {
			return e, nil
		}
		elsewhere = cmp.Or(elsewhere, e)
	}
	if elsewhere != nil {
		return elsewhere, nil
	}
	return nil, &driver.Error{Reason: driver.ReasonSecurityModeRejected, Err: fmt.Errorf("the server does not offer %s; it offers %s",
		wanted, strings.Join(securities(offers), ", "))}
}

// create creates the session and verifies the server's identity.
func (o opener) create(ctx context.Context, s *session, secured security, secrets secrets) error {
	application := &ua.ApplicationDescription{
		ApplicationURI:  defaultApplicationURI,
		ApplicationName: ua.NewLocalizedText("fieldplane"),
		ApplicationType: ua.ApplicationTypeClient,
	}
	request := &ua.CreateSessionRequest{
		ClientDescription:       application,
		EndpointURL:             o.config.Endpoint,
		SessionName:             "fieldplane io-probe",
		ClientNonce:             make([]byte, nonceSize),
		RequestedSessionTimeout: float64(sessionTimeout / time.Millisecond),
		MaxResponseMessageSize:  maxMessage,
	}
	_, _ = rand.Read(request.ClientNonce) // never fails
	if secured.local != nil {
		application.ApplicationURI = secured.local.certificate.URIs[0].String()
		request.ClientCertificate = secured.local.certificate.Raw
	}
	d, err := s.request(ctx, request, o.stepTimeout())
	if err != nil {
		return err
	}
	var response ua.CreateSessionResponse
	if !d.decodeResponse(&response) {
		return d.err
	}
	certificate := bytes.Clone(leafOf(response.ServerCertificate))
	s.authentication = encodable(nodeIDOf(response.AuthenticationToken))
	s.certificate = certificate
	s.nonce = response.ServerNonce
	if secured.policy == PolicyNone {
		offers := withOurTransport(response.ServerEndpoints)
		if s.offer, err = o.choose(offers); err != nil {
			// Some servers do not repeat their endpoints here. Go on with an empty offer, for which tokenPolicy assumes the usual anonymous
			// login.
			s.offer = &ua.EndpointDescription{Server: &ua.ApplicationDescription{}}
		}
		// With policy None, the response may lack the certificate that encrypts the password. Look in the chosen endpoint, then among the
		// trusted certificates, and then in the other endpoints.
		if len(s.certificate) == 0 {
			s.certificate = bytes.Clone(leafOf(s.offer.ServerCertificate))
		}
		o.presented(s.certificate)
		if !secrets.trust.configured() {
			return nil
		}
		if len(s.certificate) == 0 {
			s.certificate = secrets.trust.storedCertificate()
		}
		if len(s.certificate) == 0 {
			s.certificate = firstCertificate(offers)
			o.presented(s.certificate)
		}
		if len(s.certificate) == 0 {
			return missingCertificate("the server presents no certificate")
		}
		_, err := secrets.trust.verify(s.certificate, time.Now())
		return err
	}
	if !bytes.Equal(certificate, secured.remote.Raw) {
		return unusable(certificate, "the certificates of session and channel differ")
	}
	algorithm, err := secured.asymmetric()
	if err != nil {
		return err
	}
	signed := slices.Concat(secured.local.certificate.Raw, request.ClientNonce)
	if err := algorithm.VerifySignature(signed, response.ServerSignature.Signature); err != nil {
		return unusable(certificate, "the server cannot prove that the certificate is its own")
	}
	return nil
}

// firstCertificate returns the first certificate of the endpoints, or nil. Some servers show it only in endpoints with security.
func firstCertificate(endpoints []*ua.EndpointDescription) []byte {
	for _, e := range endpoints {
		if len(e.ServerCertificate) > 0 {
			return bytes.Clone(leafOf(e.ServerCertificate))
		}
	}
	return nil
}

// activate authenticates us, binds the session to this channel, and reads the namespaces.
func (o opener) activate(ctx context.Context, s *session, secured security, secrets secrets) error {
	timeout := o.stepTimeout()
	activation := &ua.ActivateSessionRequest{
		ClientSignature: &ua.SignatureData{},
		LocaleIDs:       []string{"en"},
	}
	server := secured.remote
	if secured.policy != PolicyNone {
		algorithm, err := secured.asymmetric()
		if err != nil {
			return err
		}
		activation.ClientSignature.Algorithm = algorithm.SignatureURI()
		if activation.ClientSignature.Signature, err = algorithm.Signature(slices.Concat(server.Raw, s.nonce)); err != nil {
			return err
		}
	} else if len(s.certificate) > 0 {
		// Nothing proves that this certificate belongs to the server, but it still protects the password from listeners.
		server = readCertificate(s.certificate)
	}
	user, userSignature, err := o.identity(secured, s.offer, server, s.nonce, secrets)
	if err != nil {
		return err
	}
	activation.UserIdentityToken = ua.NewExtensionObject(user)
	activation.UserTokenSignature = cmp.Or(userSignature, &ua.SignatureData{})
	d, err := s.request(ctx, activation, timeout)
	if err != nil {
		return err
	}
	s.nonce = bytes.Clone(d.bytes())
	if d.err != nil {
		return s.malformed("the session's activation")
	}
	started := time.Now()
	err = s.readNamespaces(ctx, timeout)
	s.latency = time.Since(started)
	return err
}

// identity returns the user identity token for the endpoint.
// For a user with a certificate, it also returns the signature that proves the user's key.
//
// Two policies are involved: secured.policy protects the whole channel, and the token's policy protects only the password or the signature.
// A server can ask for an encrypted password on a channel without security, or for a plain one on an encrypted channel.
func (o opener) identity(
	secured security, offer *ua.EndpointDescription, server *x509.Certificate, nonce []byte, secrets secrets,
) (any, *ua.SignatureData, error) {
	policyID, policy, err := o.tokenPolicy(secured, offer, server != nil)
	if err != nil {
		return nil, nil, err
	}
	switch o.config.Identity {
	case UserName:
		token := &ua.UserNameIdentityToken{PolicyID: policyID, UserName: o.config.UserName}
		if err := o.checkWeakPassword(secured, policy, secrets.binding); err != nil {
			return nil, nil, err
		}
		if policy == PolicyNone {
			token.Password = []byte(secrets.password)
			return token, nil, nil
		}
		if secured.policy == PolicyNone {
			// Only the server's certificate protects the password here. So it must be trusted, and the owner of the password must allow it.
			// For a secure channel, open has already checked both.
			if !secrets.trust.configured() && !o.config.AllowInsecureAuth {
				return nil, nil, &driver.Error{Reason: driver.ReasonInsecureAuthentication, Err: errUntrustedPassword}
			}
			if err := secrets.binding.allows(server); err != nil {
				return nil, nil, err
			}
		}
		algorithm, err := asymmetric(policy, nil, server)
		if err != nil {
			return nil, nil, err
		}
		// The encrypted form is the length, the password and the server's nonce. The nonce prevents a replay.
		plain := binary.LittleEndian.AppendUint32(nil, uint32(len(secrets.password)+len(nonce)))
		plain = append(append(plain, secrets.password...), nonce...)
		if token.Password, err = algorithm.Encrypt(plain); err != nil {
			return nil, nil, err
		}
		token.EncryptionAlgorithm = algorithm.EncryptionURI()
		return token, nil, nil

	case Certificate:
		if policy == PolicyNone {
			return nil, nil, &driver.Error{Reason: driver.ReasonSecurityModeRejected,
				Err: errors.New(
					"with policy None, the server accepts a user's certificate without proof of its key: choose another security policy")}
		}
		algorithm, err := asymmetric(policy, secrets.userKeys.key, server)
		if err != nil {
			return nil, nil, err
		}
		signature, err := algorithm.Signature(slices.Concat(server.Raw, nonce))
		if err != nil {
			return nil, nil, err
		}
		return &ua.X509IdentityToken{PolicyID: policyID, CertificateData: secrets.userKeys.Certificate()},
			&ua.SignatureData{Algorithm: algorithm.SignatureURI(), Signature: signature}, nil

	default:
		return &ua.AnonymousIdentityToken{PolicyID: policyID}, nil, nil
	}
}

// checkWeakPassword refuses to send a password that neither the channel nor the token's policy encrypts properly. An exception needs two
// permissions: the IOModule sets allowInsecureAuth, and the binding in the credentials names this endpoint.
func (o opener) checkWeakPassword(secured security, policy SecurityPolicy, bound binding) error {
	form := "in clear text"
	if policy != PolicyNone {
		form = "with the broken policy " + string(policy)
	}
	tokenEncrypts := policy != PolicyNone && slices.Contains(policies[:], policy)
	switch {
	case secured.mode == ModeSignAndEncrypt || tokenEncrypts:
		return nil
	case !o.config.AllowInsecureAuth:
		return &driver.Error{Reason: driver.ReasonInsecureAuthentication, Err: fmt.Errorf(
			"the server wants the password %s on a channel that does not encrypt: "+
				"choose SignAndEncrypt, or accept it with allowInsecureAuth", form)}
	case !bound.endpoint:
		return bound.refuse("this endpoint, and the server wants the password "+form, "opc.tcp://"+o.hostPort)
	}
	return nil
}

// tokenPolicy chooses among the ways to log in that the endpoint offers for our kind of identity. It returns the server's ID for the
// choice, and the policy that protects the token. The order of preference is:
//
//  1. a supported policy that encrypts, which needs the server's certificate
//  2. for a password, a policy with broken encryption, which needs the certificate too
//  3. no encryption
//
// The caller decides whether the last two are acceptable.
func (o opener) tokenPolicy(secured security, offer *ua.EndpointDescription, haveCertificate bool) (id string, _ SecurityPolicy, _ error) {
	if len(offer.UserIdentityTokens) == 0 && o.config.Identity == Anonymous {
		return "Anonymous", PolicyNone, nil
	}
	// weak is the fallback: a token policy with broken encryption or, failing that, with none.
	var weak *ua.UserTokenPolicy
	weakPolicy := PolicyNone
	needsCertificate := false
	problem := fmt.Sprintf("the server does not accept identity %s", o.config.Identity)
	for _, t := range offer.UserIdentityTokens {
		if t.TokenType != tokenTypes[o.config.Identity] {
			continue
		}
		if o.config.Identity == Anonymous {
			return t.PolicyID, PolicyNone, nil
		}
		// A token without its own policy uses that of the channel.
		policy := secured.policy
		if t.SecurityPolicyURI != "" {
			known := false
			policy, known = policyOf(t.SecurityPolicyURI)
			canEncryptPassword := o.config.Identity == UserName && haveCertificate
			if canEncryptPassword && slices.Contains(brokenPolicies[:], policy) {
				weak = t
				weakPolicy = policy
				continue
			}
			if !known {
				problem = fmt.Sprintf("the server accepts identity %s only with security policy %s, which is not supported",
					o.config.Identity, printable(strings.TrimPrefix(t.SecurityPolicyURI, policyPrefix)))
				continue
			}
		}
		switch {
		case policy == PolicyNone:
			weak = cmp.Or(weak, t)
		case haveCertificate:
			return t.PolicyID, policy, nil
		default:
			needsCertificate = true
		}
	}
	if weak != nil {
		return weak.PolicyID, weakPolicy, nil
	}
	if needsCertificate {
		return "", "", missingCertificate("the server has sent no certificate to protect the credentials")
	}
	return "", "", &driver.Error{Reason: driver.ReasonCredentialsRejected,
		Err: fmt.Errorf("endpoint %s/%s: %s", o.config.SecurityPolicy, o.config.SecurityMode, problem)}
}

// end closes the session and its channel. It asks the server to close the session, but waits no longer than wait. Otherwise the session
// would stay on the server until its timeout, and servers have few.
func (s *session) end(wait time.Duration) {
	if s.authentication != nil && s.failure() == nil {
		_, _ = s.exchange(context.Background(), "MSG", &ua.CloseSessionRequest{DeleteSubscriptions: true}, s.authentication, wait)
	}
	s.channel.close()
}

// attribute is one attribute of one node.
type attribute struct {
	node nodeID
	id   ua.AttributeID
	// elements of an array, as a NumericRange; empty for the whole value.
	elements string
}

// errNoReadResults means that a complete reply does not have one value for each attribute.
var errNoReadResults = fmt.Errorf("%w: no valid read results", errMalformed)

// read reads attributes and returns their values in the same order.
func (s *session) read(ctx context.Context, attributes []attribute, timeout time.Duration) ([]sample, error) {
	d, err := s.request(ctx, readRequest{attributes: attributes}, timeout)
	if err != nil {
		return nil, err
	}
	if n := d.count(1); n != len(attributes) {
		return nil, fmt.Errorf("%w: %d values for %d attributes", errNoReadResults, n, len(attributes))
	}
	samples := make([]sample, len(attributes))
	for i, requested := range attributes {
		if i == len(attributes)-1 && requested == namespaceArray() {
			// The decoder keeps a limited number of elements. Long arrays among the values must not cut off the namespace array.
			d.elements = 0
		}
		samples[i] = d.dataValue(0)
	}
	if d.err != nil {
		return nil, s.malformed("values")
	}
	return samples, nil
}

// limit reads an operation limit of the server. It returns 0 if the server reports none.
func (s *session) limit(ctx context.Context, node uint32, timeout time.Duration) (uint32, error) {
	samples, err := s.read(ctx, []attribute{{node: numeric(node), id: ua.AttributeIDValue}}, timeout)
	if err != nil {
		return 0, err
	}
	value, _ := valueOf(samples[0].variant, driver.Uint32)
	limit, _ := value.(uint32)
	return limit, nil
}

// malformed closes the channel because of an invalid reply.
func (s *session) malformed(format string, args ...any) error {
	err := fmt.Errorf("%w: "+format, append([]any{errMalformed}, args...)...)
	s.fail(err)
	return err
}

// maxNameplate is the maximum length of one field of an identity, which becomes part of a status.
const maxNameplate = 64

// printable returns a device's text without control characters.
func printable(text string) string {
	return clip(text, maxNameplate)
}

// clip returns at most n characters of a text without control characters, because it is shown on terminals.
func clip(text string, n int) string { return driver.Printable([]byte(text), n) }
