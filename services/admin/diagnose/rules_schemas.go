package diagnose

// checkSchemaCollisions cannot see which registry the consumers use, and a collision stays after they have got the right one.
func checkSchemaCollisions(f *facts, c *findings) {
	for _, x := range f.schemaCollisions {
		finding := Finding{
			Severity: Info, Check: "schema-collision", Summary: "whose schema ids mean other schemas for the readers",
			Cause:   "The records come from another registry. A deserializer with the readers' usual URL gets other fields and values, without an error.",
			Next:    "Make sure that the topic's consumers use the registry that has its schemas.",
			Runbook: "docs/tasks/schemas.md#records-from-another-registry",
		}
		if f.narrowed() {
			finding.Severity = Warning
		}
		c.add(finding, "topic", "%s", f.said(x.String()+"; "+x.Remedy())).about(x.Topic)
	}
}
