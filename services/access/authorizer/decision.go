package authorizer

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Decision says what to do with a request. The zero value passes request and response through untouched.
type Decision struct {
	// Response, if not nil, is the whole answer: the request must not be executed.
	Response kmsg.Response
	// Narrowed means that denied items were removed from the request, which must be encoded again.
	Narrowed bool
	amend    func(kmsg.Response)
}

// Amends reports whether Amend changes the handler's response.
func (v Decision) Amends() bool { return v.amend != nil }

// Amend turns the handler's response body into the client's: it adds the denied items and removes what the client may not see.
func (v Decision) Amend(key, version int16, body []byte) ([]byte, error) {
	if v.amend == nil {
		return body, nil
	}
	resp := kmsg.ResponseForKey(key)
	resp.SetVersion(version)
	if err := resp.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("decoding the %s v%d response to authorize it: %w", api.Lookup(key).Name, version, err)
	}
	v.amend(resp)
	return api.AppendResponse(nil, resp), nil
}

// failUnlessNone returns the decision that fails the whole request with a code. For errcode.None it lets the request pass.
func failUnlessNone(q kmsg.Request, code errcode.Code) Decision {
	if code == errcode.None {
		return Decision{}
	}
	return Decision{Response: api.ErrorResponse(q, code.Err())}
}

// amending adds a step that sees the handler's response before the decision's other amendments.
func amending[R kmsg.Response](v Decision, step func(R)) Decision {
	rest := v.amend
	v.amend = func(resp kmsg.Response) {
		step(resp.(R))
		if rest != nil {
			rest(resp)
		}
	}
	return v
}

// removeDenied removes the items for which deny returns a result, and returns those results. An emptied list does not become nil,
// which several APIs read as "all".
func removeDenied[I, O any](items *[]I, deny func(I) *O) (denied []O) {
	kept := (*items)[:0]
	for _, item := range *items {
		if result := deny(item); result != nil {
			denied = append(denied, *result)
		} else {
			kept = append(kept, item)
		}
	}
	*items = kept
	return denied
}

// removeFailing is removeDenied for a check: an item that fails it gets the result O that it would have in an error response.
func removeFailing[O, I any](items *[]I, check func(I) error) []O {
	return removeDenied(items, func(item I) *O {
		if err := check(item); err != nil {
			return new(api.ErrorResult[O](item, err))
		}
		return nil
	})
}

// narrowed is the decision on a request from which denied items were removed. Their results are added to the handler's response, unless
// that has failed as a whole.
func narrowed[R kmsg.Response, O any](denied []O, results func(R) *[]O) Decision {
	if len(denied) == 0 {
		return Decision{}
	}
	return amending(Decision{Narrowed: true}, func(resp R) {
		if list := results(resp); list != nil {
			*list = append(*list, denied...)
		}
	})
}

// checkEach checks the items of a request one by one, and removes the denied ones. For example, if DeleteRecords names the topics a and b
// and only a is allowed, the handler sees only a, and the error for b is added to its response. If no item is left, the request is
// answered here.
//
// A denied item gets the result O that it would have in the error response to a request for it alone. results must not return nil.
func checkEach[R kmsg.Response, O, I any](q api.AnsweredBy[R], items *[]I, results func(R) *[]O, check func(I) error) Decision {
	denied := removeDenied(items, func(item I) *O {
		err := check(item)
		if err == nil {
			return nil
		}
		// For a moment the request has only this item. removeDenied still ranges over the whole list, and sets items when it is done.
		*items = []I{item}
		refusal := api.ErrorResponse(q, err).(R)
		return &(*results(refusal))[0]
	})
	return answerIfEmpty(q, len(*items), narrowed(denied, results))
}

// answerIfEmpty answers a request whose items were all denied, so that no handler sees the empty request.
func answerIfEmpty(q kmsg.Request, left int, v Decision) Decision {
	if left > 0 || !v.Narrowed {
		return v
	}
	resp := q.ResponseKind()
	v.amend(resp)
	return Decision{Response: resp}
}
