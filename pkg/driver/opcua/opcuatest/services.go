package opcuatest

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"strconv"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uapolicy"
)

// session is a session. It continues after its connection has ended, until its timeout.
type session struct {
	nonce       []byte
	certificate []byte
	active      bool
	timeout     time.Duration
	used        time.Time

	subscriptions map[uint32]*subscription
	// kept is the Publish request that waits for a message, or nil.
	kept *publishRequest
}

// signer signs and verifies sessions with the security of a channel.
type signer interface {
	NewSessionSignature(certificate, nonce []byte) (signature []byte, algorithm string, err error)
	VerifySessionSignature(certificate, nonce, signature []byte) error
}

// Interceptor returns the response to a request, or nil for no response. execute does what the server would do.
type Interceptor func(request ua.Request, execute func() ua.Response) ua.Response

// Intercept passes all requests of open channels to an interceptor, and also the samples of monitored items (IsSampling).
func (s *Server) Intercept(interceptor Interceptor) { s.interceptor.Store(&interceptor) }

// respond returns the response to a request, or nil for no response.
func (s *Server) respond(request ua.Request, execute func() ua.Response) ua.Response {
	if intercept := s.interceptor.Load(); intercept != nil {
		return (*intercept)(request, execute)
	}
	return execute()
}

func responseHeader(request ua.Request, status ua.StatusCode) *ua.ResponseHeader {
	return &ua.ResponseHeader{
		Timestamp: time.Now(), RequestHandle: request.Header().RequestHandle, ServiceResult: status,
		ServiceDiagnostics: &ua.DiagnosticInfo{}, StringTable: []string{}, AdditionalHeader: ua.NewExtensionObject(nil),
	}
}

// answer returns the response to a request, which may be a ServiceFault.
func (s *Server) answer(channel signer, request ua.Request) ua.Response {
	s.mu.Lock()
	defer s.mu.Unlock()
	header := func(status ua.StatusCode) *ua.ResponseHeader { return responseHeader(request, status) }
	token := request.Header().AuthenticationToken.String()
	switch r := request.(type) {
	case *ua.GetEndpointsRequest:
		return &ua.GetEndpointsResponse{ResponseHeader: header(ua.StatusOK), Endpoints: s.endpoints()}
	case *ua.CreateSessionRequest:
		for token, session := range s.sessions {
			if time.Since(session.used) > session.timeout {
				delete(s.sessions, token)
			}
		}
		session := &session{
			nonce: nonce(), certificate: r.ClientCertificate, used: time.Now(), subscriptions: map[uint32]*subscription{},
			timeout: time.Duration(max(r.RequestedSessionTimeout, 1000)) * time.Millisecond,
		}
		signature, algorithm, err := channel.NewSessionSignature(bytes.Clone(r.ClientCertificate), r.ClientNonce)
		if err != nil {
			return fault(request, ua.StatusBadCertificateInvalid)
		}
		s.last++
		token := ua.NewStringNodeID(0, strconv.Itoa(int(s.last))+"-"+rand.Text())
		s.sessions[token.String()] = session
		certificate := s.chain
		hidden := s.hideCertificate && signature == nil
		if hidden || (s.encryptPasswords && len(r.ClientCertificate) == 0) {
			certificate = nil
		}
		return &ua.CreateSessionResponse{
			ResponseHeader: header(ua.StatusOK), SessionID: ua.NewNumericNodeID(1, s.last), AuthenticationToken: token,
			RevisedSessionTimeout: float64(session.timeout / time.Millisecond), ServerNonce: session.nonce, ServerCertificate: certificate,
			ServerEndpoints: s.endpoints(), ServerSignature: &ua.SignatureData{Signature: signature, Algorithm: algorithm},
		}
	case *ua.ActivateSessionRequest:
		session := s.sessions[token]
		if session == nil {
			return fault(request, ua.StatusBadSessionIDInvalid)
		}
		if channel.VerifySessionSignature(session.certificate, session.nonce, r.ClientSignature.Signature) != nil {
			return fault(request, ua.StatusBadApplicationSignatureInvalid)
		}
		if status := s.authenticate(session, r.UserIdentityToken); status != ua.StatusOK {
			return fault(request, status)
		}
		session.nonce = nonce()
		session.active = true
		session.used = time.Now()
		return &ua.ActivateSessionResponse{ResponseHeader: header(ua.StatusOK), ServerNonce: session.nonce}
	}
	session := s.sessions[token]
	if session == nil {
		return fault(request, ua.StatusBadSessionIDInvalid)
	}
	if !session.active {
		return fault(request, ua.StatusBadSessionNotActivated)
	}
	session.used = time.Now()
	switch r := request.(type) {
	case *ua.CloseSessionRequest:
		delete(s.sessions, token)
		return &ua.CloseSessionResponse{ResponseHeader: header(ua.StatusOK)}
	case *ua.ReadRequest:
		return s.read(r)
	case *ua.BrowseRequest:
		if len(r.NodesToBrowse) > operationLimit {
			return fault(request, ua.StatusBadTooManyOperations)
		}
		results := make([]*ua.BrowseResult, len(r.NodesToBrowse))
		for i, asked := range r.NodesToBrowse {
			results[i] = &ua.BrowseResult{}
			if n := s.nodes[asked.NodeID.String()]; n != nil {
				results[i] = n.browse(asked)
			} else if asked.NodeID.Namespace() > 0 {
				results[i].StatusCode = ua.StatusBadNodeIDUnknown
			}
		}
		return &ua.BrowseResponse{ResponseHeader: header(ua.StatusOK), Results: results}
	case *ua.WriteRequest:
		results := make([]ua.StatusCode, len(r.NodesToWrite))
		for i, asked := range r.NodesToWrite {
			results[i] = s.write(asked)
		}
		return &ua.WriteResponse{ResponseHeader: header(ua.StatusOK), Results: results}
	}
	return s.respondSubscription(session, request.Header().AuthenticationToken, request)
}

