package metadata

import "chancery.example/chancery.git/services/kafka/configdef"

// DefaultMarks returns the marks of a resource. Only topics have any.
func DefaultMarks(image Reader, kind ResourceType, name string) configdef.DefaultMarks {
	if t := image.TopicByName(name); kind == ResourceTopic && t != nil {
		return image.Config(ResourceDefaultMarks, t.ID.String())
	}
	return nil
}

// Layers returns the configs of a resource as clients and policies see them.
func Layers(image Reader, node *configdef.Node, kind ResourceType, name string) configdef.Layers {
	return DefaultMarks(image, kind, name).Split(node.Layers(image.Config(kind, name)))
}
