package mirrors

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file has the trial of a tenant's copy; see mirror.TrialStage. The operator only asks for its beginning and its end. The steps that can
// fail for a while, such as a cut in a partition without a leader, are asked for by the link's instance, which repeats them.

func errTrialFirst(name string) error {
	return errcode.PolicyViolation.Errorf("Tenant %s is in a trial. End that first with 'chancery mirrors discard --tenant %[1]s'.", name)
}

func errTried(topic string) error {
	return errcode.PolicyViolation.Errorf("Topic '%s' is a copy that is being tried, and stays as it is until 'chancery mirrors discard'.", topic)
}

// CheckNotTried refuses a change of the configs of a copy that is being tried, which would outlast the trial. Reassignments may be throttled.
func CheckNotTried(image *metadata.Image, t *metadata.Topic, before, after map[string]string) error {
	if !image.Mirrors().Topic(t.ID).IsTried() {
		return nil
	}
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after)) {
		if before[key] != after[key] && !strings.HasSuffix(key, ".replication.throttled.replicas") {
			return errTried(t.Name)
		}
	}
	return nil
}

func (e *tenantEdit) beginTrial(c *mirror.Change) error {
	switch {
	case e.state.IsAt(mirror.TrialBeginning), e.state.IsAt(mirror.TrialOpen):
		return nil
	case e.state.Trial != "":
		return errcode.PolicyViolation.Errorf("The last trial of tenant %s is still ending. Try again in a moment.", e.name)
	case !e.state.Is(mirror.Mirroring):
		return e.refuse(c.Action, "a tenant that is mirroring")
	}
	if err := cmp.Or(clustersettings.Require(e.m.Image, clustersettings.Trials), e.checkTriable()); err != nil {
		return err
	}
	e.state.Trial = mirror.TrialBeginning
	e.state.TrialMs = e.m.Now.UnixMilli()
	if c.BehindMs != nil {
		e.state.CopiedMs = e.state.TrialMs - *c.BehindMs
	}
	return nil
}

// checkTriable refuses a trial that could do harm. Its end deletes the topics without a state, so there must be none before. And no tenant
// that this cluster serves may read its records.
func (e *tenantEdit) checkTriable() error {
	for t := range e.m.Image.TopicsOf(e.prefix) {
		if e.m.Image.Mirrors().Topic(t.ID) == nil {
			return errcode.PolicyViolation.Errorf("Tenant %s has a topic here that is no copy. Delete it first.", e.name)
		}
	}
	for _, reader := range e.m.Image.Tenants().All() {
		isServedElsewhere := e.m.Image.Mirrors().Tenant(reader.Prefix).Is(mirror.Mirroring, mirror.Fenced)
		if !isServedElsewhere && slices.Contains(e.m.ownersOf(reader.Prefix), e.prefix) {
			return errcode.PolicyViolation.Errorf("Tenant %s, which this cluster serves, would read what a trial of %s writes to a shared topic.", reader.Name, e.name)
		}
	}
	return nil
}

// ownersOf returns the tenants that share topics with a reader.
func (m *Rules) ownersOf(reader tenant.Prefix) (owners []tenant.Prefix) {
	for _, shared := range m.Image.SharedWith(reader).All() {
		owners = append(owners, tenant.PrefixOf(m.Image.Topic(shared.ID).Name))
	}
	return owners
}

// checkReadsNoTrial refuses to take over a tenant that would read the records of another's trial, unless the request is about that one too.
func (e *tenantEdit) checkReadsNoTrial(q *request) error {
	for _, owner := range e.m.ownersOf(e.prefix) {
		state := e.m.Image.Mirrors().Tenant(owner)
		if e.state.IsCopied() && state.IsAt(mirror.TrialOpen) && q.tenants[owner] == 0 {
			return errcode.PolicyViolation.Errorf("Tenant %s reads a topic of %s, which is in a trial. End that first with "+
				"'chancery mirrors discard --tenant %[2]s'.", e.name, e.m.Image.Tenants().Get(owner).Name)
		}
	}
	return nil
}

func (e *tenantEdit) discardTrial() error {
	if !e.state.IsCopied() {
		return errcode.PolicyViolation.Errorf("Tenant %s is %s, and in no trial. What it has written after a failover is dropped by "+
			"'chancery mirrors reverse'.", e.name, cmp.Or(e.state.State, "not copied"))
	}
	e.endTrial()
	return nil
}

