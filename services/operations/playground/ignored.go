package playground

// Judge says, by key, why a service would not act on some of its properties.
type Judge func(service string, properties map[string]string) map[string]string

// Ignored says, by key, why some of the user's settings have no effect. The processes would say so only in their log files.
// A setting has an effect if one process of a service acts on it, as only the first gateway does on the console's.
func (c Config) Ignored(judge Judge) map[string]string {
	type setting struct{ service, key string }
	unused := map[setting]string{}
	used := map[setting]bool{}
	for _, p := range plan(c, resized{}) {
		reasons := judge(p.service, p.properties)
		for key, value := range p.properties {
			written, isInFile := c.Properties[key]
			_, isOverride := c.Overrides[key]
			switch s := (setting{p.service, key}); {
			case isInFile && !isOverride && written != value:
				unused[s] = "The playground sets it itself. Only --set overrides that."
			case (isInFile || isOverride) && reasons[key] != "":
				unused[s] = reasons[key]
			default:
				used[s] = true
			}
		}
	}
	ignored := map[string]string{}
	for s, reason := range unused {
		if !used[s] {
			ignored[s.key] = reason
		}
	}
	return ignored
}
