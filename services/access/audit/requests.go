package audit

import (
	"cmp"
	"log/slog"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/scram"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// changing are the APIs whose requests are changes. A test lists all others.
var changing = []kmsg.Key{
	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.DeleteRecords, kmsg.WriteTxnMarkers,
	kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.AlterClientQuotas, kmsg.CreateACLs, kmsg.DeleteACLs,
	kmsg.AlterUserSCRAMCredentials, kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken,
	kmsg.OffsetCommit, kmsg.OffsetDelete, kmsg.DeleteGroups, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets,
	kmsg.InitializeShareGroupState, kmsg.WriteShareGroupState, kmsg.DeleteShareGroupState,
	kmsg.ElectLeaders, kmsg.AlterPartitionAssignments, kmsg.AlterReplicaLogDirs, kmsg.UpdateFeatures,
	kmsg.UnregisterBroker, kmsg.UnregisterController, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter,
	// An operator removes members and terminates transactions with the requests by which clients leave and start.
	kmsg.LeaveGroup, kmsg.InitProducerID,
}

// Request is a request in Kafka's protocol, with stored names.
type Request struct {
	Key, Version int16
	Body         []byte
	// Commits belongs to the connection. Only OffsetCommit needs it.
	Commits *Commits
}

// Pending is a change whose result is not known yet. A nil *Pending is a request that changes nothing.
type Pending struct {
	log     *Log
	client  Client
	request kmsg.Request
	commits *Commits
	// image still has the names of the topics that the request deletes.
	image metadata.Reader
}

// Begin must be called with each request before it is authorized, and End with its response.
func (l *Log) Begin(c Client, image metadata.Reader, r Request) *Pending {
	if l == nil || !slices.Contains(changing, kmsg.Key(r.Key)) || isMemberCommit(r) {
		return nil
	}
	q, err := api.Decode(r.Key, r.Version, r.Body)
	if err != nil {
		return nil // Nobody executes it.
	}
	if commit, ok := q.(*kmsg.OffsetCommitRequest); ok && !r.Commits.keepResets(commit) {
		return nil
	}
	if start, ok := q.(*kmsg.InitProducerIDRequest); ok && start.TransactionalID == nil {
		return nil // It fences nobody.
	}
	if isDryRun(q) {
		return nil
	}
	return &Pending{l, c.InTenant(image), q, r.Commits, image}
}

func isDryRun(q kmsg.Request) bool {
	if only := reflect.ValueOf(q).Elem().FieldByName("ValidateOnly"); only.IsValid() && only.Bool() {
		return true
	}
	alter, ok := q.(*kmsg.IncrementalAlterConfigsRequest)
	if !ok || metadata.OwnChange(alter) != metadata.ResourceTenant {
		return false
	}
	_, dryRun, _ := tenant.ParseRequest(alter.Resources[0])
	return dryRun
}

// InTenant returns the client with the name of the tenant to which its principal belongs.
func (c Client) InTenant(image metadata.Reader) Client {
	if t := image.Tenants().Get(tenant.PrefixOfPrincipal(c.Principal)); t != nil {
		c.Tenant = t.Name
	}
	return c
}

// End writes a line for each item of the request. The body is nil if there is no response. Only the first call counts.
func (p *Pending) End(responseBody []byte) {
	if p == nil || p.request == nil {
		return
	}
	q := p.request
	name := api.Lookup(p.request.Key()).Name
	p.request = nil
	prepareConfigs(q)
	w := walker{image: p.image, byPosition: answersInOrder(q)}
	resp := q.ResponseKind()
	answered := resp.ReadFrom(responseBody) == nil
	// First the response is walked, to collect the error code of each item. overall has the first error in the response, which stands in
	// for the items that the response does not name.
	var overall item
	codes := map[uint64]errcode.Code{}
	w.walk(resp, func(result item) {
		if code, seen := codes[result.id]; !seen || code != errcode.None { // Of an item that is named twice, a success counts.
			codes[result.id] = result.code
		}
		overall.code = cmp.Or(overall.code, result.code)
		overall.fields = result.fields[:result.outer] // These belong to the response as a whole.
		if answered && kmsg.Key(q.Key()) == kmsg.DeleteACLs && len(result.fields) > 0 {
			p.log.Change(p.client, name, resultOf(result.code), result.fields...)
		}
	})
	if alter, ok := q.(*kmsg.AlterUserSCRAMCredentialsRequest); ok && scram.PurposeOf(alter) != "" {
		overall.fields = append(slices.Clip(overall.fields), Text("purpose", string(scram.PurposeOf(alter))))
	}
	// Then the request is walked, and each item is logged with its code.
	failures := 0
	w.walk(q, func(it item) {
		code, named := codes[it.id]
		if !named {
			code = overall.code
		}
		switch {
		case !answered:
			p.log.Change(p.client, name, Unknown, it.fields...)
		case code != errcode.None:
			failures++
			if failures <= MaxFailures {
				p.log.Change(p.client, name, resultOf(code), it.fields...)
			}
		case kmsg.Key(q.Key()) != kmsg.DeleteACLs: // Its lines are about the ACLs that the filters have matched.
			p.log.Change(p.client, name, OK, slices.Concat(it.fields, overall.fields)...)
		}
	})
	if failures > MaxFailures {
		p.log.Write("further failed changes omitted", p.client, name, slog.Int("count", failures-MaxFailures))
	}
	if kmsg.Key(q.Key()) == kmsg.OffsetCommit && (failures > 0 || !answered) {
		clear(*p.commits) // The next attempt is a reset again.
	}
}

func resultOf(code errcode.Code) string {
	if code == errcode.None {
		return OK
	}
	return code.Name()
}

// answersInOrder reports whether only their positions tell which results belong to a request's items.
func answersInOrder(q kmsg.Request) bool {
	if alter, ok := q.(*kmsg.IncrementalAlterConfigsRequest); ok {
		return metadata.OwnChange(alter) == metadata.ResourceMirror
	}
	return kmsg.Key(q.Key()) == kmsg.CreateACLs || kmsg.Key(q.Key()) == kmsg.DeleteACLs
}

// prepareConfigs makes the configs in a request fit for the log.
func prepareConfigs(q kmsg.Request) {
	switch q := q.(type) {
	case *kmsg.CreateTopicsRequest:
		for _, t := range q.Topics {
			for _, c := range t.Configs {
				hideSecret(kmsg.ConfigResourceTypeTopic, c.Name, c.Value)
			}
		}
	case *kmsg.AlterConfigsRequest:
		for _, r := range q.Resources {
			for _, c := range r.Configs {
				hideSecret(r.ResourceType, c.Name, c.Value)
			}
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		for i := range q.Resources {
			r := &q.Resources[i]
			// A change of a mirror is spread over several config values, of which only the first is logged. Encoded again, it has its
			// action and its link there, however the client has padded it.
			if r.ResourceType == mirror.ResourceType && mirror.CheckSize(r) == nil {
				if c, err := mirror.ParseChange(r); err == nil {
					r.Configs = mirror.Request(false, c).Resources[0].Configs[:1]
				}
			}
			for _, c := range r.Configs {
				hideSecret(r.ResourceType, c.Name, c.Value)
			}
		}
	}
}

// hideSecret replaces the value of a sensitive config, in place. It also hides the value of an unknown config, which may be a misspelled
// secret or a plugin's.
func hideSecret(kind kmsg.ConfigResourceType, name string, value *string) {
	unknownToKafka := numbers["ResourceType"][int64(kind)] != ""
	plain := kind == kmsg.ConfigResourceTypeBrokerLogger || unknownToKafka
	if metadata.ResourceType(kind) == metadata.ResourceTenant {
		plain = slices.Contains(append(tenant.Keys(), tenant.ActionKey, tenant.SharedTopicKey, tenant.SharedAsKey, tenant.AcceptCollisionsKey), name)
	}
	if def := configdef.Lookup(configdef.Resource(kind), name); value != nil && !plain && (def == nil || def.Sensitive()) {
		*value = Hidden
	}
}
