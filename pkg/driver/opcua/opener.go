package opcua

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// opener has everything that is needed to open a session. The steps are: ask for the server's endpoints, verify its certificate, open the
// secure channel, create the session, and activate it with the user's identity.
type opener struct {
	driver   *Driver
	config   Config
	hostPort string
	dial     Dial
	// presented receives the server's certificate before it is verified.
	presented func(certificate []byte)
	// acknowledged is called when the server has responded to the Hello, which is the first message of a connection. It may be nil.
	acknowledged func()
	// waitLimit is how long the server may compute for one step of the handshake.
	waitLimit time.Duration
}

// stepTimeout returns the timeout of each request of the handshake after the Hello.
func (o opener) stepTimeout() time.Duration { return max(3*o.config.Timeout, o.waitLimit) }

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
	// An offer is one of the endpoints that the server lists: a security policy and mode, with the accepted ways to log in.
	var offer *ua.EndpointDescription
	if secured.policy != PolicyNone {
		if offer, secured.remote, err = o.fetchTrustedOffer(ctx, secured, secrets); err != nil {
			return nil, err
		}
	}
	c, err := o.openChannel(ctx, secured)
	if err != nil {
		return nil, o.explain(err, secured)
	}
	s = &session{channel: c, secrets: secrets.digest, offer: offer, locations: newLocations()}
	resumed, err := o.resumeOrCreate(ctx, s, lost, secured, secrets)
	if err != nil {
		s.end(o.config.Timeout)
		return nil, o.explain(atStep(err, o.hostPort, "opening the session"), secured)
	}
	// Subtract four round trips (OpenSecureChannel, CreateSession, ActivateSession and the first read), so that a slow link does not count
	// as a slow server.
	s.handshake = max(0, time.Since(c.acknowledgedAt)-4*s.latency)
	if resumed && slices.Equal(lost.namespaces(), s.namespaces()) {
		// A resumed session keeps the changes that its subscription has reported and that no reader has fetched yet. These changes were
		// decoded with the cached locations, so keep the locations too.
		s.locations = lost.locations
	}
	return s, nil
}

// resumeOrCreate logs in on the channel of s. It resumes the lost session if there is one with the same credentials: it activates that
// session on the new channel. Otherwise, or if the server refuses that, it creates a new session.
func (o opener) resumeOrCreate(ctx context.Context, s, lost *session, secured security, secrets secrets) (resumed bool, err error) {
	if lost != nil && lost.secrets == secrets.digest {
		newOffer := s.offer
		// Mark the session even if the activation fails, so that the next attempt creates a new one.
		lost.resumed = true
		s.authentication = lost.authentication
		s.offer = lost.offer
		s.certificate = lost.certificate
		s.nonce = lost.nonce
		err := o.activate(ctx, s, secured, secrets)
		if refused := isStatus(err); !refused {
			return err == nil, err
		}
		// The server has refused the old session. Start over as if there had been none.
		s.authentication = nil
		s.offer = newOffer
	}
	if err := o.create(ctx, s, secured, secrets); err != nil {
		return false, err
	}
	return false, o.activate(ctx, s, secured, secrets)
}

// fetchTrustedOffer returns the endpoint with the configured security, and the server's verified certificate. A secure channel needs that
// certificate in advance, so the endpoints are first requested over a channel without security.
func (o opener) fetchTrustedOffer(
	ctx context.Context, secured security, secrets secrets,
) (offer *ua.EndpointDescription, server *x509.Certificate, err error) {
	offers, err := o.endpoints(ctx, security{policy: PolicyNone, mode: ModeNone})
	if refusesNone[driver.ReasonOf(err)] {
		offers, err = o.endpointsEncrypted(ctx, secured, secrets.trust, err)
	}
	if err != nil {
		return nil, nil, err
	}
	if offer, err = o.choose(offers); err != nil {
		return nil, nil, err
	}
	o.presented(leafOf(offer.ServerCertificate))
	// Verify even if nothing is trusted yet: the error has the thumbprint that the operator compares and pins.
	if server, err = secrets.trust.verify(offer.ServerCertificate, time.Now()); err != nil {
		return nil, nil, err
	}
	if err := secrets.binding.allows(server); err != nil {
		return nil, nil, err
	}
	return offer, server, nil
}

// explain makes an error of the login more specific. If the server does not trust us, explain adds our thumbprint, so that the operator can
// find our certificate among the rejected ones. It also reports denied access as rejected credentials.
func (o opener) explain(err error, s security) error {
	e := linkError(err, o.hostPort, noStep)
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
		return o.adoptUnsecuredOffer(s, withOurTransport(response.ServerEndpoints), secrets)
	}
	// The server must present the certificate of the channel, and prove that it has the key by signing our certificate and our nonce.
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

// adoptUnsecuredOffer sets the offer and the server's certificate of a session with policy None, for which open has not fetched the
// endpoints in advance. It verifies the certificate only if the user has configured what to trust.
func (o opener) adoptUnsecuredOffer(s *session, offers []*ua.EndpointDescription, secrets secrets) (err error) {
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
	_, err = secrets.trust.verify(s.certificate, time.Now())
	return err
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
	// The response begins with a new nonce, which is needed to resume the session later.
	s.nonce = bytes.Clone(d.bytes())
	if d.err != nil {
		return s.malformed("the session's activation")
	}
	started := time.Now()
	err = s.readNamespaces(ctx, timeout)
	s.latency = time.Since(started)
	return err
}
