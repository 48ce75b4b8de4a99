package handler

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// AlterConfigs (33) replaces all configs of resources; IncrementalAlterConfigs (44) changes some (KIP-339).
//
// Invalid resources are rejected here, log levels go to their node, and everything else goes to the controller. Kafka accepts a
// node's configs only at that node; here any connection will do.

// outcome is what became of one resource.
type outcome struct {
	code errcode.Code
	text string
}

func outcomeOf(err error) outcome { return outcome{code: errcode.Of(err), text: errcode.Text(err)} }

type configResource struct {
	kind metadata.ResourceType
	name string
}

// altered is the part of a config resource that both requests have.
type altered struct {
	configResource
	// keys are the names of the configs; nulls those among them whose value is null where it must not be.
	keys, nulls []string
	// cordons are the log directories that a node is told to cordon.
	cordons []string
	// values are the configs that are set.
	values map[string]string
}

// cordonedLogDirs is the config that names log directories of one node, which only that node knows.
const cordonedLogDirs = "cordoned.log.dirs"

func (a *altered) set(key, value string) {
	if a.values == nil {
		a.values = map[string]string{}
	}
	a.values[key] = value
	if key == cordonedLogDirs {
		a.cordons = append(a.cordons, configdef.SplitList(value)...)
	}
}

// checkAltered returns an error for each invalid resource, by index.
func (h *Handlers) checkAltered(ctx context.Context, r *Request, resources []altered, loggers bool) map[int]outcome {
	out := map[int]outcome{}
	times := map[configResource]int{}
	for _, x := range resources {
		times[x.configResource]++
	}
	for i, x := range resources {
		err := checkResource(h.Image(), x, loggers)
		if times[x.configResource] > 1 {
			err = errcode.InvalidRequest.Errorf("Each resource must appear at most once.")
		} else if err == nil && x.kind == metadata.ResourceBroker && x.name != "" {
			err = h.checkCordons(ctx, r, x)
			if err == nil {
				err = h.checkStores(x)
			}
		}
		if err != nil {
			out[i] = outcomeOf(err)
		}
	}
	return out
}

func checkResource(img metadata.Reader, r altered, loggers bool) error {
	seen := make(map[string]bool, len(r.keys))
	for _, k := range r.keys {
		if seen[k] {
			return errcode.InvalidRequest.Errorf("Error due to duplicate config keys")
		}
		seen[k] = true
	}
	if len(r.nulls) > 0 {
		return errcode.InvalidRequest.Errorf("Null value not supported for : %s", strings.Join(r.nulls, ", "))
	}
	switch r.kind {
	case metadata.ResourceTopic, metadata.ResourceClientMetrics, metadata.ResourceGroup:
		return nil
	case metadata.ResourceBroker:
		if r.name == "" {
			return nil
		}
		_, err := nodeOfResource(img, r.name)
		return err
	case metadata.ResourceBrokerLogger:
		if loggers {
			_, err := nodeOfResource(img, r.name)
			return err
		}
	default: // Kafka has no such resources.
	}
	return errcode.InvalidRequest.Errorf("Unknown resource type %d", int8(r.kind))
}

// nodeOfResource reads the name of a broker resource, which is the id of a node of the cluster.
func nodeOfResource(img metadata.Reader, name string) (int32, error) {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return 0, errcode.InvalidRequest.Errorf("Node id must be an integer, but it is: %s", name)
	}
	if img.Broker(int32(id)) != nil {
		return int32(id), nil
	}
	if slices.ContainsFunc(img.Controllers(), func(c *metadata.Controller) bool { return c.ID == int32(id) }) {
		return 0, errcode.InvalidRequest.Errorf("Unexpected broker id: node %s is a controller; "+
			"use kafka-configs.sh --bootstrap-controller for its configs", name)
	}
	return 0, errcode.InvalidRequest.Errorf("Unexpected broker id: there is no broker %s in this cluster", name)
}

