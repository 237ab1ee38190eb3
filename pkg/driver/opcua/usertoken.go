package opcua

import (
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// To activate a session, the client sends a user identity token: anonymous, a name with a password, or a certificate. This file builds that
// token, and refuses to send a password without the protection that the configuration requires.

// tokenTypes has the type of the user identity token for each identity.
var tokenTypes = map[IdentityKind]ua.UserTokenType{
	Anonymous:   ua.UserTokenTypeAnonymous,
	UserName:    ua.UserTokenTypeUserName,
	Certificate: ua.UserTokenTypeCertificate,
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
		if err := o.checkWeakPassword(secured, policy, secrets.binding); err != nil {
			return nil, nil, err
		}
		onlyTokenEncrypts := policy != PolicyNone && secured.policy == PolicyNone
		if onlyTokenEncrypts {
			if err := o.checkPasswordRecipient(server, secrets); err != nil {
				return nil, nil, err
			}
		}
		token := &ua.UserNameIdentityToken{PolicyID: policyID, UserName: o.config.UserName}
		if err := setPassword(token, secrets.password, policy, server, nonce); err != nil {
			return nil, nil, err
		}
		return token, nil, nil
	case Certificate:
		return certificateToken(policyID, policy, server, nonce, secrets)
	default:
		return &ua.AnonymousIdentityToken{PolicyID: policyID}, nil, nil
	}
}

// checkPasswordRecipient checks a server whose certificate is the only protection of the password. The certificate must be trusted, and
// the owner of the password must allow it. For a secure channel, open has already checked both.
func (o opener) checkPasswordRecipient(server *x509.Certificate, secrets secrets) error {
	if !secrets.trust.configured() && !o.config.AllowInsecureAuth {
		return &driver.Error{Reason: driver.ReasonInsecureAuthentication, Err: errUntrustedPassword}
	}
	return secrets.binding.allows(server)
}

// setPassword puts a password into a token. Unless the policy is None, it encrypts the password for the server.
func setPassword(token *ua.UserNameIdentityToken, password string, policy SecurityPolicy, server *x509.Certificate, nonce []byte) error {
	if policy == PolicyNone {
		token.Password = []byte(password)
		return nil
	}
	algorithm, err := asymmetric(policy, nil, server)
	if err != nil {
		return err
	}
	// The encrypted form is the length, the password and the server's nonce. The nonce prevents a replay.
	plain := binary.LittleEndian.AppendUint32(nil, uint32(len(password)+len(nonce)))
	plain = append(append(plain, password...), nonce...)
	if token.Password, err = algorithm.Encrypt(plain); err != nil {
		return err
	}
	token.EncryptionAlgorithm = algorithm.EncryptionURI()
	return nil
}

// certificateToken returns the token with the user's certificate, and the signature that proves the user's key.
func certificateToken(
	policyID string, policy SecurityPolicy, server *x509.Certificate, nonce []byte, secrets secrets,
) (any, *ua.SignatureData, error) {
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
			"the server requests the password %s on a channel that does not encrypt: "+
				"choose SignAndEncrypt, or accept it with allowInsecureAuth", form)}
	case !bound.endpoint:
		return bound.refuse("this endpoint, and the server requests the password "+form, "opc.tcp://"+o.hostPort)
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
	logins := offeredLogins(offer, o.config.Identity, secured.policy)
	if o.config.Identity == Anonymous && len(logins) > 0 {
		return logins[0].PolicyID, PolicyNone, nil
	}
	if i := slices.IndexFunc(logins, offeredLogin.encrypts); i >= 0 && haveCertificate {
		return logins[i].PolicyID, logins[i].policy, nil
	}
	if o.config.Identity == UserName && haveCertificate {
		for _, login := range slices.Backward(logins) {
			if slices.Contains(brokenPolicies[:], login.policy) {
				return login.PolicyID, login.policy, nil
			}
		}
	}
	if i := slices.IndexFunc(logins, offeredLogin.isPlain); i >= 0 {
		return logins[i].PolicyID, PolicyNone, nil
	}
	return "", "", o.noUsableLogin(logins)
}

// offeredLogin is one way to log in, with the policy that protects its token.
type offeredLogin struct {
	*ua.UserTokenPolicy
	policy SecurityPolicy
	// supported is false for unknown and broken policies.
	supported bool
}

func (l offeredLogin) encrypts() bool { return l.supported && l.policy != PolicyNone }
func (l offeredLogin) isPlain() bool  { return l.supported && l.policy == PolicyNone }

// offeredLogins returns the ways to log in with a kind of identity. A token without its own policy uses that of the channel.
func offeredLogins(offer *ua.EndpointDescription, kind IdentityKind, channelPolicy SecurityPolicy) []offeredLogin {
	var logins []offeredLogin
	for _, t := range offer.UserIdentityTokens {
		if t.TokenType != tokenTypes[kind] {
			continue
		}
		login := offeredLogin{UserTokenPolicy: t, policy: channelPolicy, supported: true}
		if t.SecurityPolicyURI != "" {
			login.policy, login.supported = policyOf(t.SecurityPolicyURI)
		}
		logins = append(logins, login)
	}
	return logins
}

// noUsableLogin explains why tokenPolicy could choose none of the logins.
func (o opener) noUsableLogin(logins []offeredLogin) error {
	if slices.ContainsFunc(logins, offeredLogin.encrypts) {
		return missingCertificate("the server has sent no certificate to protect the credentials")
	}
	problem := fmt.Sprintf("the server does not accept identity %s", o.config.Identity)
	if len(logins) > 0 {
		problem = fmt.Sprintf("the server accepts identity %s only with security policy %s, which is not supported",
			o.config.Identity, printable(string(logins[len(logins)-1].policy)))
	}
	return &driver.Error{Reason: driver.ReasonCredentialsRejected,
		Err: fmt.Errorf("endpoint %s/%s: %s", o.config.SecurityPolicy, o.config.SecurityMode, problem)}
}
