package kafkaadmin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/scram"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	// DefaultIterations is how often a new password is hashed: Kafka's default and minimum.
	DefaultIterations = 4096
	// MaxPasswordBytes bounds the passwords that people enter.
	MaxPasswordBytes = 4096
)

// CheckPassword refuses what cannot be meant as a password.
func CheckPassword(password string) error {
	if password == "" || len(password) > MaxPasswordBytes || strings.Contains(password, "\n") {
		return fmt.Errorf("expected a password of one line and 1 to %d bytes", MaxPasswordBytes)
	}
	return nil
}

// ScramMechanisms lists the mechanisms for which a user can have a password.
func ScramMechanisms() []string { return []string{"SCRAM-SHA-256", "SCRAM-SHA-512"} }

// Credential is a user's password for one SCRAM mechanism.
type Credential struct {
	User       string `json:"user"`
	Mechanism  string `json:"mechanism"`
	Iterations int32  `json:"iterations"`
}

func (c Credential) mechanism() (kadm.ScramMechanism, error) {
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		if strings.EqualFold(c.Mechanism, m.String()) {
			return m, nil
		}
	}
	return 0, fmt.Errorf("unknown mechanism %q: expected SCRAM-SHA-256 or SCRAM-SHA-512", c.Mechanism)
}

// Credentials returns the credentials of the given users, or of all, which for the operator includes those of tenants.
func (a *Admin) Credentials(ctx context.Context, users ...string) (all []Credential, err error) {
	sent, bySent, err := escapeAll(a.escape(ctx), tenantname.User, lists.Distinct(users))
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	tenant.AskForAll(&req.UnknownTags)
	for _, user := range sent {
		req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: user})
	}
	resp, err := req.RequestWith(ctx, a.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, withMessage(err, "")
	}
	var errs []error
	for _, u := range resp.Results {
		user := cmp.Or(bySent[u.User], u.User)
		errs = append(errs, about("user", user, codeError(u.ErrorCode, u.ErrorMessage)))
		for _, c := range u.CredentialInfos {
			all = append(all, Credential{user, kadm.ScramMechanism(c.Mechanism).String(), c.Iterations})
		}
	}
	slices.SortFunc(all, func(a, b Credential) int {
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Mechanism, b.Mechanism))
	})
	return all, errors.Join(errs...)
}

// SetCredential creates or replaces a credential. Only a salted hash of the password is sent.
func (a *Admin) SetCredential(ctx context.Context, c Credential, password string) error {
	upsert, err := c.salted(password)
	if err != nil {
		return err
	}
	return a.alterUser(ctx, c.User, nil, []kadm.UpsertSCRAM{upsert})
}

func (c Credential) salted(password string) (none kadm.UpsertSCRAM, _ error) {
	m, err := c.mechanism()
	if err != nil {
		return none, err
	}
	if password == "" {
		return none, about("user", c.User, errors.New("the password is empty"))
	}
	// Anybody can ask for a user's salt. Those of kadm have a shape of their own, which would show that the user exists.
	salt := scram.Mechanism(m).Salt(rand.Text(), c.User)
	salted, err := scram.Mechanism(m).SaltPassword(password, salt, c.Iterations)
	return kadm.UpsertSCRAM{User: c.User, Mechanism: m, Iterations: c.Iterations, Salt: salt, SaltedPassword: salted}, about("user", c.User, err)
}

// RevokePassword replaces a user's password for both mechanisms, closes the user's connections and ends its tokens.
func (a *Admin) RevokePassword(ctx context.Context, user, password string, iterations int32) error {
	err := a.setPassword(ctx, user, password, iterations, scram.Revoke)
	if errors.Is(err, kerr.DuplicateResource) { // Apache Kafka takes one mechanism of a user at a time.
		return errors.New("nothing was changed: closing a user's connections needs Chancery")
	}
	return err
}

// HandOverPassword sets a password that its holder knows for one mechanism only; see scram.HandOver.
func (a *Admin) HandOverPassword(ctx context.Context, user, password string) error {
	return a.setPassword(ctx, user, password, DefaultIterations, scram.HandOver)
}

func (a *Admin) setPassword(ctx context.Context, user, password string, iterations int32, purpose scram.Purpose) error {
	sent, err := a.escape(ctx)(tenantname.User, user)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	purpose.Mark(req)
	for _, mechanism := range ScramMechanisms() {
		u, err := Credential{user, mechanism, iterations}.salted(password)
		if err != nil {
			return err
		}
		req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: sent, Mechanism: int8(u.Mechanism), Iterations: iterations, Salt: u.Salt, SaltedPassword: u.SaltedPassword,
		})
	}
	resp, err := req.RequestWith(ctx, a.client)
	switch {
	case err != nil:
	case len(resp.Results) == 0:
		err = errors.New("the response has no result")
	default:
		err = withMessage(kerr.ErrorForCode(resp.Results[0].ErrorCode), deref(resp.Results[0].ErrorMessage))
	}
	return about("user", user, err)
}

// DeleteCredential deletes a credential that the caller has listed. It may have gone since, because a tenant's first password ends for
// both mechanisms at once.
func (a *Admin) DeleteCredential(ctx context.Context, c Credential) error {
	m, err := c.mechanism()
	if err != nil {
		return err
	}
	err = a.alterUser(ctx, c.User, []kadm.DeleteSCRAM{{User: c.User, Mechanism: m}}, nil)
	if errors.Is(err, kerr.ResourceNotFound) {
		return nil
	}
	return err
}

// Lacks reports whether the cluster says that there is no such credential.
func (a *Admin) Lacks(ctx context.Context, c Credential) bool {
	all, err := a.Credentials(ctx, c.User)
	isKnown := err == nil || errors.Is(err, kerr.ResourceNotFound)
	return isKnown && !slices.ContainsFunc(all, func(other Credential) bool { return other.Mechanism == c.Mechanism })
}

func (a *Admin) alterUser(ctx context.Context, user string, remove []kadm.DeleteSCRAM, upsert []kadm.UpsertSCRAM) error {
	sent, err := a.escape(ctx)(tenantname.User, user)
	if err != nil {
		return err
	}
	for i := range remove {
		remove[i].User = sent
	}
	for i := range upsert {
		upsert[i].User = sent
	}
	results, err := a.kadm.AlterUserSCRAMs(ctx, remove, upsert)
	if err == nil {
		err = results[sent].Err
	}
	return about("user", user, withMessage(err, results[sent].ErrMessage))
}
