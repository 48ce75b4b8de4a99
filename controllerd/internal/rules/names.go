package rules

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// unified returns what names have in common that collide in metrics, and whether a name can collide at all.
func unified(name string) (string, bool) {
	return strings.ReplaceAll(name, ".", "_"), strings.ContainsAny(name, "._")
}

// noteName records a topic's name for collision checks.
func (m *Manager) noteName(name string) {
	if key, collides := unified(name); collides {
		m.similar[key] = append(m.similar[key], name)
	}
}

func (m *Manager) forgetName(name string) {
	key, _ := unified(name)
	rest := slices.DeleteFunc(slices.Clone(m.similar[key]), func(n string) bool { return n == name })
	if len(rest) == 0 {
		delete(m.similar, key)
	} else {
		m.similar[key] = rest
	}
}

// checkNewTopicName validates the name of a new topic.
func (m *Manager) checkNewTopicName(name string) error {
	if err := kafka.CheckTopicName(name); err != nil {
		return err
	}
	if m.image.TopicByName(name) != nil {
		return errcode.TopicAlreadyExists.Errorf("Topic '%s' already exists.", name)
	}
	if key, collides := unified(name); collides && len(m.similar[key]) > 0 {
		return errcode.InvalidTopicException.Errorf("Topic '%s' collides with existing topic: %s", name, m.similar[key][0])
	}
	return nil
}
