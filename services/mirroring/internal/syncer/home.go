package syncer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/local"
)

// home is this cluster as one link sees it. Its methods take and return the source's names.
type home struct {
	*local.Cluster
	prefix tenant.Prefix
	// dry is set for the check of a link. Its changes are only validated.
	dry bool
}

// clusterID is the id that a link in the other direction has recorded for its source. Each tenant is a cluster of its own to it.
func (h home) clusterID() string {
	image := h.Metadata.Image()
	if own := image.Tenants().Get(h.prefix); own != nil {
		return own.ClusterID
	}
	return image.ClusterID()
}

// change asks the controller for changes. It returns the refusal of each, or nil, and an error if an outcome is unknown.
func (h home) change(ctx context.Context, changes []mirror.Change) (refusals []error, err error) {
	for some := range slices.Chunk(changes, itemsPerRequest) {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		more, err := h.Change(ctx, some...)
		cancel()
		if err != nil {
			return nil, fmt.Errorf("asking the controller for %s: %w", some[0].Action, err)
		}
		refusals = append(refusals, more...)
	}
	return refusals, nil
}

// follow asks for the creation or update of mirrors. In a dry run it also returns what the new ones would be like.
func (h home) follow(ctx context.Context, link *mirror.Link, changes []mirror.Change) (map[string]mirror.Outcome, []error, error) {
	outcomes := map[string]mirror.Outcome{}
	if !h.dry || len(changes) == 0 {
		refusals, err := h.change(ctx, changes)
		return outcomes, refusals, err
	}
	tryWith(link, changes)
	size := itemsPerRequest
	if h.prefix != "" {
		size = len(changes) // Only one request adds them up against a tenant's limits.
	}
	var refusals []error
	for some := range slices.Chunk(changes, size) {
		resp, err := askController[*kmsg.IncrementalAlterConfigsResponse](ctx, h, mirror.Request(true, some...))
		if err != nil {
			return nil, nil, err
		}
		for _, r := range resp.Resources {
			var o mirror.Outcome
			if errcode.Code(r.ErrorCode) == errcode.ResourceNotFound {
				return nil, nil, errOlderController
			}
			if r.ErrorCode == 0 && r.ErrorMessage != nil && json.Unmarshal([]byte(*r.ErrorMessage), &o) == nil {
				outcomes[h.prefix.Cut(r.ResourceName)] = o
			}
			refusals = append(refusals, refusal(r.ErrorCode, r.ErrorMessage))
		}
	}
	return outcomes, refusals, nil
}

// tryWith attaches the link to the changes of a dry run, since the controller has not stored it. The link's selections can be long, and the
// controller needs to know only whether it copies tenants, so the rest is left out.
func tryWith(link *mirror.Link, changes []mirror.Change) {
	brief := *link
	brief.Tenants = mirror.Selection{Include: link.Tenants.Include[:min(len(link.Tenants.Include), 1)]}
	brief.Topics = mirror.Selection{}
	brief.Groups = mirror.Selection{}
	brief.ACLs = mirror.Selection{}
	brief.Quotas = mirror.Selection{}
	for i := range changes {
		changes[i].Link = &brief
	}
}

// followTenants asks for the creation or update of tenants. It returns the outcome or the refusal of each.
func (h home) followTenants(ctx context.Context, link *mirror.Link, rows []mirror.SourceTenant) ([]mirror.TenantOutcome, []error, error) {
	changes := make([]mirror.Change, len(rows))
	for i := range rows {
		changes[i] = mirror.Change{Action: mirror.FollowTenant, LinkName: link.Name, Tenant: rows[i].Prefix, Source: &rows[i]}
	}
	if h.dry {
		tryWith(link, changes)
	}
	req := mirror.Request(h.dry, changes...)
	resp, err := askController[*kmsg.IncrementalAlterConfigsResponse](ctx, h, req)
	if err != nil {
		return nil, nil, err
	}
	refusals, err := mirror.Refusals(req, resp)
	outcomes := make([]mirror.TenantOutcome, len(refusals))
	for i, refused := range refusals {
		if message := resp.Resources[i].ErrorMessage; refused == nil && message != nil && err == nil {
			err = json.Unmarshal([]byte(*message), &outcomes[i])
		}
	}
	return outcomes, refusals, err
}

var errOlderController = errors.New("the controller cannot check a link until it is upgraded")

// changeAll is change for a caller to which a refusal is a failure.
func (h home) changeAll(ctx context.Context, changes ...mirror.Change) error {
	refusals, err := h.change(ctx, changes)
	for i, refused := range refusals {
		if refused != nil {
			return fmt.Errorf("the controller refuses %s for %s: %w", changes[i].Action, cmp.Or(changes[i].Topic, string(changes[i].Tenant), changes[i].LinkName), refused)
		}
	}
	return err
}

// remember changes the list of what a link has made. An empty value removes its key.
func (h home) remember(ctx context.Context, link *mirror.Link, entries map[string]string) error {
	if h.dry {
		return nil
	}
	for keys := range slices.Chunk(sortedKeys(entries), itemsPerRequest) {
		c := mirror.Change{Action: mirror.Remember, LinkName: link.Name, Configs: map[string]string{}}
		for _, key := range keys {
			c.Configs[key] = entries[key]
		}
		if err := h.changeAll(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// askController sends a request, which has its version set.
func askController[R kmsg.Response](ctx context.Context, h home, req kmsg.Request) (resp R, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	answer, err := h.AskController(ctx, req)
	if err != nil {
		return resp, fmt.Errorf("asking the controller for %s: %w", kmsg.NameForKey(req.Key()), err)
	}
	resp, _ = answer.(R)
	return resp, nil
}
