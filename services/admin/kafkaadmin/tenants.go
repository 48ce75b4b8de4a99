package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// ChangeTenant sends a request from tenant.Request, and returns the tenants after the change. It needs Chancery.
func (a *Admin) ChangeTenant(ctx context.Context, change *kmsg.IncrementalAlterConfigsRequest) ([]report.Tenant, error) {
	defer a.ForgetTenants()
	return changeAndReport(ctx, a, change, report.Tenants, report.TenantQuery{})
}

// ChangePolicy sends a topicpolicy.Request, and returns the rules that apply to the tenant after the change. It needs Chancery.
func (a *Admin) ChangePolicy(ctx context.Context, tenant, subject, rule string) ([]report.TopicRule, error) {
	return changeAndReport(ctx, a, topicpolicy.Request(tenant, subject, rule), report.TopicRules, report.TenantQuery{TenantName: tenant})
}

// PlainTenantValue turns a size or a time with a unit into the number that is stored, which every release can read.
func PlainTenantValue(key, value string) (string, error) {
	retentions := []string{tenant.RetentionMsKey, tenant.RetentionBytesKey, tenant.LocalRetentionMsKey, tenant.LocalRetentionBytesKey}
	if value != "" && slices.Contains(retentions, key) {
		return units.Plain(key, value)
	}
	l, isLimit := tenant.LimitOf(key)
	if !isLimit {
		return value, nil
	}
	number := value
	if l.Definition().Unit.IsRate() {
		number = strings.TrimSuffix(value, "/s")
	}
	if n, ok := units.Count(number); ok {
		return strconv.FormatInt(n, 10), nil
	}
	if strings.EqualFold(value, tenant.Unlimited) {
		return tenant.Unlimited, nil
	}
	if !l.Definition().Unit.IsSize() || value == "" {
		return value, nil
	}
	n, err := ParseRate(value)
	if err != nil || strings.HasSuffix(value, "/s") && !l.Definition().Unit.IsRate() {
		return "", fmt.Errorf("%s=%s: expected a size such as 1048576, 50MB or 1.5GiB, %s, or no value for the default", key, value, tenant.Unlimited)
	}
	return strconv.FormatInt(n, 10), nil
}

// PlainRule takes the units out of a rule's bounds, and checks it.
func PlainRule(rule topicpolicy.Rule) (_ topicpolicy.Rule, err error) {
	for _, bound := range []*string{&rule.Min, &rule.Max} {
		if *bound != units.Forever && err == nil {
			*bound, err = units.Plain(rule.Subject, *bound)
		}
	}
	if err == nil {
		_, err = topicpolicy.Compile(rule)
	}
	return rule, err
}

// changeAndReport sends one of Chancery's own changes, which travel as an IncrementalAlterConfigs request with a resource type that
// Kafka does not have. It then asks the same gateway for a report, and returns the rows, which show the change.
func changeAndReport[Q report.Querier, T any](ctx context.Context, a *Admin, change *kmsg.IncrementalAlterConfigsRequest, kind report.Kind[Q, T], q Q) ([]T, error) {
	// A cluster that has no such report would only complain of a resource type.
	if _, err := kind.Get(ctx, a.client, report.WithLimit(*new(Q), 1)); err != nil {
		return nil, err
	}
	gateway, err := a.oneGateway(ctx) // Another one might not show the change yet.
	if err != nil {
		return nil, err
	}
	resp, err := change.RequestWith(ctx, gateway)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		if code := errcode.Code(r.ErrorCode); code != errcode.None {
			refusal := errors.New(*cmp.Or(r.ErrorMessage, new(code.Message())))
			if cause := kerr.ErrorForCode(r.ErrorCode); Unanswered(cause) {
				// %.0w wraps the cause without printing it, so that callers can tell that the outcome is unknown.
				return nil, fmt.Errorf("%w%.0w", refusal, cause)
			}
			return nil, refusal
		}
	}
	result, err := kind.Get(ctx, gateway, q)
	return result.Rows, err
}

// oneGateway returns a connection over which requests go as they are. It leads to a bootstrap server, since some changes are
// accepted only from a gateway's own host, and an advertised address may lead elsewhere.
func (a *Admin) oneGateway(ctx context.Context) (_ kmsg.Requestor, err error) {
	// Brokers refuse the request without these, and the client fills them in only if it chooses the broker itself.
	software := a.client.OptValues(kgo.SoftwareNameAndVersion)
	greeting := kmsg.NewPtrApiVersionsRequest()
	greeting.ClientSoftwareName = fmt.Sprint(software[0])
	greeting.ClientSoftwareVersion = fmt.Sprint(software[1])
	for _, seed := range a.client.SeedBrokers() {
		_, err = seed.Request(ctx, greeting)
		if err == nil {
			return seed, nil
		}
	}
	return nil, err
}
