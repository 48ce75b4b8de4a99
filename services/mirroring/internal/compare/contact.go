package compare

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

// contact is what the topics of one report share of their source.
type contact struct {
	link     *mirror.Link
	metadata *kmsg.MetadataResponse
	brokers  map[int32]*source.Broker
}

// connect finds topics at the source of their one link, or gives each the reason why not. They can be read until release is called.
func (r *reports) connect(ctx context.Context, topics ...*topic) (release func()) {
	link, err := linkOf(topics)
	if err != nil {
		return failAll(topics, err)
	}
	session, err := r.sessions.Take(configdef.MirroringCredentialsDir.Of(r.cluster.Node), link)
	if err != nil {
		return failAll(topics, err)
	}
	c := &contact{link: link}
	for _, t := range topics {
		t.contact = c
	}
	c.metadata, c.brokers, err = session.Describe(ctx, lists.Map(topics, (*topic).sourceName)...)
	if err != nil {
		session.Close()
		return failAll(topics, fmt.Errorf("the source does not answer: %w", err))
	}
	byName := map[string]*kmsg.MetadataResponseTopic{}
	for i, there := range c.metadata.Topics {
		if there.Topic != nil {
			byName[*there.Topic] = &c.metadata.Topics[i]
		}
	}
	for _, t := range topics {
		t.there = byName[t.sourceName()]
		t.err = unreadableTopic(t.there)
	}
	return func() { r.sessions.Keep(session) }
}

func failAll(topics []*topic, err error) (release func()) {
	for _, t := range topics {
		t.err = err
	}
	return func() {}
}

func linkOf(topics []*topic) (*mirror.Link, error) {
	first := topics[0]
	name := first.state.Link
	if first.query.Link != "" {
		name = first.query.Link
	}
	link := first.image.Mirrors().Link(name)
	if link == nil {
		return nil, errors.New("the topic has no link to compare it over")
	}
	for _, t := range topics {
		if !link.Prefix.Owns(t.here.Name) {
			return nil, fmt.Errorf("the link %s leads into another tenant", name)
		}
	}
	return link, nil
}

func unreadableTopic(there *kmsg.MetadataResponseTopic) error {
	switch {
	case there == nil:
		return errors.New("the source has left the topic out of its answer")
	case errcode.Code(there.ErrorCode) == errcode.UnknownTopicOrPartition:
		return errors.New("the source has no such topic, so this may be the last copy: fail over to keep it, or delete it")
	}
	return source.Refusal(there.ErrorCode)
}

// firstMetadataOfChancery is a version that every release has. Brokers without it may not know the request that carries reports.
const firstMetadataOfChancery = 12

// readSourceStates tells topics what a source that is Chancery remembers of their time as mirrors.
func (c *contact) readSourceStates(ctx context.Context, topics []*topic) {
	var result report.Result[report.Mirror]
	var err error
	for _, broker := range c.brokers {
		result, err = report.Mirrors.Get(ctx, broker, report.MirrorsQuery{Topics: lists.Map(topics, (*topic).sourceName)})
		if err == nil || errors.Is(err, report.ErrUnsupported) || c.metadata.Version < firstMetadataOfChancery {
			err = nil
			break
		}
	}
	pasts := lists.Index(result.Rows, func(m report.Mirror) (string, report.Mirror) { return m.Name, m })
	for _, t := range topics {
		t.sourceState = pasts[t.sourceName()]
		t.err = err
	}
}

// readDeletions finds out which of the tenants' topics that the source lacks it has deleted. Without an answer, none counts as deleted.
func readDeletions(ctx context.Context, topics []*topic) {
	lacking := lists.Filter(topics, func(t *topic) bool {
		return !t.state.IsMirror() && (t.isAbsent() || t.isReplaced()) && t.link.TenantOf(t.here.Name) != ""
	})
	if len(lacking) == 0 {
		return
	}
	// The source has known the topic by its id here, unless this one is a copy of the source's under another id.
	ids := map[tenant.Prefix][]string{}
	for _, t := range lacking {
		p := tenant.PrefixOf(t.here.Name)
		ids[p] = append(ids[p], t.here.ID.String(), t.state.SourceID)
	}
	c := lacking[0].contact
	deleted, _ := source.DeletedTopics(ctx, c.brokers[c.metadata.Brokers[0].NodeID], c.link, ids)
	for _, t := range lacking {
		t.isDeleted = deleted[t.here.ID.String()] || deleted[t.state.SourceID]
	}
}
