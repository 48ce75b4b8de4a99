package configdef

import "github.com/twmb/franz-go/pkg/kmsg"

// Response converts entries for DescribeConfigs, with synonyms and documentation only if requested.
func Response(req *kmsg.DescribeConfigsRequest, entries []Entry) []kmsg.DescribeConfigsResponseResourceConfig {
	out := make([]kmsg.DescribeConfigsResponseResourceConfig, 0, len(entries))
	for i := range entries {
		e := &entries[i]
		c := kmsg.NewDescribeConfigsResponseResourceConfig()
		c.Name = e.Name
		c.Value = e.Value
		c.ReadOnly = e.ReadOnly
		c.IsSensitive = e.Sensitive
		c.Source = kmsg.ConfigSource(e.Source)
		c.ConfigType = kmsg.ConfigType(e.Type)
		if req.IncludeDocumentation && e.Doc != "" {
			c.Documentation = &e.Doc
		}
		if req.IncludeSynonyms {
			for _, s := range e.Synonyms {
				synonym := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
				synonym.Name = s.Name
				synonym.Value = s.Value
				synonym.Source = kmsg.ConfigSource(s.Source)
				c.ConfigSynonyms = append(c.ConfigSynonyms, synonym)
			}
		}
		out = append(out, c)
	}
	return out
}
