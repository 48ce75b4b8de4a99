package playground

// Judge says, by key, why a service would not act on some of its properties.
type Judge func(service string, properties map[string]string) map[string]string

// Ignored says, by key, why some of the user's settings have no effect. The processes would say so only in their log files.
func (c Config) Ignored(judge Judge) map[string]string {
	ignored := map[string]string{}
	for _, p := range plan(c, resized{}) {
		reasons := judge(p.service, p.properties)
		for key, value := range p.properties {
			written, isInFile := c.Properties[key]
			_, isOverride := c.Overrides[key]
			switch {
			case isInFile && !isOverride && written != value:
				ignored[key] = "The playground sets it itself. Only --set overrides that."
			case (isInFile || isOverride) && reasons[key] != "":
				ignored[key] = reasons[key]
			}
		}
	}
	return ignored
}
