// Package tenantadmin has the request that changes a tenant, and the routes for tenants on a gateway's admin port.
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
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/clients/controllerclient"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/telemetry"
	"chancery.example/chancery.git/services/lib/tenantusage"
)

// The routes. Their parameters are "tenant", "from" and "to".
const (
	Path      = "/tenants"
	UsagePath = Path + "/usage"
	BillPath  = Path + "/bill"
)

const changeTimeout = 30 * time.Second

// Description is a report.Tenant with the admin port's field names.
type Description struct {
	Name               string
	Topics, Partitions int
	Configs            map[string]string
}

// Offer adds the routes. GET lists the tenants; POST applies its query as the changes, and returns the list after them.
func Offer(admin *telemetry.Admin, follower *metadata.Follower, controllers *controllerclient.Client, meter *tenantusage.Meter) {
	list := serve(follower, describe)
	admin.Handle("GET "+Path, telemetry.Observe, list)
	admin.Handle("GET "+UsagePath, telemetry.Observe, serve(follower, meter.Usage))
	admin.Handle("GET "+BillPath, telemetry.Observe, serve(follower, tenantusage.BillFor))
	admin.Handle("POST "+Path+"/{name}/{action}", telemetry.Operate, func(w http.ResponseWriter, r *http.Request) {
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
	if err != nil {
		return nil, err
	}
	return Change(r.PathValue("name"), tenant.Action(r.PathValue("action")), changes)
}

// Change returns the request for an action on a tenant. An empty value removes its key.
func Change(name string, action tenant.Action, changes url.Values) (*kmsg.IncrementalAlterConfigsRequest, error) {
	if changes.Has(tenant.ActionKey) {
		return nil, tenant.CheckKeys(map[string]string{tenant.ActionKey: ""})
	}
	resource := kmsg.IncrementalAlterConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceType(metadata.ResourceTenant), ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: tenant.ActionKey, Value: new(string(action))}},
	}
	for key, values := range changes {
		if len(values) > 1 {
			return nil, fmt.Errorf("%q is given %d times, want once", key, len(values))
		}
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &values[0]})
	}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}, nil
}

func serve[T any](follower *metadata.Follower, source func(metadata.Reader, report.Query) ([]T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		rows, err := source(follower.Image(), report.Query{TenantName: q.Get("tenant"), From: q.Get("from"), To: q.Get("to")})
		if err != nil {
			http.Error(w, errcode.Text(err), http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(rows) // It fails only if the caller has gone.
	}
}

func describe(image metadata.Reader, q report.Query) ([]Description, error) {
	tenants, err := tenantusage.Tenants(image, q)
	all := make([]Description, len(tenants))
	for i, t := range tenants {
		all[i] = Description(t)
	}
	return all, err
}