func (s *Server) read(request *ua.ReadRequest) ua.Response {
	if len(request.NodesToRead) > s.nodesPerRead {
		return fault(request, ua.StatusBadTooManyOperations)
	}
	results := make([]*ua.DataValue, len(request.NodesToRead))
	for i, asked := range request.NodesToRead {
		results[i] = s.find(asked.NodeID, asked.IndexRange).read(asked.AttributeID)
	}
	return &ua.ReadResponse{ResponseHeader: responseHeader(request, ua.StatusOK), Results: results}
}

func (s *Server) write(asked *ua.WriteValue) ua.StatusCode {
	n := s.find(asked.NodeID, asked.IndexRange)
	switch {
	case n == nil:
		return ua.StatusBadNodeIDUnknown
	case asked.AttributeID != ua.AttributeIDValue || n.access&ua.AccessLevelTypeCurrentWrite == 0:
		return ua.StatusBadNotWritable
	case asked.Value == nil || asked.Value.Value == nil || asked.Value.Value.Type() != n.value.Type():
		return ua.StatusBadTypeMismatch
	}
	n.set(asked.Value.Value)
	return ua.StatusOK
}

// authenticate checks the user of a session.
func (s *Server) authenticate(session *session, token *ua.ExtensionObject) ua.StatusCode {
	var given any
	if token != nil {
		given = token.Value
	}
	user, ok := given.(*ua.UserNameIdentityToken)
	if !ok {
		if len(s.users) > 0 {
			return ua.StatusBadIdentityTokenRejected
		}
		return ua.StatusOK
	}
	password, err := s.password(session, user)
	if err != nil {
		return ua.StatusBadIdentityTokenInvalid
	}
	if want, ok := s.users[user.UserName]; !ok || want != string(password) {
		return ua.StatusBadUserAccessDenied
	}
	return ua.StatusOK
}

// password returns the password of a token. It is in clear text, or encrypted together with the session's nonce.
func (s *Server) password(session *session, user *ua.UserNameIdentityToken) ([]byte, error) {
	if user.EncryptionAlgorithm == "" {
		if s.encryptPasswords {
			return nil, errors.New("in clear text")
		}
		return user.Password, nil
	}
	certificate, err := x509.ParseCertificate(session.certificate)
	if err != nil {
		return nil, err
	}
	remote, ok := certificate.PublicKey.(*rsa.PublicKey)
	if !ok {
		return nil, errors.New("not RSA")
	}
	algorithm, err := uapolicy.Asymmetric(ua.SecurityPolicyURIBasic256Sha256, s.key, remote)
	if err != nil {
		return nil, err
	}
	secret, err := algorithm.Decrypt(user.Password)
	if err != nil {
		return nil, err
	}
	if len(secret) < 4+len(session.nonce) || int(binary.LittleEndian.Uint32(secret)) > len(secret)-4 {
		return nil, errors.New("too short")
	}
	secret = secret[4 : 4+binary.LittleEndian.Uint32(secret)]
	password, ok := bytes.CutSuffix(secret, session.nonce)
	if !ok {
		return nil, errors.New("not of this session")
	}
	return password, nil
}

func nonce() []byte {
	b := make([]byte, 32)
	_, _ = rand.Read(b) // never fails
	return b
}

// endpoints returns the endpoints of the server.
func (s *Server) endpoints() []*ua.EndpointDescription {
	kind := ua.UserTokenTypeAnonymous
	if len(s.users) > 0 {
		kind = ua.UserTokenTypeUserName
	}
	url := s.Endpoint()
	var all []*ua.EndpointDescription
	for _, offered := range []struct {
		policy string
		mode   ua.MessageSecurityMode
	}{
		{ua.SecurityPolicyURINone, ua.MessageSecurityModeNone},
		{ua.SecurityPolicyURIBasic256Sha256, ua.MessageSecurityModeSign},
		{ua.SecurityPolicyURIBasic256Sha256, ua.MessageSecurityModeSignAndEncrypt},
	} {
		passwords := offered.policy
		certificate := s.chain
		if offered.policy == ua.SecurityPolicyURINone && s.hideCertificate {
			certificate = nil
		}
		if offered.policy == ua.SecurityPolicyURINone && s.encryptPasswords {
			passwords = ua.SecurityPolicyURIBasic256Sha256
			certificate = nil
		}
		if offered.policy == ua.SecurityPolicyURINone && s.withoutNone {
			continue
		}
		all = append(all, &ua.EndpointDescription{
			EndpointURL: url, SecurityMode: offered.mode, SecurityPolicyURI: offered.policy, ServerCertificate: certificate,
			TransportProfileURI: "http://opcfoundation.org/UA-Profile/Transport/uatcp-uasc-uabinary",
			Server: &ua.ApplicationDescription{
				ApplicationURI: "urn:fieldplane:opcuatest", ApplicationName: ua.NewLocalizedText(s.name),
				ApplicationType: ua.ApplicationTypeServer, DiscoveryURLs: []string{url},
			},
			UserIdentityTokens: []*ua.UserTokenPolicy{{PolicyID: "user", TokenType: kind, SecurityPolicyURI: passwords}},
		})
	}
	return all
}
