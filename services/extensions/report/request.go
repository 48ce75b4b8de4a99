package report

import (
	"bytes"
	"encoding/json"
	"slices"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// A request is one JSON object, which has the report's name beside the fields of its query: {"name":"lag","groups":["billing"]}.

// MaxRequestBytes limits the JSON of a request.
const MaxRequestBytes = 1 << 20

// Request is a request whose report is known, and whose query is still to be decoded.
type Request struct {
	Name string `json:"name"`
	body []byte
}

// Encode returns the content of the tagged field in a request.
func Encode(name string, q Querier) ([]byte, error) {
	fields, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	named, _ := json.Marshal(Request{Name: name}) // It holds only a string.
	if string(fields) == "{}" {
		return named, nil
	}
	return slices.Concat(bytes.TrimSuffix(named, []byte("}")), []byte(","), bytes.TrimPrefix(fields, []byte("{"))), nil
}

// ParseRequest reverses Encode for a client's request, and checks what all reports have in common.
func ParseRequest(body []byte) (Request, error) {
	if len(body) > MaxRequestBytes {
		return Request{}, errcode.InvalidRequest.Errorf("The report request has %d bytes; the limit is %d.", len(body), MaxRequestBytes)
	}
	r, err := ParseForwarded(body)
	if err != nil {
		return r, err
	}
	var common struct {
		Query
		By Order `json:"by"`
	}
	if err := r.decode(&common); err != nil {
		return r, err
	}
	if common.Limit < 0 {
		return r, errcode.InvalidRequest.Errorf("The limit of a report must not be negative, but is %d.", common.Limit)
	}
	switch common.By {
	case "", ByBytes, ByRequests, ByLatency, ByConnections:
		return r, nil
	}
	return r, errcode.InvalidRequest.Errorf("A report cannot be ordered by %.40q; use bytes, requests, latency or connections.", common.By)
}

// ParseForwarded reverses Encode for a gateway's request, which has been checked, and has grown by the tenant's prefixes.
func ParseForwarded(body []byte) (Request, error) {
	r := Request{body: body}
	err := r.decode(&r)
	return r, err
}

func (r Request) decode(into any) error {
	if err := json.Unmarshal(r.body, into); err != nil {
		return errcode.InvalidRequest.Errorf("The report request is malformed: %v.", err)
	}
	return nil
}

// QueryOf returns the query of a request for this report. It ignores the fields of other reports and of later releases.
func (Kind[Q, T]) QueryOf(r Request) (q Q, err error) {
	err = r.decode(&q)
	return q, err
}
