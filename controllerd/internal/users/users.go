// Package users sets, deletes and revokes the SCRAM credentials of users.
//
// It is pure, like package rules, which gives it the requests.
package users

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/scram"
)

// Every gateway keeps all credentials in memory, so their size is limited.
const (
	maxUserNameBytes = 32767
	maxSaltBytes     = 1024
)

// Logger receives events for operators; *slog.Logger implements it.
type Logger interface {
	Info(msg string, args ...any)
}

// Rules decide on one request. All their state is in the image.
type Rules struct {
	Image  *metadata.Image
	Now    time.Time
	Grants *tenantlimit.Grants
	Logger Logger
}

// Alter sets and deletes SCRAM credentials, at most one per user.
func (at *Rules) Alter(req *kmsg.AlterUserSCRAMCredentialsRequest) ([]metarecord.Record, kmsg.Response) {
	if n := len(req.Deletions) + len(req.Upsertions); n > batchlimit.MaxRecords {
		return nil, api.ErrorResponse(req, errcode.PolicyViolation.Errorf("%d changes in one request, expected at most %d", n, batchlimit.MaxRecords))
	}
	if purpose := scram.PurposeOf(req); purpose != "" {
		return at.setPassword(req, purpose)
	}
	type change struct {
		record metarecord.Record
		err    error
	}
	var users []string
	changes := map[string]change{}
	add := func(user string, record metarecord.Record, err error) {
		if earlier, seen := changes[user]; !seen {
			users = append(users, user)
			changes[user] = change{record, err}
		} else if earlier.err == nil {
			changes[user] = change{err: errcode.DuplicateResource.Errorf("A user credential cannot be altered twice in the same request")}
		}
	}
	for _, d := range req.Deletions {
		err := checkScramUser(d.Name, d.Mechanism)
		if err == nil && at.Image.ScramCredential(d.Name, d.Mechanism) == nil {
			err = errcode.ResourceNotFound.Errorf("Attempt to delete a user credential that does not exist")
		}
		add(d.Name, &metarecord.RemoveUserScramCredentialRecord{Name: d.Name, Mechanism: d.Mechanism}, err)
	}
	for i := range req.Upsertions {
		record, err := scramRecord(&req.Upsertions[i])
		add(req.Upsertions[i].Name, record, err)
	}
	resp := &kmsg.AlterUserSCRAMCredentialsResponse{Version: req.Version}
	var records []metarecord.Record
	for _, user := range users {
		c := changes[user]
		result := kmsg.AlterUserSCRAMCredentialsResponseResult{User: user}
		if c.err == nil {
			c.err = at.Grants.GrantUser(user)
		}
		result.ErrorCode, result.ErrorMessage = errcode.Fields(c.err)
		resp.Results = append(resp.Results, result)
		if c.err == nil {
			records = append(records, c.record)
		}
	}
	return append(records, at.credentialEffects(records)...), resp
}

func checkScramUser(name string, mechanism int8) error {
	switch {
	case name == "":
		return errcode.UnacceptableCredential.Errorf("Username must not be empty")
	case !scram.Mechanism(mechanism).Known():
		return errcode.UnsupportedSaslMechanism.Errorf("Unknown SCRAM mechanism")
	}
	return nil
}

func scramRecord(u *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) (*scram.Credential, error) {
	switch err := checkScramUser(u.Name, u.Mechanism); {
	case err != nil:
		return nil, err
	case u.Iterations < scram.MinIterations:
		return nil, errcode.UnacceptableCredential.Errorf("Too few iterations")
	case u.Iterations > scram.MaxIterations:
		return nil, errcode.UnacceptableCredential.Errorf("Too many iterations")
	case len(u.SaltedPassword) == 0:
		return nil, errcode.UnacceptableCredential.Errorf("The salted password must not be empty")
	case len(u.Name) > maxUserNameBytes || len(u.Salt) > maxSaltBytes:
		return nil, errcode.UnacceptableCredential.Errorf("A user name may have at most %d bytes, a salt %d", maxUserNameBytes, maxSaltBytes)
	}
	return scram.Mechanism(u.Mechanism).FromSaltedPassword(u.Name, u.SaltedPassword, u.Salt, u.Iterations), nil
}
