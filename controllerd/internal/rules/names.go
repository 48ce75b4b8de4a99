package rules

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// unified returns what names have in common that collide in metrics, and whether a name can collide at all.
func unified(name string) (string, bool) {
	return strings.ReplaceAll(name, ".", "_"), strings.ContainsAny(name, "._")
}

// topicNames are the topics by their names with dots as underscores. Only names with either are in it.
type topicNames map[string][]string

func (all topicNames) add(name string) {
	if key, collides := unified(name); collides {
		all[key] = append(all[key], name)
	}
}

func (all topicNames) remove(name string) {
	key, _ := unified(name)
	rest := slices.DeleteFunc(slices.Clone(all[key]), func(n string) bool { return n == name })
	if len(rest) == 0 {
		delete(all, key)
	} else {
		all[key] = rest
	}
}

// checkNew validates the name of a new topic.
func (all topicNames) checkNew(image *metadata.Image, name string) error {
	if err := kafka.CheckTopicName(name); err != nil {
		return err
	}
	if metadata.ReadableTopic(image, name) != nil {
		return errcode.TopicAlreadyExists.Errorf("Topic '%s' already exists.", name)
	}
	if key, collides := unified(name); collides && len(all[key]) > 0 {
		return errcode.InvalidTopicException.Errorf("Topic '%s' collides with existing topic: %s", name, all[key][0])
	}
	return nil
}
