package rules

import (
	"github.com/twmb/franz-go/pkg/kmsg"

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

// AlterUserScramCredentials sets and deletes SCRAM credentials, at most one per user.
func (m *Manager) AlterUserScramCredentials(req *kmsg.AlterUserSCRAMCredentialsRequest) Decision {
	if n := len(req.Deletions) + len(req.Upsertions); n > maxRecordsPerOperation {
		return Decision{Reply: api.ErrorResponse(req, errcode.PolicyViolation.Errorf("%d changes in one request, expected at most %d", n, maxRecordsPerOperation))}
	}
	if purpose := scram.PurposeOf(req); purpose != "" {
		return m.setPassword(req, purpose)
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
		if err == nil && m.image.ScramCredential(d.Name, d.Mechanism) == nil {
			err = errcode.ResourceNotFound.Errorf("Attempt to delete a user credential that does not exist")
		}
		add(d.Name, &metarecord.RemoveUserScramCredentialRecord{Name: d.Name, Mechanism: d.Mechanism}, err)
	}
	for i := range req.Upsertions {
		record, err := scramRecord(&req.Upsertions[i])
		add(req.Upsertions[i].Name, record, err)
	}
	resp := &kmsg.AlterUserSCRAMCredentialsResponse{Version: req.Version}
	d := Decision{Reply: resp, Atomic: true}
	granted := m.newGrants()
	for _, user := range users {
		c := changes[user]
		result := kmsg.AlterUserSCRAMCredentialsResponseResult{User: user}
		if c.err == nil {
			c.err = granted.GrantUser(user)
		}
		result.ErrorCode, result.ErrorMessage = errcode.Fields(c.err)
		resp.Results = append(resp.Results, result)
		if c.err == nil {
			d.Records = append(d.Records, c.record)
		}
	}
	d.Records = append(d.Records, m.credentialEffects(d.Records)...)
	return d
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
