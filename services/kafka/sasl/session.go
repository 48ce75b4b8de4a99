package sasl

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

const (
	// minReauthInterval is the least time between two re-authentications of a connection.
	minReauthInterval = time.Second
	// maxVersionRequests limits the ApiVersions requests that may fail before a login.
	maxVersionRequests = 8
	// maxUnexpectedBytes is the largest out-of-order request that is decoded to build its error response; decoding multiplies
	// its size, and the sender is still unknown.
	maxUnexpectedBytes = 4 << 10
)

type state int8

const (
	wantHandshake state = iota
	// wantRawToken follows SaslHandshake v0: tokens travel in frames without a header.
	wantRawToken
	wantAuthenticate
	authenticated
)

// Session is the SASL state of one connection. Frames, in both directions, exclude their length prefix.
type Session struct {
	mechanisms  []Mechanism
	apiVersions func(frame []byte) ([]byte, error)

	state           state
	versionRequests int
	mechanism       *Mechanism
	exchange        Exchange
	// failure is a verdict that the client gets in return for its next token.
	failure error

	identity            Identity
	expires, lastReauth time.Time
}

// NewSession returns the session of a new connection. apiVersions answers the only other request allowed before login.
func NewSession(mechanisms []Mechanism, apiVersions func(frame []byte) ([]byte, error)) *Session {
	return &Session{mechanisms: mechanisms, apiVersions: apiVersions}
}

// Identity returns who the client is; false while a login is in progress, and frames must go to Receive.
func (s *Session) Identity() (Identity, bool) { return s.identity, s.state == authenticated }

// Failure returns why a login in progress is bound to fail, for clients that disconnect before its end.
func (s *Session) Failure() error { return s.failure }

// Admit checks a request of an authenticated connection. True means that it starts a re-authentication and must go to Receive.
// No timer ends a session: an idle client may re-authenticate after the expiry.
func (s *Session) Admit(key int16, now time.Time) (reauthenticate bool, err error) {
	switch {
	case s.expires.IsZero():
	case key == kmsg.SASLHandshake.Int16() && now.Sub(s.lastReauth) >= minReauthInterval:
		s.state = wantHandshake
		s.lastReauth = now
		return true, nil
	case now.After(s.expires):
		return false, fmt.Errorf("the session of %s expired %s ago without re-authentication", s.identity.Principal, now.Sub(s.expires))
	}
	return false, nil
}

// Receive handles a frame of a login. After an error the caller sends the reply, unless it is nil, and closes the connection.
func (s *Session) Receive(frame []byte, now time.Time) (reply []byte, err error) {
	if s.state == wantRawToken {
		return s.step(frame, now)
	}
	r, err := parseHeader(frame)
	switch {
	case err != nil:
		return nil, err
	case s.state == wantHandshake && r.is(kmsg.ApiVersions):
		return s.versions(frame)
	case s.state == wantHandshake && !r.is(kmsg.SASLHandshake):
		return nil, fmt.Errorf("%s request before SaslHandshake; check the client's security.protocol", r.Name)
	case s.state == wantAuthenticate && !r.is(kmsg.SASLAuthenticate):
		return unexpected(r)
	}
	req, err := r.decode()
	switch q := req.(type) {
	case *kmsg.SASLHandshakeRequest:
		resp, err := s.handshake(q)
		return r.reply(resp), err
	case *kmsg.SASLAuthenticateRequest:
		resp, err := s.authenticate(q, now)
		return r.reply(resp), err
	}
	return nil, err
}

func unexpected(r request) (reply []byte, err error) {
	illegal := errcode.IllegalSaslState.Errorf("Unexpected Kafka request of type %s during SASL authentication.", r.Name)
	if len(r.body) <= maxUnexpectedBytes {
		if req, err := r.decode(); err == nil {
			reply = r.reply(api.ErrorResponse(req, illegal))
		}
	}
	return reply, illegal
}

