package mirror

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Scope says what an action is about, and so who may ask for it.
type Scope int

// The scopes.
const (
	Unknown Scope = iota
	// OfLink needs the operator's rights, OfTopic rights on the topic.
	OfLink
	OfTopic
	// OfInstance is only for mirroring instances.
	OfInstance
)

// Scope returns the action's scope.
func (a Action) Scope() Scope {
	switch a {
	case CreateLink, AlterLink, DeleteLink, Rebind, Reverse, Try, Discard:
		return OfLink
	case Pause, Resume, Promote, FailOver, Resync, Accept, Fence, Unfence, RestoreTopic:
		return OfTopic
	case Identify, Follow, RaiseEpochs, StopPartitions, Review, ConfirmCut, Seal, Finish, Recover, Remember, FollowTenant, ConfirmFence,
		FollowDeletion, AdvanceTrial:
		return OfInstance
	default:
		return Unknown
	}
}

// The most objects and values in a client's change. Decoded, an object takes up to a hundred times the bytes of its text.
const maxObjects, maxValues = 100_000, 500_000

// CheckSize refuses one resource of a client's Request that would take too much memory to decode.
func CheckSize(r *kmsg.IncrementalAlterConfigsRequestResource) error {
	objects := 0
	values := 0
	for _, piece := range r.Configs {
		if piece.Value != nil {
			objects += strings.Count(*piece.Value, "{")
			values += strings.Count(*piece.Value, ",")
		}
	}
	if objects > maxObjects || values > maxValues {
		return errcode.InvalidRequest.Errorf("The change has %d objects and %d values, but at most %d and %d are allowed. Name fewer partitions.",
			objects, values, maxObjects, maxValues)
	}
	return nil
}

// ParseChange decodes one resource of a Request and checks its form. LinkName is then set if Link is.
func ParseChange(r *kmsg.IncrementalAlterConfigsRequestResource) (Change, error) {
	var c Change
	var text []byte
	for _, piece := range r.Configs {
		if piece.Name != ChangeKey || piece.Op != kmsg.IncrementalAlterConfigOpSet || piece.Value == nil {
			return c, errcode.InvalidRequest.Errorf("A change of a link or a mirror must set the one config %q.", ChangeKey)
		}
		text = append(text, *piece.Value...)
	}
	if err := json.Unmarshal(text, &c); err != nil {
		return Change{}, errcode.InvalidRequest.Errorf("The change is malformed: %.200s.", err.Error())
	}
	c.Topic = r.ResourceName
	if c.Link != nil && c.Link.Name != "" {
		c.LinkName = c.Link.Name
	}
	switch {
	case c.Action.Scope() == Unknown:
		return Change{}, errcode.InvalidRequest.Errorf("There is no action %.40q on links or mirrors.", c.Action)
	case c.Tenant != "" || c.Action.needsTenant():
		return c, c.checkOfTenant()
	case c.NamesTopic() && c.Topic == "":
		return Change{}, errcode.InvalidRequest.Errorf("The action %s needs the name of a topic.", c.Action)
	case c.Link == nil && (c.Action == CreateLink || c.Action == AlterLink || c.Action == Rebind || c.Action == Identify):
		return Change{}, errcode.InvalidRequest.Errorf("The action %s needs a link.", c.Action)
	case (c.Action == RestoreTopic || c.Action == Recover) && (c.Restore == nil || len(c.Partitions) != 1):
		return Change{}, errcode.InvalidRequest.Errorf("The action %s needs a restore and one partition.", c.Action)
	}
	return c, checkPartitions(c.Partitions)
}

func (a Action) needsTenant() bool {
	return slices.Contains([]Action{FollowTenant, ConfirmFence, Try, Discard, AdvanceTrial}, a)
}

func (c *Change) checkOfTenant() error {
	switch {
	case !c.Action.needsTenant() && !slices.Contains([]Action{Resume, Promote, FailOver, Fence, Unfence, Reverse, Seal}, c.Action):
		return errcode.InvalidRequest.Errorf("The action %s is not for a tenant.", c.Action)
	case !tenant.IsPrefix(string(c.Tenant)) || c.Topic != "":
		return errcode.InvalidRequest.Errorf("The action %s on a tenant needs its prefix, and no topic's name.", c.Action)
	case c.Action == FollowTenant && c.Source == nil:
		return errcode.InvalidRequest.Errorf("The action %s needs the source's tenant.", c.Action)
	}
	for name, part := range c.Topics {
		if !c.Tenant.Owns(name) {
			return errcode.InvalidRequest.Errorf("Topic '%.300s' is not the tenant's.", name)
		}
		if err := checkPartitions(part.Partitions); err != nil {
			return err
		}
	}
	return nil
}

func checkPartitions(partitions []PartitionChange) error {
	seen := make(map[int32]bool, len(partitions))
	for _, p := range partitions {
		switch {
		case p.Number < 0 || seen[p.Number]:
			return errcode.InvalidRequest.Errorf("Partition %d is negative or is listed twice.", p.Number)
		case p.StartOffset < 0 || (p.CutOffset != nil && *p.CutOffset < 0):
			return errcode.InvalidRequest.Errorf("Partition %d has a negative offset.", p.Number)
		}
		seen[p.Number] = true
	}
	return nil
}
