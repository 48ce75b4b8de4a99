// Package quotas sets and removes clients' quotas.
//
// It is pure, like package rules, which gives it the requests.
package quotas

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// maxNameBytes limits the name of an entity, because every gateway keeps all quotas in memory.
const maxNameBytes = 32767

// Alter sets and removes quotas; each entity succeeds or fails as a whole. resolved holds the valid names of ip entities.
func Alter(image *metadata.Image, req *kmsg.AlterClientQuotasRequest, resolved map[string]bool, granted *tenantlimit.Grants,
) ([]metarecord.Record, kmsg.Response) {
	resp := &kmsg.AlterClientQuotasResponse{Version: req.Version}
	var changes [][]metarecord.Record
	seen := map[string]int{}
	for _, entry := range req.Entries {
		parts, identity := distinctParts(entry.Entity)
		if i, ok := seen[identity]; ok {
			resp.Entries[i].ErrorCode, resp.Entries[i].ErrorMessage = errcode.Fields(errcode.InvalidRequest.Errorf("The entity appears more than once in the request."))
			changes[i] = nil
			continue
		}
		seen[identity] = len(changes)
		var result kmsg.AlterClientQuotasResponseEntry
		for _, p := range parts {
			result.Entity = append(result.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: p.Type, Name: p.Name})
		}
		var records []metarecord.Record
		entity, err := checkQuotaEntity(parts, resolved)
		if err == nil {
			records, err = quotaRecords(image, entity, entry.Ops)
		}
		if err == nil {
			err = granted.GrantQuotas(entity, records)
		}
		result.ErrorCode, result.ErrorMessage = errcode.Fields(err)
		if err != nil {
			records = nil
		}
		resp.Entries = append(resp.Entries, result)
		changes = append(changes, records)
	}
	records := slices.Concat(changes...)
	if err := batchlimit.Check(records); err != nil {
		return nil, api.ErrorResponse(req, err)
	}
	if req.ValidateOnly {
		records = nil
	}
	return records, resp
}

// distinctParts sorts an entity by type. As in Kafka, the last name of a repeated type counts.
func distinctParts(entity []kmsg.AlterClientQuotasRequestEntryEntity) (parts []metarecord.QuotaEntity, identity string) {
	names := map[string]*string{}
	for _, e := range entity {
		names[e.Type] = e.Name
	}
	var id []byte
	for _, kind := range slices.Sorted(maps.Keys(names)) {
		parts = append(parts, metarecord.QuotaEntity{Type: kind, Name: names[kind]})
		id = fmt.Appendf(id, "%q", kind)
		if names[kind] != nil {
			id = fmt.Appendf(id, "=%q", *names[kind])
		}
	}
	return parts, string(id)
}

func checkQuotaEntity(parts []metarecord.QuotaEntity, resolved map[string]bool) (e metadata.QuotaEntity, err error) {
	for i, p := range parts {
		e, err = metadata.QuotaEntityOf(parts[:i+1])
		switch {
		case err != nil:
			return e, errcode.InvalidRequest.Errorf("Unhandled client quota entity type: %.200s", p.Type)
		case p.Name != nil && *p.Name == "":
			return e, errcode.InvalidRequest.Errorf("Empty %s not supported", p.Type)
		case p.Name != nil && len(*p.Name) > maxNameBytes:
			return e, errcode.InvalidRequest.Errorf("A %s may have at most %d bytes", p.Type, maxNameBytes)
		}
	}
	switch {
	case len(parts) == 0:
		return e, errcode.InvalidRequest.Errorf("Invalid empty client quota entity")
	case e.IP.Set && len(parts) > 1:
		return e, errcode.InvalidRequest.Errorf("Invalid quota entity combination, IP entity should not be combined with User or ClientId")
	}
	if e.IP.Name != "" && !resolved[e.IP.Name] {
		return e, errcode.InvalidRequest.Errorf("%.300s is not a valid IP or resolvable host.", e.IP.Name)
	}
	return e, nil
}

func quotaRecords(image *metadata.Image, entity metadata.QuotaEntity, ops []kmsg.AlterClientQuotasRequestEntryOp) (records []metarecord.Record, err error) {
	current := image.ClientQuota(entity)
	seen := map[string]bool{}
	for _, op := range ops {
		if seen[op.Key] {
			return nil, errcode.InvalidRequest.Errorf("Duplicate quota key %.200s", op.Key)
		}
		seen[op.Key] = true
		if op.Remove {
			op.Value = 0
		} else if err := clientquota.Check(entity, op.Key, op.Value); err != nil {
			return nil, err
		}
		if op.Value != current[op.Key] {
			records = append(records, &metarecord.ClientQuotaRecord{Entity: entity.Parts(), Key: op.Key, Value: op.Value, Remove: op.Remove})
		}
	}
	return records, nil
}