func (h *Handlers) alterConfigs(ctx context.Context, r *Request, q *kmsg.AlterConfigsRequest) (kmsg.Response, error) {
	resources := make([]altered, len(q.Resources))
	for i, x := range q.Resources {
		resources[i].configResource = configResource{metadata.ResourceType(x.ResourceType), x.ResourceName}
		for _, c := range x.Configs {
			resources[i].keys = append(resources[i].keys, c.Name)
			if c.Value == nil {
				resources[i].nulls = append(resources[i].nulls, c.Name)
			} else {
				resources[i].set(c.Name, *c.Value)
			}
		}
	}
	outcomes := h.checkAltered(ctx, r, resources, false)
	rest := &kmsg.AlterConfigsRequest{Version: q.Version, ValidateOnly: q.ValidateOnly}
	for i, x := range q.Resources {
		if _, done := outcomes[i]; !done {
			rest.Resources = append(rest.Resources, x)
		}
	}
	resp := &kmsg.AlterConfigsResponse{Version: q.Version}
	missing := h.alterAtController(ctx, r, rest, len(rest.Resources), resp)
	return &kmsg.AlterConfigsResponse{Resources: alterResults(resources, outcomes, resp.Resources, missing)}, nil
}

// ownChanges check a client's rights to change our own resources, and forward the change. An error is for the client.
var ownChanges = map[metadata.ResourceType]func(*Handlers, context.Context, *Request,
	*kmsg.IncrementalAlterConfigsRequest) (kmsg.Response, error){
	metadata.ResourceTenant:   (*Handlers).changeTenant,
	metadata.ResourcePolicy:   (*Handlers).changeTenant,
	metadata.ResourceMirror:   (*Handlers).changeMirrors,
	metadata.ResourceBalancer: (*Handlers).changeBalancer,
	metadata.ResourceRecovery: (*Handlers).changeRecovery,
}

func (h *Handlers) incrementalAlterConfigs(ctx context.Context, r *Request, q *kmsg.IncrementalAlterConfigsRequest) (kmsg.Response, error) {
	if change := ownChanges[metadata.OwnChange(q)]; change != nil {
		resp, err := change(h, ctx, r, q)
		if err != nil {
			resp = api.ErrorResponse(q, err)
		}
		return resp, nil
	}
	resources := make([]altered, len(q.Resources))
	for i, x := range q.Resources {
		resources[i].configResource = configResource{metadata.ResourceType(x.ResourceType), x.ResourceName}
		for _, c := range x.Configs {
			resources[i].keys = append(resources[i].keys, c.Name)
			switch {
			case c.Value == nil && c.Op != kmsg.IncrementalAlterConfigOpDelete:
				resources[i].nulls = append(resources[i].nulls, c.Name)
			case c.Op == kmsg.IncrementalAlterConfigOpSet, c.Op == kmsg.IncrementalAlterConfigOpAppend:
				resources[i].set(c.Name, *c.Value)
			}
		}
	}
	outcomes := h.checkAltered(ctx, r, resources, true)
	rest := &kmsg.IncrementalAlterConfigsRequest{Version: q.Version, ValidateOnly: q.ValidateOnly}
	for i, x := range q.Resources {
		switch _, done := outcomes[i]; {
		case done:
		case resources[i].kind == metadata.ResourceBrokerLogger:
			outcomes[i] = h.alterLoggers(ctx, r, q, x)
		default:
			rest.Resources = append(rest.Resources, x)
		}
	}
	resp := &kmsg.IncrementalAlterConfigsResponse{Version: q.Version}
	missing := h.alterAtController(ctx, r, rest, len(rest.Resources), resp)
	return &kmsg.IncrementalAlterConfigsResponse{Resources: alterResults(resources, outcomes, resp.Resources, missing)}, nil
}