// endTrial begins the end of a trial, and reports whether there is something to wait for. A trial that was not opened has left nothing.
func (e *tenantEdit) endTrial() (isEnding bool) {
	if e.state.IsAt(mirror.TrialBeginning) {
		e.forgetTrial()
	}
	if e.state.IsAt(mirror.TrialOpen) {
		e.state.Trial = mirror.TrialEnding
	}
	return e.state.Trial != ""
}

func (e *tenantEdit) forgetTrial() {
	e.state.Trial = ""
	e.state.TrialMs = 0
	e.state.CopiedMs = 0
	e.records = append(e.records, metadata.RemoveTrialOffsets(e.m.Image, e.prefix)...)
}

// advanceTrial decides on mirror.AdvanceTrial. A change that names another stage or trial than the current one is late, and changes nothing.
func (e *tenantEdit) advanceTrial(q *request, c *mirror.Change) error {
	if e.state.Trial != c.Trial || e.state.TrialMs != c.TrialMs {
		return nil
	}
	switch c.Trial {
	case mirror.TrialBeginning:
		return e.openTrial(c.Offsets)
	case mirror.TrialEnding:
		e.state.Trial = mirror.TrialRestoring
		return e.eachTopic(func(topic *topicEdit) error { return topic.dropTrial(q) })
	case mirror.TrialRestoring:
		return e.finishTrial(q)
	default:
		return nil
	}
}

func (e *tenantEdit) openTrial(offsets []mirror.GroupOffset) error {
	if err := cmp.Or(e.checkNoCuts(), e.checkTriable()); err != nil {
		return err
	}
	e.state.Trial = mirror.TrialOpen
	e.records = metadata.StoreTrialOffsets(e.m.Image, e.prefix, offsets)
	return e.eachTopic(func(topic *topicEdit) error {
		if !e.isOwn(topic) || topic.state.IsDeletedCopy() {
			return nil
		}
		topic.state.Trial = true
		return topic.seal(&mirror.Change{Action: mirror.FailOver})
	})
}

func (e *tenantEdit) checkNoCuts() error {
	for t := range e.m.Image.TopicsOf(e.prefix) {
		if state := e.m.Image.Mirrors().Topic(t.ID); state.HasPendingCut() && !state.IsDeletedCopy() {
			return errcode.PolicyViolation.Errorf("Tenant %s has topics that have yet to drop records.", e.name)
		}
	}
	return nil
}

// dropTrial deletes a topic that the trial has created, and makes one that it has opened a mirror again. Nothing below the end of the mirror
// has changed, so the cut needs no comparison with the source, and leaves no partition Unproven that was not.
func (e *topicEdit) dropTrial(q *request) error {
	switch {
	case e.state.State == "":
		e.delete(q, "a trial has created it, and is discarded")
		return nil
	case !e.state.Trial:
		return nil
	case e.is(mirror.Sealed):
		return errcode.PolicyViolation.Errorf("Topic '%s' has yet to find the end of its mirror.", e.topic.Name)
	}
	for number := range int32(len(e.topic.Partitions)) {
		state := e.state.Partitions[number]
		if state.End == nil {
			return errcode.PolicyViolation.Errorf("It is not known where the trial has begun in partition %d of topic '%s'.", number, e.topic.Name)
		}
		if err := e.cut(mirror.PartitionChange{Number: number}); err != nil {
			return err
		}
		e.state.Partitions[number] = mirror.Partition{
			CutOffset: new(max(state.End.Offset, 0)), StartOffset: state.StartOffset, Stop: state.Stop, Unproven: state.Unproven,
			Differs: state.Differs,
		}
	}
	e.enter(mirror.Mirroring)
	e.state.Failover = false
	return nil
}

func (e *tenantEdit) finishTrial(q *request) error {
	if err := e.checkNoCuts(); err != nil {
		return err
	}
	e.forgetTrial()
	if e.state.Failover {
		return e.seal(q, &mirror.Change{Action: mirror.FailOver})
	}
	return e.eachTopic(func(topic *topicEdit) error {
		topic.state.Trial = false
		return nil
	})
}
