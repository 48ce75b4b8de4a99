package controllerd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/scram"
	"chancery.example/chancery.git/services/rpc/controllerclient"
)

const maxPasswordBytes = 4096

// CheckOwnUser refuses the names that PasswordPath would store as they are written, although they mean somebody else.
func CheckOwnUser(name string) error {
	if name == "" || strings.HasPrefix(name, "@") || strings.HasPrefix(name, "User:") {
		return fmt.Errorf("user %q: expected the plain name of one of the operator's users, such as admin", name)
	}
	return nil
}

// setPassword lets the operator back in, without the login that a gateway would ask for.
func (s *Server) setPassword(ctx context.Context, user, password string) error {
	if err := errors.Join(CheckOwnUser(user), s.Ready()); err != nil {
		return err
	}
	if password == "" {
		return errors.New("the password is empty")
	}
	for _, m := range []scram.Mechanism{scram.SHA256, scram.SHA512} {
		salt := m.Salt(rand.Text(), user)
		salted, err := m.SaltPassword(password, salt, scram.MinIterations)
		if err != nil {
			return err
		}
		req := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			{Name: user, Mechanism: int8(m), Iterations: scram.MinIterations, Salt: salt, SaltedPassword: salted},
		}}
		resp, err := controllerclient.Ask[*kmsg.AlterUserSCRAMCredentialsResponse](ctx, s.client, req, controllerclient.Sender{Trusted: true})
		if err != nil {
			return err
		}
		if err := refusal(resp.Results[0].ErrorCode, resp.Results[0].ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}
