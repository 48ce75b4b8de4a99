package listener

import (
	"errors"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/sasl"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// reviewInterval is how long an idle connection can outlive its admission.
const reviewInterval = time.Second

// admission is the tenant and the account with which a connection has logged in; immutable. The connection is closed when the metadata
// no longer admits them: the tenant is deleted or suspended, the user is deleted, the password is revoked, or the token has ended.
type admission struct {
	tenant   tenant.Prefix
	identity sasl.Identity
}

// check returns why the metadata no longer admits a connection, or nil. A connection that is still logging in has a nil admission, which passes.
func (a *admission) check(image metadata.Reader) error {
	if a == nil {
		return nil
	}
	t := image.Tenants().Get(a.tenant)
	if a.tenant != "" && t == nil {
		return errors.New("the client's tenant was deleted")
	}
	if err := t.CheckConnect(); err != nil {
		return err
	}
	return checkAccount(image, a.identity)
}

// enter completes a login. After an error the connection must be closed.
//
// The admission is stored before it is checked. Suppose that the user is deleted during the login. If the image has the deletion by the
// time of the check, the check fails. If the deletion comes later, so does the pass of reviewAdmissions for it, which finds the admission.
func (c *Conn) enter() error {
	if err := c.chooseTenant(); err != nil {
		return err
	}
	a := &admission{tenant: c.Tenant}
	if c.session != nil {
		a.identity, _ = c.session.Identity()
	}
	c.admission.Store(a)
	return a.check(c.server.deps.Image())
}

// checkAdmission runs for each request, so it repeats the check only when the image has changed.
func (c *Conn) checkAdmission() error {
	image := c.server.deps.Image()
	if image.Offset() == c.checkedOffset {
		return nil
	}
	if err := c.admission.Load().check(image); err != nil {
		c.logRefusal("closing a connection", err)
		return err
	}
	c.checkedOffset = image.Offset()
	return nil
}

// reviewAdmissions closes the connections that the metadata no longer admits, even if they send nothing.
func (s *Server) reviewAdmissions() {
	reviewed := int64(-1)
	for lifecycle.Tick(s.ctx, reviewInterval) == nil {
		offset := s.deps.Image().Offset()
		if offset == reviewed {
			continue
		}
		reviewed = offset
		for _, c := range s.connections.all() {
			// The image is read second, so that it is not older than the one that has admitted the client.
			a := c.admission.Load()
			if err := a.check(s.deps.Image()); err != nil {
				c.logRefusal("closing a connection", err)
				c.Close()
				c.expelled.Store(true)
			}
		}
	}
}

// Expelled reports whether a review has closed the connection. A handler that waits, and so does not read, would not notice.
func (c *Conn) Expelled() bool { return c.expelled.Load() }
