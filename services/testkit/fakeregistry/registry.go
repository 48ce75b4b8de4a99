// Package fakeregistry stands in for a schema registry in tests.
package fakeregistry

import (
	"encoding/json"
	"net/http"
	"net/url"
	"sync/atomic"
)

// Registry answers with fixed schemas, and as Confluent's does for those that it lacks.
type Registry struct {
	// Answers are encoded as JSON. The keys are escaped paths; one that ends in a parameter, as in ?deleted=true, needs it and wins.
	Answers map[string]any
	// Authorization, if set, is the header that requests must have.
	Authorization string
	Requests      atomic.Int32
}

func (r *Registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.Requests.Add(1)
	answer, found := r.Answers[req.URL.EscapedPath()]
	for name, values := range req.URL.Query() {
		if special, ok := r.Answers[req.URL.EscapedPath()+"?"+url.Values{name: values}.Encode()]; ok {
			answer = special
			found = true
		}
	}
	switch {
	case r.Authorization != "" && req.Header.Get("Authorization") != r.Authorization:
		w.WriteHeader(http.StatusUnauthorized)
		return
	case !found:
		w.WriteHeader(http.StatusNotFound)
		answer = map[string]any{"error_code": 40403, "message": "Schema not found"}
	}
	_ = json.NewEncoder(w).Encode(answer) // The client reports a broken connection.
}