// versions answers ApiVersions, which may be repeated only while it fails.
func (s *Session) versions(frame []byte) ([]byte, error) {
	s.versionRequests++
	if s.versionRequests > maxVersionRequests {
		return nil, errors.New("repeated ApiVersions request; expected SaslHandshake")
	}
	reply, err := s.apiVersions(frame)
	b := kbin.Reader{Src: reply}
	b.Int32() // the correlation id
	if errcode.Code(b.Int16()) == errcode.None {
		s.versionRequests = maxVersionRequests
	}
	return reply, err
}

func (s *Session) handshake(q *kmsg.SASLHandshakeRequest) (kmsg.Response, error) {
	resp := kmsg.NewPtrSASLHandshakeResponse()
	for _, m := range s.mechanisms {
		resp.SupportedMechanisms = append(resp.SupportedMechanisms, m.Name)
	}
	i := slices.Index(resp.SupportedMechanisms, q.Mechanism)
	switch {
	case i < 0:
		resp.ErrorCode = int16(errcode.UnsupportedSaslMechanism)
		return resp, fmt.Errorf("mechanism %.40q is not enabled; expected one of %v", q.Mechanism, resp.SupportedMechanisms)
	case s.mechanism != nil && s.mechanism.Name != q.Mechanism:
		// Kafka accepts the handshake and closes at the next frame without a response, as it does for a bad raw token.
		s.state = wantRawToken
		s.failure = fmt.Errorf("re-authentication with another mechanism, %s", q.Mechanism)
		return resp, nil
	case q.Version == 0:
		s.state = wantRawToken
	default:
		s.state = wantAuthenticate
	}
	s.mechanism = &s.mechanisms[i]
	s.exchange = s.mechanism.Begin()
	return resp, nil
}

func (s *Session) authenticate(q *kmsg.SASLAuthenticateRequest, now time.Time) (kmsg.Response, error) {
	resp := &kmsg.SASLAuthenticateResponse{ErrorMessage: new("")}
	var err error
	resp.SASLAuthBytes, err = s.step(q.SASLAuthBytes, now)
	if err != nil {
		resp.ErrorCode = int16(errcode.SaslAuthenticationFailed)
		resp.ErrorMessage = new(s.clientText(err))
	} else if s.state == authenticated && !s.expires.IsZero() {
		// Zero would mean no expiry.
		resp.SessionLifetimeMillis = max(s.expires.Sub(now).Milliseconds(), 1)
	}
	return resp, err
}

func (s *Session) clientText(err error) string {
	if r, ok := errors.AsType[refusal](err); ok {
		return r.text
	}
	phase := "authentication"
	if !s.lastReauth.IsZero() {
		phase = "re-authentication"
	}
	return "Authentication failed during " + phase + " due to invalid credentials with SASL mechanism " + s.mechanism.Name
}

// step passes a token to the mechanism. The challenge is nil only with an error.
func (s *Session) step(token []byte, now time.Time) ([]byte, error) {
	if s.failure != nil {
		return nil, s.failure
	}
	challenge, id, err := s.exchange(token, now)
	if d, ok := errors.AsType[deferred](err); ok {
		s.failure = fmt.Errorf("%s: %w", s.mechanism.Name, d.refusal)
		return []byte(d.text), nil
	}
	if err == nil && id != nil {
		err = s.complete(*id, now)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.mechanism.Name, err)
	}
	return append([]byte{}, challenge...), nil
}

func (s *Session) complete(id Identity, now time.Time) error {
	if was := s.identity.Principal; was != "" && was != id.Principal {
		return refuse(fmt.Sprintf("Cannot change principals during re-authentication from %.200s: %.200s",
			strings.Replace(was, ":", ".", 1), strings.Replace(id.Principal, ":", ".", 1)))
	}
	lifetime := s.mechanism.MaxSession
	if !id.Expires.IsZero() {
		left := min(id.Expires.Sub(now), saturate.Forever)
		if left <= 0 {
			return fmt.Errorf("the credential of %s expired at %s", id.Principal, id.Expires.UTC().Format(time.RFC3339))
		}
		if lifetime <= 0 || left < lifetime {
			lifetime = left
		}
	}
	s.state = authenticated
	s.identity = id
	s.exchange = nil
	s.expires = time.Time{}
	if lifetime > 0 {
		s.expires = now.Add(lifetime)
	}
	return nil
}
