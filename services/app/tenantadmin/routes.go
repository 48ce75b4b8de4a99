// Package tenantadmin is both ends of managing tenants: the routes on a gateway's admin port, and the commands that call them.
//
// It must never decide whether a change is valid: the active controller does.
package tenantadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/clients/controllerclient"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/telemetry"
)

const (
	path          = "/tenants"
	changeTimeout = 30 * time.Second
)

// Description is a tenant with its size.
type Description struct {
	Name               string
	Topics, Partitions int
	Configs            map[string]string
}

// Offer adds the routes. GET lists the tenants; POST applies its query as the changes, and returns the list after them.
func Offer(admin *telemetry.Admin, follower *metadata.Follower, controllers *controllerclient.Client) {
	list := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(describe(follower.Image())) // It fails only if the caller has gone.
	}
	admin.Handle("GET "+path, telemetry.Observe, list)
	admin.Handle("POST "+path+"/{name}/{action}", telemetry.Operate, func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), changeTimeout)
		defer cancel()
		q, err := request(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		var resp kmsg.IncrementalAlterConfigsResponse
		reply, err := controllers.Handle(ctx, &commonv1.Envelope{ApiKey: int32(q.Key()), Body: q.AppendTo(nil), Trusted: true})
		if err == nil {
			err = cmp.Or(resp.ReadFrom(reply.GetBody()), follower.Await(ctx, reply.GetMetadataOffset()))
		}
		if err != nil || len(resp.Resources) != 1 {
			http.Error(w, fmt.Sprintf("the controller has not confirmed the change: %v", err), http.StatusServiceUnavailable)
			return
		}
		switch result := resp.Resources[0]; errcode.Code(result.ErrorCode) {
		case errcode.None:
			list(w, r)
		case errcode.InvalidRequest:
			http.Error(w, "the active controller does not know this action on tenants; upgrade the controllers first", http.StatusBadRequest)
		default:
			http.Error(w, *cmp.Or(result.ErrorMessage, new("refused")), http.StatusBadRequest)
		}
	})
}

func request(r *http.Request) (kmsg.Request, error) {
	changes, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil || changes.Has(tenant.ActionKey) {
		return nil, cmp.Or(err, tenant.CheckKeys(map[string]string{tenant.ActionKey: ""}))
	}
	changes.Set(tenant.ActionKey, r.PathValue("action"))
	resource := kmsg.IncrementalAlterConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceType(metadata.ResourceTenant), ResourceName: r.PathValue("name"),
	}
	for key, values := range changes {
		if len(values) > 1 {
			return nil, fmt.Errorf("%q is given %d times, want once", key, len(values))
		}
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &values[0]})
	}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}, nil
}

func describe(image metadata.Reader) []*Description {
	all, byPrefix := []*Description{}, map[tenant.Prefix]*Description{}
	for _, t := range image.Tenants().All() {
		byPrefix[t.Prefix] = &Description{Name: t.Name, Configs: image.Config(metadata.ResourceTenant, t.Name)}
		all = append(all, byPrefix[t.Prefix])
	}
	for t := range image.Topics() {
		if d := byPrefix[tenant.PrefixOf(t.Name)]; d != nil {
			d.Topics++
			d.Partitions += len(t.Partitions)
		}
	}
	return all
}