// checkCordons refuses to cordon what a node does not have. A node that does not answer is not waited for: it will say in its own
// log what it does not know.
func (h *Handlers) checkCordons(ctx context.Context, r *Request, x altered) error {
	id, err := nodeOfResource(h.Image(), x.name)
	if err != nil || len(x.cordons) == 0 {
		return err
	}
	q := &kmsg.DescribeLogDirsRequest{Version: 4, Topics: []kmsg.DescribeLogDirsRequestTopic{}} // of no partition
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	answered := h.askNode(ctx, r, id, q, resp) == nil
	for _, dir := range x.cordons {
		known := func(d kmsg.DescribeLogDirsResponseDir) bool { return filepath.Clean(d.Dir) == filepath.Clean(dir) }
		if answered && dir != "*" && !slices.ContainsFunc(resp.Dirs, known) {
			return errcode.InvalidRequest.Errorf("Invalid value %s for configuration %s: node %d has no log directory %s; "+
				"expected some of its log.dirs, or *", strings.Join(x.cordons, ","), cordonedLogDirs, id, dir)
		}
	}
	return nil
}

// alterAtController forwards either kind of request and fills resp. It returns the outcome of the resources that resp lacks.
func (h *Handlers) alterAtController(ctx context.Context, r *Request, q kmsg.Request, resources int, resp kmsg.Response) outcome {
	if resources > 0 {
		body, err := h.forward(ctx, r, q, q.AppendTo(nil))
		if err != nil {
			return outcome{forwardCode(err), errcode.Text(err)}
		}
		if err := resp.ReadFrom(body); err != nil {
			h.Logger.Error("cannot decode the controller's response", "api", h.byKey[r.Key].Name, "error", err)
		}
	}
	return outcomeOf(errcode.UnknownServerError.Err())
}

// alterResults merges the outcomes that were decided here with the controller's answers, in the order of the request.
func alterResults[R kmsg.AlterConfigsResponseResource | kmsg.IncrementalAlterConfigsResponseResource](
	resources []altered, outcomes map[int]outcome, answers []R, missing outcome,
) (results []R) {
	answered := make(map[configResource]outcome, len(answers))
	for _, answer := range answers {
		a := kmsg.AlterConfigsResponseResource(answer)
		answered[configResource{metadata.ResourceType(a.ResourceType), a.ResourceName}] = outcomeIn(a)
	}
	for i, x := range resources {
		o, known := outcomes[i]
		if !known {
			o, known = answered[x.configResource]
			if !known {
				o = missing
			}
		}
		out := kmsg.AlterConfigsResponseResource{ResourceType: kmsg.ConfigResourceType(x.kind), ResourceName: x.name}
		if o.code != errcode.None {
			out.ErrorCode = int16(o.code)
			out.ErrorMessage = &o.text
		}
		results = append(results, R(out))
	}
	return results
}

func outcomeIn(a kmsg.AlterConfigsResponseResource) outcome {
	return outcome{errcode.Code(a.ErrorCode), *cmp.Or(a.ErrorMessage, new(""))}
}

// alterLoggers has a node change its log levels.
func (h *Handlers) alterLoggers(ctx context.Context, r *Request, q *kmsg.IncrementalAlterConfigsRequest, x kmsg.IncrementalAlterConfigsRequestResource) outcome {
	id, err := nodeOfResource(h.Image(), x.ResourceName)
	if err != nil {
		return outcomeOf(err)
	}
	one := kmsg.IncrementalAlterConfigsRequest{Version: q.Version, ValidateOnly: q.ValidateOnly}
	one.Resources = []kmsg.IncrementalAlterConfigsRequestResource{x}
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	if err := h.askNode(ctx, r, id, &one, resp); err != nil || len(resp.Resources) != 1 {
		return outcomeOf(cmp.Or(err, errcode.UnknownServerError.Err()))
	}
	return outcomeIn(kmsg.AlterConfigsResponseResource(resp.Resources[0]))
}
