package registry

// registered is the response to a registration.
type registered struct{ view }

// brief leaves out of a response the fields that Confluent's Java client did not know in release 6.1, which fails on them. Releases up to 7.9
// send the same headers, and need metadata and rules, so a schema that has those keeps them. The gateway recognizes these clients by their
// headers. With Confluent-Accept-Unknown-Properties: true, which release 8 sends, a client gets the whole response.
func brief(body any) any {
	switch body := body.(type) {
	case registered:
		if body.Metadata == nil && body.RuleSet == nil {
			return map[string]int32{"id": body.ID}
		}
	case view:
		if body.Subject == "" { // It was asked for by its id.
			return body.content
		}
		body.GUID = ""
		body.Deleted = false
		return body
	case []view:
		return each(body, func(v view) any { return brief(v) })
	}
	return body
}
